package io.mirrorctl.core.array;

import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.core.Seeds;
import io.mirrorctl.core.SuppressLogging;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.format.BitmapKind;
import io.mirrorctl.core.format.RollbackDetectionCounter;
import io.mirrorctl.tiers.Shard;
import java.util.Optional;
import java.util.function.UnaryOperator;
import java.util.stream.LongStream;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.extension.ExtendWith;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.EnumSource;

/**
 * Runs {@link CrashRun} for many seeds, and for arrays with a planted bug, which it must detect.
 */
@ExtendWith(SuppressLogging.class)
class CrashTest {
  private static final long DATA_START = 1 << 20;
  private static final long SLOTS_START = 8192;

  private static BitmapKind kind(long seed) {
    return switch ((int) (seed % 3)) {
      case 0 -> BitmapKind.INTERNAL;
      case 1 -> BitmapKind.CLUSTERED;
      default -> BitmapKind.NONE;
    };
  }

  private static void runAll(LongStream seeds, CrashRun.CrashKind end) {
    seeds.forEach(seed -> new CrashRun(seed, end, kind(seed), UnaryOperator.identity()).run());
  }

  /** R24: a flush does not reach every member. */
  @Tag("slow")
  @ParameterizedTest
  @EnumSource
  void invariantsHoldAfterACrashAtAnyMoment(CrashRun.CrashKind end) {
    runAll(Seeds.of(150), end);
  }

  /** I13 and I14, with concurrent client threads. */
  @ParameterizedTest
  @EnumSource
  void validDataIsNeverReportedAsCorruptBeforeOrAfterACrash(CrashRun.CrashKind end) {
    Seeds.of(16)
        .forEach(seed ->
            new CrashRun(seed, end, BitmapKind.INTERNAL, UnaryOperator.identity())
                .withChecksums()
                .run());
  }

  @Tag("nightly")
  @ParameterizedTest
  @EnumSource
  void invariantsHoldAfterThousandsOfCrashes(CrashRun.CrashKind end) {
    runAll(Shard.current().range(1000, 21_000), end);
  }

  @Tag("slow")
  @ParameterizedTest
  @EnumSource(names = {"INTERNAL", "CLUSTERED"})
  void aDiskRevertedToAnOlderStateOfTheSameRunIsRebuilt(BitmapKind kind) {
    for (CrashRun.CrashKind end : CrashRun.CrashKind.values()) {
      Seeds.of(60)
          .forEach(seed -> new CrashRun(seed, end, kind, UnaryOperator.identity(), true).run());
    }
  }

  private static Optional<String> firstFailure(
      BitmapKind kind, int seeds, UnaryOperator<BlockDevice> planted) {
    return firstFailure(kind, CrashRun.CrashKind.POWER, seeds, planted, false);
  }

  private static Optional<String> firstFailure(
      BitmapKind kind,
      CrashRun.CrashKind end,
      int seeds,
      UnaryOperator<BlockDevice> planted,
      boolean rollsBack) {
    for (long seed = 0; seed < seeds; seed++) {
      try {
        new CrashRun(seed, end, kind, planted, rollsBack).run();
      } catch (AssertionError e) {
        return Optional.of(e.getMessage());
      }
    }
    return Optional.empty();
  }

  private static Optional<String> firstRollbackFailure(
      CrashRun.CrashKind end, UnaryOperator<RollbackDetectionCounter> corruption) {
    return firstFailure(
        BitmapKind.INTERNAL, end, 1000, disk -> new TraceCorruptingDevice(disk, corruption), true);
  }

  @Tag("slow")
  @ParameterizedTest
  @EnumSource
  void theOracleDetectsARolledBackDiskWithoutATrace(CrashRun.CrashKind end) {
    assertThat(firstRollbackFailure(end, _ -> RollbackDetectionCounter.NONE)).isPresent();
  }

  @Tag("slow")
  @ParameterizedTest
  @EnumSource
  void theOracleDetectsACopyFromARolledBackDisk(CrashRun.CrashKind end) {
    assertThat(
            firstRollbackFailure(
                end,
                trace -> {
                  long backwards = (1L << 62) - trace.number();
                  return new RollbackDetectionCounter(backwards, backwards - 1, 0);
                }))
        .isPresent();
  }

  /**
   * The bug is detected by a read from the older disk, if one occurs before the disks are compared.
   */
  @Tag("slow")
  @ParameterizedTest
  @EnumSource
  void bitsThatAreClearedWithoutATraceAreNoticed(CrashRun.CrashKind end) {
    assertThat(
            firstRollbackFailure(
                end, trace -> new RollbackDetectionCounter(trace.number(), trace.before(), 0)))
        .hasValueSatisfying(message -> assertThat(message).containsAnyOf("differ", "is due"));
  }

  /** R24. */
  @Tag("slow")
  @Test
  void aMissingFlushIsDetected() {
    assertThat(
            firstFailure(
                BitmapKind.INTERNAL, 100, disk -> new FlushDroppingDisk(disk, false, _ -> true)))
        .isPresent();
  }

  @Tag("slow")
  @Test
  void aBitThatIsNotDurableBeforeItsDataIsNoticed() {
    assertThat(
            firstFailure(
                BitmapKind.INTERNAL,
                100,
                disk ->
                    new FlushDroppingDisk(disk, true, at -> at < SLOTS_START || at >= DATA_START)))
        .hasValueSatisfying(message -> assertThat(message).contains("differ in chunk"));
  }

  @Tag("slow")
  @Test
  void aDurableWriteThatIsNotPersistedIsDetected() {
    assertThat(
            firstFailure(
                BitmapKind.INTERNAL,
                100,
                disk -> new FlushDroppingDisk(disk, true, at -> at < DATA_START)))
        .hasValueSatisfying(message -> assertThat(message).contains("sector"));
  }
}
