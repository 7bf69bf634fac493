package io.mirrorctl.attach;

import com.google.common.base.Ascii;
import io.mirrorctl.node.daemon.ArraySummary;
import io.mirrorctl.node.daemon.Health;
import io.mirrorctl.node.daemon.Problem;
import io.mirrorctl.node.daemon.ProblemCode;
import java.io.IOException;
import java.util.List;
import java.util.Optional;
import java.util.stream.Stream;

/**
 * The problems of this host's attachments. They run in processes of their own, so a node does not
 * know their state.
 */
public final class AttachmentProblems {
  private AttachmentProblems() {}

  /** Adds the problems of the attachments of these arrays to a node's list. */
  public static Health addTo(Health health, List<ArraySummary> arrays) {
    try {
      Stream<Problem> attached =
          AttachmentStatus.ofThisHost().stream()
              .filter(one -> arrays.stream().anyMatch(array -> array.name().equals(one.array())))
              .flatMap(one -> problem(one, health.node()).stream());
      return new Health(
          health.node(),
          Stream.concat(health.problems().stream(), attached).toList(),
          health.stale());
    } catch (IOException e) {
      return new Health(
          health.node(),
          health.problems(),
          Stream.concat(
                  health.stale().stream(),
                  Stream.of("The attachments of this host cannot be listed: " + e.getMessage()))
              .toList());
    }
  }

  static Optional<Problem> problem(AttachmentStatus attachment, String node) {
    String fault =
        switch (attachment.state()) {
          case SERVING, DETACHING -> "";
          case RELOAD_FAILED -> "still runs the previous version";
          case WAITING_FOR_NODE -> "is waiting for a node";
          case WAITING_FOR_SPACE -> "is waiting for free space";
          case RESTARTING -> "is restarting";
          case FAILED, DEAD -> "fails every request";
        };
    if (fault.isEmpty()) {
      return Optional.empty();
    }
    ProblemCode code =
        attachment.state() == AttachmentStatus.State.RELOAD_FAILED
            ? ProblemCode.ATTACHMENT_OUTDATED
            : ProblemCode.ATTACHMENT_STALLED;
    String remedy = attachment.remedy();
    return Optional.of(
        new Problem(
            code.toString(),
            code.severity(),
            attachment.array(),
            attachment.array(),
            List.of(node),
            attachment.since(),
            "The attachment of %s on this host %s%s."
                .formatted(
                    attachment.array(),
                    fault,
                    attachment.detail().isEmpty() ? "" : ": " + attachment.detail()),
            Ascii.toUpperCase(remedy.substring(0, 1)) + remedy.substring(1) + ".",
            Optional.empty()));
  }
}
