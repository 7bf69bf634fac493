package io.mirrorctl.core.array;

import static java.util.stream.Collectors.groupingBy;
import static java.util.stream.Collectors.partitioningBy;
import static org.assertj.core.api.Assertions.assertThat;

import com.google.common.collect.Lists;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.WriteOption;
import io.mirrorctl.core.format.BitmapKind;
import io.mirrorctl.core.simulation.SectorOracle;
import io.mirrorctl.core.simulation.SimDisk;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.TreeMap;
import java.util.function.UnaryOperator;

/**
 * A single-threaded run in which two nodes use an array. One node dies during its last operation,
 * and the other takes over.
 */
final class TakeoverRun {

  /** An operation of the dying node or of the surviving node. */
  enum Operation {
    WRITE_0,
    WRITE_1,
    TRIM_0,
    FLUSH,
    FAIL_0,
    FAIL_1,
    READD,
    /** Rebuilds members and clears bits. */
    REST,
    LEAVE,
    OTHER_WRITES_0,
    OTHER_WRITES_1,
    OTHER_RESTS
  }

  private static final int FIRST = 3;
  private static final int COUNT = 2;

  private final List<SimDisk> disks = new ArrayList<>();
  private final List<DisconnectingDisk> paths = new ArrayList<>();
  private final SectorOracle oracle = new SectorOracle(CrashBench.SECTORS);
  private final DiskLog log = new DiskLog(oracle::durableVersions);
  private final InProcessTestCluster cluster;
  private final TestNode dying;
  private final TestNode other;
  private int failed = -1;
  private int lastOperationStep;

  private TakeoverRun(
      List<DiskImage> images,
      List<DisconnectingDisk.CutPoint> cutPoints,
      UnaryOperator<BlockDevice> planted)
      throws Exception {
    for (int i = 0; i < images.size(); i++) {
      disks.add(images.get(i).disk("disk" + i, CrashBench.DISK_BYTES));
    }
    cluster =
        new InProcessTestCluster(
            disks,
            CrashBench.env(log),
            (disk, slot) -> {
              int number = disks.indexOf(disk);
              BlockDevice logged = log.logged(slot, number, disk);
              if (slot != 0) {
                return planted.apply(logged);
              }
              DisconnectingDisk path =
                  new DisconnectingDisk(logged, cutPoints.get(number), this::dieIfAllPathsCut);
              paths.add(path);
              return path;
            });
    dying = cluster.joinIdle();
    other = cluster.joinIdle();
  }

  /**
   * Kills the node only after each disk has received its share of the requests, which run in
   * parallel.
   */
  private void dieIfAllPathsCut() {
    if (paths.stream().allMatch(DisconnectingDisk::isCut) && !dying.isDead()) {
      dying.die("killed at an operation");
    }
  }

  /**
   * Kills the node at every possible point of the last operation, and returns the number of points.
   *
   * @param planted wraps each disk of the surviving node, to plant a bug
   */
  static int killAtEveryPoint(
      List<DiskImage> images, List<Operation> operations, UnaryOperator<BlockDevice> planted)
      throws Exception {
    TakeoverRun whole =
        new TakeoverRun(
            images,
            List.of(DisconnectingDisk.CutPoint.NEVER, DisconnectingDisk.CutPoint.NEVER),
            UnaryOperator.identity());
    if (!whole.perform(operations)) {
      return 0;
    }
    List<List<DisconnectingDisk.CutPoint>> deaths = whole.deaths();
    for (List<DisconnectingDisk.CutPoint> cutPoints : deaths) {
      try {
        TakeoverRun run = new TakeoverRun(images, cutPoints, planted);
        run.perform(operations);
        run.takeOver();
      } catch (AssertionError | Exception e) {
        throw new AssertionError(
            "after %s, dead at %s: %s".formatted(operations, cutPoints, e.getMessage()), e);
      }
    }
    return deaths.size();
  }

  /** Returns the points at which the node may have died since its last operation began. */
  private List<List<DisconnectingDisk.CutPoint>> deaths() {
    int[] done = new int[disks.size()];
    Map<Integer, List<DiskLog.Entry>> steps = new TreeMap<>();
    for (DiskLog.Entry entry : log.entries()) {
      if (entry.node() != 0) {
        continue;
      }
      if (entry.step() < lastOperationStep) {
        done[entry.disk()]++;
      } else {
        steps.computeIfAbsent(entry.step(), _ -> new ArrayList<>()).add(entry);
      }
    }
    List<List<DisconnectingDisk.CutPoint>> deaths = new ArrayList<>();
    for (List<DiskLog.Entry> step : steps.values()) {
      List<List<DisconnectingDisk.CutPoint>> cutPoints = new ArrayList<>();
      for (int disk = 0; disk < done.length; disk++) {
        cutPoints.add(new ArrayList<>());
        for (DiskLog.Entry entry : step) {
          if (entry.disk() == disk) {
            cutPoints.get(disk).add(new DisconnectingDisk.CutPoint(done[disk], -1));
            if (entry.contents().size() == COUNT) {
              cutPoints.get(disk).add(new DisconnectingDisk.CutPoint(done[disk], 0));
              cutPoints.get(disk).add(new DisconnectingDisk.CutPoint(done[disk], 1));
            }
            done[disk]++;
          }
        }
        cutPoints.get(disk).add(new DisconnectingDisk.CutPoint(done[disk], -1));
      }
      deaths.addAll(Lists.cartesianProduct(cutPoints));
    }
    return deaths.stream().distinct().toList();
  }

  private boolean perform(List<Operation> operations) throws Exception {
    for (Operation operation : operations) {
      lastOperationStep = log.step() + 1;
      try {
        if (!perform(operation)) {
          return false;
        }
      } catch (IOException e) {
        if (!dying.isDead()) {
          dying.die("its operation failed: " + e.getMessage());
        }
      }
    }
    return true;
  }

  private boolean perform(Operation operation) throws IOException {
    switch (operation) {
      case WRITE_0 -> write(dying, 0);
      case WRITE_1 -> write(dying, 1);
      case TRIM_0 -> {
        var _ = oracle.issue(FIRST, COUNT, true);
        dying.array().device().discard(FIRST * 512L, COUNT * 512L, WriteOption.NONE);
        oracle.acknowledge(FIRST, COUNT, false);
      }
      case FLUSH -> dying.array().device().flush();
      case FAIL_0, FAIL_1 -> {
        if (failed >= 0) {
          return false;
        }
        failed = operation == Operation.FAIL_0 ? 0 : 1;
        dying.fail(failed);
      }
      case READD -> {
        if (failed < 0) {
          return false;
        }
        dying.reAdd(failed);
      }
      case REST -> syncAndClearBits(dying);
      case LEAVE -> cluster.leave(dying);
      case OTHER_WRITES_0 -> write(other, 0);
      case OTHER_WRITES_1 -> write(other, 1);
      case OTHER_RESTS -> syncAndClearBits(other);
    }
    return true;
  }

  private static void syncAndClearBits(TestNode node) throws IOException {
    CrashBench.copyAll(node.array());
    node.array().clearIdleBits();
  }

  private void write(TestNode node, int chunk) throws IOException {
    int first = chunk * CrashBench.CHUNK_SECTORS + FIRST;
    ByteBuffer data = oracle.issue(first, COUNT, false);
    node.array().device().write(first * 512L, data, WriteOption.NONE);
    oracle.acknowledge(first, COUNT, false);
  }

  private void takeOver() throws Exception {
    if (!dying.isDead()) {
      dying.die("killed");
    }
    BitmapCoverage.check(disks);
    cluster.recoverFrom(dying);
    byte[] data = CrashBench.read(other.array());
    oracle.checkAfterCrash(data);
    for (int disk = 0; disk < disks.size(); disk++) {
      if (other.state(disk) instanceof MemberState.Faulty) {
        other.reAdd(disk);
      }
    }
    CrashBench.copyAll(other.array());
    assertThat(CrashBench.read(other.array())).as("what is read after the resync").isEqualTo(data);
    assertThat(other.array().status().degraded()).as("degraded").isFalse();
    ClusteredArrayRig.assertEqual(disks);
    ClusteredArrayRig.assertClean(cluster, disks);
    cluster.leave(other);
    for (SimDisk disk : disks) {
      assertThat(ArrayRig.superblock(disk).isClean()).as("%s is clean", disk).isTrue();
    }
  }

  /**
   * Cuts the power of both nodes at every point of the last operation, and returns the number of
   * points.
   */
  static long cutPowerAtEveryPoint(
      List<DiskImage> images, List<Operation> operations, PowerCutRecoveryChecker recoveryChecker)
      throws Exception {
    TakeoverRun run =
        new TakeoverRun(
            images,
            List.of(DisconnectingDisk.CutPoint.NEVER, DisconnectingDisk.CutPoint.NEVER),
            UnaryOperator.identity());
    if (!run.perform(operations)) {
      return 0;
    }
    CrashPoints points =
        new CrashPoints(
            images,
            (left, promised) -> recoveryChecker.check(left, run.oracle, promised, run.failed < 0));
    try {
      points.check(run.log.entries(), run.lastOperationStep, run.oracle.durableVersions());
    } catch (AssertionError | Exception e) {
      throw new AssertionError("after %s: %s".formatted(operations, e.getMessage()), e);
    }
    return points.cuts();
  }

  /** Cuts the power while both nodes write, each to a different chunk. */
  static long cutPowerWhileBothWrite(
      List<DiskImage> images, PowerCutRecoveryChecker recoveryChecker) throws Exception {
    TakeoverRun run =
        new TakeoverRun(
            images,
            List.of(DisconnectingDisk.CutPoint.NEVER, DisconnectingDisk.CutPoint.NEVER),
            UnaryOperator.identity());
    int begun = run.log.step();
    int[] promised = run.oracle.durableVersions();
    run.write(run.dying, 0);
    run.write(run.other, 1);
    Map<Boolean, List<DiskLog.Entry>> log =
        run.log.entries().stream().collect(partitioningBy(entry -> entry.step() <= begun));
    Map<Integer, List<DiskLog.Entry>> writes =
        log.get(false).stream().collect(groupingBy(DiskLog.Entry::node));
    CrashPoints points =
        new CrashPoints(
            images, (left, owed) -> recoveryChecker.check(left, run.oracle, owed, true));
    points.replay(log.get(true));
    points.checkConcurrent(writes.get(0), writes.get(1), promised);
    return points.cuts();
  }

  static List<DiskImage> created() throws IOException {
    return CrashBench.create(BitmapKind.CLUSTERED, 2).stream().map(DiskImage::of).toList();
  }
}
