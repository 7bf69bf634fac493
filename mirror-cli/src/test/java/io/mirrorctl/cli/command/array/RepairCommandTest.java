package io.mirrorctl.cli.command.array;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatCode;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import io.mirrorctl.cli.command.Cli;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.resync.ScrubReport;
import io.mirrorctl.node.answer.CommandException;
import io.mirrorctl.node.answer.ExitCode;
import io.mirrorctl.node.daemon.NodeRequest;
import io.mirrorctl.node.daemon.ScrubResult;
import io.mirrorctl.node.daemon.control.ControlServer;
import io.mirrorctl.node.daemon.control.ControlSocketFile;
import java.nio.file.Path;
import java.util.Collections;
import java.util.List;
import java.util.concurrent.CopyOnWriteArrayList;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

class RepairCommandTest {
  private static ScrubResult wrongOnB(int ranges) {
    var range = new ScrubResult.Range(0, 0, List.of(List.of("a"), List.of("b")), List.of("b"));
    long bytes = ranges * 512L;
    return new ScrubResult(
        "check", true, 1L << 30, bytes, Collections.nCopies(ranges, range), 0, bytes, 0);
  }

  @Test
  void aNodeOfAnEarlierReleaseIsNeverAskedForItsOwnRepair(@TempDir Path directory)
      throws Exception {
    Path socket = directory.resolve("node");
    List<NodeRequest<?>> requests = new CopyOnWriteArrayList<>();
    ControlServer.Service earlierRelease =
        (request, _) -> {
          requests.add(request);
          throw new CommandException(ExitCode.USAGE, "unknown request");
        };
    try (var file = ControlSocketFile.open(socket);
        var node = new ControlServer(file, earlierRelease, Env.system())) {
      node.start();

      Cli.Run run = Cli.run("repair", "m", "--socket", socket);

      assertThat(run.code()).isEqualTo(1);
      assertThat(run.err()).contains("nothing was repaired", "restart the node");
      assertThat(requests).isNotEmpty().noneMatch(NodeRequest.Scrub.class::isInstance);
    }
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
