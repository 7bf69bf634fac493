package io.mirrorctl.dlm.simulation;

import io.mirrorctl.core.env.Loop;
import io.mirrorctl.dlm.store.CommitResult;
import io.mirrorctl.dlm.store.StoreChangeEvent;
import io.mirrorctl.dlm.store.StoreOp;
import io.mirrorctl.dlm.store.StorePath;
import io.mirrorctl.dlm.store.WatchDepth;
import java.time.Duration;
import java.util.ArrayDeque;
import java.util.ArrayList;
import java.util.Deque;
import java.util.List;
import java.util.function.Consumer;
import java.util.function.IntFunction;

/**
 * The server-side state of a simulated session: the last commit that it has seen, its watches, and
 * the two ordered streams of its connection.
 */
final class SimulatedStoreSession {
  /**
   * A response that is held back until the session has seen all commits up to number {@code seen}.
   */
  private record DeferredResponse(int seen, Runnable response) {}

  private record Watch(String path, WatchDepth depth, Consumer<StoreChangeEvent> listener) {
    boolean matches(String changed) {
      return depth == WatchDepth.SUBTREE ? StorePath.isWithin(changed, path) : changed.equals(path);
    }
  }

  private final SimulatedZooKeeper servers;
  private final Simulation simulation;
  private final SimulatedNode node;
  private final long id;
  private final Duration timeout;
  private final SimulatedStoreClient store;
  private final Deque<DeferredResponse> waiting = new ArrayDeque<>();
  private final List<Watch> watches = new ArrayList<>();
  private boolean alive = true;
  private boolean abandoned;
  private boolean connected = true;
  private int connection = 1;
  private int droppedConnection;
  private int seen;
  private boolean catchUpScheduled;
  private long lastArrival;
  private long lastDelivery;
  private boolean silent;
  private int expiryGeneration;
  private boolean paused;
  private long pausedAt;

  SimulatedStoreSession(
      SimulatedZooKeeper servers,
      Simulation simulation,
      SimulatedNode node,
      Loop loop,
      long id,
      Duration timeout) {
    this.servers = servers;
    this.simulation = simulation;
    this.node = node;
    this.id = id;
    this.timeout = timeout;
    this.seen = servers.tree().head();
    this.store = new SimulatedStoreClient(this, simulation, node, loop);
    node.onStateChange(this::onNodeStateChange);
    updateExpiryTimer();
  }

  SimulatedStoreClient store() {
    return store;
  }

  long id() {
    return id;
  }

  Duration timeout() {
    return timeout;
  }

  SimulatedZnodeTree tree() {
    return servers.tree();
  }

  boolean isAlive() {
    return alive;
  }

  int connection() {
    return connection;
  }

  boolean isReachable() {
    return node.isConnected() && !servers.isStopped();
  }

  // Requests from the client.

  void read(IntFunction<Runnable> answerAsOf) {
    deliverToServer(() -> queue(0, () -> send(answerAsOf.apply(seen))));
  }

  void commit(List<StoreOp> ops, Consumer<CommitResult> response) {
    deliverToServer(() -> {
      CommitResult result = servers.commit(id, ops);
      queue(servers.tree().head(), () -> send(() -> response.accept(result)));
      scheduleCatchUp();
    });
  }

  /** Applies a commit, and then breaks the connection before the client receives the response. */
  void commitAndDropResponse(List<StoreOp> ops) {
    deliverToServer(() -> {
      servers.commit(id, ops);
      cutConnection();
    });
  }

  /**
   * Simulates a commit that is in flight when the connection breaks. The servers apply the commit
   * after the break, but before the client reconnects.
   */
  void commitAfterCut(List<StoreOp> ops) {
    int before = connection;
    cutConnection();
    simulation.afterNanos(
        simulation.randomBetween(1, SimulatedStoreClient.MIN_RECONNECT_NANOS),
        () -> {
          if (alive && connection == before) {
            servers.commit(id, ops);
          }
        });
  }

  void watch(
      String path, WatchDepth depth, Consumer<StoreChangeEvent> listener, Runnable response) {
    deliverToServer(() ->
        queue(
            0,
            () -> {
              watches.removeIf(watch -> watch.listener.equals(listener));
              watches.add(new Watch(path, depth, listener));
              send(response);
            }));
  }

  void unwatch(Consumer<StoreChangeEvent> listener) {
    deliverToServer(
        () -> queue(0, () -> watches.removeIf(watch -> watch.listener.equals(listener))));
  }

  void close() {
    abandon();
    deliverToServer(this::end);
  }

  /** Records that the process will no longer use the session. */
  void abandon() {
    abandoned = true;
    updateExpiryTimer();
  }

  /**
   * Delivers a request to the server. If the connection breaks, the first few requests in transit
   * may still reach the server. No request from the broken connection arrives after the client has
   * reconnected.
   */
  private void deliverToServer(Runnable request) {
    int sentOn = connection;
    boolean onCutConnection = !connected;
    boolean survives = simulation.random().nextBoolean();
    lastArrival = Math.max(lastArrival + 1, simulation.nanos() + servers.latency());
    simulation.atNanos(
        lastArrival,
        () -> {
          if (!alive
              || sentOn != connection
              || servers.isStopped()
              || droppedConnection == sentOn) {
            return;
          }
          if (!connected && (onCutConnection || !survives)) {
            droppedConnection = sentOn;
          } else {
            request.run();
          }
        });
  }

  private void queue(int afterCommit, Runnable response) {
    if (connected) {
      waiting.add(new DeferredResponse(afterCommit, response));
      sendDueResponses();
    }
  }

  private void sendDueResponses() {
    while (!waiting.isEmpty() && waiting.peek().seen <= seen) {
      waiting.remove().response.run();
    }
  }

  // Messages to the client.

  /** Schedules the delivery of the commits that this session has not seen. */
  void scheduleCatchUp() {
    if (!catchUpScheduled && connected) {
      catchUpScheduled = true;
      simulation.afterNanos(servers.latency(), this::catchUp);
    }
  }

  private void catchUp() {
    catchUpScheduled = false;
    while (connected && seen < servers.tree().head()) {
      seen++;
      for (StoreChangeEvent change : servers.tree().changes(seen)) {
        for (Watch watch : watches) {
          if (watch.matches(change.path())) {
            send(() -> watch.listener.accept(change));
          }
        }
      }
      sendDueResponses();
    }
  }

  private void send(Runnable delivery) {
    if (!connected) {
      return;
    }
    int sentOn = connection;
    lastDelivery = Math.max(lastDelivery + 1, simulation.nanos() + servers.latency());
    simulation.atNanos(
        lastDelivery,
        () -> {
          if (connected && sentOn == connection) {
            store.receive(sentOn, delivery);
          }
        });
  }

  // The connection.

  void cutConnection() {
    if (connected) {
      connected = false;
      waiting.clear();
      store.onDisconnected(connection);
      updateExpiryTimer();
    }
  }

  /**
   * Opens a new connection for the session. Changes that have not been reported yet are dropped.
   */
  void reconnect(Runnable response) {
    connection++;
    connected = true;
    seen = servers.tree().head();
    updateExpiryTimer();
    send(response);
  }

  private void onNodeStateChange() {
    if (!alive) {
      return;
    }
    if (!node.isConnected()) {
      cutConnection();
    }
    if (node.isRunning() && paused && simulation.nanos() - pausedAt > timeout.toNanos() * 2 / 3) {
      cutConnection();
    }
    if (node.isRunning() == paused) {
      paused = !node.isRunning();
      pausedAt = simulation.nanos();
    }
    updateExpiryTimer();
  }

  /**
   * Checks whether the servers still receive the session's heartbeats, and starts or cancels the
   * expiry timer accordingly.
   */
  void updateExpiryTimer() {
    if (!alive || servers.isStopped()) {
      expiryGeneration++;
      silent = false;
      return;
    }
    boolean isSilent = abandoned || !connected || !node.isRunning();
    if (isSilent != silent) {
      silent = isSilent;
      int current = ++expiryGeneration;
      if (silent) {
        simulation.afterNanos(
            servers.expiryDelay(timeout.toNanos()),
            () -> {
              if (current == expiryGeneration) {
                end();
              }
            });
      }
    }
  }

  void end() {
    if (alive) {
      alive = false;
      waiting.clear();
      if (connected) {
        connected = false;
        store.onDisconnected(connection);
      }
      servers.onSessionEnded(id);
    }
  }
}
