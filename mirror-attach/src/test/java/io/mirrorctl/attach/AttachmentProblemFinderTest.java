package io.mirrorctl.attach;

import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.attach.AttachmentStatus.State;
import io.mirrorctl.node.daemon.Problem;
import io.mirrorctl.node.daemon.Severity;
import java.io.IOException;
import java.nio.file.Path;
import java.time.Instant;
import java.util.List;
import java.util.Optional;
import org.junit.jupiter.api.Test;

class AttachmentProblemFinderTest {
  private static List<Problem> reportedAt(String socket) throws IOException {
    return AttachmentProblemFinder.find(
        List.of(
            new AttachmentStatus("good", State.SERVING, Instant.EPOCH, ""),
            new AttachmentStatus("own", State.DEAD, Instant.EPOCH, ""),
            new AttachmentStatus("stopped", State.WAITING_FOR_NODE, Instant.EPOCH, "refused")),
        "n1",
        Optional.of(Path.of(socket)),
        () -> List.of("good", "own"));
  }

  @Test
  void anUnreadableSnapshotIsOnlyAWarning() throws IOException {
    List<Problem> found =
        AttachmentProblemFinder.find(
            List.of(
                new AttachmentStatus("db@a", State.SERVING, Instant.EPOCH, ""),
                new AttachmentStatus("db@b", State.FAILED, Instant.EPOCH, "")),
            "n1",
            Optional.empty(),
            () -> List.of("db"));
    assertThat(found).extracting(Problem::code).containsExactly("snapshot-attachment-failed");
    assertThat(found.getFirst().severity()).isEqualTo(Severity.WARNING);
  }

  @Test
  void theMainNodeAlsoReportsAnAttachmentWhoseArrayItDoesNotRun() throws IOException {
    assertThat(reportedAt("/run/mirrorctl/node.sock"))
        .extracting(Problem::message)
        .containsExactly(
            "The attachment of own on the host of node n1 fails every request.",
            "The attachment of stopped on the host of node n1 is waiting for a node. Cause: refused.");
    assertThat(reportedAt("/run/second.sock")).extracting(Problem::array).containsExactly("own");
  }
}
