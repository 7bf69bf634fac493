package io.mirrorctl.node.targets;

import static io.mirrorctl.node.targets.TargetOperations.refused;
import static java.util.stream.Collectors.joining;

import io.mirrorctl.core.env.Env;
import io.mirrorctl.node.answer.CommandException;
import io.mirrorctl.scsi.state.LunMasterAssignment;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.UUID;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ConcurrentHashMap;

/**
 * The operator commands for the heads that serve targets jointly. Each method returns a sentence
 * that describes what was done, or fails with the reason.
 *
 * <p>Threading: may be called from any thread; the methods block on disk I/O.
 */
public final class IscsiHaAdminOperations {
  private final String node;
  private final ServedTargets served;
  private final LunMasterElection election;
  private final IscsiHeadRegistry headRegistry;
  private final Env env;

  IscsiHaAdminOperations(
      String node,
      ServedTargets served,
      LunMasterElection election,
      IscsiHeadRegistry headRegistry,
      Env env) {
    this.node = node;
    this.served = served;
    this.election = election;
    this.headRegistry = headRegistry;
    this.env = env;
  }

  /** An operation on a LUN, which returns the reason if it fails and empty if it succeeds. */
  private interface LunOperation {
    Optional<String> run(UUID array, LogicalUnitFactory.Unit unit) throws InterruptedException;
  }

  /**
   * Runs an operation on all LUNs concurrently, because each call might block on disk I/O. Returns
   * the reasons for any failures, by array.
   */
  private Map<String, String> forEachLun(LunOperation operation) {
    var reasons = new ConcurrentHashMap<String, String>();
    var all = new ArrayList<CompletableFuture<Void>>();
    for (LogicalUnitFactory.Unit unit : served.units().values()) {
      Runnable one =
          () -> run(operation, unit).ifPresent(why -> reasons.put(unit.medium().name(), why));
      all.add(CompletableFuture.runAsync(one, env.ioOrHere()));
    }
    CompletableFuture.allOf(all.toArray(CompletableFuture[]::new)).join();
    return reasons;
  }

  private static Optional<String> run(LunOperation operation, LogicalUnitFactory.Unit unit) {
    try {
      return operation.run(unit.array(), unit);
    } catch (InterruptedException e) {
      Thread.currentThread().interrupt();
      return Optional.of("the command was interrupted");
    }
  }

  /** Transfers the mastership of this head's LUNs to other heads, as far as possible. */
  void handOver() {
    Map<String, String> _ = forEachLun(election::handOver);
  }

  /** Transfers the mastership of all of this head's LUNs to other heads. */
  public String failOver() throws CommandException {
    // Abstain first, because this head may have rejoined less than half a minute ago and may be
    // about to become the master again.
    election.suppressFailback();
    List<String> mastered = masteredLuns();
    if (mastered.isEmpty()) {
      return "%s is not the master of any LUN".formatted(node);
    }
    Map<String, String> reasons = forEachLun(election::handOver);
    List<String> stillMastered = masteredLuns();
    if (!stillMastered.isEmpty()) {
      throw refused(
          "%s is still the master of %s"
              .formatted(
                  node,
                  stillMastered.stream()
                      .map(array ->
                          "%s: %s"
                              .formatted(
                                  array, reasons.getOrDefault(array, "it became the master again")))
                      .collect(joining("; "))));
    }
    return "%s is not the master of %s any more".formatted(node, String.join(", ", mastered));
  }

  private List<IscsiHeadsStatus.Lun> luns() {
    return new IscsiHeadsStatusBuilder(node, headRegistry.heads(), served, Map.of()).luns();
  }

  private List<String> masteredLuns() {
    return luns().stream()
        .filter(lun -> lun.master().equals(Optional.of(node)))
        .map(IscsiHeadsStatus.Lun::array)
        .toList();
  }

  /** Transfers the mastership of each LUN to that LUN's preferred head. */
  public String failBack() throws CommandException {
    Map<String, String> reasons = forEachLun(election::failBack);
    List<String> failures =
        luns().stream()
            .filter(lun -> lun.preferred().isPresent() && !lun.master().equals(lun.preferred()))
            .map(lun ->
                "%s is not the master of %s: %s"
                    .formatted(
                        lun.preferred().get(),
                        lun.array(),
                        reasons.getOrDefault(lun.array(), "another node became the master again")))
            .toList();
    if (!failures.isEmpty()) {
      throw refused(String.join("; ", failures));
    }
    return "each LUN has its preferred master";
  }

  /**
   * Sets the preferred master of a LUN.
   *
   * @param head the name or number of the head
   */
  public String prefer(String array, String head) throws CommandException {
    LogicalUnitFactory.Unit lun = lun(array);
    IscsiHeadRegistration preferredHead = findHead(head).entry();
    LunMasterAssignment before = lun.state().record().roles();
    // A head that is already preferred may have given up the mastership, in which case the LUN
    // fails back to that head.
    boolean alreadyPreferred = before.preferred().equals(Optional.of(preferredHead.group()));
    Optional<String> why =
        run(
            (uuid, unit) ->
                alreadyPreferred
                    ? election.failBack(uuid, unit)
                    : election.changeAssignment(
                        unit, roles -> roles.withPreferred(preferredHead.group())),
            lun);
    if (why.isPresent() && alreadyPreferred) {
      return "%s prefers %s, which is not its master now: %s"
          .formatted(array, preferredHead.node(), why.get());
    }
    if (why.isPresent()) {
      throw refused("the preferred master of %s was not changed: %s".formatted(array, why.get()));
    }
    return "%s prefers %s, which is its master whenever that node is available"
        .formatted(array, preferredHead.node());
  }

  private LogicalUnitFactory.Unit lun(String array) throws CommandException {
    return served
        .unit(array)
        .orElseThrow(() ->
            refused(
                "%s is not a LUN that several nodes serve; to list those LUNs, run mirrorctl ha status"
                    .formatted(array)));
  }

  /** Returns the head with the given name or number. */
  IscsiHeadsSnapshot.Head findHead(String nameOrNumber) throws CommandException {
    return headRegistry.heads().all().values().stream()
        .filter(head ->
            head.entry().node().equals(nameOrNumber)
                || Integer.toString(head.entry().group()).equals(nameOrNumber))
        .findFirst()
        .orElseThrow(() ->
            refused(
                "%s does not serve any multi-head target; mirrorctl ha status shows the nodes that do"
                    .formatted(nameOrNumber)));
  }

  /**
   * Ensures that no LUN has the given head as its preferred master. For each affected LUN, the
   * current master becomes the preferred master.
   */
  void clearPreference(IscsiHeadRegistration head) throws CommandException {
    Map<String, String> reasons =
        forEachLun((_, unit) ->
            election.changeAssignment(unit, roles -> withoutPreference(roles, head.group())));
    if (!reasons.isEmpty()) {
      throw refused(
          "%s is still preferred by %s"
              .formatted(
                  head.node(),
                  reasons.entrySet().stream()
                      .map(one -> "%s: %s".formatted(one.getKey(), one.getValue()))
                      .collect(joining("; "))));
    }
  }

  /**
   * Returns an assignment in which the given head is no longer the LUN's preferred master. The
   * current master becomes the preferred master. If the given head is itself the master, the
   * preference stays unset until a new master is chosen.
   */
  static LunMasterAssignment withoutPreference(LunMasterAssignment roles, int group) {
    return roles.preferred().equals(Optional.of(group))
        ? new LunMasterAssignment(
            roles.master().map(LunMasterAssignment.Master::group).filter(one -> one != group),
            roles.master())
        : roles;
  }
}
