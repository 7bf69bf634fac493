package io.mirrorctl.core.array.internal.atomic;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import com.google.common.base.Splitter;
import io.mirrorctl.core.array.ArrayRig;
import io.mirrorctl.core.array.CrashPoints;
import io.mirrorctl.core.array.DiskImage;
import io.mirrorctl.core.array.DiskLog;
import io.mirrorctl.core.array.MirrorArray;
import io.mirrorctl.core.array.internal.atomic.RedoRecoveryCheck.ForeignProgram;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.ForwardingDevice;
import io.mirrorctl.core.block.WriteOption;
import io.mirrorctl.core.format.BitmapKind;
import io.mirrorctl.core.simulation.SectorOracle;
import io.mirrorctl.core.simulation.SimDisk;
import io.mirrorctl.tiers.Repetition;
import io.mirrorctl.tiers.RepetitionsAfter;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.HashSet;
import java.util.List;
import java.util.Set;
import java.util.function.IntPredicate;
import java.util.function.Predicate;
import java.util.function.UnaryOperator;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.EnumSource;

/**
 * Tests atomic writes with a power cut at every point of the write and of the subsequent recovery.
 */
@Tag("slow")
class RedoCrashTest {
  private static final int FIRST = 3;
  private static final int COUNT = 2;

  private enum Operation {
    /** Writes the sectors atomically. */
    ATOMIC,
    /** Writes the same sectors with an ordinary durable write. */
    PLAIN,
    FAIL_1,
    /** The array is stopped and assembled again. */
    STOP
  }

  private static void runWorkload(
      BitmapKind kind,
      UnaryOperator<BlockDevice> planted,
      ForeignProgram guest,
      String operations,
      Predicate<DiskLog.Entry> firstCut)
      throws IOException {
    List<DiskImage> before = RedoBench.create(kind);
    List<SimDisk> disks = RedoBench.disks(before);
    SectorOracle oracle = new SectorOracle(RedoBench.SECTORS);
    DiskLog log = new DiskLog(oracle::durableVersions);
    MirrorArray array = start(disks, log, planted);
    Set<Integer> plain = new HashSet<>();
    int version = 0;
    for (String operation : Splitter.on(' ').split(operations)) {
      switch (Operation.valueOf(operation)) {
        case ATOMIC -> {
          version++;
          array.device().writeAtomically(FIRST * 512L, oracle.issue(FIRST, COUNT, false));
          oracle.acknowledge(FIRST, COUNT, true);
        }
        case PLAIN -> {
          version++;
          ByteBuffer data = oracle.issue(FIRST, COUNT, false);
          plain.add(version);
          array.device().write(FIRST * 512L, data, WriteOption.ONLY_DURABLE);
          oracle.acknowledge(FIRST, COUNT, true);
        }
        case FAIL_1 -> array.members().fail("disk1");
        case STOP -> {
          array.close();
          disks = disks.stream().map(SimDisk::reopen).toList();
          array = start(disks, log, planted);
        }
      }
    }
    RedoRecoveryCheck recoveryCheck = new RedoRecoveryCheck(FIRST, COUNT, plain, guest);
    CrashPoints points =
        new CrashPoints(before, (left, promised) -> recoveryCheck.check(left, oracle, promised));
    int from =
        log.entries().stream().filter(firstCut).mapToInt(DiskLog.Entry::step).min().orElseThrow();
    points.check(log.entries(), from, oracle.durableVersions());
    System.out.printf(
        "%s, bitmap %s: %d cuts, %s%n",
        operations, kind, points.cuts(), recoveryCheck.statistics());
  }

  private static MirrorArray start(
      List<SimDisk> disks, DiskLog log, UnaryOperator<BlockDevice> planted) throws IOException {
    List<BlockDevice> members = new ArrayList<>();
    for (int i = 0; i < disks.size(); i++) {
      members.add(planted.apply(log.logged(0, i, disks.get(i))));
    }
    return RedoBench.assemble(members, log);
  }

  private static void runWorkload(BitmapKind kind, String operations) throws IOException {
    runWorkload(kind, UnaryOperator.identity(), ForeignProgram.STRANGER, operations, _ -> true);
  }

  @RepetitionsAfter(1)
  @ParameterizedTest
  @EnumSource(mode = EnumSource.Mode.EXCLUDE, names = "CLUSTERED")
  void anAtomicWriteIsAppliedEntirelyOrNotAtAll(BitmapKind kind) throws IOException {
    runWorkload(kind, "ATOMIC");
  }

  @Tag("nightly")
  @Test
  void aWriteIsAtomicAfterAnotherOneInTheSamePlace() throws IOException {
    runWorkload(BitmapKind.INTERNAL, "ATOMIC ATOMIC");
  }

  @Repetition(of = "anAtomicWriteIsAppliedEntirelyOrNotAtAll")
  @Test
  void aWriteIsAtomicOnADegradedArray() throws IOException {
    runWorkload(BitmapKind.INTERNAL, "ATOMIC FAIL_1 ATOMIC");
  }

  @Tag("nightly")
  @Test
  void aWriteIsAtomicAfterAStop() throws IOException {
    runWorkload(BitmapKind.INTERNAL, "ATOMIC STOP ATOMIC");
  }

  @Test
  void aLaterWriteIsNotUndone() throws IOException {
    runWorkload(BitmapKind.INTERNAL, "ATOMIC PLAIN");
  }

  /**
   * A release of the redo area is repeated after a crash, but never affects sectors that clients
   * own by then.
   */
  @ParameterizedTest
  @EnumSource(mode = EnumSource.Mode.EXCLUDE, names = "CLUSTERED")
  void theAreaCanBeReleasedAfterEveryCut(BitmapKind kind) throws IOException {
    long end = RedoBench.SECTORS * 512L;
    byte[] front = ArrayRig.bytes(1, 512);
    byte[] behind = ArrayRig.bytes(2, 512);
    List<DiskImage> before = RedoBench.create(kind);
    int[] acknowledged = {0};
    DiskLog log = new DiskLog(acknowledged::clone);
    MirrorArray array = start(RedoBench.disks(before), log, UnaryOperator.identity());
    array.device().write(end - 512, ByteBuffer.wrap(front), WriteOption.ONLY_DURABLE);
    acknowledged[0]++;
    array.redo().erase();
    array.device().write(end, ByteBuffer.wrap(behind), WriteOption.ONLY_DURABLE);
    acknowledged[0]++;
    CrashPoints points =
        new CrashPoints(
            before,
            (left, promised) -> {
              MirrorArray again = RedoBench.assemble(RedoBench.disks(left), Runnable::run);
              again.redo().erase();
              byte[] data = new byte[1024];
              again.device().read(end - 512, ByteBuffer.wrap(data));
              assertThat(promised[0] < 1 || Arrays.equals(data, 0, 512, front, 0, 512)).isTrue();
              assertThat(promised[0] < 2 || Arrays.equals(data, 512, 1024, behind, 0, 512))
                  .isTrue();
            });
    points.check(log.entries(), 0, acknowledged);
    assertThat(points.cuts()).isGreaterThan(10);
  }

  // ---- Planted bugs

  /** Plants a bug: durable writes of the selected lengths to the redo area are not durable. */
  private static UnaryOperator<BlockDevice> notDurable(IntPredicate lengths) {
    return disk ->
        new ForwardingDevice(disk) {
          @Override
          public void write(long offset, ByteBuffer from, Set<WriteOption> options)
              throws IOException {
            boolean planted =
                offset == RedoBench.entryOffset((1 << 20) / 512) && lengths.test(from.remaining());
            super.write(offset, from, planted ? WriteOption.NONE : options);
          }
        };
  }

  private static void assertBugDetected(
      String expectedMessage,
      UnaryOperator<BlockDevice> planted,
      ForeignProgram guest,
      String operations) {
    // The bugs multiply the outcomes of the earlier cuts, but one detection is enough.
    Predicate<DiskLog.Entry> inPlace =
        entry -> entry.sector() == RedoRecoveryCheck.DATA_START + FIRST;
    assertThatThrownBy(() -> runWorkload(BitmapKind.INTERNAL, planted, guest, operations, inPlace))
        .isInstanceOf(Throwable.class)
        .hasMessageContaining(expectedMessage);
  }

  @Test
  void redoDataThatIsNotDurableBeforeTheInPlaceWriteIsDetected() {
    assertBugDetected(
        "beside that of the first",
        notDurable(length -> length > 4096),
        ForeignProgram.STRANGER,
        "ATOMIC");
  }

  @Test
  void anEntryThatIsNotInvalidatedBeforeItsRangeIsReleasedIsDetected() {
    assertBugDetected(
        "sector 3 holds version 1; 2 to 2 may be read",
        notDurable(length -> length == 4096),
        ForeignProgram.STRANGER,
        "ATOMIC PLAIN");
  }

  @Test
  void aReplayAfterAnotherProgramUsedTheArrayIsDetected() {
    assertBugDetected(
        "what another program has written",
        UnaryOperator.identity(),
        ForeignProgram.SILENT_STRANGER,
        "ATOMIC");
  }
}
