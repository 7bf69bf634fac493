package io.mirrorctl.core.array;

import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.core.array.internal.member.CandidateDisk;
import io.mirrorctl.core.array.internal.member.IoTask;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.format.BitmapSlotImage;
import io.mirrorctl.core.format.MemberMetadata;
import io.mirrorctl.core.format.Superblock;
import io.mirrorctl.core.format.SuperblockReadResult;
import io.mirrorctl.core.simulation.SimDisk;
import java.io.IOException;
import java.io.InterruptedIOException;
import java.io.UncheckedIOException;
import java.time.Duration;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.TreeMap;
import java.util.TreeSet;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.stream.Stream;
import org.awaitility.Awaitility;

/**
 * A minimal in-process cluster of nodes that share the disks of one array. It is the simplest
 * implementation of the contract between {@link ClusterPort} and {@link ArrayControl}: it uses
 * calls instead of messages and two fair locks, and other nodes learn of a death when the test
 * calls {@link #recoverFrom}.
 *
 * <p>Windows are announced wider than requested, as a real cluster may do: rounded to granules for
 * the nodes that receive the announcement, and in full for nodes that join later.
 */
public final class InProcessTestCluster implements AutoCloseable {
  /** Called on the sender's thread at each step of a change; may kill the sender. */
  @FunctionalInterface
  public interface StepListener {
    void at(TestNode sender, String step);
  }

  public static final int SLOTS = 4;

  /**
   * The approximate size of a window, small enough that even a few dirty chunks need several
   * windows.
   */
  static final long WINDOW_SECTORS = 24;

  private static final long GRANULE_SECTORS = 16;

  /** The path through which a node reaches a disk. */
  @FunctionalInterface
  public interface Wire {
    BlockDevice to(SimDisk disk, int slot);
  }

  private final List<SimDisk> disks;
  private final Env env;
  private final Wire wire;

  /** Disks that all nodes can reach and that are initially not members. */
  private final List<SimDisk> discoverableDisks = new CopyOnWriteArrayList<>();

  private final NodeLock token = new NodeLock();
  private final NodeLock resync = new NodeLock();
  private final AtomicInteger resyncsBegun = new AtomicInteger();
  private final AtomicInteger refusals = new AtomicInteger();
  private volatile StepListener steps = (_, _) -> {};

  /** Whether a node probes a member that failed locally before it is failed for all nodes. */
  public volatile boolean probesPaths;

  // guarded by this
  private final TreeMap<Integer, TestNode> view = new TreeMap<>();
  private final Map<Integer, List<SectorRange>> windows = new HashMap<>();
  private final Set<Integer> takeovers = new TreeSet<>();
  private final Map<TestNode, Set<TestNode>> heldByDead = new HashMap<>();
  private final List<TestNode> allNodes = new ArrayList<>();
  private long deaths;

  public InProcessTestCluster(List<SimDisk> disks) {
    this(disks, Env.system(), (disk, _) -> disk);
  }

  /** Returns a cluster whose disks can also start reads and writes without a thread. */
  public static InProcessTestCluster withAsyncDisks(List<SimDisk> disks) {
    return new InProcessTestCluster(
        disks, Env.system(), (disk, _) -> new AsyncBatchDisk(disk, Env.system().io()));
  }

  /**
   * Creates a cluster.
   *
   * @param env the environment of all nodes
   */
  public InProcessTestCluster(List<SimDisk> disks, Env env, Wire wire) {
    this.disks = disks;
    this.env = env;
    this.wire = wire;
  }

  Env env() {
    return env;
  }

  BlockDevice wire(SimDisk disk, int slot) {
    return wire.to(disk, slot);
  }

  public void steps(StepListener next) {
    steps = next;
  }

  public NodeLock token() {
    return token;
  }

  public NodeLock resync() {
    return resync;
  }

  public int resyncsBegun() {
    return resyncsBegun.get();
  }

  /** Records that a node has refused an incoming disk. */
  void recordRefusal() {
    refusals.incrementAndGet();
  }

  public int refusals() {
    return refusals.get();
  }

  public synchronized List<TestNode> nodes() {
    return List.copyOf(view.values());
  }

  // ---- joining and leaving

  /** Adds a node that also performs resyncs and rebuilds. */
  public TestNode join() throws Exception {
    TestNode node = joinIdle();
    node.startSync();
    return node;
  }

  /** Adds a node that leaves copying to other nodes. */
  public TestNode joinIdle() throws Exception {
    List<SimDisk> present = members();
    TestNode node;
    synchronized (this) {
      node = new TestNode(this, freeSlot(), present);
      allNodes.add(node);
    }
    NodeLock.Ticket ticket = token.acquire(node);
    boolean joined = false;
    try {
      node.joining = true;
      node.assemble();
      synchronized (this) {
        if (view.isEmpty()) {
          takeovers.clear();
          windows.clear();
        }
        windows.forEach(node.control()::suspend);
        view.put(node.slot(), node);
      }
      joined = true;
    } finally {
      node.joining = false;
      if (joined || !node.isDead()) {
        token.release(ticket);
      }
    }
    return node;
  }

  private int freeSlot() {
    Set<Integer> taken = new HashSet<>(takeovers);
    allNodes.forEach(node -> taken.add(node.slot()));
    taken.addAll(view.keySet());
    for (int slot = 0; slot < SLOTS; slot++) {
      if (!taken.contains(slot)) {
        return slot;
      }
    }
    throw new IllegalStateException("no slot is free: " + taken);
  }

  /** Makes a node leave cleanly. The remaining nodes take over any bits that it leaves set. */
  public void leave(TestNode node) throws IOException {
    node.leaving = true;
    node.close();
    boolean dirty =
        ArrayInternals.of(node.array()).bitmap().dirtyChunks() > 0
            || node.array().checksums().hasMarks();
    synchronized (this) {
      if (view.remove(node.slot()) == null) {
        return;
      }
      allNodes.remove(node);
      if (dirty) {
        takeovers.add(node.slot());
        deaths++;
      }
    }
    if (dirty) {
      adopt(node.slot());
    }
  }

  // ---- methods for the port

  synchronized Set<Integer> otherSlots(TestNode node) {
    Set<Integer> others = new TreeSet<>(view.keySet());
    others.remove(node.slot());
    return others;
  }

  synchronized long deaths() {
    return takeovers.isEmpty() ? deaths : -1 - deaths;
  }

  synchronized List<TestNode> others(TestNode node) {
    return view.values().stream().filter(other -> other != node && !other.ignoresMessages).toList();
  }

  void transact(TestNode sender, ClusterPort.SetChange change) throws IOException {
    if (!change.suspects().isEmpty()) {
      step(sender, "looks");
    }
    NodeLock.Ticket ticket = null;
    try {
      if (!sender.joining && !sender.changingChecksums) {
        ticket = token.acquire(sender);
      }
    } catch (InterruptedException e) {
      Thread.currentThread().interrupt();
      throw new InterruptedIOException("interrupted while waiting for the token");
    }
    try {
      new ClusterMemberSetChange(this, sender, change).run();
    } finally {
      if (ticket != null && !sender.isDead()) {
        token.release(ticket);
      }
    }
  }

  /** Runs the work while holding the token. */
  void exclusively(TestNode node, ClusterPort.Work work) throws IOException {
    NodeLock.Ticket ticket;
    try {
      ticket = token.acquire(node);
    } catch (InterruptedException e) {
      Thread.currentThread().interrupt();
      throw new InterruptedIOException("interrupted while waiting for the token");
    }
    try {
      work.run();
    } finally {
      if (!node.isDead()) {
        token.release(ticket);
      }
    }
  }

  /** Returns whether the node can reach the disk, and attaches the disk there if necessary. */
  boolean finds(TestNode node, ClusterPort.Incoming incoming) throws IOException {
    if (node.isDead() || node.control().reach(incoming.number(), incoming.device())) {
      return true;
    }
    Optional<SimDisk> disk =
        Stream.concat(disks.stream(), discoverableDisks.stream())
            .filter(one -> one.name().equals(incoming.disk()))
            .findFirst();
    if (node.cannotFindDisks || disk.isEmpty()) {
      return false;
    }
    node.control().attach(incoming.number(), incoming.device(), node.openPath(disk.get()));
    return true;
  }

  /** Makes a disk discoverable by all nodes. */
  public SimDisk makeDiscoverable(SimDisk disk) {
    discoverableDisks.add(disk);
    return disk;
  }

  /** Makes a disk undiscoverable again. */
  public void hide(SimDisk disk) {
    discoverableDisks.remove(disk);
  }

  /** Returns the available disks that a node must open. */
  private List<SimDisk> members() throws IOException {
    List<SimDisk> members = new ArrayList<>(disks);
    for (SimDisk disk : discoverableDisks) {
      boolean isMember =
          MemberMetadata.read(disk).superblock() instanceof SuperblockReadResult.Valid;
      if (isMember) {
        members.add(disk);
      }
    }
    return members;
  }

  /** Reports a step of a change, at which the sender may die. */
  void step(TestNode sender, String step) throws IOException {
    steps.at(sender, step);
    if (sender.isDead()) {
      throw new IOException(sender + " died when it had " + step);
    }
  }

  /** Records the nodes whose I/O was held for the change of a node that has died. */
  synchronized void diedHolding(TestNode sender, Set<TestNode> held) {
    heldByDead.put(sender, held);
  }

  NodeLock.Ticket beginResync(TestNode node, boolean repair)
      throws IOException, InterruptedException {
    resyncsBegun.incrementAndGet();
    return resync.acquire(node, repair);
  }

  void announce(TestNode node, List<ClusterPort.Window> requested) throws IOException {
    NodeLock.Ticket ticket;
    try {
      ticket = token.acquire(node);
    } catch (InterruptedException e) {
      Thread.currentThread().interrupt();
      throw new InterruptedIOException("interrupted while announcing a window");
    }
    try {
      List<SectorRange> parts = requested.stream().flatMap(w -> w.parts().stream()).toList();
      synchronized (this) {
        windows.put(node.slot(), requested.stream().map(w -> widened(w.range())).toList());
      }
      for (TestNode other : others(node)) {
        step(node, "announced " + parts);
        other
            .control()
            .suspend(node.slot(), parts.stream().map(InProcessTestCluster::widened).toList());
      }
    } finally {
      if (!node.isDead()) {
        token.release(ticket);
      }
    }
  }

  private static SectorRange widened(SectorRange range) {
    return new SectorRange(
        range.start() / GRANULE_SECTORS * GRANULE_SECTORS,
        Math.ceilDiv(range.end(), GRANULE_SECTORS) * GRANULE_SECTORS);
  }

  // ---- death

  void onNodeDied() {
    token.wakeWaiters();
    resync.wakeWaiters();
  }

  /** Kills a node and recovers from its death. */
  public void kill(TestNode node) throws IOException {
    node.die("killed");
    recoverFrom(node);
  }

  /** Treats a node's lease as expired, so that none of its requests is still in flight. */
  void declareDead(TestNode dead) {
    Awaitility.await()
        .atMost(TestTimeout.AFTER)
        .pollInterval(Duration.ofMillis(1))
        .until(() -> dead.inFlight.get() == 0);
    synchronized (this) {
      if (allNodes.remove(dead)) {
        takeovers.add(dead.slot());
        deaths++;
      }
    }
  }

  /**
   * Does what the survivors do when a node is dead: recovers its unfinished change and takes over
   * its slot.
   */
  public void recoverFrom(TestNode dead) throws IOException {
    declareDead(dead);
    Awaitility.await()
        .atMost(TestTimeout.AFTER)
        .pollInterval(Duration.ofMillis(1))
        .until(() -> dead.callsInFlight.get() == 0);
    Set<TestNode> held;
    synchronized (this) {
      view.remove(dead.slot(), dead);
      held = heldByDead.remove(dead);
    }
    if (held != null) {
      agree(held);
    }
    token.forget(dead);
    resync.forget(dead);
    adopt(dead.slot());
    try {
      dead.close();
    } catch (IOException e) {
      // The node is dead.
    }
  }

  private void agree(Set<TestNode> held) throws IOException {
    List<TestNode> survivors = nodes().stream().filter(node -> !node.isDead()).toList();
    for (TestNode node : survivors) {
      if (!held.contains(node)) {
        node.control().hold(Set.of(), false);
      }
    }
    TestNode first = null;
    Optional<ClusterPort.Committed> agreed = Optional.empty();
    for (TestNode node : survivors) {
      try {
        if (first == null) {
          agreed = node.control().agree(Set.of());
          first = node;
        }
      } catch (IOException e) {
        node.die("it cannot agree: " + e.getMessage());
      }
    }
    while (agreed.isPresent()) {
      for (TestNode node : survivors) {
        if (node != first) {
          ClusterMemberSetChange.settle(node, agreed.get().events());
        }
      }
      try {
        agreed = first.control().conclude();
      } catch (IOException e) {
        first.die("it cannot agree: " + e.getMessage());
        agree(Set.copyOf(survivors)); // I/O must not resume before the change has been concluded.
        return;
      }
    }
    survivors.forEach(node -> node.control().resume());
  }

  /** Retries the takeovers that no node could complete during {@link #recoverFrom}. */
  void retryTakeovers() throws IOException {
    Set<Integer> left;
    synchronized (this) {
      left = Set.copyOf(takeovers);
    }
    for (int slot : left) {
      adopt(slot);
    }
  }

  /**
   * Takes over a slot under the token, which excludes other changes. If a node died holding the
   * token, that death is handled first.
   */
  private void adopt(int slot) throws IOException {
    for (TestNode node : nodes()) {
      if (node.isDead() || !waitsForTakeover(slot)) {
        continue;
      }
      try {
        NodeLock.Ticket ticket = acquireTakeoverToken(node);
        try {
          if (waitsForTakeover(slot)) {
            node.control().adopt(slot);
            free(slot);
          }
        } finally {
          if (!node.isDead()) {
            token.release(ticket);
          }
        }
        return;
      } catch (InterruptedException e) {
        throw new AssertionError(e);
      } catch (IOException e) {
        // The node has died or has failed the member that it could not read. Some node tries again.
      }
    }
  }

  private synchronized boolean waitsForTakeover(int slot) {
    return takeovers.contains(slot);
  }

  private NodeLock.Ticket acquireTakeoverToken(TestNode node)
      throws IOException, InterruptedException {
    Optional<NodeLock.Ticket> ticket = token.acquireFromLiving(node);
    while (ticket.isEmpty()) {
      Optional<TestNode> owner = token.deadOwner();
      if (owner.isPresent()) {
        recoverFrom(owner.get());
      }
      ticket = token.acquireFromLiving(node);
    }
    return ticket.get();
  }

  private void free(int slot) {
    List<TestNode> all;
    synchronized (this) {
      windows.remove(slot);
      takeovers.remove(slot);
      all = nodes();
    }
    all.forEach(node -> node.control().suspend(slot, List.of()));
  }

  // ---- disk contents

  public BitmapSlotImage slot(int disk, int slot) throws IOException {
    CandidateDisk candidate = CandidateDisk.read(disks.get(disk));
    return candidate.metadata().readSlot(disks.get(disk), slot);
  }

  public Superblock superblock(int disk) throws IOException {
    return ArrayRig.superblock(disks.get(disk));
  }

  @Override
  public void close() throws IOException {
    for (TestNode node : nodes()) {
      if (!node.isDead()) {
        node.close();
      }
    }
  }

  /**
   * Runs an event when a node first reaches a step with this prefix. Returns whether it has run.
   */
  public AtomicBoolean once(String prefix, IoTask event) {
    var happened = new AtomicBoolean();
    steps((_, step) -> {
      if (step.startsWith(prefix) && !happened.getAndSet(true)) {
        try {
          event.run();
        } catch (IOException e) {
          throw new UncheckedIOException(e);
        }
      }
    });
    return happened;
  }
}
