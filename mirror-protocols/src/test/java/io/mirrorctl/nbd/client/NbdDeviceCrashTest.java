package io.mirrorctl.nbd.client;

import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.core.block.AsyncIoDevice;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.block.WriteOption;
import io.mirrorctl.core.env.StallTolerantClock;
import io.mirrorctl.core.simulation.SimDisk;
import io.mirrorctl.nbd.NbdProtocolConstants;
import io.mirrorctl.nbd.NbdUri;
import java.io.IOException;
import java.io.RandomAccessFile;
import java.nio.ByteBuffer;
import java.nio.file.Path;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.HashSet;
import java.util.List;
import java.util.Random;
import java.util.Set;
import java.util.concurrent.Executors;
import java.util.concurrent.Future;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.concurrent.atomic.AtomicInteger;
import org.awaitility.Awaitility;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

/**
 * Kills servers at random moments while several threads send random requests. Acknowledged writes
 * are read back. An unflushed write may be missing, but only if the device reported a loss.
 */
class NbdDeviceCrashTest {
  private static final int BLOCK = 512;
  private static final int WORKERS = 4;
  private static final int BLOCKS_EACH = 24;

  @TempDir Path dir;

  /** Kills a server abruptly, waits briefly, and restarts it. */
  private interface Crash {
    void run(Random random) throws Exception;
  }

  @Tag("slow")
  @Test
  void aServerThatLosesItsCacheIsNotMistakenForOneThatKeptIt() throws Exception {
    assertThat(overAFakeServer(1, 12)).isPositive();
  }

  @Test
  @Tag("nightly")
  void aServerThatLosesItsCacheAThousandTimesIsNotMistakenForOneThatKeptIt() throws Exception {
    assertThat(overAFakeServer(2, 1000)).isPositive();
  }

  private int overAFakeServer(int seed, int rounds) throws Exception {
    try (var server = new FakeServer(dir, new SimDisk("disk", 1 << 20))) {
      server.flags = FakeServer.ALL_FLAGS | NbdProtocolConstants.FLAG_CAN_MULTI_CONN;
      return crashes(
          server.uri(),
          new Random(seed),
          rounds,
          random -> {
            server.powerCut(random);
            Thread.sleep(random.nextInt(30));
            server.start();
          });
    }
  }

  @Test
  void nbdkitMayBeKilledAtAnyMoment() throws Exception {
    overNbdkit(3, 6);
  }

  @Test
  @Tag("nightly")
  void nbdkitMayBeKilledTwoHundredTimes() throws Exception {
    overNbdkit(4, 200);
  }

  private void overNbdkit(int seed, int rounds) throws Exception {
    Path file = dir.resolve("disk");
    try (var disk = new RandomAccessFile(file.toFile(), "rw")) {
      disk.setLength(1 << 20);
    }
    try (var server = ForeignServer.nbdkit(dir, "file", file.toString())) {
      int _ =
          crashes(
              server.uri(),
              new Random(seed),
              rounds,
              _ -> {
                server.kill();
                server.start();
              });
    }
  }

  /** Returns how many of the crashes were reported as losses. */
  private static int crashes(NbdUri uri, Random random, int rounds, Crash crash) throws Exception {
    int losses = 0;
    int kept = 0;
    NbdClientConfig config = NbdClientConfig.DEFAULT.withConnections(1 + random.nextInt(2));
    try (NbdDevice device = NbdDevice.connect(uri, config, StallTolerantClock.env());
        var threads = Executors.newFixedThreadPool(WORKERS)) {
      List<Worker> workers = new ArrayList<>();
      for (int i = 0; i < WORKERS; i++) {
        BlockDevice way = i % 2 == 0 ? device : new AsyncIoDevice(device);
        workers.add(new Worker(way, i, new Random(random.nextLong())));
      }
      for (int round = 0; round < rounds; round++) {
        boolean durably = round % 3 == 0;
        AtomicBoolean over = new AtomicBoolean();
        List<Future<?>> running = new ArrayList<>();
        for (Worker worker : workers) {
          running.add(threads.submit(() -> worker.run(over, durably)));
        }
        int enough = answers(workers) + 20 + random.nextInt(200);
        Awaitility.await()
            .pollInterval(Duration.ofMillis(1))
            .until(() -> answers(workers) >= enough);
        crash.run(random);
        Thread.sleep(5 + random.nextInt(20));
        over.set(true);
        for (Future<?> worker : running) {
          worker.get();
        }
        boolean loss = device.status().lossUnacknowledged();
        losses += loss ? 1 : 0;
        kept += loss ? 0 : 1;
        assertThat(loss && durably).as("a loss in round %s, where all is durable", round).isFalse();
        device.acknowledgeLoss();
        for (Worker worker : workers) {
          worker.check(loss);
        }
        device.flush();
        workers.forEach(Worker::flushed);
      }
    }
    assertThat(kept).as("crashes without a loss").isPositive();
    return losses;
  }

  private static int answers(List<Worker> workers) {
    return workers.stream().mapToInt(worker -> worker.answers.get()).sum();
  }

  /** A thread that uses its own blocks and keeps a model of each block. */
  private static final class Worker {
    private final BlockDevice device;
    private final long base;
    private final Random random;
    private final AtomicInteger answers = new AtomicInteger();

    /** The last acknowledged content of each block, or -1 if the content is unknown. */
    private final int[] answered = new int[BLOCKS_EACH];

    /** The contents that each block may have if unflushed writes are lost. */
    private final List<Set<Integer>> possible = new ArrayList<>();

    private Worker(BlockDevice device, int number, Random random) {
      this.device = device;
      this.base = (long) number * BLOCKS_EACH;
      this.random = random;
      for (int block = 0; block < BLOCKS_EACH; block++) {
        possible.add(new HashSet<>(Set.of(0)));
      }
    }

    /**
     * Sends requests until the round is over or a loss is reported. After a loss, the contents of
     * the blocks are uncertain.
     */
    private Void run(AtomicBoolean over, boolean durably) throws IOException {
      while (!over.get()) {
        int block = random.nextInt(BLOCKS_EACH);
        try {
          switch (random.nextInt(6)) {
            case 0 -> check(block, false);
            case 1 -> {
              device.flush();
              flushed();
            }
            default -> write(block, random.nextInt(128), durably || random.nextInt(4) == 0);
          }
          answers.incrementAndGet();
        } catch (DeviceException e) {
          assertThat(e.failure()).isEqualTo(IoFailure.VOLATILE_LOSS);
          return null;
        }
      }
      return null;
    }

    private void write(int block, int value, boolean durably) throws IOException {
      byte[] data = new byte[BLOCK];
      Arrays.fill(data, (byte) value);
      possible.get(block).add(value);
      int before = answered[block];
      answered[block] = -1;
      Set<WriteOption> options = durably ? WriteOption.ONLY_DURABLE : WriteOption.NONE;
      device.write((base + block) * BLOCK, ByteBuffer.wrap(data), options);
      assertThat(before).isNotEqualTo(-1);
      answered[block] = value;
      if (durably) {
        possible.set(block, new HashSet<>(Set.of(value)));
      }
    }

    private void flushed() {
      for (int block = 0; block < BLOCKS_EACH; block++) {
        possible.set(block, new HashSet<>(Set.of(answered[block])));
      }
    }

    /** Verifies the blocks after a crash. */
    private void check(boolean loss) throws IOException {
      for (int block = 0; block < BLOCKS_EACH; block++) {
        check(block, loss);
      }
    }

    private void check(int block, boolean loss) throws IOException {
      ByteBuffer into = ByteBuffer.allocate(BLOCK);
      device.read((base + block) * BLOCK, into);
      int now = into.get(0);
      for (byte b : into.array()) {
        assertThat(b).isEqualTo((byte) now);
      }
      if (loss) {
        assertThat(possible.get(block)).contains(now);
        answered[block] = now;
      } else {
        assertThat(now).isEqualTo(answered[block]);
      }
    }
  }
}
