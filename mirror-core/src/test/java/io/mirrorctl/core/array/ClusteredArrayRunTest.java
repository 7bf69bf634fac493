package io.mirrorctl.core.array;

import io.mirrorctl.core.Seeds;
import io.mirrorctl.core.SuppressLogging;
import io.mirrorctl.tiers.Shard;
import java.util.stream.LongStream;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.extension.ExtendWith;

/** Runs {@link ClusteredArrayRun} for many seeds. */
@Tag("slow")
@ExtendWith(SuppressLogging.class)
class ClusteredArrayRunTest {
  private static void runAll(LongStream seeds) {
    seeds.forEach(seed -> new ClusteredArrayRun(seed).run());
  }

  /** A15. Corresponds to mdadm's test 01r1fail. */
  @Test
  void noWriteIsLostAndReadsAreMonotonicUnderNodeAndMemberFaults() {
    runAll(Seeds.of(150));
  }

  @Tag("nightly")
  @Test
  void nothingIsLostInThousandsOfRuns() {
    runAll(Shard.current().range(1000, 11_000));
  }
}
