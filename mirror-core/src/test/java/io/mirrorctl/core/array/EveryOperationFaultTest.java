package io.mirrorctl.core.array;

import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.core.LocalMirror;
import io.mirrorctl.core.block.AsyncIoDevice;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.block.WriteOption;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.format.BitmapKind;
import io.mirrorctl.core.simulation.SectorOracle;
import io.mirrorctl.core.simulation.SimDisk;
import io.mirrorctl.tiers.RepetitionsAfter;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.util.List;
import java.util.Random;
import java.util.Set;
import java.util.concurrent.atomic.AtomicInteger;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;

/** Injects a fault into one member at each of its operations in turn. */
@Tag("slow")
class EveryOperationFaultTest {
  private static final ArrayOptions OPTIONS = ArrayOptions.DEFAULT.withRun(true).withForce(true);

  @ParameterizedTest
  @CsvSource({"MEDIUM, 1, INTERNAL, 0", "GONE, 1000000, CLUSTERED, 1"})
  void clientsNoticeNothingAndNoDataIsLost(
      IoFailure failure, int times, BitmapKind kind, int target) throws Exception {
    failEverywhere(failure, times, kind, target);
  }

  @RepetitionsAfter(2)
  @ParameterizedTest
  @CsvSource({
    "NO_SPACE, 1, INTERNAL, 0",
    "TIMEOUT, 3, NONE, 0",
    "MEDIUM, 1, INTERNAL, 1",
    "MEDIUM, 1, NONE, 1",
    "MEDIUM, 1000000, INTERNAL, 0",
    "MEDIUM, 1000000, CLUSTERED, 1",
    "GONE, 1000000, INTERNAL, 1"
  })
  void noDataIsLostWithAnyKindOfFailureAndBitmap(
      IoFailure failure, int times, BitmapKind kind, int target) throws Exception {
    failEverywhere(failure, times, kind, target);
  }

  private static void failEverywhere(IoFailure failure, int times, BitmapKind kind, int target)
      throws Exception {
    int operation = 0;
    boolean hit = true;
    while (hit) {
      operation++;
      hit = run(operation, failure, times, kind, target);
    }
    assertThat(operation).as("operations of one member").isGreaterThan(15);
  }

  /** Runs the workload and returns whether it was long enough to hit the fault. */
  private static boolean run(
      int operation, IoFailure failure, int times, BitmapKind kind, int target) throws Exception {
    List<SimDisk> disks = ArrayRig.smallDisks(2);
    ArrayRig.createArray(kind, disks);
    AtomicInteger count = new AtomicInteger();
    disks
        .get(target)
        .setHook(request -> {
          int number = count.incrementAndGet();
          if (number >= operation && number < operation + times) {
            throw new DeviceException(failure, "operation %d: %s".formatted(number, request));
          }
        });
    SectorOracle oracle = new SectorOracle((1 << 20) / 512);
    try {
      work(disks, target, oracle, new Random(operation));
    } catch (IOException | AssertionError e) {
      throw new AssertionError("operation %d of disk %d failed".formatted(operation, target), e);
    }
    boolean hit = count.get() >= operation;
    disks.get(target).setHook(_ -> {});
    disks = ArrayRig.reopen(disks);
    checkData(disks, oracle, operation);
    return hit;
  }

  /** Runs the workload. Only assembly may fail, if the member cannot even be read. */
  private static void work(List<SimDisk> disks, int target, SectorOracle oracle, Random random)
      throws IOException {
    LocalMirror mirror;
    try {
      mirror =
          ArrayRig.assemble(
              OPTIONS,
              disks.stream().map(disk -> new AsyncBatchDisk(disk, Env.system().io())).toList());
    } catch (DeviceException | ArrayException e) {
      assertThat(e.getMessage()).contains("operation");
      return;
    }
    try (mirror) {
      write(device(mirror, random), oracle, 0, 16, WriteOption.NONE);
      write(device(mirror, random), oracle, 40, 3, WriteOption.ONLY_DURABLE);
      flush(mirror, oracle);
      zero(mirror, oracle, 8, 4);
      read(device(mirror, random), oracle, 0, 64);
      ArrayRig.awaitInSync(mirror);
      mirror.array().clearIdleBits();
      write(device(mirror, random), oracle, 1000, 24, WriteOption.NONE);
      read(device(mirror, random), oracle, 990, 60);
      zero(mirror, oracle, 1002, 3);
      flush(mirror, oracle);
      mirror.array().clearIdleBits();
      write(device(mirror, random), oracle, 1, 1, WriteOption.NONE);
      assertThat(ArrayRig.state(mirror, disks.get(1 - target)))
          .isInstanceOf(MemberState.InSync.class);
    }
  }

  /** Returns a device that randomly starts reads and writes with or without a thread. */
  private static BlockDevice device(LocalMirror mirror, Random random) {
    return random.nextBoolean() ? new AsyncIoDevice(mirror.device()) : mirror.device();
  }

  private static void write(
      BlockDevice device, SectorOracle oracle, int first, int count, Set<WriteOption> options)
      throws IOException {
    device.write(first * 512L, oracle.issue(first, count, false), options);
    oracle.acknowledge(first, count, !options.isEmpty());
  }

  private static void zero(LocalMirror mirror, SectorOracle oracle, int first, int count)
      throws IOException {
    oracle.issue(first, count, true);
    mirror.device().writeZeroes(first * 512L, count * 512L, WriteOption.NONE);
    oracle.acknowledge(first, count, false);
  }

  private static void flush(LocalMirror mirror, SectorOracle oracle) throws IOException {
    int[] before = oracle.versionsToFlush();
    mirror.flush();
    oracle.onFlushed(before);
  }

  private static void read(BlockDevice device, SectorOracle oracle, int first, int count)
      throws IOException {
    int[] minVersions = oracle.minReadVersions(first, count);
    ByteBuffer data = ByteBuffer.allocate(count * 512);
    device.read(first * 512L, data);
    oracle.checkRead(first, data.array(), minVersions);
  }

  private static void checkData(List<SimDisk> disks, SectorOracle oracle, int operation)
      throws IOException {
    try (LocalMirror mirror = ArrayRig.assemble(OPTIONS, disks)) {
      byte[] data = ArrayRig.read(mirror, 0, oracle.sectors() * 512);
      oracle.checkAfterCrash(data);
      for (SimDisk disk : disks) {
        if (ArrayRig.state(mirror, disk) instanceof MemberState.Faulty) {
          mirror.array().members().reAdd(disk.name());
        }
      }
      ArrayRig.awaitInSync(mirror);
      assertThat(mirror.array().status().degraded()).as("after operation %d", operation).isFalse();
    }
    List<SimDisk> closed = ArrayRig.reopen(disks);
    ArrayRig.assertEqualData(closed.get(0), closed.get(1));
  }
}
