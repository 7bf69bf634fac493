package io.mirrorctl.core.array;

import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.StartingDevice;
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

/** A node of a {@link DiskSharers}: an array, its port, and what it takes to die. */
public final class TestNode implements ClusterPort {
  public static final SearchTime NO_PATIENCE =
      unseen -> {
        throw unseen;
      };

  private final DiskSharers cluster;
  private final int slot;
  private final TestLease lease = new TestLease();
  private final List<NodeDisk> disks = new CopyOnWriteArrayList<>();
  private final Random ways;
  private MirrorArray array;
  private SyncThread sync;

  /** Operations that are on their way to a disk. */
  final AtomicInteger inFlight = new AtomicInteger();

  /** Calls of this node that others have yet to answer. */
  public final AtomicInteger calling = new AtomicInteger();

  /** It has the token because it is being assembled. */
  volatile boolean joining;

  /** Whether the node holds the token for a change of the checksums. */
  volatile boolean changingChecksums;

  /** Whether the node behaves like a release that does not report the blocks it has written. */
  public volatile boolean earlierRelease;

  /** It is leaving: clients are to turn to others. */
  volatile boolean leaving;

  private volatile String dead;

  public TestNode(DiskSharers cluster, int slot, List<SimDisk> shared) {
    this.cluster = cluster;
    this.slot = slot;
    this.ways = new Random(slot);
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

  DiskSharers cluster() {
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

  /** The node's own way to a disk that is not in the array yet. */
  public NodeDisk way(SimDisk disk) {
    NodeDisk way = new NodeDisk(cluster.wire(disk, slot), lease, inFlight);
    disks.add(way);
    return way;
  }

  /** It has closed the array and not left yet: it answers everything, and does nothing. */
  public volatile boolean deaf;

  /** It does not find disks that others announce. */
  public volatile boolean blind;

  /** Adds a disk; who waits for a node that does not find it gives up at once. */
  public void add(SimDisk disk) throws IOException {
    array.members().add(way(disk), false, NO_PATIENCE);
  }

  /** Adds a disk that holds something. */
  public void overwrite(SimDisk disk) throws IOException {
    array.members().add(way(disk), true, NO_PATIENCE);
  }

  public NodeDisk disk(int number) {
    return disks.get(number);
  }

  /** Its lease is over for good; whoever cares has to {@link DiskSharers#bury} it. */
  public void die(String reason) {
    dead = reason;
    lease.end();
    if (array != null) {
      control().halt(reason);
    }
    cluster.died();
  }

  public boolean isDead() {
    return dead != null;
  }

  public String causeOfDeath() {
    return dead;
  }

  /** Ends what a dead node's threads still do here. */
  void close() throws IOException {
    if (sync != null) {
      sync.close();
    }
    if (array != null) {
      array.close();
    }
  }

  /** By chance begins what it is asked for without a thread, where the disks do. */
  private BlockDevice device() {
    return ways.nextBoolean() ? new StartingDevice(array.device()) : array.device();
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
    return cluster.looks;
  }

  @Override
  public void transact(SetChange change) throws IOException {
    calling.incrementAndGet();
    try {
      cluster.transact(this, change);
    } finally {
      calling.decrementAndGet();
    }
  }

  @Override
  public void exclusively(Work work) throws IOException {
    calling.incrementAndGet();
    try {
      cluster.exclusively(this, work);
    } finally {
      calling.decrementAndGet();
    }
  }

  @Override
  public void changeChecksums(long neededSectors, Work work) throws IOException {
    exclusively(() -> {
      for (TestNode other : cluster.others(this)) {
        if (!other.isDead()
            && other.control().checksums().prepareChange(neededSectors).isPresent()) {
          throw new RefusedElsewhere(other.slot(), "a member is too small");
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
        calling.incrementAndGet();
        try {
          cluster.announce(TestNode.this, windows);
        } finally {
          calling.decrementAndGet();
        }
      }

      @Override
      public long windowSectors() {
        return DiskSharers.WINDOW_SECTORS;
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
    return "node " + slot + (dead == null ? "" : " (" + dead + ")");
  }
}
