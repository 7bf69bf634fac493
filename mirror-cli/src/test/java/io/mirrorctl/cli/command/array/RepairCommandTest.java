package io.mirrorctl.cli.command.array;

import static org.assertj.core.api.Assertions.assertThatCode;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import io.mirrorctl.core.resync.ScrubReport;
import io.mirrorctl.node.daemon.ScrubResult;
import java.util.Collections;
import java.util.List;
import org.junit.jupiter.api.Test;

class RepairCommandTest {
  private static ScrubResult wrongOnB(int ranges) {
    var range = new ScrubResult.Range(0, 0, List.of(List.of("a"), List.of("b")), List.of("b"));
    long bytes = ranges * 512L;
    return new ScrubResult(
        "check", true, 1L << 30, bytes, Collections.nCopies(ranges, range), 0, bytes, 0);
  }

  @Test
  void aDiskIsNotAssumedCorrectWhenTheMismatchListIsTruncated() {
    int maxRanges = ScrubReport.MOST_RANGES;

    assertThatCode(() -> RepairCommand.rejectCorruptSource("m", "a", wrongOnB(maxRanges - 1)))
        .doesNotThrowAnyException();
    assertThatThrownBy(() -> RepairCommand.rejectCorruptSource("m", "a", wrongOnB(maxRanges)))
        .hasMessageContaining("too many places");
  }
}
