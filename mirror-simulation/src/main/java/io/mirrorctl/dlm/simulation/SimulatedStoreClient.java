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
 * The client side of a session with {@link SimulatedZooKeeper}. The client's own threads stall as
 * long as the node is paused. After the node resumes, the threads may take up to a quarter of a
 * second to detect changes.
 */
public final class SimulatedStoreClient implements Store {
  /** The outcome of a commit whose response is lost with the connection. */
  public enum Fate {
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
    OVER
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
  private final Map<PendingRequest<?>, Runnable> repeatable = new LinkedHashMap<>();
  private final Map<Long, Fate> fates = new HashMap<>();
  private State state = State.CONNECTED;
  private int connection = 1;
  private int suspension;
  private boolean silentForEver;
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
  public void loseAnswer(int nth, Fate fate) {
    fates.put(counts.commits() + nth, fate);
  }

  /** Breaks the connection. The connection is re-established soon afterwards. */
  public void dropConnection() {
    session.cutConnection();
  }

  @Override
  public CompletableFuture<Optional<StoreEntry>> read(String path) {
    StorePath.entry(path);
    count(0, 1, 0);
    return ask(commit -> session.tree().entry(path, commit));
  }

  @Override
  public CompletableFuture<List<String>> children(String path) {
    StorePath.any(path);
    count(0, 1, 0);
    return ask(commit -> session.tree().children(path, commit));
  }

  private <T> CompletableFuture<T> ask(IntFunction<T> asOf) {
    var asked = new PendingRequest<T>();
    return repeat(
        asked,
        () ->
            session.read(commit -> {
              T answer = asOf.apply(commit);
              return () -> asked.answer(answer);
            }));
  }

  private <T> CompletableFuture<T> repeat(PendingRequest<T> asked, Runnable request) {
    if (state == State.OVER) {
      asked.fail(lost());
    } else {
      repeatable.put(asked, request);
      if (state == State.CONNECTED) {
        request.run();
      }
    }
    return asked.future;
  }

  /** A request that has not received its response yet. */
  private final class PendingRequest<T> {
    private final CompletableFuture<T> future = new CompletableFuture<>();

    void answer(T answer) {
      if (repeatable.remove(this) != null || commits.remove(this)) {
        loop.execute(() -> future.complete(answer));
      }
    }

    void fail(StoreException cause) {
      loop.execute(() -> future.completeExceptionally(cause));
    }
  }

  @Override
  public CompletableFuture<CommitResult> commit(List<StoreOp> ops) {
    List<StoreOp> parts = StoreOp.checked(ops);
    count(1, 0, 0);
    Fate fate = fates.remove(counts.commits());
    var asked = new PendingRequest<CommitResult>();
    if (state == State.OVER) {
      asked.fail(lost());
    } else if (state == State.SUSPENDED) {
      asked.fail(unknown());
    } else {
      commits.add(asked);
      switch (fate) {
        case null -> session.commit(parts, asked::answer);
        case DONE -> session.commitWithoutAnswer(parts);
        case NOT_DONE -> session.cutConnection();
        case DONE_LATE -> session.commitAfterCut(parts);
      }
    }
    return asked.future;
  }

  private SessionLostException lost() {
    return new SessionLostException(
        "session 0x%x of node %s has ended".formatted(session.id(), node));
  }

  private OutcomeUnknownException unknown() {
    return new OutcomeUnknownException(
        "session 0x%x of node %s lost its connection".formatted(session.id(), node), null);
  }

  @Override
  public CompletableFuture<StoreWatch> watch(
      String path, WatchDepth depth, Consumer<StoreChangeEvent> onChange) {
    StorePath.any(path);
    var watch = new MemoryWatch(onChange);
    var asked = new PendingRequest<StoreWatch>();
    return repeat(asked, () -> session.watch(path, depth, watch.told, () -> asked.answer(watch)));
  }

  private final class MemoryWatch implements StoreWatch {
    private final Consumer<StoreChangeEvent> onChange;
    private final Consumer<StoreChangeEvent> told = this::told;
    private boolean closed;

    MemoryWatch(Consumer<StoreChangeEvent> onChange) {
      this.onChange = onChange;
    }

    private void told(StoreChangeEvent change) {
      loop.execute(() -> {
        if (!closed && !silentForEver) {
          count(0, 0, 1);
          onChange.accept(change);
        }
      });
    }

    @Override
    public void close() {
      closed = true;
      if (state != State.OVER) {
        session.unwatch(told);
      }
    }
  }

  @Override
  public void onSession(Consumer<SessionEvent> listener) {
    listeners.add(listener);
  }

  private void notifyListeners(SessionEvent event) {
    loop.execute(() -> {
      if (!silentForEver) {
        silentForEver = event == SessionEvent.LOST;
        List.copyOf(listeners).forEach(listener -> listener.accept(event));
      }
    });
  }

  @Override
  public void close() {
    if (state != State.OVER) {
      silentForEver = true;
      over();
      session.close();
    }
  }

  // The work of the session's own threads.

  void receive(int on, Runnable delivery) {
    node.inProcess(() -> {
      if (state != State.OVER && on == connection) {
        delivery.run();
      }
    });
  }

  /**
   * Handles the loss of the connection. The process notices the loss either immediately or after a
   * read timeout.
   */
  void disconnected(int which) {
    boolean silently = !node.isConnected() && simulation.random().nextBoolean();
    long patience = silently ? session.timeout().toNanos() * 2 / 3 : 1_000_000;
    simulation.afterNanos(
        simulation.between(0, patience),
        () -> {
          if (node.isRunning()) {
            suspend(which);
          } else {
            node.inProcess(() ->
                simulation.afterNanos(
                    simulation.between(0, MAX_DETECTION_DELAY_NANOS),
                    () -> node.inProcess(() -> suspend(which))));
          }
        });
  }

  private void suspend(int which) {
    if (state == State.OVER || which != connection) {
      return;
    }
    connection = 0;
    if (!session.isAlive() && session.isReachable() && simulation.random().nextBoolean()) {
      lose();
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
              node.inProcess(() -> {
                if (state == State.SUSPENDED && current == suspension) {
                  lose();
                }
              }));
    }
    unanswered.forEach(commit -> commit.fail(unknown()));
    tryAgain();
  }

  private void tryAgain() {
    long aSixth = Math.max(2 * MIN_RECONNECT_NANOS, session.timeout().toNanos() / 6);
    simulation.afterNanos(
        simulation.between(MIN_RECONNECT_NANOS, Math.min(MAX_RECONNECT_NANOS, aSixth)),
        () -> node.inProcess(this::reconnect));
  }

  private void reconnect() {
    if (state != State.SUSPENDED) {
      return;
    }
    if (!session.isReachable()) {
      tryAgain();
    } else if (!session.isAlive()) {
      lose();
    } else {
      session.reconnect(this::reconnected);
      connection = session.connection();
    }
  }

  private void reconnected() {
    state = State.CONNECTED;
    suspension++;
    notifyListeners(SessionEvent.RECONNECTED);
    List.copyOf(repeatable.values()).forEach(Runnable::run);
  }

  private void lose() {
    notifyListeners(SessionEvent.LOST);
    over();
    session.abandon();
  }

  private void over() {
    state = State.OVER;
    commits.forEach(asked -> asked.fail(lost()));
    commits.clear();
    repeatable.keySet().forEach(asked -> asked.fail(lost()));
    repeatable.clear();
  }
}
