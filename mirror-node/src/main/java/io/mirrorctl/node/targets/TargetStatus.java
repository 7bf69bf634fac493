package io.mirrorctl.node.targets;

import io.mirrorctl.core.block.BlockDevice;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.UUID;
import java.util.function.Function;

/**
 * A target as {@code target list} shows it; the names are the keys of its JSON.
 *
 * @param iqn its name
 * @param mode {@code single} if it belongs to one node; {@code failover} if one node of a cluster
 *     at a time serves it; else as {@link TargetMode} has it
 * @param balanced whether all heads are as good as the master
 * @param head the node that serves it now; empty if none does, or several can
 * @param heads all that do
 * @param initiators that may log in
 * @param sessions of those that have logged in
 */
public record TargetStatus(
    String iqn,
    String mode,
    boolean balanced,
    Optional<String> head,
    List<String> heads,
    List<Lun> luns,
    List<Allowed> initiators,
    List<Session> sessions) {

  /**
   * A target with the heads that serve it, and the state of its LUNs on this node.
   *
   * @param units those of this node's LUNs
   * @param identities the WWIDs of the LUNs that other nodes serve
   */
  static TargetStatus of(
      TargetRecord target,
      boolean isShared,
      List<String> heads,
      List<Session> sessions,
      LunArrays arrays,
      Function<UUID, Optional<UnitSource.Unit>> units,
      Map<UUID, Long> identities) {
    return new TargetStatus(
        target.name(),
        target.mode().map(TargetMode::word).orElse(isShared ? "failover" : "single"),
        target.mode().equals(Optional.of(TargetMode.BALANCED)),
        target.mode().isPresent() ? Optional.empty() : heads.stream().findFirst(),
        heads,
        target.luns().stream()
            .map(lun -> of(lun, target.needsOrder(), arrays, units, identities))
            .toList(),
        target.initiators().stream().map(TargetStatus::of).toList(),
        sessions);
  }

  /** Why a LUN whose record is lost is not served, and how to end that. */
  public static String lost(String array) {
    return "ZooKeeper has lost what initiators had reserved; stop those that rely on reservations, then run mirrorctl ha renew %s"
        .formatted(array);
  }

  /** Why a LUN is not served whose disks say that it is another node's, and how to end that. */
  public static String foreign(String target, int lun, String array) {
    return "its disks say that it is another node's LUN; run mirrorctl target unmap %s %d, then mirrorctl target map %s %s --moved if they have moved here, or the same with --copy if they are a copy"
        .formatted(target, lun, target, array);
  }

  private static Lun of(
      TargetRecord.Lun lun,
      boolean ordered,
      LunArrays arrays,
      Function<UUID, Optional<UnitSource.Unit>> units,
      Map<UUID, Long> identities) {
    UUID array = lun.arrayUuid();
    BlockDevice medium = arrays.medium(lun, ordered, Optional.empty());
    Optional<UnitSource.Unit> unit = units.apply(array);
    return new Lun(
        lun.number(),
        medium.name(),
        Naa.text(
            unit.map(one -> one.state().record().identity())
                .orElseGet(() -> identities.getOrDefault(array, Naa.of(array)))),
        lun.thin(),
        lun.removable(),
        lun.readOnly(),
        lun.blockSize(),
        lun.sharedWithNbd(),
        lun.atomic(),
        state(unit, medium));
  }

  private static String state(Optional<UnitSource.Unit> unit, BlockDevice medium) {
    if (unit.isPresent() && unit.get().state().isLost()) {
      return "lost";
    }
    boolean isForeign = unit.isPresent() && unit.get().stranger().get().isPresent();
    return medium.sizeBytes() == 0 ? "waiting" : isForeign ? "foreign" : "ready";
  }

  private static Allowed of(TargetRecord.Initiator one) {
    return new Allowed(
        one.name(),
        one.mutual().isPresent() ? "mutual" : one.chap().isPresent() ? "one-way" : "none");
  }

  /**
   * An array as a LUN.
   *
   * @param lun its number
   * @param identity by which initiators know it on every path: {@code naa.} and 16 digits
   * @param state {@code ready}; {@code waiting} for its array to be in use; {@code lost}, as are
   *     its reservations; or {@code foreign}, as its disks say that it is another node's LUN
   */
  public record Lun(
      int lun,
      String array,
      String identity,
      boolean thin,
      boolean removable,
      boolean readOnly,
      int blockSize,
      boolean sharedWithNbd,
      boolean atomic,
      String state) {}

  /**
   * An initiator that may log in.
   *
   * @param name of an initiator, or {@code any}
   * @param chap {@code none}; {@code one-way} if the initiator has to authenticate; {@code mutual}
   *     if the target does too
   */
  public record Allowed(String name, String chap) {}

  /**
   * A session.
   *
   * @param isid what tells the sessions of an initiator apart
   * @param head the node that it has logged in to
   * @param since in UTC, as ISO 8601 writes it
   */
  public record Session(String initiator, String isid, String head, String since) {}
}
