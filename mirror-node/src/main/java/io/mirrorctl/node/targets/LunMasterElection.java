package io.mirrorctl.node.targets;

import io.mirrorctl.core.env.Env;
import io.mirrorctl.scsi.protocol.ScsiStatusException;
import io.mirrorctl.scsi.state.LunMasterAssignment;
import io.mirrorctl.scsi.state.LunRecord;
import io.mirrorctl.scsi.state.LunRecordAccessor;
import java.lang.System.Logger.Level;
import java.time.Duration;
import java.util.Map;
import java.util.Optional;
import java.util.UUID;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ConcurrentHashMap;
import java.util.function.Supplier;
import java.util.function.UnaryOperator;

/**
 * Ensures that each LUN has a master. The LUN record alone determines which head is the master. A
 * new master can be recorded only when two conditions hold. First, every head must have finished
 * the SCSI commands that it accepted under the old record. Second, if a head has died, a surviving
 * head must have taken over the dead head's unfinished work.
 *
 * <p>Threading: one thread calls {@link #checkMasters}, and any thread may call the other methods.
 */
final class LunMasterElection {
  private static final System.Logger LOG = System.getLogger(LunMasterElection.class.getName());

  /**
   * The time for which a recovered head must stay available before it takes back the master role
   * for a LUN. A head takes the role back only if it is the preferred head, or if the current
   * master has no interlink.
   */
  static final Duration FAILBACK_DELAY = Duration.ofSeconds(30);

  /**
   * The time during which only the designated successor is allowed to become the master of a LUN
   * that has no master. After this time, any head is allowed to take over the LUN.
   */
  private static final Duration SUCCESSOR_TIMEOUT = Duration.ofSeconds(3);

  private final int localGroup;
  private final Supplier<IscsiHeadsSnapshot> heads;
  private final Env env;
  private final Map<UUID, LunElection> elections = new ConcurrentHashMap<>();

  /**
   * Creates the election logic of one head.
   *
   * @param localGroup the tag of this head's portal group
   * @param heads supplies the current heads
   */
  LunMasterElection(int localGroup, Supplier<IscsiHeadsSnapshot> heads, Env env) {
    this.localGroup = localGroup;
    this.heads = heads;
    this.env = env;
  }

  /**
   * Checks each LUN, and starts a takeover if this head should become the LUN's master. Does not
   * wait for the result.
   */
  void checkMasters(Map<UUID, LogicalUnitFactory.Unit> units) {
    elections.keySet().retainAll(units.keySet());
    units.forEach((array, unit) ->
        elections.computeIfAbsent(array, _ -> new LunElection(array, unit)).checkMasters());
  }

  /**
   * Waits until this head's attempt to become the master of a LUN has ended. Returns immediately if
   * no attempt is in progress.
   */
  void awaitElection(UUID array) {
    LunElection election = elections.get(array);
    if (election != null) {
      election.takeover.join();
    }
  }

  /**
   * Suppresses automatic failback, so that this head does not take LUNs back from their current
   * masters. Failback is allowed again after this head's next outage. If this head is already
   * trying to become a master, this method waits for that attempt to finish.
   */
  void suppressFailback() {
    elections.values().forEach(LunElection::suppressFailback);
    elections.keySet().forEach(this::awaitElection);
  }

  /**
   * The state that determines whether this head is allowed to take a LUN back from a working
   * master. Times are ticker readings.
   */
  private sealed interface FailbackState {
    /**
     * The state in which this head cannot be the master, for example because the array is not
     * running on this head.
     */
    record Unavailable() implements FailbackState {}

    /**
     * The state in which failback has been suppressed, and no check has yet determined whether this
     * head is available. The next check changes the state to {@link Settled} if the head is
     * available, and otherwise to {@link Unavailable}.
     */
    record Suppressed() implements FailbackState {}

    /**
     * The state in which this head has become available again, and is allowed to take the LUN back
     * after {@link #FAILBACK_DELAY}.
     */
    record Returning(long availableSince) implements FailbackState {}

    /**
     * The state in which this head does not try to take the master role back (failback). Either
     * failback was suppressed, or this head has already been the master since it became available.
     * If another head is the master, this head assumes that the other head was made the master
     * deliberately. Failback is allowed again if this head is made the LUN's preferred head.
     */
    record Settled(long availableSince) implements FailbackState {}
  }

  /** Whether a LUN had a master when this head last checked. */
  private sealed interface MasterPresence {
    /** The LUN has a master, or its master has only just been appointed. */
    record Present() implements MasterPresence {}

    /**
     * The LUN has no master. {@code since} is the ticker reading at which this head first noticed
     * the vacancy.
     */
    record Vacant(long since) implements MasterPresence {}
  }

  /** This head's election state for one LUN. */
  private final class LunElection {
    private final UUID array;
    private final LogicalUnitFactory.Unit unit;

    private FailbackState failbackState = new FailbackState.Unavailable();
    private MasterPresence masterPresence = new MasterPresence.Present();

    /**
     * Whether this head was the LUN's preferred head at the last check. The flag lets this head
     * notice when it becomes the preferred head, for example because the operator has chosen it.
     */
    private boolean preferred;

    private volatile CompletableFuture<Void> takeover = CompletableFuture.completedFuture(null);

    LunElection(UUID array, LogicalUnitFactory.Unit unit) {
      this.array = array;
      this.unit = unit;
    }

    synchronized void suppressFailback() {
      failbackState =
          switch (failbackState) {
            case FailbackState.Unavailable() -> new FailbackState.Suppressed();
            case FailbackState.Returning(long since) -> new FailbackState.Settled(since);
            case FailbackState.Suppressed _, FailbackState.Settled _ -> failbackState;
          };
    }

    /**
     * Returns the next failback state. Called only while this head is eligible to be the master.
     * The failback state determines whether this head is allowed to take the LUN back from a
     * working master.
     */
    private FailbackState nextFailbackState(long time, boolean isMaster, boolean newlyPreferred) {
      long since =
          switch (failbackState) {
            case FailbackState.Unavailable _, FailbackState.Suppressed _ -> time;
            case FailbackState.Returning(long earlier) -> earlier;
            case FailbackState.Settled(long earlier) -> earlier;
          };
      boolean wasSettled =
          failbackState instanceof FailbackState.Settled
              || failbackState instanceof FailbackState.Suppressed;
      return isMaster || (wasSettled && !newlyPreferred)
          ? new FailbackState.Settled(since)
          : new FailbackState.Returning(since);
    }

    synchronized void checkMasters() {
      IscsiHeadsSnapshot snapshot = heads.get();
      LunMasterAssignment assignment = unit.state().record().roles();
      long time = env.ticker().read();
      if (snapshot.eligible(localGroup, array).isEmpty()) {
        failbackState = new FailbackState.Unavailable();
        return;
      }
      Optional<IscsiHeadsSnapshot.Head> master = snapshot.master(assignment, array);
      if (master.isPresent() || snapshot.isMasterUnregistered(assignment)) {
        masterPresence = new MasterPresence.Present();
      } else if (masterPresence instanceof MasterPresence.Present) {
        masterPresence = new MasterPresence.Vacant(time);
      }
      boolean isPreferred = assignment.preferred().filter(one -> one == localGroup).isPresent();

      boolean isMaster = master.filter(this::isSelf).isPresent();
      boolean newlyPreferred = isPreferred && !preferred;
      failbackState = nextFailbackState(time, isMaster, newlyPreferred);
      preferred = isPreferred;
      if (!takeover.isDone() || isMaster) {
        return;
      }
      boolean shouldTakeOver =
          masterPresence instanceof MasterPresence.Vacant(long vacantSince)
              && (snapshot
                      .successor(assignment, array, usesInterlink(unit))
                      .filter(this::isSelf)
                      .isPresent()
                  || time - vacantSince >= SUCCESSOR_TIMEOUT.toNanos());
      boolean shouldFailBack =
          failbackState instanceof FailbackState.Returning(long availableSince)
              && master.isPresent()
              && (isPreferred || wouldBeOnlyPath(unit, snapshot, master.get().entry().group()))
              && !wouldBeOnlyPath(unit, snapshot, localGroup)
              && time - availableSince >= FAILBACK_DELAY.toNanos();
      if (shouldTakeOver || shouldFailBack) {
        var done = new CompletableFuture<Void>();
        takeover = done;
        env.ioWhenPossible(() -> {
          try {
            becomeMaster(assignment.master());
          } finally {
            done.complete(null);
          }
        });
      }
    }

    private boolean isSelf(IscsiHeadsSnapshot.Head head) {
      return head.entry().group() == localGroup;
    }

    private void becomeMaster(Optional<LunMasterAssignment.Master> expectedMaster) {
      try {
        Optional<String> _ = appointMaster(unit.state(), array, expectedMaster, localGroup);
      } catch (InterruptedException e) {
        Thread.currentThread().interrupt();
      }
    }
  }

  /**
   * If this head is the master of a LUN, transfers the mastership to another head.
   *
   * @return the reason why no other head became the master; empty on success
   */
  Optional<String> handOver(UUID array, LogicalUnitFactory.Unit unit) throws InterruptedException {
    IscsiHeadsSnapshot snapshot = heads.get();
    LunMasterAssignment assignment = unit.state().record().roles();
    Optional<IscsiHeadsSnapshot.Head> master = snapshot.master(assignment, array);
    if (master.filter(head -> head.entry().group() == localGroup).isEmpty()) {
      return Optional.empty();
    }
    Optional<IscsiHeadsSnapshot.Head> next =
        snapshot
            .candidates(array, usesInterlink(unit))
            .filter(head -> head.entry().group() != localGroup)
            .findFirst();
    return next.isPresent()
        ? appointMaster(unit.state(), array, assignment.master(), next.get().entry().group())
        : Optional.of("no other node has it in use");
  }

  /**
   * If a LUN has a preferred head, transfers the mastership to that head.
   *
   * @return the reason why that failed; empty on success
   */
  Optional<String> failBack(UUID array, LogicalUnitFactory.Unit unit) throws InterruptedException {
    IscsiHeadsSnapshot snapshot = heads.get();
    LunMasterAssignment assignment = unit.state().record().roles();
    if (assignment.preferred().isEmpty()) {
      return Optional.empty();
    }
    int to = assignment.preferred().get();
    return wouldBeOnlyPath(unit, snapshot, to)
        ? Optional.of("the interlink connects other nodes, so that node would be the only path")
        : appointMaster(unit.state(), array, assignment.master(), to);
  }

  /**
   * Returns whether the given head, as the master, would be the only path to the LUN. This is the
   * case if commands can be forwarded to the master only through the interlink, and the given head
   * is not one of the two heads that the interlink connects.
   */
  private static boolean wouldBeOnlyPath(
      LogicalUnitFactory.Unit unit, IscsiHeadsSnapshot snapshot, int head) {
    return usesInterlink(unit) && snapshot.isOutsideLinkedPair(head);
  }

  /** Returns whether the other heads reach the master only through an interlink. */
  private static boolean usesInterlink(LogicalUnitFactory.Unit unit) {
    return unit.groups().masterForwarder() != null;
  }

  /**
   * Makes a head the master of a LUN, unless another head has become the master in the meantime.
   * Heads may join or leave during the call, because updating the LUN record can block until a
   * failed node is declared dead.
   *
   * @param expectedMaster the current master according to the record
   * @return the reason why the head cannot become the master now; empty on success
   */
  private Optional<String> appointMaster(
      LunRecordAccessor state,
      UUID array,
      Optional<LunMasterAssignment.Master> expectedMaster,
      int to)
      throws InterruptedException {
    Optional<String> reason = ineligibilityReason(to, array);
    if (reason.isPresent()) {
      return reason;
    }
    try {
      LunRecord record =
          state.change(
              new LunRecord.Change(LunRecord.Cause.ROLES, Optional.empty()),
              old -> {
                Optional<IscsiHeadsSnapshot.Head> next = heads.get().eligible(to, array);
                Optional<LunMasterAssignment.Master> master = old.roles().master();
                return next.isPresent() && (master.isEmpty() || master.equals(expectedMaster))
                    ? old.with(withMaster(old.roles(), next.get()))
                    : old;
              });
      return heads
              .get()
              .master(record.roles(), array)
              .filter(head -> head.entry().group() == to)
              .isPresent()
          ? Optional.empty()
          : ineligibilityReason(to, array)
              .or(() -> Optional.of("another node has become the master meanwhile"));
    } catch (ScsiStatusException e) {
      LOG.log(Level.DEBUG, "head {0} is not the master of {1} yet: {2}", to, array, e.getMessage());
      return Optional.of(e.getMessage());
    }
  }

  /** Returns the reason why a head cannot be the master of a LUN now, or empty if it can. */
  private Optional<String> ineligibilityReason(int head, UUID array) {
    IscsiHeadsSnapshot snapshot = heads.get();
    if (snapshot.eligible(head, array).isPresent()) {
      return Optional.empty();
    }
    String node =
        Optional.ofNullable(snapshot.all().get(head)).map(one -> one.entry().node()).orElse("it");
    return Optional.of(
        node + (snapshot.isUp(head) ? " does not have the array assembled" : " is offline"));
  }

  /**
   * Changes the current or preferred master of a LUN.
   *
   * @return the reason why the change is not possible now; empty on success
   */
  Optional<String> changeAssignment(
      LogicalUnitFactory.Unit unit, UnaryOperator<LunMasterAssignment> to)
      throws InterruptedException {
    try {
      LunRecord _ =
          unit.state()
              .change(
                  new LunRecord.Change(LunRecord.Cause.ROLES, Optional.empty()),
                  old -> old.with(to.apply(old.roles())));
      return Optional.empty();
    } catch (ScsiStatusException e) {
      return Optional.of(e.getMessage());
    }
  }

  private static LunMasterAssignment withMaster(
      LunMasterAssignment assignment, IscsiHeadsSnapshot.Head head) {
    LunMasterAssignment withPreference =
        assignment.preferred().isPresent()
            ? assignment
            : assignment.withPreferred(head.entry().group());
    return withPreference.withMaster(Optional.of(head.asMaster()));
  }
}
