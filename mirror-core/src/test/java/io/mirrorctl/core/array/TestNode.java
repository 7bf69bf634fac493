package io.mirrorctl.core.array;

import io.mirrorctl.core.block.AsyncIoDevice;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.WriteOption;
import io.mirrorctl.core.resync.SyncThread;
import io.mirrorctl.core.simulation.SimDisk;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.util.BitSet;
import java.util.List;
import java.util.Optional;
import java.util.Random;
import java.util.Set;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.atomic.AtomicInteger;

/**
 * A node of an {@link InProcessTestCluster}: an array, its cluster port, and the means to simulate
 * the node's death.
 */
public final class TestNode implements ClusterPort {
  public static final SearchTime FAIL_IMMEDIATELY =
      unseen -> {
        throw unseen;
      };

  private final InProcessTestCluster cluster;
  private final int slot;
  private final TestLease lease = new TestLease();
  private final List<NodeDisk> disks = new CopyOnWriteArrayList<>();
  private final Random random;
  private MirrorArray array;
  private SyncThread sync;

  /** The number of disk operations in flight. */
  final AtomicInteger inFlight = new AtomicInteger();

  /** The number of calls from this node that other nodes have not yet responded to. */
  public final AtomicInteger callsInFlight = new AtomicInteger();

  /** Whether the node holds the token because it is assembling the array. */
  volatile boolean joining;

  /** Whether the node holds the token for a change of the checksums. */
  volatile boolean changingChecksums;

  /** Whether the node behaves like a release that does not report the blocks it has written. */
  public volatile boolean earlierRelease;

  /** Whether the node is leaving, so that clients must switch to other nodes. */
  volatile boolean leaving;

  private volatile String causeOfDeath;

  public TestNode(InProcessTestCluster cluster, int slot, List<SimDisk> shared) {
    this.cluster = cluster;
    this.slot = slot;
    this.random = new Random(slot);
    shared.forEach(disk -> disks.add(new NodeDisk(cluster.wire(disk, slot), lease, inFlight)));
  }

  public void assemble() throws IOException {
    array =
        MirrorArray.assemble(
            "node" + slot, disks, ArrayOptions.DEFAULT.withRun(true), this, cluster.env());
  }

  public void startSync() {
    sync = new SyncThread(array, this, cluster.env());
    sync.start();
  }

  InProcessTestCluster cluster() {
    return cluster;
  }

  public SyncThread sync() {
    return sync;
  }

  public MirrorArray array() {
    return array;
  }

  public ArrayControl control() {
    return array.control();
  }

  /** Returns this node's own path to a disk that is not yet in the array. */
  public NodeDisk openPath(SimDisk disk) {
    NodeDisk path = new NodeDisk(cluster.wire(disk, slot), lease, inFlight);
    disks.add(path);
    return path;
  }

  /**
   * Whether the node has closed the array but not yet left. It then acknowledges all messages
   * without acting on them.
   */
  public volatile boolean ignoresMessages;

  /** Whether the node fails to find the disks that other nodes announce. */
  public volatile boolean cannotFindDisks;

  /** Adds a disk, and fails immediately instead of waiting for a node that cannot find it. */
  public void add(SimDisk disk) throws IOException {
    array.members().add(openPath(disk), false, FAIL_IMMEDIATELY);
  }

  /** Adds a disk that already contains data. */
  public void overwrite(SimDisk disk) throws IOException {
    array.members().add(openPath(disk), true, FAIL_IMMEDIATELY);
  }

  public NodeDisk disk(int number) {
    return disks.get(number);
  }

  /**
   * Ends the node's lease permanently. A test that needs a takeover must call {@link
   * InProcessTestCluster#recoverFrom}.
   */
  public void die(String reason) {
    causeOfDeath = reason;
    lease.expire();
    if (array != null) {
      control().halt(reason);
    }
    cluster.onNodeDied();
  }

  public boolean isDead() {
    return causeOfDeath != null;
  }

  public String causeOfDeath() {
    return causeOfDeath;
  }

  /** Stops any work that a dead node's threads are still doing. */
  void close() throws IOException {
    if (sync != null) {
      sync.close();
    }
    if (array != null) {
      array.close();
    }
  }

  /**
   * Returns a device that randomly starts requests asynchronously, where the disks support that.
   */
  private BlockDevice device() {
    return random.nextBoolean() ? new AsyncIoDevice(array.device()) : array.device();
  }

  public void write(long offset, int fill, int length) throws IOException {
    device().write(offset, ArrayRig.filled(fill, length), WriteOption.NONE);
  }

  public byte[] read(long offset, int length) throws IOException {
    byte[] data = new byte[length];
    device().read(offset, ByteBuffer.wrap(data));
    return data;
  }

  public MemberState state(int disk) {
    return state(disks.get(disk).name());
  }

  public MemberState state(String name) {
    return array.status().members().stream()
        .filter(member -> member.disk().equals(name))
        .findFirst()
        .orElseThrow()
        .state();
  }

  public void fail(int disk) throws IOException {
    array.members().fail(disks.get(disk).name());
  }

  public void reAdd(int disk) throws IOException {
    array.members().reAdd(disks.get(disk).name());
  }

  @Override
  public int slot() {
    return slot;
  }

  @Override
  public boolean isShared() {
    return true;
  }

  @Override
  public Set<Integer> otherSlots() {
    return cluster.otherSlots(this);
  }

  @Override
  public long deaths() {
    return cluster.deaths();
  }

  @Override
  public boolean checksPaths() {
    return cluster.probesPaths;
  }

  @Override
  public void transact(SetChange change) throws IOException {
    callsInFlight.incrementAndGet();
    try {
      cluster.transact(this, change);
    } finally {
      callsInFlight.decrementAndGet();
    }
  }

  @Override
  public void exclusively(Work work) throws IOException {
    callsInFlight.incrementAndGet();
    try {
      cluster.exclusively(this, work);
    } finally {
      callsInFlight.decrementAndGet();
    }
  }

  @Override
  public void changeChecksums(long neededSectors, Work work) throws IOException {
    exclusively(() -> {
      for (TestNode other : cluster.others(this)) {
        if (!other.isDead()
            && other.control().checksums().prepareChange(neededSectors).isPresent()) {
          throw new RefusedByPeerException(other.slot(), "a member is too small");
        }
      }
      cluster.step(this, "proposed checksums");
      changingChecksums = true;
      try {
        work.run();
      } finally {
        changingChecksums = false;
      }
    });
  }

  @Override
  public Optional<BitSet> writtenBlocks(int of, long first, int count) throws IOException {
    cluster.step(this, "sent a query");
    Optional<BitSet> reply =
        cluster.others(this).stream()
            .filter(other -> other.slot == of && !other.isDead() && !other.earlierRelease)
            .findFirst()
            .map(other -> other.control().checksums().writtenBlocks(first, count));
    cluster.step(this, "received a reply");
    return reply;
  }

  @Override
  public Permit beginResync() throws IOException, InterruptedException {
    return permit(false);
  }

  @Override
  public Permit beginRepair() throws IOException, InterruptedException {
    return permit(true);
  }

  private Permit permit(boolean repair) throws IOException, InterruptedException {
    NodeLock.Ticket ticket = cluster.beginResync(this, repair);
    return new Permit() {
      @Override
      public void announce(List<Window> windows) throws IOException {
        callsInFlight.incrementAndGet();
        try {
          cluster.announce(TestNode.this, windows);
        } finally {
          callsInFlight.decrementAndGet();
        }
      }

      @Override
      public long windowSectors() {
        return InProcessTestCluster.WINDOW_SECTORS;
      }

      @Override
      public boolean isWanted() {
        return cluster.resync().isWanted();
      }

      @Override
      public void close() {
        cluster.resync().release(ticket);
      }
    };
  }

  @Override
  public String toString() {
    return "node " + slot + (causeOfDeath == null ? "" : " (" + causeOfDeath + ")");
  }
}
