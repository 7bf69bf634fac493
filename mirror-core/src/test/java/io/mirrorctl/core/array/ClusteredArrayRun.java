package io.mirrorctl.core.array;

import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.core.array.internal.member.CandidateDisk;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.block.WriteOption;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.format.BitmapKind;
import io.mirrorctl.core.simulation.SectorOracle;
import io.mirrorctl.core.simulation.SimDisk;
import io.mirrorctl.core.simulation.SimFault;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Random;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.concurrent.atomic.AtomicReference;
import org.awaitility.Awaitility;

/**
 * One seeded run of a clustered array. Nodes read and write, members fail and return, and nodes die
 * at any operation and join. Data that was acknowledged or read must remain readable throughout.
 */
final class ClusteredArrayRun {
  private static final int CHUNK = 4096;
  private static final int WRITERS = 3;
  private static final int EVENTS = 8;

  /**
   * The first of the sectors that all clients use, which surround a boundary between read units.
   */
  private static final int FIRST = 2048 - 48;

  private static final int COUNT = 96;

  private final long seed;
  private final Random random;
  private final List<SimDisk> disks;
  private final SectorOracle oracle;
  private final InProcessTestCluster cluster;
  private final AtomicReference<Throwable> firstFailure = new AtomicReference<>();
  private final AtomicInteger acknowledged = new AtomicInteger();

  /** Whether members fail in this run. If only nodes fail, every read is stable (I10). */
  private final boolean membersFail;

  /** Whether ranges go bad, each on one disk, and are logged there. */
  private final boolean injectsBadBlocks;

  private final Random badBlockRandom;
  private final List<String> history = new ArrayList<>();
  private volatile boolean stopping;

  ClusteredArrayRun(long seed) {
    this.seed = seed;
    this.random = new Random(seed);
    this.membersFail = random.nextInt(3) > 0;
    this.badBlockRandom = new Random(~seed);
    this.injectsBadBlocks = !membersFail && badBlockRandom.nextInt(3) > 0;
    this.disks = ArrayRig.smallDisks(2 + random.nextInt(2));
    this.oracle = new SectorOracle((int) ((ArrayRig.SMALL_DISK_BYTES - (1 << 20)) / 512));
    this.cluster = new InProcessTestCluster(disks);
    cluster.probesPaths = membersFail && badBlockRandom.nextBoolean();
  }

  /** Executes the run, and throws an error that names the seed if a guarantee is violated. */
  void run() {
    try {
      runWorkload();
      check();
    } catch (Throwable e) {
      throw new AssertionError("seed %d: %s%n%s".formatted(seed, e.getMessage(), history), e);
    }
  }

  private void runWorkload() throws Exception {
    ArrayCreation.plan(
            new ArrayCreation.Request(
                "any:run",
                disks,
                List.of(),
                List.of(),
                BitmapKind.CLUSTERED,
                InProcessTestCluster.SLOTS,
                "c",
                CHUNK,
                0,
                true,
                false,
                injectsBadBlocks),
            Env.system())
        .write();
    cluster.join();
    cluster.join();
    List<Thread> threads = new ArrayList<>();
    for (int writer = 0; writer < WRITERS; writer++) {
      int number = writer;
      threads.add(begin(() -> client(number, new Random(seed * 31 + number))));
    }
    for (int event = 0; event < EVENTS && firstFailure.get() == null; event++) {
      int seen = acknowledged.get();
      int wanted = random.nextInt(20);
      for (int i = 0; i < 50 && acknowledged.get() < seen + wanted && allLive(); i++) {
        Thread.sleep(1);
      }
      recoverDeadNodes();
      Thread next = begin(this::injectRandomEvent);
      while (!next.join(Duration.ofSeconds(1))) {
        recoverDeadNodes(); // It may be waiting for a lock that a dead node holds.
      }
    }
    stopping = true;
    for (Thread thread : threads) {
      for (int i = 0; i < 200 && thread.isAlive(); i++) {
        thread.join(100);
        recoverDeadNodes();
      }
      assertThat(thread.isAlive())
          .as("client hangs at %s", List.of(thread.getStackTrace()))
          .isFalse();
    }
    recoverDeadNodes();
    if (firstFailure.get() != null) {
      throw new AssertionError(firstFailure.get().getMessage(), firstFailure.get());
    }
  }

  private boolean allLive() {
    return firstFailure.get() == null && cluster.nodes().stream().noneMatch(TestNode::isDead);
  }

  private Thread begin(ClusteredArrayRig.Work work) {
    return Thread.ofPlatform()
        .daemon()
        .name("client")
        .start(() -> {
          try {
            work.run();
          } catch (Throwable e) {
            firstFailure.compareAndSet(null, e);
          }
        });
  }

  /**
   * Runs a client, which owns one sector of each stripe and sends each request to a random node.
   */
  private void client(int number, Random own) throws Exception {
    while (!stopping) {
      List<TestNode> nodes = cluster.nodes();
      if (nodes.isEmpty()) {
        Thread.sleep(1);
        continue;
      }
      TestNode node = nodes.get(own.nextInt(nodes.size()));
      int first = FIRST + own.nextInt(COUNT / WRITERS) * WRITERS;
      if (own.nextInt(3) == 0) {
        read(node, first, 1 + own.nextInt(8));
      } else {
        write(first + number, node, own);
      }
    }
  }

  private void read(TestNode node, int first, int count) throws IOException {
    int[] minVersions = oracle.minReadVersions(first, count);
    byte[] data;
    try {
      data = node.read(first * 512L, count * 512);
    } catch (IOException e) {
      assertExpectedFailure(node, e);
      return;
    }
    oracle.checkRead(first, data, minVersions);
  }

  /**
   * Writes a sector. If the node dies, the write is resent to another node until it is
   * acknowledged.
   */
  private void write(int sector, TestNode first, Random own) throws Exception {
    TestNode node = first;
    ByteBuffer data = oracle.issue(sector, 1, false);
    while (true) {
      try {
        node.array().device().write(sector * 512L, data.duplicate(), WriteOption.NONE);
        oracle.acknowledge(sector, 1, false);
        acknowledged.incrementAndGet();
        return;
      } catch (IOException e) {
        assertExpectedFailure(node, e);
        if (membersFail) {
          oracle.onTornWrite(sector);
        }
      }
      awaitIoDrained(node);
      if (stopping) {
        return;
      }
      Thread.sleep(1);
      List<TestNode> nodes = cluster.nodes();
      node = nodes.isEmpty() ? node : nodes.get(own.nextInt(nodes.size()));
    }
  }

  private static void assertExpectedFailure(TestNode node, IOException e) {
    boolean excused =
        node.isDead() || node.leaving || e.getMessage().contains("out of this node's reach");
    assertThat(excused).as("%s: request failed: %s", node, e).isTrue();
  }

  private static void awaitIoDrained(TestNode node) {
    if (node.isDead()) {
      Awaitility.await()
          .atMost(TestTimeout.AFTER)
          .pollInterval(Duration.ofMillis(1))
          .until(() -> node.inFlight.get() == 0);
    }
  }

  // ---- faults and operator actions

  private void injectRandomEvent() throws Exception {
    List<TestNode> nodes = cluster.nodes();
    if (nodes.isEmpty()) {
      cluster.join();
      return;
    }
    TestNode node = nodes.get(random.nextInt(nodes.size()));
    if (injectsBadBlocks) {
      changeBadBlocks(node);
    }
    int disk = random.nextInt(disks.size());
    int what = random.nextInt(9);
    history.add("%d of %s, disk %d".formatted(what, node, disk));
    switch (what) {
      case 0, 1 -> dieSoon(node);
      case 2 -> joinMore(nodes);
      case 3 -> leave(node, nodes);
      case 4 -> breakDisk(node, disk);
      case 5 -> failOrReAdd(node, disk);
      case 6 -> clearBits(node);
      default -> reAddAll(node);
    }
  }

  private void changeBadBlocks(TestNode node) throws IOException {
    switch (badBlockRandom.nextInt(6)) {
      case 0 -> disks.forEach(SimDisk::heal);
      case 1 -> {
        var _ = repair(node);
      }
      default -> {
        int place = (FIRST + badBlockRandom.nextInt(COUNT)) / 8;
        SimDisk disk = disks.get(place % disks.size());
        disk.inject(SimFault.writes(ArrayRig.onDisk(disk, place * 4096L, 4096), IoFailure.MEDIUM));
        history.add("place %d of %s".formatted(place, disk));
      }
    }
  }

  private CompletableFuture<?> repair(TestNode node) {
    history.add("repair by " + node);
    try {
      return node.sync().scrub(new Scrubbing.Correction.Repair());
    } catch (IOException e) { // One is already running, or the node is being stopped.
      return CompletableFuture.failedFuture(e);
    }
  }

  /** Kills the node at one of its next operations. */
  private void dieSoon(TestNode node) {
    AtomicInteger left = new AtomicInteger(1 + random.nextInt(30));
    for (int disk = 0; disk < disks.size(); disk++) {
      node.disk(disk)
          .hook(_ -> {
            if (left.decrementAndGet() == 0) {
              node.die("killed at an operation");
            }
          });
    }
    if (random.nextInt(4) == 0) {
      cluster.steps((sender, _) -> {
        if (sender == node && left.decrementAndGet() <= 0 && !node.isDead()) {
          node.die("killed in a change");
        }
      });
    }
  }

  private void joinMore(List<TestNode> nodes) throws Exception {
    if (nodes.size() < 3) {
      cluster.join();
    }
  }

  private void leave(TestNode node, List<TestNode> nodes) throws IOException {
    if (nodes.size() < 2) {
      return;
    }
    try {
      node.sync().close();
      cluster.leave(node);
    } catch (IOException e) {
      node.die("it could not leave: " + e.getMessage());
    }
    node.die("left");
    if (!cluster.nodes().contains(node)) {
      // A takeover may hold the token in its name, and recoverDeadNodes sees only members.
      cluster.recoverFrom(node);
    }
  }

  private void breakDisk(TestNode node, int disk) {
    if (membersFail) {
      node.disk(disk).failWith(IoFailure.GONE);
    }
  }

  private void failOrReAdd(TestNode node, int disk) throws IOException {
    if (!membersFail || node.state(disk) instanceof MemberState.Faulty) {
      reAddAll(node);
      return;
    }
    try {
      node.fail(disk);
    } catch (ArrayException e) {
      assertThat(e.getMessage()).containsAnyOf("last in-sync", "does not respond");
    } catch (IOException e) {
      assertExpectedFailure(node, e);
    }
  }

  private void reAddAll(TestNode node) throws IOException {
    for (int disk = 0; disk < disks.size(); disk++) {
      for (TestNode each : cluster.nodes()) {
        if (each.disk(disk).heal()) {
          // Otherwise it sleeps after a failed pass.
          ArrayInternals.of(each.array()).syncGate().wake();
        }
      }
    }
    for (int disk = 0; disk < disks.size(); disk++) {
      try {
        if (!node.isDead() && node.state(disk) instanceof MemberState.Faulty) {
          node.reAdd(disk);
        }
      } catch (IOException e) {
        boolean raced =
            e.getMessage().contains("not faulty")
                || e.getMessage().contains("meanwhile")
                || e.getMessage().contains("in the meantime");
        if (!raced) {
          assertExpectedFailure(node, e);
        }
      }
    }
  }

  private static void clearBits(TestNode node) {
    try {
      node.array().clearIdleBits();
    } catch (IOException e) {
      assertExpectedFailure(node, e);
    }
  }

  private void recoverDeadNodes() throws Exception {
    for (TestNode node : cluster.nodes()) {
      if (node.isDead()) {
        cluster.recoverFrom(node);
      }
    }
    if (cluster.nodes().isEmpty()) {
      cluster.join();
    }
    cluster.retryTakeovers();
  }

  // ---- final checks

  private void check() throws Exception {
    cluster.steps((_, _) -> {});
    for (TestNode node : cluster.nodes()) {
      for (int disk = 0; disk < disks.size(); disk++) {
        node.disk(disk).hook(_ -> {});
      }
    }
    awaitFullRedundancy();
    if (membersFail) {
      restartAll();
      awaitFullRedundancy();
    }
    if (injectsBadBlocks) {
      repairAll();
    }
    for (TestNode node : cluster.nodes()) {
      assertThat(node.isDead()).as("%s", node).isFalse();
      oracle.checkAfterCrash(node.read(0, oracle.sectors() * 512));
    }
    ClusteredArrayRig.assertEqual(disks);
    ClusteredArrayRig.assertClean(cluster, disks);
    for (TestNode node : cluster.nodes()) {
      cluster.leave(node);
    }
    for (SimDisk disk : disks) {
      assertThat(ArrayRig.superblock(disk).isClean()).as("%s is clean", disk).isTrue();
    }
  }

  private void repairAll() throws Exception {
    disks.forEach(SimDisk::heal);
    for (int i = 0; i < 100 && isAnyBad(); i++) {
      repair(cluster.nodes().getFirst())
          .handle((_, _) -> "ended")
          .get(TestTimeout.SECONDS, TimeUnit.SECONDS);
      Thread.sleep(i);
    }
    assertThat(isAnyBad()).as("a repair leaves bad blocks: %s", describe()).isFalse();
  }

  private boolean isAnyBad() throws IOException {
    for (SimDisk disk : disks) {
      if (!CandidateDisk.read(disk).badBlocks().isEmpty()) {
        return true;
      }
    }
    return false;
  }

  private void awaitFullRedundancy() throws Exception {
    boolean whole = false;
    for (int i = 0; i < 700 && !whole; i++) {
      recoverDeadNodes();
      reAddAll(cluster.nodes().getFirst());
      Thread.sleep(i / 10);
      whole =
          cluster.nodes().stream()
              .allMatch(node ->
                  !node.isDead() && node.sync().isIdle() && !node.array().status().degraded());
    }
    assertThat(whole).as("copying hangs: %s", describe()).isTrue();
  }

  /**
   * Restarts the nodes, because a node whose last member failed a flush clears no more bits until
   * it rejoins.
   */
  private void restartAll() throws Exception {
    for (TestNode node : cluster.nodes()) {
      node.sync().close();
      cluster.leave(node);
      cluster.join();
    }
  }

  private String describe() {
    StringBuilder all = new StringBuilder("deaths " + cluster.deaths());
    for (TestNode node : cluster.nodes()) {
      all.append("; ").append(node).append(' ').append(node.array().status());
    }
    return all.toString();
  }
}
