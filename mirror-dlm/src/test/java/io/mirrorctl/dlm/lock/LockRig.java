package io.mirrorctl.dlm.lock;

import io.mirrorctl.core.env.Invariant;
import io.mirrorctl.dlm.simulation.SimulatedNode;
import io.mirrorctl.dlm.simulation.SimulatedStoreClient;
import io.mirrorctl.dlm.simulation.SimulatedZooKeeper;
import io.mirrorctl.dlm.simulation.Simulation;
import io.mirrorctl.dlm.store.Bytes;
import io.mirrorctl.dlm.store.CommitResult;
import io.mirrorctl.dlm.store.Store;
import io.mirrorctl.dlm.store.StoreOp;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.function.UnaryOperator;

/**
 * A fixture of simulated nodes with lockspaces, and a fake membership service that has global
 * knowledge.
 */
final class LockRig {
  static final LockspaceSettings SETTINGS = new LockspaceSettings(16, Map.of("uuid", "1"));

  private static final Duration LONG = Duration.ofMinutes(5);

  /** An entry that never changes. */
  static final String UNCHANGING_PATH = "/always";

  final Simulation simulation;
  final SimulatedZooKeeper servers;
  final List<RigNode> nodes = new ArrayList<>();

  /** Wraps the store that the lock manager uses. */
  UnaryOperator<Store> storeWrapper = UnaryOperator.identity();

  /** The requested session timeout. */
  Duration session = Duration.ofSeconds(10);

  /** The maximum delay before a node learns that the cluster's view has changed. */
  Duration maxNotificationDelay = Duration.ZERO;

  private final SimulatedStoreClient membership;
  private final Set<Long> view = new HashSet<>();
  private long nextIncarnation = 1;
  private int nodeCount;

  LockRig(long seed) {
    simulation = new Simulation(seed);
    servers = new SimulatedZooKeeper(simulation);
    membership = servers.connect(simulation.node("membership"), Duration.ofDays(1));
    await(
        membership.commit(
            List.of(
                new StoreOp.Create(UNCHANGING_PATH, Bytes.EMPTY, StoreOp.Lifetime.PERSISTENT))));
  }

  /** Returns a value block in which every byte has the given value. */
  static Bytes filled(int value) {
    byte[] content = new byte[ValueBlock.BYTES];
    Arrays.fill(content, (byte) value);
    return Bytes.of(content);
  }

  /** Returns a new node that is in the cluster but has not joined a lockspace. */
  RigNode node() {
    RigNode node = new RigNode(this, nodeCount++);
    node.enter();
    // The next incarnation and the view that contains it are reported together.
    node.incarnation = nextIncarnation++;
    nodes.add(node);
    view.add(node.incarnation());
    publishView();
    return node;
  }

  /** Returns a new node that has joined the lockspace. */
  RigNode member() {
    RigNode node = node();
    node.lockspace = ((JoinOutcome.Joined) await(node.join(SETTINGS))).lockspace();
    return node;
  }

  /**
   * Declares the incarnation dead and its lease expired. Each node is notified after its own delay.
   */
  void declareDead(RigNode node) {
    if (view.remove(node.incarnation())) {
      node.leaseExpired = true;
      publishView();
    }
  }

  boolean isGone(RigNode node) {
    return !view.contains(node.incarnation());
  }

  void kill(RigNode node) {
    node.node.kill();
    declareDead(node);
  }

  private void publishView() {
    Set<Long> now = Set.copyOf(view);
    long next = nextIncarnation;
    for (RigNode node : nodes) {
      long late = simulation.random().nextLong(maxNotificationDelay.toNanos() + 1);
      node.notifyAtNanos = Math.max(node.notifyAtNanos, simulation.nanos() + late);
      simulation.after(
          Duration.ofNanos(node.notifyAtNanos - simulation.nanos()),
          () -> node.node.loop().execute(() -> node.onViewChange(now, next)));
    }
  }

  <T> T await(CompletableFuture<T> future) {
    if (!simulation.runUntil(future::isDone, LONG)) {
      throw new AssertionError(simulation + ": no outcome after " + LONG);
    }
    return future.join();
  }

  /** Runs the simulation until no operation is in flight. */
  void settle() {
    simulation.run(Duration.ofSeconds(3));
  }

  /** A node and the notifications that it receives from its lockspace. */
  static final class RigNode implements Standing, LockspaceListener {
    final SimulatedNode node;
    final SimulatedStoreClient store;
    final List<String> notifications = new ArrayList<>();
    Lockspace lockspace;
    boolean leaseExpired;
    boolean revoked;

    private final LockRig rig;
    private long incarnation;
    private final int number;
    private Set<Long> view = Set.of();
    private long nextIncarnation;
    private long notifyAtNanos;

    RigNode(LockRig rig, int number) {
      this.rig = rig;
      this.number = number;
      node = rig.simulation.node("n" + number);
      store = rig.servers.connect(node, rig.session);
    }

    private String path() {
      return "/member-" + number;
    }

    private void enter() {
      rig.await(
          store.commit(
              List.of(new StoreOp.Create(path(), Bytes.EMPTY, StoreOp.Lifetime.EPHEMERAL))));
    }

    CompletableFuture<JoinOutcome> join(LockspaceSettings settings) {
      return join(settings, this);
    }

    CompletableFuture<JoinOutcome> join(LockspaceSettings settings, LockspaceListener listener) {
      return Lockspace.join(
          new Lockspace.Node(rig.storeWrapper.apply(store), node.loop(), node.env(), this),
          "space",
          settings,
          listener);
    }

    private void onViewChange(Set<Long> now, long next) {
      view = now;
      nextIncarnation = next;
      if (lockspace != null) {
        lockspace.nodesGone();
      }
    }

    /** Ejects this node. Its commits fail from the moment the returned future completes. */
    CompletableFuture<CommitResult> eject() {
      return rig.membership.commit(List.of(new StoreOp.Put(path(), Bytes.utf8("poison"), 0)));
    }

    LockOutcome convert(Lock lock, LockRequest request) {
      return rig.await(lock.convert(request));
    }

    Grant grant(Lock lock, LockMode mode) {
      return grant(lock, LockRequest.to(mode));
    }

    Grant grant(Lock lock, LockRequest request) {
      return ((LockOutcome.Granted) convert(lock, request)).grant();
    }

    @Override
    public int node() {
      return number;
    }

    @Override
    public long incarnation() {
      return incarnation;
    }

    @Override
    public StoreOp.Check check() {
      return new StoreOp.Check(path(), 0);
    }

    @Override
    public Set<Long> view() {
      return view;
    }

    @Override
    public long nextIncarnation() {
      return nextIncarnation;
    }

    @Override
    public boolean hasLease() {
      return !leaseExpired;
    }

    @Override
    public void membershipRevoked(String found) {
      boolean isMember = rig.servers.peek(path()).filter(entry -> entry.version() == 0).isPresent();
      Invariant.check(!isMember, "%s is not ejected, but told it is over: %s", this, found);
      revoked = true;
    }

    @Override
    public void prep(long generation) {
      notifications.add("prep " + generation);
    }

    @Override
    public void slot(int slot, int which, long generation) {
      notifications.add("slot " + slot + " " + generation);
    }

    @Override
    public void done(long generation) {
      notifications.add("done " + generation);
    }

    @Override
    public void joined(int slot, int which, long generation) {
      notifications.add("joined " + slot + " " + generation);
    }

    @Override
    public void left(int slot, int which, boolean needsTakeover, long generation) {
      notifications.add((needsTakeover ? "left with work " : "left ") + slot + " " + generation);
    }

    @Override
    public void freed(int slot, long generation) {
      notifications.add("freed " + slot + " " + generation);
    }

    @Override
    public void halted(String reason) {
      notifications.add("halted");
    }

    @Override
    public String toString() {
      return "n" + number;
    }
  }
}
