package io.mirrorctl.dlm.simulation;

import io.mirrorctl.core.env.Loop;
import io.mirrorctl.dlm.store.CommitResult;
import io.mirrorctl.dlm.store.OutcomeUnknownException;
import io.mirrorctl.dlm.store.SessionEvent;
import io.mirrorctl.dlm.store.SessionLostException;
import io.mirrorctl.dlm.store.Store;
import io.mirrorctl.dlm.store.StoreChangeEvent;
import io.mirrorctl.dlm.store.StoreCounts;
import io.mirrorctl.dlm.store.StoreEntry;
import io.mirrorctl.dlm.store.StoreException;
import io.mirrorctl.dlm.store.StoreOp;
import io.mirrorctl.dlm.store.StorePath;
import io.mirrorctl.dlm.store.StoreWatch;
import io.mirrorctl.dlm.store.WatchDepth;
import java.time.Duration;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.LinkedHashMap;
import java.util.LinkedHashSet;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.function.Consumer;
import java.util.function.IntFunction;

/**
 * The client side of a session with {@link SimulatedZooKeeper}. The client's own threads stall
 * while the node is paused. After the node resumes, the threads may take up to a quarter of a
 * second to detect changes.
 */
public final class SimulatedStoreClient implements Store {
  /** The outcome of a commit whose response is lost because the connection breaks. */
  public enum CommitOutcome {
    DONE,
    NOT_DONE,
    /**
     * The commit is applied after the client has detected the connection loss, but before the
     * client reconnects.
     */
    DONE_LATE
  }

  private enum State {
    CONNECTED,
    SUSPENDED,
    ENDED
  }

  static final long MIN_RECONNECT_NANOS = 100_000_000;
  private static final long MAX_RECONNECT_NANOS = 1_000_000_000;
  private static final long MAX_DETECTION_DELAY_NANOS = 250_000_000;

  private final SimulatedStoreSession session;
  private final Simulation simulation;
  private final SimulatedNode node;
  private final Loop loop;
  private final List<Consumer<SessionEvent>> listeners = new ArrayList<>();
  private final Set<PendingRequest<?>> commits = new LinkedHashSet<>();
  private final Map<PendingRequest<?>, Runnable> retryable = new LinkedHashMap<>();
  private final Map<Long, CommitOutcome> injectedOutcomes = new HashMap<>();
  private State state = State.CONNECTED;
  private int connection = 1;
  private int suspension;
  private boolean eventsDisabled;
  private StoreCounts counts = StoreCounts.NONE;

  SimulatedStoreClient(
      SimulatedStoreSession session, Simulation simulation, SimulatedNode node, Loop loop) {
    this.session = session;
    this.simulation = simulation;
    this.node = node;
    this.loop = loop;
  }

  @Override
  public long sessionId() {
    return session.id();
  }

  @Override
  public Duration sessionTimeout() {
    return session.timeout();
  }

  public SimulatedNode node() {
    return node;
  }

  @Override
  public StoreCounts counts() {
    return counts;
  }

  private void count(long commits, long reads, long changes) {
    counts = counts.plus(new StoreCounts(commits, reads, changes));
  }

  /**
   * Breaks the connection at a future commit. The connection is re-established soon afterwards.
   *
   * @param nth the number of the commit, where 1 is the next commit
   */
  public void dropResponse(int nth, CommitOutcome outcome) {
    injectedOutcomes.put(counts.commits() + nth, outcome);
  }

  /** Breaks the connection. The connection is re-established soon afterwards. */
  public void dropConnection() {
    session.cutConnection();
  }

  @Override
  public CompletableFuture<Optional<StoreEntry>> read(String path) {
    StorePath.checkEntry(path);
    count(0, 1, 0);
    return submitRead(commit -> session.tree().entry(path, commit));
  }

  @Override
  public CompletableFuture<List<String>> children(String path) {
    StorePath.checkPath(path);
    count(0, 1, 0);
    return submitRead(commit -> session.tree().children(path, commit));
  }

  private <T> CompletableFuture<T> submitRead(IntFunction<T> asOf) {
    var pending = new PendingRequest<T>();
    return submitWithRetry(
        pending,
        () ->
            session.read(commit -> {
              T result = asOf.apply(commit);
              return () -> pending.complete(result);
            }));
  }

  private <T> CompletableFuture<T> submitWithRetry(PendingRequest<T> pending, Runnable request) {
    if (state == State.ENDED) {
      pending.fail(sessionLostException());
    } else {
      retryable.put(pending, request);
      if (state == State.CONNECTED) {
        request.run();
      }
    }
    return pending.future;
  }

  /** A request that has not received its response yet. */
  private final class PendingRequest<T> {
    private final CompletableFuture<T> future = new CompletableFuture<>();

    void complete(T result) {
      if (retryable.remove(this) != null || commits.remove(this)) {
        loop.execute(() -> future.complete(result));
      }
    }

    void fail(StoreException cause) {
      loop.execute(() -> future.completeExceptionally(cause));
    }
  }

  @Override
  public CompletableFuture<CommitResult> commit(List<StoreOp> ops) {
    List<StoreOp> checkedOps = StoreOp.checked(ops);
    count(1, 0, 0);
    CommitOutcome outcome = injectedOutcomes.remove(counts.commits());
    var pending = new PendingRequest<CommitResult>();
    if (state == State.ENDED) {
      pending.fail(sessionLostException());
    } else if (state == State.SUSPENDED) {
      pending.fail(outcomeUnknownException());
    } else {
      commits.add(pending);
      switch (outcome) {
        case null -> session.commit(checkedOps, pending::complete);
        case DONE -> session.commitAndDropResponse(checkedOps);
        case NOT_DONE -> session.cutConnection();
        case DONE_LATE -> session.commitAfterCut(checkedOps);
      }
    }
    return pending.future;
  }

  private SessionLostException sessionLostException() {
    return new SessionLostException(
        "session 0x%x of node %s has ended".formatted(session.id(), node));
  }

  private OutcomeUnknownException outcomeUnknownException() {
    return new OutcomeUnknownException(
        "session 0x%x of node %s lost its connection".formatted(session.id(), node), null);
  }

  @Override
  public CompletableFuture<StoreWatch> watch(
      String path, WatchDepth depth, Consumer<StoreChangeEvent> onChange) {
    StorePath.checkPath(path);
    var watch = new MemoryWatch(onChange);
    var pending = new PendingRequest<StoreWatch>();
    return submitWithRetry(
        pending, () -> session.watch(path, depth, watch.listener, () -> pending.complete(watch)));
  }

  private final class MemoryWatch implements StoreWatch {
    private final Consumer<StoreChangeEvent> onChange;
    private final Consumer<StoreChangeEvent> listener = this::deliver;
    private boolean closed;

    MemoryWatch(Consumer<StoreChangeEvent> onChange) {
      this.onChange = onChange;
    }

    private void deliver(StoreChangeEvent change) {
      loop.execute(() -> {
        if (!closed && !eventsDisabled) {
          count(0, 0, 1);
          onChange.accept(change);
        }
      });
    }

    @Override
    public void close() {
      closed = true;
      if (state != State.ENDED) {
        session.unwatch(listener);
      }
    }
  }

  @Override
  public void onSession(Consumer<SessionEvent> listener) {
    listeners.add(listener);
  }

  private void notifyListeners(SessionEvent event) {
    loop.execute(() -> {
      if (!eventsDisabled) {
        eventsDisabled = event == SessionEvent.LOST;
        List.copyOf(listeners).forEach(listener -> listener.accept(event));
      }
    });
  }

  @Override
  public void close() {
    if (state != State.ENDED) {
      eventsDisabled = true;
      endSession();
      session.close();
    }
  }

  // The work of the session's own threads.

  void receive(int connectionId, Runnable delivery) {
    node.runInProcess(() -> {
      if (state != State.ENDED && connectionId == connection) {
        delivery.run();
      }
    });
  }

  /**
   * Handles the loss of the connection. The process notices the loss either immediately or after a
   * read timeout.
   */
  void onDisconnected(int connectionId) {
    boolean silently = !node.isConnected() && simulation.random().nextBoolean();
    long maxDetectionNanos = silently ? session.timeout().toNanos() * 2 / 3 : 1_000_000;
    simulation.afterNanos(
        simulation.randomBetween(0, maxDetectionNanos),
        () -> {
          if (node.isRunning()) {
            suspend(connectionId);
          } else {
            node.runInProcess(() ->
                simulation.afterNanos(
                    simulation.randomBetween(0, MAX_DETECTION_DELAY_NANOS),
                    () -> node.runInProcess(() -> suspend(connectionId))));
          }
        });
  }

  private void suspend(int connectionId) {
    if (state == State.ENDED || connectionId != connection) {
      return;
    }
    connection = 0;
    if (!session.isAlive() && session.isReachable() && simulation.random().nextBoolean()) {
      onSessionLost();
      return;
    }
    List<PendingRequest<?>> unanswered = List.copyOf(commits);
    commits.clear();
    if (state == State.CONNECTED) {
      state = State.SUSPENDED;
      notifyListeners(SessionEvent.SUSPENDED);
      int current = ++suspension;
      simulation.afterNanos(
          node.trueNanos(session.timeout()),
          () ->
              node.runInProcess(() -> {
                if (state == State.SUSPENDED && current == suspension) {
                  onSessionLost();
                }
              }));
    }
    unanswered.forEach(commit -> commit.fail(outcomeUnknownException()));
    scheduleReconnect();
  }

  private void scheduleReconnect() {
    long maxDelay = Math.max(2 * MIN_RECONNECT_NANOS, session.timeout().toNanos() / 6);
    simulation.afterNanos(
        simulation.randomBetween(MIN_RECONNECT_NANOS, Math.min(MAX_RECONNECT_NANOS, maxDelay)),
        () -> node.runInProcess(this::reconnect));
  }

  private void reconnect() {
    if (state != State.SUSPENDED) {
      return;
    }
    if (!session.isReachable()) {
      scheduleReconnect();
    } else if (!session.isAlive()) {
      onSessionLost();
    } else {
      session.reconnect(this::onReconnected);
      connection = session.connection();
    }
  }

  private void onReconnected() {
    state = State.CONNECTED;
    suspension++;
    notifyListeners(SessionEvent.RECONNECTED);
    List.copyOf(retryable.values()).forEach(Runnable::run);
  }

  private void onSessionLost() {
    notifyListeners(SessionEvent.LOST);
    endSession();
    session.abandon();
  }

  private void endSession() {
    state = State.ENDED;
    commits.forEach(pending -> pending.fail(sessionLostException()));
    commits.clear();
    retryable.keySet().forEach(pending -> pending.fail(sessionLostException()));
    retryable.clear();
  }
}
