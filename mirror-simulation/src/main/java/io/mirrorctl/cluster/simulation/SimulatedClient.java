package io.mirrorctl.cluster.simulation;

import io.mirrorctl.cluster.ClusterArray;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.WriteOption;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.simulation.SectorOracle;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.Collections;
import java.util.Comparator;
import java.util.List;
import java.util.Optional;
import java.util.OptionalInt;
import java.util.SplittableRandom;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ExecutionException;
import java.util.stream.IntStream;

/**
 * A simulated client that accesses the array through any node, and follows the rules for sharing a
 * disk. Sectors are assigned to the clients round-robin, and each client writes only its own
 * sectors. If a node does not complete a write, the client retries the write through another node.
 * The retry waits until all parts of the first attempt have ended.
 */
final class SimulatedClient {
  private static final int SECTOR = 512;
  private static final int BLOCK_SECTORS = 8;

  private final int number;
  private final SimulatedCluster cluster;
  private final Env env;
  private final SplittableRandom random;
  private final SectorOracle oracle;
  private final SimulationProfile.Load load;
  private boolean idle;

  SimulatedClient(int number, SimulatedCluster cluster) {
    this.number = number;
    this.cluster = cluster;
    this.env = cluster.simulation().node("client" + number).threadedEnv();
    this.random = cluster.simulation().random().split();
    this.oracle = cluster.oracle();
    this.load = cluster.profile().load();
    env.io().execute(this::work);
  }

  /** Returns whether the client has stopped, which happens when fault injection ends. */
  boolean isIdle() {
    return idle;
  }

  private void work() {
    try {
      while (!cluster.isEnding()) {
        int maxPauseMicros =
            cluster.isFinalPhase() ? 5 * load.maxPauseMicros() : load.maxPauseMicros();
        sleepMicros(random.nextInt(random.nextInt(200) == 0 ? 3_000_000 : maxPauseMicros));
        if (load.pattern() == SimulationProfile.AccessPattern.SOLE_WRITER) {
          accessBlocks();
          continue;
        }
        boolean followsCopy = load.pattern().isCopying() && random.nextInt(4) > 0;
        SimulatedHost.Incarnation node = pickNode(followsCopy);
        int stripes =
            random.nextInt(4) == 0
                ? SimulatedCluster.REGION_SECTORS / SimulatedCluster.CLIENTS
                : load.hotStripes();
        OptionalInt copyPosition = followsCopy ? cluster.copyPosition() : OptionalInt.empty();
        int first =
            copyPosition.orElse(cluster.regionStart(node.host()))
                + random.nextInt(stripes) * SimulatedCluster.CLIENTS;
        int request = random.nextInt(100);
        if (!cluster.contendedSectors().isEmpty() && random.nextBoolean()) {
          accessContended(node);
        } else if (cluster.atomicRegion().isPresent() && random.nextBoolean()) {
          accessContendedAtomically(node, cluster.atomicRegion().get());
        } else if (request < load.flushPercent()) {
          flush(node);
        } else if (request < 40) {
          read(node, first, 1 + random.nextInt(8));
        } else {
          write(node, first + number, 1);
        }
      }
      idle = true;
    } catch (InterruptedException e) {
      throw new IllegalStateException("unexpected interrupt of a simulated client", e);
    }
  }

  /** Sends one request of the pattern {@link SimulationProfile.AccessPattern#SOLE_WRITER}. */
  private void accessBlocks() throws InterruptedException {
    List<SimulatedHost.Incarnation> nodes = awaitServingNodes();
    SimulatedHost.Incarnation other = nodes.get(random.nextInt(nodes.size()));
    int region = cluster.regionStart(other.host());
    SimulatedHost.Incarnation writer = nodes.get(region / SimulatedCluster.CLIENTS % nodes.size());
    int firstBlock = region / BLOCK_SECTORS;
    boolean isWholeBlock = random.nextInt(3) > 0;
    int skip = isWholeBlock ? 0 : random.nextInt(BLOCK_SECTORS);
    int count = isWholeBlock ? BLOCK_SECTORS : 1 + random.nextInt(BLOCK_SECTORS - skip);
    int request = random.nextInt(100);
    if (request < load.flushPercent()) {
      flush(writer);
    } else if (request < 70) {
      int block = firstBlock + random.nextInt(SimulatedCluster.REGION_SECTORS / BLOCK_SECTORS);
      read(random.nextInt(4) == 0 ? other : writer, block * BLOCK_SECTORS + skip, count);
    } else {
      // Every node has to serve a write before the run can end.
      boolean strays =
          cluster.isFinalPhase() ? !other.host().hasServed() : random.nextInt(300) == 0;
      int block = firstBlock + Math.floorMod(number - firstBlock, SimulatedCluster.CLIENTS);
      write(strays ? other : writer, block * BLOCK_SECTORS + skip, count);
    }
  }

  private SimulatedHost.Incarnation pickNode(boolean followsCopy) throws InterruptedException {
    if (load.pattern() == SimulationProfile.AccessPattern.HOME_NODE) {
      return homeNode();
    }
    return followsCopy && random.nextBoolean() ? newestNode() : randomNode();
  }

  private void sleepMicros(int micros) throws InterruptedException {
    env.sleep(Duration.ofNanos(1000L * micros));
  }

  private SimulatedHost.Incarnation randomNode() throws InterruptedException {
    List<SimulatedHost.Incarnation> nodes = awaitServingNodes();
    return nodes.get(random.nextInt(nodes.size()));
  }

  /** Returns the node that joined most recently. */
  private SimulatedHost.Incarnation newestNode() throws InterruptedException {
    return Collections.max(
        awaitServingNodes(), Comparator.comparingLong(SimulatedHost.Incarnation::startedAt));
  }

  /**
   * Returns the node to which this client is assigned, waiting until that node serves the array.
   */
  private SimulatedHost.Incarnation homeNode() throws InterruptedException {
    SimulatedHost host = cluster.hosts().get(number % cluster.hosts().size());
    while (host.array().isEmpty()) {
      if (cluster.isEnding()) {
        return randomNode();
      }
      sleepMicros(5000);
    }
    return host.incarnation().orElseThrow();
  }

  /** Returns the nodes that serve the array, waiting until there is at least one. */
  private List<SimulatedHost.Incarnation> awaitServingNodes() throws InterruptedException {
    while (true) {
      List<SimulatedHost.Incarnation> nodes =
          cluster.hosts().stream()
              .filter(host -> host.array().isPresent())
              .flatMap(host -> host.incarnation().stream())
              .toList();
      if (!nodes.isEmpty()) {
        return nodes;
      }
      sleepMicros(100_000);
    }
  }

  private interface DeviceRequest<T> {
    T run(BlockDevice device) throws IOException;
  }

  /** Sends a request to a node and returns the response, or empty if the request failed. */
  private <T> Optional<T> sendRequest(SimulatedHost.Incarnation node, DeviceRequest<T> request)
      throws InterruptedException {
    Optional<ClusterArray> array = node.array();
    if (array.isEmpty()) {
      return Optional.empty();
    }
    return awaitResponse(node, node.submit(() -> request.run(array.get().device())));
  }

  private <T> Optional<T> awaitResponse(
      SimulatedHost.Incarnation node, CompletableFuture<T> response) throws InterruptedException {
    try {
      return Optional.of(response.get());
    } catch (ExecutionException e) {
      cluster.requestErrors().check(e.getCause());
      cluster
          .trace()
          .log(
              "client %d: %s fails a request: %s",
              number, node.toString(), e.getCause().getMessage());
      return Optional.empty();
    }
  }

  /**
   * Returns whether the next read or write should be started asynchronously, in a batch with other
   * requests.
   */
  private boolean shouldBatch() {
    return cluster.profile().batchesRequests() && random.nextInt(4) > 0;
  }

  private Optional<byte[]> sendRequest(SimulatedHost.Incarnation node, int first, int count)
      throws InterruptedException {
    if (!shouldBatch()) {
      return sendRequest(node, device -> read(device, first, count));
    }
    if (node.array().isEmpty()) {
      return Optional.empty();
    }
    ByteBuffer into = ByteBuffer.allocate(count * SECTOR);
    return awaitResponse(
        node, node.start((long) first * SECTOR, into, false, false).thenApply(_ -> into.array()));
  }

  private void read(SimulatedHost.Incarnation node, int first, int count)
      throws InterruptedException {
    int[] minVersions = oracle.minReadVersions(first, count);
    int losses = oracle.losses();
    Optional<byte[]> data = sendRequest(node, first, count);
    if (data.isPresent() && losses == oracle.losses()) {
      cluster
          .trace()
          .log(
              "client %d reads %d sectors at %d through %s", number, count, first, node.toString());
      oracle.checkRead(first, data.get(), minVersions);
    }
  }

  static byte[] read(BlockDevice device, int first, int count) throws IOException {
    ByteBuffer into = ByteBuffer.allocate(count * SECTOR);
    device.read((long) first * SECTOR, into);
    return into.array();
  }

  private void flush(SimulatedHost.Incarnation node) throws InterruptedException {
    int[] before = oracle.versionsToFlush();
    int powerCuts = cluster.powerCuts();
    List<Long> begins =
        cluster.contendedSectors().stream().map(SectorLinearizabilityChecker::begin).toList();
    Optional<Boolean> done =
        sendRequest(
            node,
            device -> {
              device.flush();
              return true;
            });
    if (done.isPresent() && powerCuts == cluster.powerCuts()) {
      cluster.trace().log("client %d has flushed through %s", number, node.toString());
      oracle.onFlushed(before);
      for (int i = 0; i < begins.size(); i++) {
        cluster.contendedSectors().get(i).onFlushed(begins.get(i));
      }
    }
  }

  /** Reads, writes or updates a sector that other clients write concurrently. */
  private void accessContended(SimulatedHost.Incarnation node) throws InterruptedException {
    SectorLinearizabilityChecker history =
        cluster.contendedSectors().get(random.nextInt(cluster.contendedSectors().size()));
    if (random.nextInt(4) == 0) {
      update(node, history);
      return;
    }
    if (random.nextBoolean()) {
      long begin = history.begin();
      Optional<byte[]> data = sendRequest(node, history.sector(), 1);
      data.ifPresent(found -> history.onRead(begin, oracle.version(history.sector(), found, 0)));
      return;
    }
    boolean durable = shouldWriteDurably();
    ByteBuffer data = oracle.issue(history.sector(), 1, false);
    int version = history.beginWrite();
    if (tryWrite(node, history.sector(), data, durable)) {
      history.onWritten(version, durable);
    }
  }

  /**
   * Decides at random whether the next write to a contended sector should be a durable write. The
   * result is always false in runs without power cuts.
   */
  private boolean shouldWriteDurably() {
    return cluster.profile().faults().contains(SimulatedFaultType.POWER_CUT)
        && random.nextInt(4) == 0;
  }

  /**
   * Reads the whole contended block or writes it atomically, while other clients write the same
   * block.
   */
  private void accessContendedAtomically(
      SimulatedHost.Incarnation node, AtomicWriteTestRegion block) throws InterruptedException {
    SectorLinearizabilityChecker history = block.history();
    if (random.nextBoolean()) {
      long begin = history.begin();
      Optional<byte[]> data = sendRequest(node, block.firstSector(), AtomicWriteTestRegion.SECTORS);
      data.ifPresent(found -> history.onRead(begin, block.version(oracle, found, 0)));
      return;
    }
    ByteBuffer data = oracle.issue(block.firstSector(), AtomicWriteTestRegion.SECTORS, false);
    int version = history.beginWrite();
    Optional<Boolean> written =
        sendRequest(
            node,
            device -> {
              device.writeAtomically((long) block.firstSector() * SECTOR, data.duplicate());
              return true;
            });
    if (written.isPresent()) {
      history.onWritten(version, true);
    }
  }

  private void update(SimulatedHost.Incarnation node, SectorLinearizabilityChecker history)
      throws InterruptedException {
    boolean durable = shouldWriteDurably();
    ByteBuffer data = oracle.issue(history.sector(), 1, false);
    int version = history.beginWrite();
    byte[] before = new byte[SECTOR];
    Optional<Boolean> written =
        sendRequest(
            node,
            device ->
                device.update(
                    (long) history.sector() * SECTOR,
                    SECTOR,
                    held -> {
                      held.get(0, before);
                      held.put(0, data, data.position(), SECTOR);
                      return true;
                    },
                    durable ? WriteOption.ONLY_DURABLE : WriteOption.NONE));
    if (written.isPresent()) {
      history.onUpdated(oracle.version(history.sector(), before, 0), version, durable);
    }
  }

  /** Writes the data at a sector, and returns whether the node acknowledged the write. */
  private boolean tryWrite(
      SimulatedHost.Incarnation node, int sector, ByteBuffer data, boolean durable)
      throws InterruptedException {
    boolean batched = shouldBatch();
    Optional<ClusterArray> array = node.array();
    if (array.isEmpty()) {
      return false;
    }
    SimulatedCluster.Request<Void> blockingWrite =
        () -> {
          array
              .get()
              .device()
              .write(
                  (long) sector * SECTOR,
                  data.duplicate(),
                  durable ? WriteOption.ONLY_DURABLE : WriteOption.NONE);
          return null;
        };
    ByteBuffer buffer = ByteBuffer.allocate(data.remaining()).put(data.duplicate()).flip();
    List<CompletableFuture<Void>> responses = new ArrayList<>();
    responses.add(
        batched
            ? node.start((long) sector * SECTOR, buffer, true, durable)
            : node.submit(blockingWrite));
    if (load.pattern() == SimulationProfile.AccessPattern.DUPLICATE_WRITES) {
      sleepMicros(random.nextInt(1000));
      if (!responses
          .getFirst()
          .isDone()) { // An incomplete request implies that the node is still alive.
        responses.add(node.submit(blockingWrite));
      }
    }
    boolean written = true;
    for (CompletableFuture<Void> response : responses) {
      written &= awaitResponse(node, response.thenApply(_ -> true)).isPresent();
    }
    Arrays.fill(buffer.array(), (byte) 0xaa); // The client may reuse the buffer now.
    return written;
  }

  private boolean tryDiscard(SimulatedHost.Incarnation node, int sector, int count, boolean durable)
      throws InterruptedException {
    return sendRequest(
            node,
            device -> {
              device.discard(
                  (long) sector * SECTOR,
                  (long) count * SECTOR,
                  durable ? WriteOption.ONLY_DURABLE : WriteOption.NONE);
              return true;
            })
        .isPresent();
  }

  private void write(SimulatedHost.Incarnation first, int sector, int count)
      throws InterruptedException {
    boolean durable = random.nextInt(4) == 0;
    boolean zero = random.nextInt(8) == 0;
    ByteBuffer data = oracle.issue(sector, count, zero);
    SimulatedHost.Incarnation node = first;
    while (true) {
      int powerCuts = cluster.powerCuts();
      boolean done =
          zero ? tryDiscard(node, sector, count, durable) : tryWrite(node, sector, data, durable);
      if (done && powerCuts == cluster.powerCuts()) {
        cluster
            .trace()
            .log("client %d has written sector %d through %s", number, sector, node.toString());
        oracle.acknowledge(sector, count, durable);
        node.host().markServed();
        IntStream.range(sector, sector + count)
            .forEach(cluster.bitmapChecker()::onWriteAcknowledged);
        return;
      }
      while (!node.isDrained()) {
        sleepMicros(10_000);
      }
      if (random.nextBoolean()) {
        return; // The sector may now hold either the old or the new data.
      }
      sleepMicros(random.nextInt(10_000));
      node = randomNode();
    }
  }
}
