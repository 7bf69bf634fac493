package io.mirrorctl.dlm.simulation;

import io.mirrorctl.core.env.Loop;
import io.mirrorctl.dlm.store.CommitResult;
import io.mirrorctl.dlm.store.CommitResult.Reason;
import io.mirrorctl.dlm.store.Store;
import io.mirrorctl.dlm.store.StoreCounts;
import io.mirrorctl.dlm.store.StoreEntry;
import io.mirrorctl.dlm.store.StoreException;
import io.mirrorctl.dlm.store.StoreException.Kind;
import io.mirrorctl.dlm.store.StoreOp;
import io.mirrorctl.dlm.store.StorePath;
import java.time.Duration;
import java.util.ArrayList;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionStage;
import java.util.function.Consumer;

/**
 * A simulated ZooKeeper ensemble that all nodes of a simulation share. The ensemble is modelled as
 * one server.
 *
 * <p>As with real servers, each session sees the commits of other sessions after a delay, which
 * differs between sessions. A session expires some time after the servers last heard from it. The
 * expiry delay is usually between two thirds and 110% of the session timeout. Occasionally a
 * session expires after only a third of the timeout, as if a heartbeat had never reached the
 * leader.
 */
public final class SimulatedZooKeeper {
  /** A completed commit. */
  public record Commit(long order, long session, List<StoreOp> ops) {}

  private static final long FIRST_ORDER = 0x1_0000_0000L;
  private static final long ORDER_STEP = 3;

  private final Simulation simulation;
  private final SimulatedZnodeTree tree = new SimulatedZnodeTree();
  private final Map<Long, SimulatedStoreSession> sessions = new LinkedHashMap<>();
  private final List<SimulatedStoreClient> stores = new ArrayList<>();
  private final List<Consumer<Commit>> observers = new ArrayList<>();
  private long lastSession;
  private long minLatency = 50_000;
  private long maxLatency = 2_000_000;
  private boolean stopped;
  private boolean waitsFullTimeout;
  private Optional<Kind> refusing = Optional.empty();

  public SimulatedZooKeeper(Simulation simulation) {
    this.simulation = simulation;
    this.lastSession = 0x1000_0000L + simulation.random().nextInt(1 << 16);
  }

  /**
   * Sets the range of message latencies. One message in a hundred takes up to twenty times as long.
   */
  public SimulatedZooKeeper latency(Duration min, Duration max) {
    minLatency = min.toNanos();
    maxLatency = max.toNanos();
    return this;
  }

  /** Makes sessions expire only after they have been silent for their entire timeout. */
  public SimulatedZooKeeper waitFullTimeout() {
    waitsFullTimeout = true;
    return this;
  }

  /** Returns how many nanoseconds a session survives after its heartbeats stop. */
  long expiryDelay(long timeout) {
    if (waitsFullTimeout) {
      return simulation.randomBetween(timeout, timeout * 11 / 10);
    }
    boolean heartbeatLost = simulation.random().nextInt(8) == 0;
    return heartbeatLost
        ? simulation.randomBetween(timeout / 3, timeout)
        : simulation.randomBetween(timeout * 2 / 3, timeout * 11 / 10);
  }

  /**
   * Sets the error with which the servers refuse new sessions. An empty argument makes the servers
   * accept new sessions.
   */
  public void refuse(Optional<Kind> kind) {
    refusing = kind;
  }

  /** Like {@link #connect}, opens a session, but reports a refusal through the returned stage. */
  public CompletionStage<Store> connectAsync(SimulatedNode node, Duration sessionTimeout) {
    return connectAsync(node, node.loop(), sessionTimeout);
  }

  /**
   * Opens a session on the given loop.
   *
   * @param loop the node's loop on which the session delivers its results and events
   */
  public CompletionStage<Store> connectAsync(
      SimulatedNode node, Loop loop, Duration sessionTimeout) {
    Optional<Kind> refusal =
        stopped
            ? Optional.of(Kind.NO_QUORUM)
            : node.isConnected() ? refusing : Optional.of(Kind.UNREACHABLE);
    return refusal.isPresent()
        ? CompletableFuture.failedFuture(
            new StoreException(refusal.get(), node + " is refused: " + refusal.get()))
        : CompletableFuture.completedFuture(connect(node, loop, sessionTimeout));
  }

  /**
   * Opens a new session for the node.
   *
   * @throws IllegalStateException if the servers are stopped or the node is disconnected
   */
  public SimulatedStoreClient connect(SimulatedNode node, Duration sessionTimeout) {
    return connect(node, node.loop(), sessionTimeout);
  }

  private SimulatedStoreClient connect(SimulatedNode node, Loop loop, Duration sessionTimeout) {
    if (stopped || !node.isConnected()) {
      throw new IllegalStateException("node %s cannot reach the servers".formatted(node));
    }
    lastSession += simulation.randomBetween(1, 1000);
    var session =
        new SimulatedStoreSession(this, simulation, node, loop, lastSession, sessionTimeout);
    sessions.put(lastSession, session);
    stores.add(session.store());
    return session.store();
  }

  /**
   * Stops the servers, as if no server responded or the servers had no quorum. Sessions do not
   * expire meanwhile.
   */
  public void stop() {
    stopped = true;
    List.copyOf(sessions.values()).forEach(SimulatedStoreSession::cutConnection);
    sessions.values().forEach(SimulatedStoreSession::updateExpiryTimer);
  }

  /** Restarts the servers, which give every session its full timeout again. */
  public void start() {
    stopped = false;
    sessions.values().forEach(SimulatedStoreSession::updateExpiryTimer);
  }

  public boolean isStopped() {
    return stopped;
  }

  /** Expires a session immediately. Real servers can also expire a session at any time. */
  public void expire(long sessionId) {
    SimulatedStoreSession session = sessions.get(sessionId);
    if (session != null) {
      session.end();
    }
  }

  public boolean isAlive(long sessionId) {
    return sessions.containsKey(sessionId);
  }

  /** Returns the newest state of an entry, bypassing all sessions. */
  public Optional<StoreEntry> peek(String path) {
    return tree.entry(StorePath.checkEntry(path), tree.head());
  }

  /** Returns the newest child names of a path, bypassing all sessions. */
  public List<String> peekChildren(String path) {
    return tree.children(StorePath.checkPath(path), tree.head());
  }

  /**
   * Registers an observer that is notified of every commit as it completes, including the removal
   * of ephemeral entries.
   */
  public void onCommit(Consumer<Commit> observer) {
    observers.add(observer);
  }

  /** Returns the total request counts of all sessions. */
  public StoreCounts counts() {
    return stores.stream()
        .map(SimulatedStoreClient::counts)
        .reduce(StoreCounts.NONE, StoreCounts::plus);
  }

  SimulatedZnodeTree tree() {
    return tree;
  }

  CommitResult commit(long session, List<StoreOp> ops) {
    SimulatedZnodeTree.Draft draft = tree.new Draft(session);
    for (int i = 0; i < ops.size(); i++) {
      Optional<Reason> reason = draft.add(ops.get(i));
      if (reason.isPresent()) {
        return new CommitResult.Refused(i, reason.get());
      }
    }
    long order = FIRST_ORDER + ORDER_STEP * draft.commit();
    var commit = new Commit(order, session, ops);
    observers.forEach(observer -> observer.accept(commit));
    sessions.values().forEach(SimulatedStoreSession::scheduleCatchUp);
    return new CommitResult.Committed(order);
  }

  void onSessionEnded(long sessionId) {
    sessions.remove(sessionId);
    List<StoreOp> deletions = new ArrayList<>();
    for (String path : tree.ephemerals(sessionId)) {
      deletions.add(new StoreOp.Delete(path, peek(path).orElseThrow().version()));
    }
    commit(sessionId, deletions);
  }

  long latency() {
    long max = simulation.random().nextInt(100) == 0 ? 20 * maxLatency : maxLatency;
    return simulation.randomBetween(minLatency, max);
  }
}
