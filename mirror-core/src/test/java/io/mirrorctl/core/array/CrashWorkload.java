package io.mirrorctl.core.array;

import com.google.common.collect.Sets;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.WriteOption;
import io.mirrorctl.core.format.MemberMetadata;
import io.mirrorctl.core.format.SuperblockReadResult;
import io.mirrorctl.core.simulation.SectorOracle;
import io.mirrorctl.core.simulation.SimDisk;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.util.ArrayList;
import java.util.EnumSet;
import java.util.List;
import java.util.Set;
import java.util.function.UnaryOperator;

/** A sequence of client and operator actions on an array of a {@link CrashBench}. */
final class CrashWorkload {

  /** One action. */
  enum Operation {
    WRITE_0,
    WRITE_1,
    FUA_0,
    FUA_1,
    TRIM_0,
    TRIM_1,
    FLUSH,
    FAIL_0,
    FAIL_1,
    READD,
    /** The array is idle, so members are rebuilt and bits are cleared. */
    REST,
    /** The array is stopped and assembled again. */
    STOP,
    ADD,
    REPLACE_0,
    REPLACE_1,
    /** The array grows to three members. */
    GROW,
    /** The contents of the sectors are updated. */
    UPDATE_0;

    /** The operations that need no new disk. */
    static final Set<Operation> COMMON = Sets.immutableEnumSet(EnumSet.range(WRITE_0, STOP));
  }

  /** A disk that is available but initially not a member. */
  static final String NEW_DISK = "disk2";

  /**
   * The first of the written sectors in a chunk. There are two, so that one can persist without the
   * other.
   */
  private static final int FIRST = 3;

  private static final int COUNT = 2;

  private final List<DiskImage> before = new ArrayList<>();
  private final List<SimDisk> disks;
  private final List<BlockDevice> members = new ArrayList<>();
  private final SectorOracle oracle = new SectorOracle(CrashBench.SECTORS);
  private final DiskLog log = new DiskLog(oracle::durableVersions);
  private final UnaryOperator<BlockDevice> planted;
  private MirrorArray array;
  private String failed;
  private boolean everFailed;
  private int lastOperationStep;

  CrashWorkload(List<DiskImage> images, UnaryOperator<BlockDevice> planted) {
    this.planted = planted;
    this.before.addAll(images);
    this.disks = new ArrayList<>();
    for (int i = 0; i < images.size(); i++) {
      disks.add(images.get(i).disk("disk" + i, CrashBench.DISK_BYTES));
    }
  }

  /** Runs the operations and returns whether the array accepted all of them. */
  boolean run(List<Operation> operations) throws IOException {
    start();
    for (Operation operation : operations) {
      lastOperationStep = log.step() + 1;
      if (!perform(operation)) {
        return false;
      }
    }
    return true;
  }

  private void start() throws IOException {
    members.clear();
    for (int i = 0; i < disks.size(); i++) {
      if (MemberMetadata.read(disks.get(i)).superblock() instanceof SuperblockReadResult.Valid) {
        members.add(disk(i));
      }
    }
    array = CrashBench.assemble(members, failed != null, log);
  }

  /** Reopens all disks, including former members, whose devices were closed when they left. */
  private void reopen() throws IOException {
    for (SimDisk disk : disks) {
      disk.close();
    }
    disks.replaceAll(SimDisk::reopen);
  }

  private BlockDevice disk(int number) {
    return planted.apply(log.logged(0, number, disks.get(number)));
  }

  private boolean perform(Operation operation) throws IOException {
    switch (operation) {
      case WRITE_0, WRITE_1 -> write(operation == Operation.WRITE_0 ? 0 : 1, WriteOption.NONE);
      case FUA_0, FUA_1 -> write(operation == Operation.FUA_0 ? 0 : 1, WriteOption.ONLY_DURABLE);
      case TRIM_0, TRIM_1 -> trim(operation == Operation.TRIM_0 ? 0 : 1);
      case FLUSH -> flush();
      case FAIL_0, FAIL_1 -> {
        if (failed != null) {
          return false;
        }
        everFailed = true;
        failed = operation == Operation.FAIL_0 ? "disk0" : "disk1";
        try {
          array.members().fail(failed);
        } catch (ArrayException lastInSync) {
          return false;
        }
      }
      case READD -> {
        if (failed == null) {
          return false;
        }
        array.members().reAdd(failed);
        failed = null;
      }
      case REST -> {
        CrashBench.copyAll(array);
        array.clearIdleBits();
      }
      case STOP -> {
        array.close();
        reopen();
        start();
      }
      case ADD -> {
        array.members().add(disk(2), false);
        failed = null; // The new disk has replaced it.
      }
      case REPLACE_0 -> array.members().replace("disk0", disk(2), false);
      case REPLACE_1 -> array.members().replace("disk1", disk(2), false);
      case GROW -> array.members().growMembers(3);
      case UPDATE_0 -> update(0);
    }
    return true;
  }

  private void write(int chunk, Set<WriteOption> options) throws IOException {
    int first = chunk * CrashBench.CHUNK_SECTORS + FIRST;
    array.device().write(first * 512L, oracle.issue(first, COUNT, false), options);
    oracle.acknowledge(first, COUNT, !options.isEmpty());
  }

  private void update(int chunk) throws IOException {
    int first = chunk * CrashBench.CHUNK_SECTORS + FIRST;
    ByteBuffer data = oracle.issue(first, COUNT, false);
    array
        .device()
        .update(
            first * 512L,
            COUNT * 512,
            held -> {
              held.put(data);
              return true;
            },
            WriteOption.ONLY_DURABLE);
    oracle.acknowledge(first, COUNT, true);
  }

  private void trim(int chunk) throws IOException {
    int first = chunk * CrashBench.CHUNK_SECTORS + FIRST;
    var _ = oracle.issue(first, COUNT, true);
    array.device().discard(first * 512L, COUNT * 512L, WriteOption.NONE);
    oracle.acknowledge(first, COUNT, false);
  }

  private void flush() throws IOException {
    int[] acknowledged = oracle.versionsToFlush();
    array.device().flush();
    oracle.onFlushed(acknowledged);
  }

  /**
   * Checks every power cut since the last operation began.
   *
   * @return the number checked
   */
  long checkPowerCuts(PowerCutRecoveryChecker recoveryChecker) throws IOException {
    CrashPoints points =
        new CrashPoints(
            before, (left, promised) -> recoveryChecker.check(left, oracle, promised, !everFailed));
    points.check(log.entries(), lastOperationStep, oracle.durableVersions());
    return points.cuts();
  }
}
