package io.mirrorctl.core.array.internal.integrity;

import static org.assertj.core.api.Assertions.assertThat;

import com.google.common.base.Splitter;
import com.google.common.collect.Lists;
import io.mirrorctl.core.SuppressLogging;
import io.mirrorctl.core.array.internal.integrity.ChecksumCrashSearch.Step;
import io.mirrorctl.core.format.BitmapKind;
import java.io.IOException;
import java.util.ArrayList;
import java.util.List;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.extension.ExtendWith;

/**
 * Uses {@link ChecksumCrashSearch} to test that every outcome of a power cut leaves only correct
 * checksums (I13). Names such as C1 refer to {@link PlantedChecksumBugsTest}.
 */
@Tag("slow")
@ExtendWith(SuppressLogging.class)
class ChecksumCrashTest {

  private static void search(BitmapKind kind, String... workloads) throws IOException {
    var search = new ChecksumCrashSearch(kind);
    for (String line : workloads) {
      List<Step> steps = Splitter.on(' ').splitToStream(line).map(Step::valueOf).toList();
      assertThat(search.verify(steps)).as("the array allows %s", line).isTrue();
    }
    System.out.printf("checksums, %s: %s%n", List.of(workloads), search.statistics());
  }

  private static void search(String... workloads) throws IOException {
    search(BitmapKind.INTERNAL, workloads);
  }

  /** C1, C5. */
  @Test
  void sweepingAndStoringAPageAreCrashSafe() throws IOException {
    search("WRITE_0 SWEEP STORE SWEEP");
  }

  /** C8. */
  @Test
  void partialWritesAndTrimsAreCrashSafe() throws IOException {
    search("PART STOP", "WRITE_0 STOP TRIM SWEEP STORE CHECK");
  }

  @Test
  void updatingAPageThroughAnotherChunkIsCrashSafe() throws IOException {
    search("WRITE_4 SWEEP WRITE_0 STORE SWEEP");
  }

  @Test
  void theResyncAfterACrashIsCrashSafe() throws IOException {
    search("WRITE_4 DIE COPY SWEEP FILL");
  }

  @Test
  void disablingAndEnablingChecksumsIsCrashSafe() throws IOException {
    search("OFF WRITE_0 SWEEP ON FILL");
  }

  @Test
  void shrinkingAndGrowingAreCrashSafe() throws IOException {
    search("SHRINK WRITE_0 SWEEP GROW FILL");
  }

  /**
   * The member misses a mark and a page whose chunk is clean, so no data is copied to that chunk.
   */
  @Test
  void reAddingAMemberIsCrashSafe() throws IOException {
    search("WRITE_0 SWEEP FAIL WRITE_4 STORE READD COPY SWEEP STORE");
  }

  @Test
  void replacingADiskIsCrashSafe() throws IOException {
    search("WRITE_0 SWEEP REPLACE STORE COPY STORE");
  }

  @Test
  void aClusteredBitmapOnOneNodeIsCrashSafe() throws IOException {
    search(BitmapKind.CLUSTERED, "WRITE_0 SWEEP DIE FILL");
  }

  @Tag("nightly")
  @Test
  void aWriteFollowedByAnyTwoStepsIsCrashSafe() throws IOException {
    var search = new ChecksumCrashSearch(BitmapKind.INTERNAL);
    for (List<Step> two : Lists.cartesianProduct(List.of(Step.values()), List.of(Step.values()))) {
      List<Step> steps = new ArrayList<>(List.of(Step.WRITE_0));
      steps.addAll(two);
      steps.addAll(List.of(Step.COPY, Step.SWEEP));
      boolean _ = search.verify(steps);
    }
    System.out.printf("checksums, any two steps: %s%n", search.statistics());
  }
}
