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
  private record Waiting(int seen, Runnable answer) {}

  private record Watching(String path, WatchDepth depth, Consumer<StoreChangeEvent> told) {
    boolean sees(String changed) {
      return depth == WatchDepth.SUBTREE ? StorePath.isWithin(changed, path) : changed.equals(path);
    }
  }

  private final SimulatedZooKeeper servers;
  private final Simulation simulation;
  private final SimulatedNode node;
  private final long id;
  private final Duration timeout;
  private final SimulatedStoreClient store;
  private final Deque<Waiting> waiting = new ArrayDeque<>();
  private final List<Watching> watches = new ArrayList<>();
  private boolean alive = true;
  private boolean abandoned;
  private boolean connected = true;
  private int connection = 1;
  private int cutRequests;
  private int seen;
  private boolean behind;
  private long lastArrival;
  private long lastDelivery;
  private boolean silent;
  private int silences;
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
    node.onStateChange(this::fate);
    silence();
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
    arrives(() -> queue(0, () -> send(answerAsOf.apply(seen))));
  }

  void commit(List<StoreOp> ops, Consumer<CommitResult> answer) {
    arrives(() -> {
      CommitResult result = servers.commit(id, ops);
      queue(servers.tree().head(), () -> send(() -> answer.accept(result)));
      fallBehind();
    });
  }

  /** Applies a commit and breaks the connection before the response. */
  void commitWithoutAnswer(List<StoreOp> ops) {
    arrives(() -> {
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
        simulation.between(1, SimulatedStoreClient.MIN_RECONNECT_NANOS),
        () -> {
          if (alive && connection == before) {
            servers.commit(id, ops);
          }
        });
  }

  void watch(String path, WatchDepth depth, Consumer<StoreChangeEvent> told, Runnable answer) {
    arrives(() ->
        queue(
            0,
            () -> {
              watches.removeIf(watching -> watching.told.equals(told));
              watches.add(new Watching(path, depth, told));
              send(answer);
            }));
  }

  void unwatch(Consumer<StoreChangeEvent> told) {
    arrives(() -> queue(0, () -> watches.removeIf(watching -> watching.told.equals(told))));
  }

  void close() {
    abandon();
    arrives(this::end);
  }

  /** Records that the process will no longer use the session. */
  void abandon() {
    abandoned = true;
    silence();
  }

  /**
   * Delivers a request to the server. If the connection breaks, the first few requests in transit
   * may still reach the server. None of them arrives after the client has reconnected.
   */
  private void arrives(Runnable request) {
    int sentOn = connection;
    boolean onCutConnection = !connected;
    boolean survives = simulation.random().nextBoolean();
    lastArrival = Math.max(lastArrival + 1, simulation.nanos() + servers.latency());
    simulation.atNanos(
        lastArrival,
        () -> {
          if (!alive || sentOn != connection || servers.isStopped() || cutRequests == sentOn) {
            return;
          }
          if (!connected && (onCutConnection || !survives)) {
            cutRequests = sentOn;
          } else {
            request.run();
          }
        });
  }

  private void queue(int afterCommit, Runnable answer) {
    if (connected) {
      waiting.add(new Waiting(afterCommit, answer));
      answer();
    }
  }

  private void answer() {
    while (!waiting.isEmpty() && waiting.peek().seen <= seen) {
      waiting.remove().answer.run();
    }
  }

  // Messages to the client.

  /** Schedules the delivery of the commits that this session has not seen. */
  void fallBehind() {
    if (!behind && connected) {
      behind = true;
      simulation.afterNanos(servers.latency(), this::catchUp);
    }
  }

  private void catchUp() {
    behind = false;
    while (connected && seen < servers.tree().head()) {
      seen++;
      for (StoreChangeEvent change : servers.tree().changes(seen)) {
        for (Watching watching : watches) {
          if (watching.sees(change.path())) {
            send(() -> watching.told.accept(change));
          }
        }
      }
      answer();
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
      store.disconnected(connection);
      silence();
    }
  }

  /**
   * Opens a new connection for the session. Changes that have not been reported yet are dropped.
   */
  void reconnect(Runnable answer) {
    connection++;
    connected = true;
    seen = servers.tree().head();
    silence();
    send(answer);
  }

  private void fate() {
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
    silence();
  }

  /**
   * Checks whether the servers still receive the session's heartbeats, and starts or cancels the
   * expiry timer accordingly.
   */
  void silence() {
    if (!alive || servers.isStopped()) {
      silences++;
      silent = false;
      return;
    }
    boolean isSilent = abandoned || !connected || !node.isRunning();
    if (isSilent != silent) {
      silent = isSilent;
      int current = ++silences;
      if (silent) {
        simulation.afterNanos(
            servers.expiryDelay(timeout.toNanos()),
            () -> {
              if (current == silences) {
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
        store.disconnected(connection);
      }
      servers.ended(id);
    }
  }
}
