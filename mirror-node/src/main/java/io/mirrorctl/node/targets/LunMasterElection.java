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
 * Ensures that each LUN has a master. The LUN record alone determines which head
 * is the master. A new master can be recorded only when two conditions hold. First, every head must
 * have finished the commands that it admitted under the old LUN record. Second, if a head has died,
 * a surviving head must have taken over its unfinished work.
 *
 * <p>Threading: one thread calls {@link #checkMasters}, and any thread may call the other methods.
 */
final class LunMasterElection {
  private static final System.Logger LOG = System.getLogger(LunMasterElection.class.getName());

  /**
   * How long a recovered head must stay available before it takes back the master role for a LUN. A head
   * takes the role back only if it is the preferred head, or if the current master has no
   * interlink.
   */
  static final Duration FAILBACK_DELAY = Duration.ofSeconds(30);

  /**
   * How long the designated successor has to take over a LUN. After this timeout, any head may take
   * over the LUN.
   */
  private static final Duration SUCCESSOR_TIMEOUT = Duration.ofSeconds(3);

  private final int own;
  private final Supplier<IscsiHeadsSnapshot> heads;
  private final Env env;
  private final Map<UUID, LunElection> elections = new ConcurrentHashMap<>();

  /**
   * Creates the election logic of one head.
   *
   * @param own the tag of this head's portal group
   * @param heads supplies the current heads
   */
  LunMasterElection(int own, Supplier<IscsiHeadsSnapshot> heads, Env env) {
    this.own = own;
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
    LunElection care = elections.get(array);
    if (care != null) {
      care.taking.join();
    }
  }

  /**
   * Suppresses automatic failback, so that LUNs that currently have another master stay there. Failback is allowed again after this head's next outage. If this head is already
   * trying to become a master, this method waits for that attempt to finish.
   */
  void abstain() {
    elections.values().forEach(LunElection::abstain);
    elections.keySet().forEach(this::awaitElection);
  }

  /**
   * The failback state of this head, which determines whether it may become a LUN's master again
   * while the current master is healthy. Times are ticker readings.
   */
  private sealed interface Candidacy {
    /** This head cannot be the master, for example because it does not have the array in use. */
    record Unavailable() implements Candidacy {}

    /**
     * This head is unavailable, and will not try to become the LUN's master again when it returns.
     * The state changes to {@link Settled} when the head becomes available.
     */
    record Abstained() implements Candidacy {}

    /**
     * This head has become available again, and may take the LUN back after {@link
     * #FAILBACK_DELAY}.
     */
    record Returning(long availableSince) implements Candidacy {}

    /**
     * The state in which this head does not try to take the master role back (failback). Either
     * failback was suppressed, or this head has already been the master since it became available.
     * If another head is the master, this head assumes that the other head was chosen on purpose.
     * This head may try a failback again if it is made the LUN's preferred head.
     */
    record Settled(long availableSince) implements Candidacy {}
  }

  /** Whether a LUN had a master when this head last checked. */
  private sealed interface Leadership {
    /** The LUN has a master, or its master has only just been appointed. */
    record Led() implements Leadership {}

    /** The LUN has had no master since this ticker reading. */
    record Vacant(long since) implements Leadership {}
  }

  /** This head's election state for one LUN. */
  private final class LunElection {
    private final UUID array;
    private final LogicalUnitFactory.Unit unit;

    private Candidacy candidacy = new Candidacy.Unavailable();
    private Leadership leadership = new Leadership.Led();

    /**
     * Whether this head was the LUN's preferred head at the last check. The flag lets this head
     * notice when it becomes the preferred head, for example because the operator has chosen it.
     */
    private boolean preferred;

    private volatile CompletableFuture<Void> taking = CompletableFuture.completedFuture(null);

    LunElection(UUID array, LogicalUnitFactory.Unit unit) {
      this.array = array;
      this.unit = unit;
    }

    synchronized void abstain() {
      candidacy =
          switch (candidacy) {
            case Candidacy.Unavailable() -> new Candidacy.Abstained();
            case Candidacy.Returning(long since) -> new Candidacy.Settled(since);
            case Candidacy.Abstained _, Candidacy.Settled _ -> candidacy;
          };
    }

    /**
     * Returns this head's next failback state, given that the head is currently able to be the
     * master. The failback state determines whether this head may take the LUN back from a working
     * master.
     */
    private Candidacy whileAvailable(long time, boolean isMaster, boolean newlyPreferred) {
      long since =
          switch (candidacy) {
            case Candidacy.Unavailable _, Candidacy.Abstained _ -> time;
            case Candidacy.Returning(long earlier) -> earlier;
            case Candidacy.Settled(long earlier) -> earlier;
          };
      boolean wasSettled =
          candidacy instanceof Candidacy.Settled || candidacy instanceof Candidacy.Abstained;
      return isMaster || (wasSettled && !newlyPreferred)
          ? new Candidacy.Settled(since)
          : new Candidacy.Returning(since);
    }

    synchronized void checkMasters() {
      IscsiHeadsSnapshot now = heads.get();
      LunMasterAssignment roles = unit.state().record().roles();
      long time = env.ticker().read();
      if (now.eligible(own, array).isEmpty()) {
        candidacy = new Candidacy.Unavailable();
        return;
      }
      Optional<IscsiHeadsSnapshot.Head> master = now.master(roles, array);
      if (master.isPresent() || now.isMasterNew(roles)) {
        leadership = new Leadership.Led();
      } else if (leadership instanceof Leadership.Led) {
        leadership = new Leadership.Vacant(time);
      }
      boolean isPreferred = roles.preferred().filter(one -> one == own).isPresent();

      boolean isOurs = master.filter(this::isOwn).isPresent();
      boolean newlyPreferred = isPreferred && !preferred;
      candidacy = whileAvailable(time, isOurs, newlyPreferred);
      preferred = isPreferred;
      if (!taking.isDone() || isOurs) {
        return;
      }
      boolean inherits =
          leadership instanceof Leadership.Vacant(long vacantSince)
              && (now.successor(roles, array, usesInterlink(unit)).filter(this::isOwn).isPresent()
                  || time - vacantSince >= SUCCESSOR_TIMEOUT.toNanos());
      boolean returns =
          candidacy instanceof Candidacy.Returning(long availableSince)
              && master.isPresent()
              && (isPreferred || isOnlyPath(unit, now, master.get().entry().group()))
              && !isOnlyPath(unit, now, own)
              && time - availableSince >= FAILBACK_DELAY.toNanos();
      if (inherits || returns) {
        var done = new CompletableFuture<Void>();
        taking = done;
        env.ioWhenPossible(() -> {
          try {
            take(roles.master());
          } finally {
            done.complete(null);
          }
        });
      }
    }

    private boolean isOwn(IscsiHeadsSnapshot.Head head) {
      return head.entry().group() == own;
    }

    private void take(Optional<LunMasterAssignment.Master> from) {
      try {
        Optional<String> _ = appointMaster(unit.state(), array, from, own);
      } catch (InterruptedException e) {
        Thread.currentThread().interrupt();
      }
    }
  }

  /**
   * Makes another head the master of a LUN, if this head is its master.
   *
   * @return the reason why no other head became the master; empty on success
   */
  Optional<String> handOver(UUID array, LogicalUnitFactory.Unit unit) throws InterruptedException {
    IscsiHeadsSnapshot now = heads.get();
    LunMasterAssignment roles = unit.state().record().roles();
    Optional<IscsiHeadsSnapshot.Head> master = now.master(roles, array);
    if (master.filter(head -> head.entry().group() == own).isEmpty()) {
      return Optional.empty();
    }
    Optional<IscsiHeadsSnapshot.Head> next =
        now.candidates(array, usesInterlink(unit))
            .filter(head -> head.entry().group() != own)
            .findFirst();
    return next.isPresent()
        ? appointMaster(unit.state(), array, roles.master(), next.get().entry().group())
        : Optional.of("no other node has it in use");
  }

  /**
   * Makes the preferred head of a LUN its master, if the LUN has a preferred head.
   *
   * @return the reason why that failed; empty on success
   */
  Optional<String> failBack(UUID array, LogicalUnitFactory.Unit unit) throws InterruptedException {
    IscsiHeadsSnapshot now = heads.get();
    LunMasterAssignment roles = unit.state().record().roles();
    if (roles.preferred().isEmpty()) {
      return Optional.empty();
    }
    int to = roles.preferred().get();
    return isOnlyPath(unit, now, to)
        ? Optional.of("the interlink connects other nodes, so that node would be the only path")
        : appointMaster(unit.state(), array, roles.master(), to);
  }

  /**
   * Returns whether a head has no interlink to the other heads. If a head without an interlink
   * became the master, it would be the only path to the LUN.
   */
  private static boolean isOnlyPath(
      LogicalUnitFactory.Unit unit, IscsiHeadsSnapshot now, int head) {
    return usesInterlink(unit) && now.isInReserve(head);
  }

  /** Returns whether the other heads reach the master only through an interlink. */
  private static boolean usesInterlink(LogicalUnitFactory.Unit unit) {
    return unit.groups().proxy() != null;
  }

  /**
   * Makes a head the master of a LUN, unless another head has become the master in the meantime.
   * The update of the LUN record may have to wait until a node is declared dead, so the set of
   * heads can change during the call.
   *
   * @param from the current master according to the record
   * @return the reason why the head cannot become the master now; empty on success
   */
  private Optional<String> appointMaster(
      LunRecordAccessor state, UUID array, Optional<LunMasterAssignment.Master> from, int to)
      throws InterruptedException {
    Optional<String> obstacle = obstacle(to, array);
    if (obstacle.isPresent()) {
      return obstacle;
    }
    try {
      LunRecord record =
          state.change(
              new LunRecord.Change(LunRecord.Cause.ROLES, Optional.empty()),
              old -> {
                Optional<IscsiHeadsSnapshot.Head> next = heads.get().eligible(to, array);
                Optional<LunMasterAssignment.Master> master = old.roles().master();
                return next.isPresent() && (master.isEmpty() || master.equals(from))
                    ? old.with(withMaster(old.roles(), next.get()))
                    : old;
              });
      return heads
              .get()
              .master(record.roles(), array)
              .filter(head -> head.entry().group() == to)
              .isPresent()
          ? Optional.empty()
          : obstacle(to, array)
              .or(() -> Optional.of("another node has become the master meanwhile"));
    } catch (ScsiStatusException e) {
      LOG.log(Level.DEBUG, "head {0} is not the master of {1} yet: {2}", to, array, e.getMessage());
      return Optional.of(e.getMessage());
    }
  }

  /** Returns the reason why a head cannot be the master of a LUN now, or empty if it can. */
  private Optional<String> obstacle(int head, UUID array) {
    IscsiHeadsSnapshot now = heads.get();
    if (now.eligible(head, array).isPresent()) {
      return Optional.empty();
    }
    String node =
        Optional.ofNullable(now.all().get(head)).map(one -> one.entry().node()).orElse("it");
    return Optional.of(node + (now.isUp(head) ? " does not have the array assembled" : " is offline"));
  }

  /**
   * Changes the current or preferred master of a LUN.
   *
   * @return the reason why the change is not possible now; empty on success
   */
  Optional<String> change(LogicalUnitFactory.Unit unit, UnaryOperator<LunMasterAssignment> to)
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
      LunMasterAssignment roles, IscsiHeadsSnapshot.Head by) {
    LunMasterAssignment named =
        roles.preferred().isPresent() ? roles : roles.withPreferred(by.entry().group());
    return named.withMaster(Optional.of(by.asMaster()));
  }
}
