package io.mirrorctl.cluster.upgrade;

import io.mirrorctl.core.env.Env;
import io.mirrorctl.dlm.store.Store;
import java.io.IOException;
import java.time.Duration;
import java.util.List;
import java.util.Optional;
import java.util.OptionalInt;
import java.util.Set;
import java.util.TreeSet;

/**
 * One host's side of the reservation, for the duration of one command. The caller repeats {@link
 * #tryPermit} before each restart, and {@link #tryFinish} after the last one, until the method
 * returns no reason to wait. Only one command may run on a host at a time.
 *
 * <p>Threading: one thread. The methods block.
 */
public final class TurnTaker {
  /** How long a turn stays reserved for a command that no longer runs. */
  public static final Duration TAKEOVER_DELAY = Duration.ofSeconds(60);

  /** How long after its commit was sent a permission may be used. */
  static final Duration PERMISSION_LIFETIME = Duration.ofSeconds(10);

  /** How long a host must stay recovered. The nodes publish their problems once a second. */
  static final Duration SETTLE_TIME = Duration.ofSeconds(3);

  private static final List<String> CONTENDED = List.of("another command has changed the turn");

  /**
   * Whether a host may restart its services now.
   *
   * @param obstacles the reasons to wait
   * @param goals what works now, and must work again before the turn ends
   */
  public record Verdict(List<String> obstacles, Set<String> goals) {}

  /** The source of a verdict. */
  public interface SafetyCheck {
    /** Examines the current state of the cluster. */
    Verdict run() throws IOException, InterruptedException;
  }

  /** The check for the end of a turn. */
  public interface RecoveryCheck {
    /** Describes the goals that have not been reached. */
    List<String> unreached(Set<String> goals) throws IOException, InterruptedException;
  }

  private final String host;
  private final TurnSession session;
  private final RecoveryCheck recovery;
  private final Env env;
  private final Set<String> goals = new TreeSet<>();

  /** The version of the record that was last seen without a running command, and since when. */
  private OptionalInt abandonedVersion = OptionalInt.empty();

  private long abandonedSince;
  private Optional<Long> recoveredSince = Optional.empty();
  private boolean involved;

  /** Creates the side of the host with the given name. */
  public TurnTaker(String host, TurnSession session, RecoveryCheck recovery, Env env) {
    this.host = host;
    this.session = session;
    this.recovery = recovery;
    this.env = env;
  }

  /** Returns whether this command has tried to take the turn, or has found it reserved here. */
  public boolean isInvolved() {
    return involved;
  }

  /**
   * Takes or confirms the turn if the verdict allows a restart. The verdict is obtained between the
   * read of the record and its conditional change, so no other host had permission in between.
   *
   * @return the reasons to wait; if there is none, the caller must begin its restart immediately
   */
  public List<String> tryPermit(SafetyCheck check) throws IOException, InterruptedException {
    try {
      Store store = session.store();
      TurnState state = read(store);
      Optional<String> blocked = blockedBy(state, store);
      if (blocked.isPresent()) {
        return List.of(blocked.get());
      }
      Verdict verdict = check.run();
      if (!verdict.obstacles().isEmpty()) {
        if (state.isHeldBy(host)) {
          // The obstacle may last until another host has had its turn.
          var _ = releaseIfRecovered(state, store);
        }
        return verdict.obstacles();
      }
      goals.addAll(verdict.goals());
      recoveredSince = Optional.empty();
      long sent = env.millis();
      if (!take(state, store)) {
        return CONTENDED;
      }
      return env.millis() - sent < PERMISSION_LIFETIME.toMillis()
          ? List.of()
          : List.of("ZooKeeper has confirmed the turn too late");
    } catch (IOException e) {
      return List.of(session.recoverFrom(e));
    }
  }

  /**
   * Ends the turn if the host has recovered.
   *
   * @return the reasons to wait; empty if the host has recovered and does not have the turn
   */
  public List<String> tryFinish() throws IOException, InterruptedException {
    try {
      Store store = session.store();
      TurnState state = read(store);
      if (!state.isHeldBy(host)) {
        return goals.isEmpty() ? List.of() : recovery.unreached(goals);
      }
      Optional<String> blocked = blockedBy(state, store);
      return blocked.isPresent() ? List.of(blocked.get()) : releaseIfRecovered(state, store);
    } catch (IOException e) {
      recoveredSince = Optional.empty();
      return List.of(session.recoverFrom(e));
    }
  }

  private TurnState read(Store store) throws IOException {
    TurnState state = TurnState.read(store);
    if (state.isHeldBy(host)) {
      involved = true;
      goals.addAll(state.goals());
    }
    if (state.isRunning()) {
      abandonedVersion = OptionalInt.empty();
    } else if (!state.version().equals(abandonedVersion)) {
      abandonedVersion = state.version();
      abandonedSince = env.millis();
    }
    return state;
  }

  private Optional<String> blockedBy(TurnState state, Store store) {
    if (state.isFree() || state.isRunningIn(store)) {
      return Optional.empty();
    }
    if (state.isHeldBy(host)) {
      return Optional.of("the ZooKeeper session of this host's previous command has not ended yet")
          .filter(_ -> state.isRunning());
    }
    boolean expired =
        !state.isRunning() && env.millis() - abandonedSince >= TAKEOVER_DELAY.toMillis();
    return expired && state.record().isPresent() ? Optional.empty() : Optional.of(describe(state));
  }

  /** Says why another host's turn keeps this host waiting. */
  public static String describe(TurnState state) {
    if (state.isRunning()) {
      return "%s is being upgraded".formatted(state.holderName());
    }
    if (state.record().isEmpty()) {
      return "the record of the turn is damaged or belongs to a later release; if no host is being"
          + " upgraded, run mirrorctl upgrade --release with the name of any host";
    }
    return "the upgrade of %s was interrupted; unless it is resumed there, its turn ends after %d seconds"
        .formatted(state.holderName(), TAKEOVER_DELAY.toSeconds());
  }

  private boolean take(TurnState state, Store store) throws IOException {
    involved = true;
    return state.take(new TurnRecord(Optional.of(host), goals), store);
  }

  private List<String> releaseIfRecovered(TurnState state, Store store)
      throws IOException, InterruptedException {
    if (!state.isRunningIn(store)) {
      // Other hosts would take the turn over unless they see that this command runs.
      return take(state, store) ? List.of("this host is resuming its turn") : CONTENDED;
    }
    List<String> unreached = recovery.unreached(goals);
    if (!unreached.isEmpty()) {
      recoveredSince = Optional.empty();
      return unreached;
    }
    long since = recoveredSince.orElseGet(env::millis);
    recoveredSince = Optional.of(since);
    if (env.millis() - since < SETTLE_TIME.toMillis()) {
      return List.of("the other hosts must notice that this host has recovered");
    }
    if (!state.release(store)) {
      return CONTENDED;
    }
    goals.clear();
    return List.of();
  }
}
