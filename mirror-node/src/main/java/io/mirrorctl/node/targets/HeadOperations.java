package io.mirrorctl.node.targets;

import static java.util.stream.Collectors.joining;

import io.mirrorctl.core.env.Env;
import io.mirrorctl.node.answer.CommandException;
import io.mirrorctl.scsi.HeadRoles;
import java.io.IOException;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.UUID;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ConcurrentHashMap;
import java.util.function.IntPredicate;
import java.util.function.Supplier;

/**
 * What operators do with the heads that serve targets together. Each method returns what was done,
 * in a sentence, or fails with what is in the way.
 *
 * <p>Threading: any thread; they wait for disks.
 */
final class HeadOperations {
  private final String node;
  private final ServedTargets served;
  private final Masters masters;
  private final SharedTargets store;
  private final Supplier<HeadsStatus> status;
  private final Supplier<Heads> heads;
  private final IntPredicate isMember;
  private final Env env;

  /**
   * @param isMember whether the node of a group is among the heads, also if it does not serve yet
   */
  HeadOperations(
      String node,
      ServedTargets served,
      Masters masters,
      SharedTargets store,
      Supplier<HeadsStatus> status,
      Supplier<Heads> heads,
      IntPredicate isMember,
      Env env) {
    this.node = node;
    this.served = served;
    this.masters = masters;
    this.store = store;
    this.status = status;
    this.heads = heads;
    this.isMember = isMember;
    this.env = env;
  }

  /** Something that is asked of a LUN; returns why it cannot be. */
  private interface Move {
    Optional<String> make(UUID array, UnitSource.Unit unit) throws InterruptedException;
  }

  /** Asks all at once, as each may have to wait for a disk; returns the reasons, by array. */
  private Map<String, String> forEachLun(Move move) {
    var reasons = new ConcurrentHashMap<String, String>();
    CompletableFuture.allOf(
            served.units().entrySet().stream()
                .map(lun ->
                    CompletableFuture.runAsync(
                        () ->
                            make(move, lun.getKey(), lun.getValue())
                                .ifPresent(why -> reasons.put(lun.getValue().medium().name(), why)),
                        env.ioOrHere()))
                .toArray(CompletableFuture[]::new))
        .join();
    return reasons;
  }

  private static Optional<String> make(Move move, UUID array, UnitSource.Unit unit) {
    try {
      return move.make(array, unit);
    } catch (InterruptedException e) {
      Thread.currentThread().interrupt();
      return Optional.of("the command was interrupted");
    }
  }

  /** Has other heads lead what this one leads, as far as they can. */
  void handOver() {
    Map<String, String> _ = forEachLun(masters::giveUp);
  }

  /** The same for an operator. */
  String failOver() throws CommandException {
    masters.abstain(); // it may be back for less than half a minute
    List<String> led = led();
    if (led.isEmpty()) {
      return "%s is the master of no LUN".formatted(node);
    }
    Map<String, String> reasons = forEachLun(masters::giveUp);
    List<String> left = led();
    if (!left.isEmpty()) {
      throw TargetOperations.refused(
          "%s is still the master of %s"
              .formatted(
                  node,
                  left.stream()
                      .map(array ->
                          "%s: %s"
                              .formatted(
                                  array, reasons.getOrDefault(array, "it was made that again")))
                      .collect(joining("; "))));
    }
    return "%s is not the master of %s any more".formatted(node, String.join(", ", led));
  }

  private List<String> led() {
    return status.get().luns().stream()
        .filter(lun -> lun.master().equals(Optional.of(node)))
        .map(HeadsStatus.Lun::array)
        .toList();
  }

  /** Has the preferred head of each LUN lead it. */
  String failBack() throws CommandException {
    Map<String, String> reasons = forEachLun(masters::giveBack);
    List<String> others =
        status.get().luns().stream()
            .filter(lun -> lun.preferred().isPresent() && !lun.master().equals(lun.preferred()))
            .map(lun ->
                "%s is not the master of %s: %s"
                    .formatted(
                        lun.preferred().get(),
                        lun.array(),
                        reasons.getOrDefault(lun.array(), "another node was made that again")))
            .toList();
    if (!others.isEmpty()) {
      throw TargetOperations.refused(String.join("; ", others));
    }
    return "each LUN has its preferred master";
  }

  /** Says which head is to be the master of a LUN. */
  String prefer(String array, String head) throws CommandException {
    Map.Entry<UUID, UnitSource.Unit> lun = lun(array);
    HeadEntry to = find(head).entry();
    HeadRoles before = lun.getValue().state().record().roles();
    boolean isOld = before.preferred().equals(Optional.of(to.group())); // it may have given it up
    Optional<String> why =
        make(
            (uuid, unit) ->
                isOld
                    ? masters.giveBack(uuid, unit)
                    : masters.change(unit, roles -> roles.preferring(to.group())),
            lun.getKey(),
            lun.getValue());
    if (why.isPresent() && isOld) {
      return "%s prefers %s, which is not its master now: %s"
          .formatted(array, to.node(), why.get());
    }
    if (why.isPresent()) {
      throw TargetOperations.refused(
          "%s prefers the same node as before: %s".formatted(array, why.get()));
    }
    return "%s prefers %s, which is its master whenever it can be".formatted(array, to.node());
  }

  private Map.Entry<UUID, UnitSource.Unit> lun(String array) throws CommandException {
    return served
        .unit(array)
        .orElseThrow(() ->
            TargetOperations.refused(
                "%s is no LUN that several nodes serve; mirrorctl ha status shows them"
                    .formatted(array)));
  }

  private Heads.Head find(String named) throws CommandException {
    return heads.get().all().values().stream()
        .filter(head ->
            head.entry().node().equals(named)
                || Integer.toString(head.entry().group()).equals(named))
        .findFirst()
        .orElseThrow(() ->
            TargetOperations.refused(
                "%s serves no targets with other nodes; mirrorctl ha status shows who does"
                    .formatted(named)));
  }

  /**
   * Forgets a head that does not come back: it is no longer reported to initiators, and LUNs that
   * prefer it prefer their master. No other node does so at the same time.
   */
  String forget(String named) throws IOException {
    Heads.Head head = find(named);
    HeadEntry gone = head.entry();
    if (isMember.test(gone.group())) {
      throw TargetOperations.refused(
          "%s is not forgotten, as it is in the cluster; stop it first".formatted(gone.node()));
    }
    Map<String, String> reasons =
        forEachLun((_, unit) -> masters.change(unit, roles -> without(roles, gone.group())));
    if (!reasons.isEmpty()) {
      throw TargetOperations.refused(
          "%s is still preferred by %s"
              .formatted(
                  gone.node(),
                  reasons.entrySet().stream()
                      .map(one -> "%s: %s".formatted(one.getKey(), one.getValue()))
                      .collect(joining("; "))));
    }
    store.forget(gone);
    return "%s is forgotten as a node that serves targets".formatted(gone.node());
  }

  /** The LUN's next master is preferred, if the record still names that head as the master. */
  static HeadRoles without(HeadRoles roles, int group) {
    return roles.preferred().equals(Optional.of(group))
        ? new HeadRoles(
            roles.master().map(HeadRoles.Master::group).filter(one -> one != group), roles.master())
        : roles;
  }
}
