package io.mirrorctl.dlm.member;

import io.mirrorctl.dlm.lock.ForwardingStore;
import io.mirrorctl.dlm.simulation.SimulatedNode;
import io.mirrorctl.dlm.simulation.SimulatedStoreClient;
import io.mirrorctl.dlm.simulation.SimulatedZooKeeper;
import io.mirrorctl.dlm.simulation.Simulation;
import io.mirrorctl.dlm.store.Store;
import io.mirrorctl.dlm.store.StoreChangeEvent;
import io.mirrorctl.dlm.store.StoreWatch;
import io.mirrorctl.dlm.store.WatchDepth;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Optional;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionStage;
import java.util.function.Consumer;
import java.util.function.UnaryOperator;

/** A cluster member on a simulated node, which records all notifications that it receives. */
final class SimulatedMember implements MembershipListener {
  private final Simulation simulation;
  private final SimulatedNode node;
  private final Membership membership;
  private final List<String> notifications = new ArrayList<>();
  private final List<SimulatedStoreClient> stores = new ArrayList<>();
  private final List<Duration> requested = new ArrayList<>();
  private Optional<JoinResult> joined = Optional.empty();
  private Optional<HaltCode> halted = Optional.empty();
  private boolean ioRuns;
  private String hangsAt = "";
  private String waitsAt = "";
  private String failsAt = "";
  private String missed = "";
  private final List<CompletableFuture<Void>> waiting = new ArrayList<>();

  SimulatedMember(
      Simulation simulation,
      SimulatedZooKeeper servers,
      MemberSettings settings,
      UnaryOperator<MemberPorts> customizer) {
    this.simulation = simulation;
    this.node = simulation.node("n" + settings.node());
    CoordinationStoreConnector connector = timeout -> connect(servers, timeout);
    this.membership =
        Membership.of(
            settings, customizer.apply(MemberPorts.of(node.loop(), node.env(), connector, this)));
  }

  private CompletionStage<Store> connect(SimulatedZooKeeper servers, Duration timeout) {
    requested.add(timeout);
    return servers
        .connectAsync(node, timeout)
        .thenApply(store -> {
          stores.add((SimulatedStoreClient) store);
          return new ForwardingStore(store) {
            @Override
            public CompletableFuture<StoreWatch> watch(
                String path, WatchDepth depth, Consumer<StoreChangeEvent> onChange) {
              return super.watch(
                  path,
                  depth,
                  change -> {
                    if (!change.path().equals(missed)) {
                      onChange.accept(change);
                    }
                  });
            }
          };
        });
  }

  /** Drops all further change notifications for this entry. */
  void dropNotifications(String path) {
    missed = path;
  }

  SimulatedNode node() {
    return node;
  }

  Membership membership() {
    return membership;
  }

  SimulatedStoreClient store() {
    return stores.getLast();
  }

  /** Returns the session timeouts that were requested. */
  List<Duration> requested() {
    return requested;
  }

  /** Returns the listener's notifications, as one or two words per call. */
  List<String> notifications() {
    return notifications;
  }

  Optional<JoinResult> joined() {
    return joined;
  }

  Optional<HaltCode> halted() {
    return halted;
  }

  /** Returns whether the node may submit I/O, that is, I/O is not paused and the lease is valid. */
  boolean mayWrite() {
    return ioRuns && membership.lease().isValid();
  }

  boolean ioRuns() {
    return ioRuns;
  }

  Incarnation id() {
    return ((JoinResult.Joined) joined.orElseThrow()).self();
  }

  /** Makes the named callback never complete. */
  void hangAt(String callback) {
    hangsAt = callback;
  }

  /**
   * Makes the named callback wait for other nodes until it is notified that the regroup has
   * restarted.
   */
  void waitAt(String callback) {
    waitsAt = callback;
  }

  /** Completes the waiting callbacks. */
  void completeCallbacks() {
    waiting.forEach(callback -> callback.complete(null));
  }

  /** Makes the named callback fail. */
  void failAt(String callback) {
    failsAt = callback;
  }

  SimulatedMember join() {
    return join(Duration.ofSeconds(60));
  }

  SimulatedMember join(Duration timeout) {
    var _ = membership.join(timeout).thenAccept(result -> joined = Optional.of(result));
    return this;
  }

  /** Joins the cluster and waits for the join to complete. */
  SimulatedMember joinNow() {
    join();
    if (!simulation.runUntil(() -> joined.isPresent(), Duration.ofSeconds(90))) {
      throw new AssertionError(simulation + ": " + node + " does not join");
    }
    if (!(joined.get() instanceof JoinResult.Joined)) {
      throw new AssertionError(simulation + ": " + node + ": " + joined.get());
    }
    return this;
  }

  /** Advances virtual time until the future completes, and returns its result. */
  <T> T awaitResult(CompletableFuture<T> future) {
    if (!simulation.runUntil(future::isDone, Duration.ofMinutes(5))) {
      throw new AssertionError(simulation + ": " + node + " got no answer");
    }
    return future.join();
  }

  private CompletionStage<Void> record(String what) {
    notifications.add(what);
    if (!failsAt.isEmpty() && what.startsWith(failsAt)) {
      return CompletableFuture.failedFuture(new IllegalStateException("cannot " + what));
    }
    if (!waitsAt.isEmpty() && what.startsWith(waitsAt)) {
      waiting.add(new CompletableFuture<>());
      return waiting.getLast();
    }
    return what.startsWith(hangsAt) && !hangsAt.isEmpty()
        ? new CompletableFuture<>()
        : CompletableFuture.completedFuture(null);
  }

  @Override
  public void nodeUp(Incarnation incarnation, long epoch) {
    var _ = record("up " + incarnation.node());
  }

  @Override
  public void nodeDown(Incarnation incarnation, boolean clean, long epoch) {
    var _ = record((clean ? "left " : "died ") + incarnation.node());
  }

  @Override
  public void nodesDown(Set<Incarnation> nodes, long epoch) {
    var _ = record("down " + nodes.stream().map(Incarnation::node).sorted().toList());
  }

  @Override
  public void unfenced(Incarnation incarnation, String why) {
    var _ = record("unfenced " + incarnation.node());
  }

  @Override
  public CompletionStage<Void> holdIo(HoldCause cause) {
    ioRuns = false;
    return record("hold " + cause);
  }

  @Override
  public CompletionStage<Void> resumeIo() {
    ioRuns = true;
    return record("resume");
  }

  @Override
  public CompletionStage<Void> cleanUpFirst(Set<Incarnation> dead, long epoch) {
    return record("clean-up 1 " + dead.stream().map(Incarnation::node).sorted().toList());
  }

  @Override
  public CompletionStage<Void> cleanUpSecond(Set<Incarnation> dead, long epoch) {
    return record("clean-up 2 " + dead.stream().map(Incarnation::node).sorted().toList());
  }

  @Override
  public CompletionStage<Void> settle(ClusterInfo cluster) {
    return record("settle " + cluster.epoch());
  }

  @Override
  public void regroupRestarted(long epoch) {
    waitsAt = "";
    waiting.forEach(callback -> callback.completeExceptionally(new IllegalStateException("ended")));
  }

  @Override
  public CompletionStage<Void> halted(HaltCode code, String text) {
    ioRuns = false;
    halted = Optional.of(code);
    return record("halted " + code + ": " + text);
  }

  @Override
  public void joinFailed(JoinResult result) {
    ioRuns = false;
    var _ = record("join failed: " + result.text());
  }
}
