package io.mirrorctl.core.bitmap;

import static org.assertj.core.api.Assertions.assertThat;

import com.google.common.collect.HashMultiset;
import com.google.common.collect.Multiset;
import io.mirrorctl.core.RandomValues;
import io.mirrorctl.core.Seeds;
import io.mirrorctl.core.block.SectorRange;
import java.util.Arrays;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.OptionalLong;
import java.util.function.LongFunction;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;

/**
 * Tests invariant I2 in {@link ModelArray}: the bit is set on every in-sync member wherever members
 * may differ after a power cut, and wherever a member that may be re-added using the bitmap lacks
 * data. The other tests show that the model detects violations.
 */
@Tag("slow")
class BitmapCrashTest {
  private static final int OPERATIONS = 1200;
  private static final int RUNS = 25;

  @Test
  void noPowerCutLeavesMembersThatDifferWithoutABit() {
    RandomValues.times(Seeds.count(80), BitmapCrashTest::run);
  }

  @Test
  @Tag("nightly")
  void noPowerCutLeavesUnmarkedDifferencesInManyMoreRuns() {
    RandomValues.times(5000, BitmapCrashTest::run);
  }

  private static void run(RandomValues draw) {
    ModelArray array = new ModelArray(draw.anyLong(), draw.anyBoolean());
    array.run(OPERATIONS);
    array.quiesce();
  }

  @Test
  void theModelCoversEveryRelevantEvent() {
    Multiset<String> eventCounts = HashMultiset.create();
    for (long seed = 0; seed < RUNS; seed++) {
      ModelArray array = new ModelArray(seed);
      array.run(OPERATIONS);
      eventCounts.addAll(array.eventCounts);
    }
    for (String event :
        List.of(
            "power cut",
            "member failed",
            "chunk copied",
            "chunk copied in vain",
            "copy failed",
            "bits cleared",
            "bits cleared, a member is out",
            "recovery in full",
            "recovery by bitmap")) {
      assertThat(eventCounts.count(event)).as(event).isGreaterThan(10);
    }
  }

  private static void assertBugDetected(LongFunction<ModelArray> planted) {
    int detections = 0;
    for (long seed = 0; seed < RUNS; seed++) {
      try {
        planted.apply(seed).run(OPERATIONS);
      } catch (ModelArray.MissingBitError e) {
        detections++;
      }
    }
    assertThat(detections).as("runs of %s that noticed", RUNS).isGreaterThan(5);
  }

  /** Covers R5. */
  @Test
  void aFlushOmittedBeforeBitsAreClearedIsNoticed() {
    assertBugDetected(seed ->
        new ModelArray(seed) {
          @Override
          public void flushMembers() {}
        });
  }

  /** Covers A1. */
  @Test
  void bitsClearedWhileAMemberIsMissingAreNoticed() {
    assertBugDetected(seed ->
        new ModelArray(seed) {
          private OptionalLong first = OptionalLong.empty();

          @Override
          public OptionalLong clearableAtEvents() {
            first = first.isPresent() ? first : super.clearableAtEvents();
            return first;
          }
        });
  }

  /** Covers R5. */
  @Test
  void anOlderImageThatLandsLastIsNoticed() {
    assertBugDetected(seed ->
        new ModelArray(seed) {
          private final Map<Integer, byte[]> older = new HashMap<>();
          private int sectorWrites;

          @Override
          protected void persistSector(ModelMember member, int offset, byte[] sector) {
            byte[] before = Arrays.copyOfRange(member.slot, offset, offset + sector.length);
            super.persistSector(member, offset, sector);
            if (offset > 0 && ++sectorWrites % 50 == 0) {
              super.persistSector(member, offset, older.getOrDefault(offset, sector));
            }
            older.put(offset, before);
          }
        });
  }

  @Test
  void bitsThatAreNotDurableWhenTheStorageReturnsAreNoticed() {
    assertBugDetected(seed ->
        new ModelArray(seed) {
          private Runnable late = () -> {};

          @Override
          protected void persistSector(ModelMember member, int offset, byte[] sector) {
            Runnable now = late;
            late = () -> super.persistSector(member, offset, sector);
            now.run();
          }
        });
  }

  /** Covers A3. */
  @Test
  void aFailedWriteThatIsTreatedAsSuccessfulIsNoticed() {
    assertBugDetected(seed ->
        new ModelArray(seed) {
          @Override
          protected void endWrite(SectorRange range, boolean onAllMembers) {
            super.endWrite(range, true);
          }
        });
  }

  @Test
  void eventsClearedThatStaysBehindTheClearedBitsIsNoticed() {
    assertBugDetected(seed ->
        new ModelArray(seed) {
          @Override
          protected void persistSector(ModelMember member, int offset, byte[] sector) {
            if (offset == 0 && member.slot[0] != 0) {
              System.arraycopy(member.slot, 32, sector, 32, Long.BYTES);
            }
            super.persistSector(member, offset, sector);
          }
        });
  }
}
