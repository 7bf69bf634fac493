package io.mirrorctl.cluster.reconcile;

import io.mirrorctl.cluster.reconcile.ArrayHost.CloseCause;
import io.mirrorctl.cluster.reconcile.ArrayState.Offline;
import io.mirrorctl.cluster.reconcile.ArrayState.OfflineCause;
import io.mirrorctl.cluster.reconcile.ArrayState.Stopped;
import io.mirrorctl.cluster.reconcile.ArrayState.Waiting;
import io.mirrorctl.cluster.reconcile.DesiredArray.Source;
import io.mirrorctl.cluster.reconcile.DesiredArrayTable.Activity;
import io.mirrorctl.cluster.reconcile.DesiredArrayTable.Row;
import io.mirrorctl.core.array.ArrayException;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.dlm.log.Slf4jLoggerBridge;
import java.io.IOException;
import java.lang.System.Logger.Level;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Optional;
import java.util.function.BooleanSupplier;

/**
 * The one owner of the decision which arrays a node runs. The sources {@linkplain #declare declare}
 * the desired arrays, operators start and stop arrays, and the node reports lost disks and
 * membership. The reconciler keeps an {@link ArrayState} for each array, and retries those that are
 * waiting or offline.
 *
 * <ul>
 *   <li>An array that an operator has stopped stays stopped, until an operator starts it or it is
 *       declared after having been forgotten.
 *   <li>An operator's {@link StartPermission} applies to one start.
 *   <li>An array whose start or stop blocks does not delay the start of another array.
 * </ul>
 *
 * <p>Threading: any thread. Queries, {@link #declare} and {@link #forget} never wait for I/O.
 *
 * @param <A> the host's type for a started array
 */
public final class ArrayReconciler<A extends StartedArray> {
  private static final System.Logger LOG = Slf4jLoggerBridge.of(ArrayReconciler.class);
  private static final Duration CANCELLATION_POLL = Duration.ofMillis(100);

  /**
   * A row of the table at one moment.
   *
   * @param declaration the declaration with the highest precedence; empty for an array that only an
   *     operator's command has started
   */
  public record Entry<A>(String name, Optional<DesiredArray> declaration, ArrayState<A> state) {}

  /** A change to a running array that takes effect when the array is closed. */
  @FunctionalInterface
  public interface ChangeAtStop<A> {
    void schedule(A array) throws IOException;
  }

  private final DesiredArrayTable<A> table;
  private final ArrayTransitions<A> transitions;
  private final AutomaticStarter<A> starter;
  private final ArrayHost<A> host;
  private final ReconcilerTiming timing;
  private final Env env;

  /** Whether {@link #begin} has been called. Guarded by the table, like the next field. */
  private boolean begun;

  private long declarations;

  /** Creates a reconciler. The grace period for missing disks begins now. */
  public ArrayReconciler(ArrayHost<A> host, ReconcilerTiming timing, Env env) {
    this.table = new DesiredArrayTable<>(env);
    this.transitions = new ArrayTransitions<>(table, host, env);
    this.starter = new AutomaticStarter<>(transitions, timing);
    this.host = host;
    this.timing = timing;
    this.env = env;
  }

  /** Returns the arrays that are declared or not stopped, sorted by name. */
  public List<Entry<A>> entries() {
    return table.rows().stream()
        .map(row -> new Entry<>(row.name, row.declaration, row.state))
        .filter(entry -> entry.declaration().isPresent() || !(entry.state() instanceof Stopped))
        .toList();
  }

  /** Returns the state of an array. An unknown array is stopped. */
  public ArrayState<A> state(String name) {
    return table.find(name).map(row -> row.state).orElseGet(Stopped::new);
  }

  /** Returns the declaration of an array that has the highest precedence. */
  public Optional<DesiredArray> declaration(String name) {
    return table.find(name).flatMap(row -> row.declaration);
  }

  /** Returns whether the node has started so recently that its disks may still be coming up. */
  public boolean isInGracePeriod() {
    return starter.isInGracePeriod();
  }

  /**
   * Declares that an array should run, unless a source with a higher precedence has declared its
   * name. A new array is waiting when this method returns. Declaring the same array again updates
   * only its disks and settings. Declaring another array replaces the earlier one, as if that had
   * been {@linkplain #forget forgotten}.
   */
  public void declare(DesiredArray array) {
    redeclare(array.name(), array.source(), Optional.of(array));
  }

  /**
   * Removes the declaration of a remembered array, and stops the array in the background. The array
   * keeps running if clients depend on it, or if a source with a higher precedence declares it.
   */
  public void forget(String name) {
    redeclare(name, Source.REMEMBERED, Optional.empty());
  }

  /** Removes the declaration of a volume, like {@link #forget}. */
  public void forgetVolume(String name) {
    redeclare(name, Source.VOLUME, Optional.empty());
  }

  /**
   * Sets or removes the remembered declaration of an array that this node has just recorded. Unlike
   * {@link #declare} and {@link #forget}, this method neither starts nor stops the array.
   */
  public void amend(String name, Optional<DesiredArray> remembered) {
    table.update(() -> {
      Row<A> row = table.row(name);
      if (!isOutranked(row, Source.REMEMBERED) && !(row.state instanceof Waiting)) {
        row.declaration = remembered;
      }
    });
  }

  private boolean isOutranked(Row<A> row, Source source) {
    return row.declaration.filter(one -> one.source().compareTo(source) < 0).isPresent();
  }

  private void redeclare(String name, Source source, Optional<DesiredArray> next) {
    table.update(() -> {
      Row<A> row = table.row(name);
      Optional<DesiredArray> previous = row.declaration;
      if (isOutranked(row, source)) {
        return;
      }
      row.declaration = next;
      if (previous.isPresent() == next.isPresent()
          && previous.flatMap(DesiredArray::uuid).equals(next.flatMap(DesiredArray::uuid))) {
        return;
      }
      row.order = ++declarations;
      previous.ifPresent(old -> retire(row, old));
      waitIfDeclared(row);
    });
  }

  private void waitIfDeclared(Row<A> row) {
    if (row.state instanceof Stopped && row.declaration.isPresent() && !table.closed) {
      row.enter(new Waiting<>(Optional.empty()));
      if (begun) {
        starter.attemptNow(row);
      }
    }
  }

  /** Stops the array of a removed declaration, but not another array that has taken its name. */
  private void retire(Row<A> row, DesiredArray old) {
    boolean isPending =
        row.state instanceof Waiting
            || (row.state instanceof Offline<A> offline
                && offline.restart().uuid().equals(old.uuid()));
    if (row.state.running().isPresent() || row.activity == Activity.SWITCHING) {
      env.ioWhenPossible(() -> stopRetired(old));
    }
    if (isPending) {
      cancelStart(row);
      env.ioWhenPossible(() -> host.onStartCancelled(old));
    }
  }

  private void stopRetired(DesiredArray old) {
    Row<A> row = table.acquireUninterruptiblyUnless(old.name(), _ -> false).orElseThrow();
    try {
      if (row.state.running().map(StartedArray::uuid).equals(old.uuid())) {
        try {
          boolean _ = stopRunning(row);
        } finally {
          table.update(() -> waitIfDeclared(row));
        }
      } else if (row.state instanceof Offline<A> offline
          && offline.restart().uuid().equals(old.uuid())) {
        table.update(() -> {
          cancelStart(row);
          waitIfDeclared(row);
        });
        host.onStartCancelled(old);
      }
    } catch (IOException e) {
      LOG.log(
          Level.WARNING,
          "{0} was removed from the list of arrays to start automatically, but this node cannot stop it: {1}",
          old.name(),
          e.getMessage());
    } catch (InterruptedException e) {
      Thread.currentThread().interrupt();
    } finally {
      table.release(row);
    }
  }

  /** Begins to start the declared arrays. Until this call, they only wait. */
  public void begin() {
    table.update(() -> {
      begun = true;
      table.rows().stream()
          .filter(row -> row.state instanceof Waiting)
          .forEach(starter::attemptNow);
    });
  }

  /**
   * Waits for the attempts that {@link #begin} or {@link #onRejoined} has made. If an array is
   * running and the remaining attempts seem blocked, this method returns so that the caller can
   * serve that array.
   *
   * @param cancelled returns true to end the wait
   */
  public void awaitAttempts(BooleanSupplier cancelled) throws InterruptedException {
    long remaining = Long.MAX_VALUE;
    long progressMillis = env.millis();
    while (!cancelled.getAsBoolean()
        && !table.await(() -> awaitedAttempts() == 0 || table.closed, CANCELLATION_POLL)) {
      long now = table.compute(this::awaitedAttempts);
      if (now < remaining) {
        remaining = now;
        progressMillis = env.millis();
      } else if (env.millis() - progressMillis >= timing.blockedAfter().toMillis()
          && table.rows().stream().anyMatch(row -> row.state.running().isPresent())) {
        return;
      }
    }
  }

  private long awaitedAttempts() {
    return table.rows().stream().filter(row -> row.awaited).count();
  }

  /**
   * Starts an array once, on an operator's command. If the start fails, the state is unchanged.
   *
   * @param array the array, with the disks to assemble it from
   */
  public A start(DesiredArray array, StartPermission permission)
      throws IOException, InterruptedException {
    Row<A> row = table.acquire(array.name(), Activity.ASSEMBLING);
    try {
      if (!(row.state instanceof Offline<A> offline && offline.cause() == OfflineCause.PATH_LOST)) {
        checkNameAvailable(row.name);
      }
      return transitions.start(row, array, array.disks(), permission);
    } finally {
      table.release(row);
    }
  }

  /** Throws if a running or offline array has the given name. */
  public void checkNameAvailable(String name) throws ArrayException {
    ArrayState<A> state = state(name);
    if (state.running().isPresent() || state instanceof Offline) {
      throw ArrayException.failed("%s is assembled already; stop it first".formatted(name));
    }
  }

  /**
   * Stops an array on an operator's command. This method does not wait for an attempt to start a
   * waiting or offline array. If that attempt succeeds, the array is closed before any client can
   * reach it.
   *
   * @return false if the array was stopped already
   * @throws IOException if clients depend on the array, or if it was stopped but not cleanly
   */
  public boolean stop(String name) throws IOException, InterruptedException {
    List<DesiredArray> cancelled = new ArrayList<>();
    Optional<Row<A>> acquired =
        table.acquireUnless(
            name,
            Activity.SWITCHING,
            row -> {
              // An array that is already being offered to clients is stopped once it is running.
              if (!row.state.isPending() || row.activity == Activity.SWITCHING) {
                return false;
              }
              cancelled.add(
                  row.state instanceof Offline<A> offline
                      ? offline.restart()
                      : row.declaration.orElseThrow());
              cancelStart(row);
              return true;
            });
    if (acquired.isEmpty()) {
      cancelled.forEach(host::onStartCancelled);
      return true;
    }
    try {
      return stopRunning(acquired.get());
    } finally {
      table.release(acquired.get());
    }
  }

  /** Stops a waiting or offline array, and invalidates an assembly that is in progress. */
  private void cancelStart(Row<A> row) {
    row.cancelled = true;
    row.enter(new Stopped<>());
  }

  private boolean stopRunning(Row<A> row) throws IOException, InterruptedException {
    Optional<A> array = row.state.running();
    if (array.isPresent()) {
      host.checkUnused(array.get());
      host.withdraw(array.get());
      transitions.stop(row, array.get(), CloseCause.OPERATOR);
    }
    return array.isPresent();
  }

  /**
   * Applies a change that needs a restart of the array. If the restart fails, the array is offline
   * and is retried.
   *
   * @param reason why the array is offline in the meantime
   * @return the restarted array, or empty if the array was not running
   */
  public Optional<A> restart(String name, String reason, ChangeAtStop<A> change)
      throws IOException, InterruptedException {
    Row<A> row = table.acquire(name, Activity.SWITCHING);
    try {
      Optional<A> array = row.state.running();
      if (array.isEmpty()) {
        return array;
      }
      change.schedule(array.get());
      DesiredArray restart =
          transitions.takeOffline(row, array.get(), OfflineCause.CHANGING, reason).restart();
      table.update(() -> row.activity = Activity.ASSEMBLING);
      return Optional.of(
          transitions.start(row, restart, host.findDisks(restart), StartPermission.NONE));
    } finally {
      table.update(() -> {
        if (row.state instanceof Offline<A> offline && offline.cause() == OfflineCause.CHANGING) {
          row.enter(offline.failed(OfflineCause.PATH_LOST, Optional.empty()));
          starter.scheduleRestart(row);
        }
      });
      table.release(row);
    }
  }

  /** Takes an array offline because this node has lost its disks, if that instance still runs. */
  public void onPathLost(String name, A array, String reason) {
    table
        .acquireUninterruptiblyUnless(name, row -> !row.state.running().equals(Optional.of(array)))
        .ifPresent(row -> {
          try {
            var _ = transitions.takeOffline(row, array, OfflineCause.PATH_LOST, reason);
            table.update(() -> starter.scheduleRestart(row));
          } finally {
            table.release(row);
          }
        });
  }

  /**
   * Takes the shared arrays offline because the node's incarnation has ended. They are closed when
   * this method returns. A shared array that is being assembled is never offered to clients.
   */
  public void onHalted(String reason) {
    table.update(() -> table.halts++);
    for (Row<A> candidate : table.rows()) {
      table
          .acquireUninterruptiblyUnless(candidate.name, row -> !isSharedAndOpen(row))
          .ifPresent(row -> {
            try {
              row.state
                  .running()
                  .ifPresent(
                      array -> transitions.takeOffline(row, array, OfflineCause.HALTED, reason));
            } finally {
              table.release(row);
            }
          });
    }
    try {
      // An assembly that uses the cluster fails now, and should clean up before its node is closed.
      boolean _ =
          table.await(
              () ->
                  table.rows().stream()
                      .noneMatch(row ->
                          row.activity == Activity.ASSEMBLING
                              || (row.shared && row.activity == Activity.SWITCHING)),
              timing.blockedAfter());
    } catch (InterruptedException e) {
      Thread.currentThread().interrupt();
    }
  }

  private boolean isSharedAndOpen(Row<A> row) {
    return row.shared && (row.state.running().isPresent() || row.activity == Activity.SWITCHING);
  }

  /** Begins to restart the arrays that went offline when the node halted. */
  public void onRejoined() {
    table.update(() ->
        table.rows().stream()
            .filter(row ->
                row.state instanceof Offline<A> offline && offline.cause() == OfflineCause.HALTED)
            .forEach(starter::attemptNow));
  }

  /** Stops the shared arrays, whether running or offline, before the node leaves its cluster. */
  public void stopShared() throws IOException, InterruptedException {
    List<IOException> failures = new ArrayList<>();
    for (Row<A> candidate : table.rows()) {
      Row<A> row = table.acquire(candidate.name, Activity.SWITCHING);
      try {
        Optional<A> array = row.state.running();
        if (array.filter(StartedArray::isShared).isPresent()
            || (row.state instanceof Offline<A> offline && offline.last().isShared())) {
          if (array.isPresent()) {
            host.withdraw(array.get());
          }
          stopForShutdown(row, failures);
        }
      } finally {
        table.release(row);
      }
    }
    throwFirst(failures);
  }

  /** Stops all arrays, and starts no more. The caller must have disconnected all clients. */
  public void shutDown() throws IOException {
    table.update(() -> table.closed = true);
    List<IOException> failures = new ArrayList<>();
    // Idle arrays come first, so that a blocked assembly cannot keep them from a clean stop.
    for (boolean waits : List.of(false, true)) {
      for (Row<A> candidate : table.rows()) {
        table
            .acquireUninterruptiblyUnless(
                candidate.name, row -> !waits && row.activity != Activity.IDLE)
            .ifPresent(row -> {
              try {
                stopForShutdown(row, failures);
              } finally {
                table.release(row);
              }
            });
      }
    }
    throwFirst(failures);
  }

  private void stopForShutdown(Row<A> row, List<IOException> failures) {
    Optional<A> array = row.state.running();
    if (array.isEmpty()) {
      table.update(() -> row.enter(new Stopped<>()));
      return;
    }
    try {
      transitions.stop(row, array.get(), CloseCause.SHUTDOWN);
    } catch (IOException e) {
      LOG.log(Level.ERROR, "cannot stop {0} cleanly: {1}", row.name, e.getMessage());
      failures.add(e);
    }
  }

  private static void throwFirst(List<IOException> failures) throws IOException {
    if (!failures.isEmpty()) {
      throw failures.getFirst();
    }
  }
}
