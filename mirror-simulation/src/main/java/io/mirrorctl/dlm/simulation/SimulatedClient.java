package io.mirrorctl.dlm.simulation;

import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.WriteOption;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.simulation.SectorOracle;
import io.mirrorctl.dlm.cluster.ClusterArray;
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

/**
 * A simulated client that accesses the array through any node, behaving as a host must on a shared
 * disk. Each client writes only its own sector of each stripe. If a node does not complete a write,
 * the client retries the write through another node. The retry waits until all parts of the first
 * attempt have ended.
 */
final class SimulatedClient {
  private static final int SECTOR = 512;

  private final int number;
  private final SimulatedCluster world;
  private final Env env;
  private final SplittableRandom random;
  private final SectorOracle oracle;
  private final SimulationProfile.Load load;
  private boolean idle;

  SimulatedClient(int number, SimulatedCluster world) {
    this.number = number;
    this.world = world;
    this.env = world.simulation().node("client" + number).threadedEnv();
    this.random = world.simulation().random().split();
    this.oracle = world.oracle();
    this.load = world.profile().load();
    env.io().execute(this::work);
  }

  /** Returns whether the client has stopped, which happens when fault injection ends. */
  boolean isIdle() {
    return idle;
  }

  private void work() {
    try {
      while (!world.isEnding()) {
        int longest = world.isCalm() ? 5 * load.restMicros() : load.restMicros();
        sleepMicros(random.nextInt(random.nextInt(200) == 0 ? 3_000_000 : longest));
        boolean follows = load.where().isCopying() && random.nextInt(4) > 0;
        SimulatedHost.Life node = node(follows);
        int stripes =
            random.nextInt(4) == 0
                ? SimulatedCluster.REGION_SECTORS / SimulatedCluster.CLIENTS
                : load.hotStripes();
        OptionalInt copied = follows ? world.copied() : OptionalInt.empty();
        int first =
            copied.orElse(world.regionStart(node.host()))
                + random.nextInt(stripes) * SimulatedCluster.CLIENTS;
        int request = random.nextInt(100);
        if (!world.disputed().isEmpty() && random.nextBoolean()) {
          accessContended(node);
        } else if (world.atomic().isPresent() && random.nextBoolean()) {
          accessContendedAtomically(node, world.atomic().get());
        } else if (request < load.flushes()) {
          flush(node);
        } else if (request < 40) {
          read(node, first, 1 + random.nextInt(8));
        } else {
          write(node, first + number);
        }
      }
      idle = true;
    } catch (InterruptedException e) {
      throw new IllegalStateException("unexpected interrupt of a simulated client", e);
    }
  }

  private SimulatedHost.Life node(boolean follows) throws InterruptedException {
    if (load.where() == SimulationProfile.AccessPattern.AT_HOME) {
      return ownNode();
    }
    return follows && random.nextBoolean() ? newestNode() : anyNode();
  }

  private void sleepMicros(int micros) throws InterruptedException {
    env.sleep(Duration.ofNanos(1000L * micros));
  }

  private SimulatedHost.Life anyNode() throws InterruptedException {
    List<SimulatedHost.Life> nodes = nodes();
    return nodes.get(random.nextInt(nodes.size()));
  }

  /** Returns the node that joined most recently. */
  private SimulatedHost.Life newestNode() throws InterruptedException {
    return Collections.max(nodes(), Comparator.comparingLong(SimulatedHost.Life::since));
  }

  /** Returns this client's home node, waiting until it serves the array. */
  private SimulatedHost.Life ownNode() throws InterruptedException {
    SimulatedHost host = world.hosts().get(number % world.hosts().size());
    while (host.array().isEmpty()) {
      if (world.isEnding()) {
        return anyNode();
      }
      sleepMicros(5000);
    }
    return host.life().orElseThrow();
  }

  /** Returns the nodes that serve the array, waiting until there is at least one. */
  private List<SimulatedHost.Life> nodes() throws InterruptedException {
    while (true) {
      List<SimulatedHost.Life> nodes =
          world.hosts().stream()
              .filter(host -> host.array().isPresent())
              .flatMap(host -> host.life().stream())
              .toList();
      if (!nodes.isEmpty()) {
        return nodes;
      }
      sleepMicros(100_000);
    }
  }

  private interface OnDevice<T> {
    T run(BlockDevice device) throws IOException;
  }

  /** Sends a request to a node and returns the response, or empty if the request failed. */
  private <T> Optional<T> ask(SimulatedHost.Life node, OnDevice<T> request)
      throws InterruptedException {
    Optional<ClusterArray> array = node.array();
    if (array.isEmpty()) {
      return Optional.empty();
    }
    return awaitResponse(node, node.ask(() -> request.run(array.get().device())));
  }

  private <T> Optional<T> awaitResponse(SimulatedHost.Life node, CompletableFuture<T> answer)
      throws InterruptedException {
    try {
      return Optional.of(answer.get());
    } catch (ExecutionException e) {
      world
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
  private boolean starts() {
    return world.profile().startsRequests() && random.nextInt(4) > 0;
  }

  private Optional<byte[]> ask(SimulatedHost.Life node, int first, int count)
      throws InterruptedException {
    if (!starts()) {
      return ask(node, device -> read(device, first, count));
    }
    if (node.array().isEmpty()) {
      return Optional.empty();
    }
    ByteBuffer into = ByteBuffer.allocate(count * SECTOR);
    return awaitResponse(
        node, node.start((long) first * SECTOR, into, false, false).thenApply(_ -> into.array()));
  }

  private void read(SimulatedHost.Life node, int first, int count) throws InterruptedException {
    int[] least = oracle.beforeRead(first, count);
    int losses = oracle.losses();
    Optional<byte[]> data = ask(node, first, count);
    if (data.isPresent() && losses == oracle.losses()) {
      world
          .trace()
          .log(
              "client %d reads %d sectors at %d through %s", number, count, first, node.toString());
      oracle.checkRead(first, data.get(), least);
    }
  }

  static byte[] read(BlockDevice device, int first, int count) throws IOException {
    ByteBuffer into = ByteBuffer.allocate(count * SECTOR);
    device.read((long) first * SECTOR, into);
    return into.array();
  }

  private void flush(SimulatedHost.Life node) throws InterruptedException {
    int[] before = oracle.beforeFlush();
    int powerCuts = world.powerCuts();
    List<Long> begins = world.disputed().stream().map(SectorLinearizabilityChecker::begin).toList();
    Optional<Boolean> done =
        ask(
            node,
            device -> {
              device.flush();
              return true;
            });
    if (done.isPresent() && powerCuts == world.powerCuts()) {
      world.trace().log("client %d has flushed through %s", number, node.toString());
      oracle.flushed(before);
      for (int i = 0; i < begins.size(); i++) {
        world.disputed().get(i).flushed(begins.get(i));
      }
    }
  }

  /** Reads, writes or updates a sector that other clients write concurrently. */
  private void accessContended(SimulatedHost.Life node) throws InterruptedException {
    SectorLinearizabilityChecker history =
        world.disputed().get(random.nextInt(world.disputed().size()));
    if (random.nextInt(4) == 0) {
      update(node, history);
      return;
    }
    if (random.nextBoolean()) {
      long begin = history.begin();
      Optional<byte[]> data = ask(node, history.sector(), 1);
      data.ifPresent(found -> history.read(begin, oracle.version(history.sector(), found, 0)));
      return;
    }
    boolean durable = isDurable();
    ByteBuffer data = oracle.issue(history.sector(), 1, false);
    int version = history.write();
    if (isWritten(node, history.sector(), data, durable)) {
      history.written(version, durable);
    }
  }

  /**
   * Decides at random whether the next write to a contended sector should be a durable write. The
   * result is always false in runs without power cuts.
   */
  private boolean isDurable() {
    return world.profile().faults().contains(SimulatedFaultType.POWER_CUT)
        && random.nextInt(4) == 0;
  }

  /**
   * Reads the whole contended block or writes it atomically, while other clients write the same
   * block.
   */
  private void accessContendedAtomically(SimulatedHost.Life node, AtomicWriteTestRegion block)
      throws InterruptedException {
    SectorLinearizabilityChecker history = block.history();
    if (random.nextBoolean()) {
      long begin = history.begin();
      Optional<byte[]> data = ask(node, block.first(), AtomicWriteTestRegion.SECTORS);
      data.ifPresent(found -> history.read(begin, block.version(oracle, found, 0)));
      return;
    }
    ByteBuffer data = oracle.issue(block.first(), AtomicWriteTestRegion.SECTORS, false);
    int version = history.write();
    Optional<Boolean> written =
        ask(
            node,
            device -> {
              device.writeAtomically((long) block.first() * SECTOR, data.duplicate());
              return true;
            });
    if (written.isPresent()) {
      history.written(version, true);
    }
  }

  private void update(SimulatedHost.Life node, SectorLinearizabilityChecker history)
      throws InterruptedException {
    boolean durable = isDurable();
    ByteBuffer data = oracle.issue(history.sector(), 1, false);
    int version = history.write();
    byte[] before = new byte[SECTOR];
    Optional<Boolean> written =
        ask(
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
      history.updated(oracle.version(history.sector(), before, 0), version, durable);
    }
  }

  /** Writes a sector, and returns whether the node acknowledged the write. */
  private boolean isWritten(SimulatedHost.Life node, int sector, ByteBuffer data, boolean durable)
      throws InterruptedException {
    boolean starts = starts();
    Optional<ClusterArray> array = node.array();
    if (array.isEmpty()) {
      return false;
    }
    SimulatedCluster.Request<Void> byThread =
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
    ByteBuffer own = ByteBuffer.allocate(SECTOR).put(data.duplicate()).flip();
    List<CompletableFuture<Void>> answers = new ArrayList<>();
    answers.add(
        starts ? node.start((long) sector * SECTOR, own, true, durable) : node.ask(byThread));
    if (load.where() == SimulationProfile.AccessPattern.TWICE) {
      sleepMicros(random.nextInt(1000));
      if (!answers
          .getFirst()
          .isDone()) { // An incomplete request implies that the node is still alive.
        answers.add(node.ask(byThread));
      }
    }
    boolean written = true;
    for (CompletableFuture<Void> answer : answers) {
      written &= awaitResponse(node, answer.thenApply(_ -> true)).isPresent();
    }
    Arrays.fill(own.array(), (byte) 0xaa); // The client may reuse the buffer now.
    return written;
  }

  private boolean isDiscarded(SimulatedHost.Life node, int sector, boolean durable)
      throws InterruptedException {
    return ask(
            node,
            device -> {
              device.discard(
                  (long) sector * SECTOR,
                  SECTOR,
                  durable ? WriteOption.ONLY_DURABLE : WriteOption.NONE);
              return true;
            })
        .isPresent();
  }

  private void write(SimulatedHost.Life first, int sector) throws InterruptedException {
    boolean durable = random.nextInt(4) == 0;
    boolean zero = random.nextInt(8) == 0;
    ByteBuffer data = oracle.issue(sector, 1, zero);
    SimulatedHost.Life node = first;
    while (true) {
      int powerCuts = world.powerCuts();
      boolean done =
          zero ? isDiscarded(node, sector, durable) : isWritten(node, sector, data, durable);
      if (done && powerCuts == world.powerCuts()) {
        world
            .trace()
            .log("client %d has written sector %d through %s", number, sector, node.toString());
        oracle.acknowledge(sector, 1, durable);
        node.host().serve();
        world.bitmaps().acknowledged(sector);
        return;
      }
      while (!node.isSilent()) {
        sleepMicros(10_000);
      }
      if (random.nextBoolean()) {
        return; // The sector may now hold either the old or the new data.
      }
      sleepMicros(random.nextInt(10_000));
      node = anyNode();
    }
  }
}
