package io.mirrorctl.node.targets;

import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.node.answer.ReportedState.OfLun;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.UUID;
import java.util.function.Function;

/**
 * The status of a target as shown by {@code target list}. The names of the record components are
 * the JSON keys.
 *
 * @param iqn the name of the target
 * @param mode {@code single} if the target belongs to one node; {@code failover} if one cluster
 *     node at a time serves the target; otherwise the name of the target's {@link
 *     IscsiTargetMultipathMode}
 * @param balanced whether the multipath mode is {@code BALANCED}, in which initiators prefer all
 *     heads equally
 * @param head the node that currently serves the target; empty if no node serves the target, or if
 *     several nodes can serve it concurrently
 * @param heads all nodes that serve the target
 * @param initiators the initiators that may log in
 * @param sessions the sessions of the initiators that are logged in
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
   * Returns the status of a target. The status lists the heads that serve the target, and gives the
   * state of each LUN on this node.
   *
   * @param units returns the logical unit for each LUN that this node serves
   * @param identities the WWIDs of the LUNs that other nodes serve
   */
  static TargetStatus of(
      TargetRecord target,
      boolean isClustered,
      List<String> heads,
      List<Session> sessions,
      BackingArrayProvider arrays,
      Function<UUID, Optional<LogicalUnitFactory.Unit>> units,
      Map<UUID, Long> identities,
      ChapPolicy chap) {
    return new TargetStatus(
        target.name(),
        target
            .mode()
            .map(IscsiTargetMultipathMode::word)
            .orElse(isClustered ? "failover" : "single"),
        target.mode().equals(Optional.of(IscsiTargetMultipathMode.BALANCED)),
        target.mode().isPresent() ? Optional.empty() : heads.stream().findFirst(),
        heads,
        target.luns().stream()
            .map(lun -> of(lun, target.needsWriteOrdering(), arrays, units, identities))
            .toList(),
        target.initiators().stream().map(one -> of(one, chap)).toList(),
        sessions);
  }

  /**
   * Returns a message for a LUN whose stored reservations are lost. The message explains why the
   * LUN is not served and what the operator can do.
   */
  public static String lost(String array) {
    return ("ZooKeeper has lost the reservations of this LUN; stop the initiators that rely on"
            + " reservations, then run mirrorctl ha renew %s")
        .formatted(array);
  }

  /**
   * Returns a message for a LUN that belongs to another node, according to the label on its disks.
   * The message explains why the LUN is not served and what the operator can do.
   */
  public static String foreign(String target, int lun, String array) {
    return ("its LUN label says that it is another node's LUN; run mirrorctl target unmap %s"
            + " %d, then mirrorctl target map %s %s --moved if the disks have moved here, or the"
            + " same with --copy if they are a copy")
        .formatted(target, lun, target, array);
  }

  private static Lun of(
      TargetRecord.Lun lun,
      boolean ordered,
      BackingArrayProvider arrays,
      Function<UUID, Optional<LogicalUnitFactory.Unit>> units,
      Map<UUID, Long> identities) {
    UUID array = lun.arrayUuid();
    BlockDevice medium = arrays.openMedium(lun, ordered, Optional.empty());
    Optional<LogicalUnitFactory.Unit> unit = units.apply(array);
    return new Lun(
        lun.number(),
        medium.name(),
        NaaIdentifier.format(
            unit.map(one -> one.state().record().identity())
                .orElseGet(() -> identities.getOrDefault(array, NaaIdentifier.of(array)))),
        lun.thin(),
        lun.removable(),
        lun.readOnly(),
        lun.blockSize(),
        lun.sharedWithNbd(),
        lun.atomic(),
        state(unit, medium));
  }

  private static String state(Optional<LogicalUnitFactory.Unit> unit, BlockDevice medium) {
    if (unit.isPresent() && unit.get().state().isLost()) {
      return OfLun.LOST.word();
    }
    boolean isForeign = unit.isPresent() && unit.get().foreignLabel().get().isPresent();
    return medium.sizeBytes() == 0
        ? OfLun.WAITING.word()
        : isForeign ? OfLun.FOREIGN.word() : OfLun.READY.word();
  }

  private static Allowed of(TargetRecord.Initiator one, ChapPolicy chap) {
    String method = one.mutual().isPresent() ? "mutual" : one.hasSecret() ? "one-way" : "none";
    return new Allowed(one.name(), chap.locksOut(one) ? "missing" : method);
  }

  /**
   * The status of a LUN.
   *
   * @param lun the LUN number
   * @param identity the identifier by which initiators recognize the LUN on every path: {@code
   *     naa.} followed by 16 digits
   * @param state {@code ready}; {@code waiting} if its array is not running yet; {@code lost} if
   *     its reservations are lost; or {@code foreign} if the label on its disks names another node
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
   * @param name the name of the initiator, or {@code any}
   * @param chap {@code none}; {@code one-way} if the initiator must authenticate; or {@code mutual}
   *     if the target also authenticates; {@code missing} if the initiator cannot log in, because
   *     it has no secret
   */
  public record Allowed(String name, String chap) {}

  /**
   * An iSCSI session.
   *
   * @param isid the ID that distinguishes the sessions of one initiator
   * @param head the node to which the initiator has logged in
   * @param since the login time in UTC, in ISO 8601 format
   */
  public record Session(String initiator, String isid, String head, String since) {}
}
