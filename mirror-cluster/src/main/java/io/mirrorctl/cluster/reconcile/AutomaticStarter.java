package io.mirrorctl.cluster.reconcile;

import io.mirrorctl.cluster.reconcile.ArrayState.Offline;
import io.mirrorctl.cluster.reconcile.ArrayState.OfflineCause;
import io.mirrorctl.cluster.reconcile.ArrayState.StartFailure;
import io.mirrorctl.cluster.reconcile.ArrayState.Waiting;
import io.mirrorctl.cluster.reconcile.DesiredArray.MissingDisks;
import io.mirrorctl.cluster.reconcile.DesiredArrayTable.Activity;
import io.mirrorctl.cluster.reconcile.DesiredArrayTable.Row;
import io.mirrorctl.core.env.Backoff;
import io.mirrorctl.core.env.Env;
import java.io.IOException;
import java.time.Duration;
import java.util.List;
import java.util.Optional;
import java.util.concurrent.Future;

/**
 * The retry loop that starts waiting and offline arrays. Each attempt runs on its own thread, and
 * schedules the next attempt if it fails.
 *
 * <p>Threading: the methods that schedule an attempt must be called in an update of the table.
 */
final class AutomaticStarter<A extends StartedArray> {
  private final DesiredArrayTable<A> table;
  private final ArrayTransitions<A> transitions;
  private final ArrayHost<A> host;
  private final ReconcilerTiming timing;
  private final Env env;
  private final long nodeStartMillis;

  AutomaticStarter(ArrayTransitions<A> transitions, ReconcilerTiming timing) {
    this.table = transitions.table();
    this.transitions = transitions;
    this.host = transitions.host();
    this.timing = timing;
    this.env = transitions.env();
    this.nodeStartMillis = env.millis();
  }

  /** Returns whether the node has started so recently that its disks may still be coming up. */
  boolean isInGracePeriod() {
    return !hasElapsed(timing.gracePeriod(), nodeStartMillis);
  }

  private boolean hasElapsed(Duration time, long sinceMillis) {
    return env.millis() - sinceMillis >= time.toMillis();
  }

  /** Makes an attempt immediately. */
  void attemptNow(Row<A> row) {
    row.awaited = true;
    env.ioWhenPossible(new Attempt(row, Duration.ZERO));
  }

  /**
   * Schedules the restart of an array that has lost its disks. If the array was restarted recently,
   * the delay keeps growing, so that a flapping path does not keep disturbing the other nodes.
   */
  void scheduleRestart(Row<A> row) {
    boolean isStable = hasElapsed(timing.backoffReset(), row.restartMillis);
    schedule(row, timing.offlineBackoff().after(isStable ? Duration.ZERO : row.restartDelay));
  }

  private void schedule(Row<A> row, Duration delay) {
    var attempt = new Attempt(row, delay);
    Future<?> _ = env.after(delay, () -> env.ioWhenPossible(attempt));
  }

  /** One attempt to start an array. Creating it makes the earlier attempts obsolete. */
  private final class Attempt implements Runnable {
    private final Row<A> row;
    private final Duration delay;
    private final long number;
    private final ArrayState<A> state;

    Attempt(Row<A> row, Duration delay) {
      this.row = row;
      this.delay = delay;
      this.number = ++row.attempt;
      this.state = row.state;
    }

    private boolean isObsolete() {
      return row.attempt != number || table.closed;
    }

    @Override
    public void run() {
      Optional<DesiredArray> desired =
          table.compute(() -> isNeedless() ? Optional.empty() : Optional.of(desired()));
      if (desired.isEmpty()) {
        return;
      }
      try {
        tryToStart(desired.get()).ifPresent(this::fail);
      } catch (InterruptedException e) {
        fail(new StartFailure(new IOException("the start was interrupted", e), Optional.empty()));
        Thread.currentThread().interrupt();
      } catch (RuntimeException | Error e) {
        var bug = new IOException("the start failed because of a bug: " + e, e);
        fail(new StartFailure(bug, Optional.empty()));
        throw e;
      }
    }

    private DesiredArray desired() {
      return state instanceof Offline<A> offline
          ? offline.restart()
          : row.declaration.orElseThrow();
    }

    private Optional<StartFailure> tryToStart(DesiredArray array) throws InterruptedException {
      // A read-only start cannot make a late disk stale, so it needs no grace period.
      boolean run =
          array.settings().missingDisks() == MissingDisks.START
              && (array.settings().readOnly() || !isInGracePeriod());
      List<String> disks;
      try {
        disks = host.findDisks(array);
      } catch (IOException e) {
        return state instanceof Offline<A> offline
            ? startDegraded(array, array.disks(), offline.sinceMillis(), e)
            : Optional.of(new StartFailure(e, Optional.empty()));
      }
      try {
        awaitEarlierDeclarations(array, disks);
        start(array, disks, StartPermission.of(run, false));
        return Optional.empty();
      } catch (IOException e) {
        boolean isRetry = state instanceof Waiting && state.failure().isPresent();
        return isRetry && !run
            ? startDegraded(array, disks, nodeStartMillis, e)
            : Optional.of(new StartFailure(e, Optional.empty()));
      }
    }

    /**
     * Waits for the first attempts of earlier declarations that refer to the same array under
     * another name. Otherwise, a race instead of the precedence would choose the name.
     */
    private void awaitEarlierDeclarations(DesiredArray array, List<String> disks)
        throws InterruptedException {
      List<Row<A>> earlier =
          table.compute(() ->
              table.rows().stream()
                  .filter(other -> other.awaited && other.order < row.order)
                  .filter(other -> state instanceof Waiting && other.state instanceof Waiting)
                  .toList());
      for (Row<A> other : earlier) {
        boolean isSameArray =
            other
                .declaration
                .filter(one ->
                    one.uuid().isPresent()
                        ? one.uuid().equals(array.uuid())
                        : host.haveCommonDisk(one.disks(), disks))
                .isPresent();
        if (isSameArray) {
          table.await(() -> !other.awaited || isObsolete());
        }
      }
    }

    /**
     * Starts the array without its missing members, if the grace period is over and the cluster can
     * prove that the other members are current. The node votes during the grace period too, because
     * the grace period of another node may end first.
     */
    private Optional<StartFailure> startDegraded(
        DesiredArray array, List<String> disks, long sinceMillis, IOException cause)
        throws InterruptedException {
      boolean needsAllDisks =
          row.declaration
              .filter(declared -> declared.settings().missingDisks() == MissingDisks.WAIT)
              .isPresent();
      try {
        if (!array.settings().readOnly()
            && !table.compute(this::isObsolete)
            && host.voteOnCurrentDisks(array)
            && hasElapsed(timing.gracePeriod(), sinceMillis)
            && !needsAllDisks
            && host.proveCurrentDisks(array)) {
          start(array, disks, StartPermission.IF_PROVEN);
          return Optional.empty();
        }
        return Optional.of(new StartFailure(cause, Optional.empty()));
      } catch (IOException refusal) {
        return Optional.of(new StartFailure(cause, Optional.of(refusal)));
      }
    }

    /** Starts the array, unless this attempt has become obsolete. */
    private void start(DesiredArray array, List<String> disks, StartPermission permission)
        throws IOException, InterruptedException {
      if (table.acquireUnless(row.name, Activity.ASSEMBLING, _ -> isNeedless()).isEmpty()) {
        return;
      }
      try {

        A _ = transitions.start(row, array, disks, permission);
        table.update(this::recordRestartDelay);
      } finally {
        table.release(row);
      }
    }

    /**
     * Returns whether this attempt is obsolete. A waiting array that already runs under another
     * name is stopped first.
     */
    private boolean isNeedless() {
      if (!isObsolete() && state instanceof Waiting && runsUnderAnotherName(desired())) {
        row.enter(new ArrayState.Stopped<>());
      }
      return isObsolete();
    }

    private boolean runsUnderAnotherName(DesiredArray array) {
      return table.rows().stream()
          .filter(other -> !isViewBeside(array, other))
          .flatMap(other -> other.state.running().stream())
          .anyMatch(running -> array.uuid().equals(Optional.of(running.uuid())));
    }

    /** A source may declare a read-only view of one of its arrays, and then both names run. */
    private boolean isViewBeside(DesiredArray array, Row<A> other) {
      return array.settings().readOnly()
          && other.declaration.filter(one -> one.source() == array.source()).isPresent();
    }

    private void recordRestartDelay() {
      if (state instanceof Offline && delay.isPositive()) {
        row.restartDelay = delay;
        row.restartMillis = env.millis();
      }
    }

    /** Records the reason for the failure, and schedules the next attempt. */
    private void fail(StartFailure failure) {
      ArrayState<A> next =
          state instanceof Offline<A> offline
              ? offline.failed(
                  host.isClusterMember() ? OfflineCause.PATH_LOST : offline.cause(),
                  Optional.of(failure))
              : new Waiting<>(Optional.of(failure));
      boolean isRecorded =
          table.compute(() -> {
            if (isObsolete()) {
              return false;
            }
            row.enter(next);
            recordRestartDelay();
            scheduleNext();
            return true;
          });
      if (isRecorded) {
        host.onStateChanged(row.name, state, next);
      }
    }

    /** Schedules the next attempt. For a halted array, the next rejoin makes that attempt. */
    private void scheduleNext() {
      if (!(row.state instanceof Offline<A> offline)) {
        Backoff backoff = isInGracePeriod() ? timing.startupBackoff() : timing.waitingBackoff();
        schedule(row, backoff.after(delay));
      } else if (offline.cause() == OfflineCause.PATH_LOST) {
        scheduleRestart(row);
      }
    }
  }
}
