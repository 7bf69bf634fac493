package io.mirrorctl.attach;

import com.google.common.base.Ascii;
import io.mirrorctl.core.env.Await;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.format.MdUuid;
import io.mirrorctl.node.daemon.ArraySummary;
import io.mirrorctl.node.daemon.NodeRequest;
import io.mirrorctl.node.daemon.Problem;
import io.mirrorctl.node.daemon.ProblemCode;
import io.mirrorctl.node.daemon.SnapshotName;
import io.mirrorctl.node.daemon.control.ControlSocketFile;
import io.mirrorctl.node.daemon.process.NodeDaemon;
import java.io.IOException;
import java.nio.file.Path;
import java.time.Instant;
import java.util.ArrayList;
import java.util.List;
import java.util.Optional;
import java.util.function.Supplier;

/**
 * Finds problems with the arrays that are attached on this host. Each attachment runs in a separate
 * process, so the node learns its state by reading its state file.
 */
public final class AttachmentProblemFinder {
  private AttachmentProblemFinder() {}

  /**
   * Makes a node report the problems and the file systems of this host's attachments.
   *
   * @param others returns further problems of the host, which the node cannot find itself
   */
  public static void reportThrough(NodeDaemon node, Supplier<List<Problem>> others) {
    Await.Task<List<String>> arrays =
        () -> node.execute(new NodeRequest.Status()).stream().map(ArraySummary::name).toList();
    node.watchAttachments(() -> {
      List<Problem> found =
          new ArrayList<>(find(AttachmentStatus.ofThisHost(), node.name(), node.socket(), arrays));
      for (SuspendedAttachment left : SuspendedAttachment.abandoned()) {
        if (node.uuidOf(left.array()).map(MdUuid::format).equals(Optional.of(left.uuid()))) {
          found.add(problem(left, node.name()));
        }
      }
      found.addAll(others.get());
      return found;
    });
    node.watchFileSystems(() ->
        AttachmentStateRecord.allReadable().stream()
            .filter(one ->
                node.uuidOf(one.name()).map(MdUuid::format).filter(one::isOtherArrayThan).isEmpty())
            .flatMap(one -> FileSystemProbe.latest(one, Env.system()).stream())
            .toList());
  }

  /**
   * Returns the attachment problems that the given node is responsible for reporting. The host's
   * main node, which listens on the service's control socket, reports on all attachments. This rule
   * ensures that a problem is reported even if no node is running the attached array. Any other
   * node reports only on the arrays that it is running.
   */
  static List<Problem> find(
      List<AttachmentStatus> attachments,
      String node,
      Optional<Path> socket,
      Await.Task<List<String>> arrays)
      throws IOException {
    List<Problem> all = attachments.stream().flatMap(one -> problem(one, node).stream()).toList();
    if (all.isEmpty() || socket.equals(Optional.of(ControlSocketFile.SERVICE_PATH))) {
      return all;
    }
    List<String> own = arrays.run();
    return all.stream().filter(problem -> own.contains(arrayOf(problem.array()))).toList();
  }

  private static String arrayOf(String attachment) {
    return SnapshotName.isSnapshot(attachment)
        ? SnapshotName.parse(attachment).volume()
        : attachment;
  }

  private static ProblemCode codeOf(AttachmentStatus attachment) {
    if (attachment.isUnreadableSnapshot()) {
      return ProblemCode.SNAPSHOT_ATTACHMENT_FAILED;
    }
    return attachment.state() == AttachmentStatus.State.RELOAD_FAILED
        ? ProblemCode.ATTACHMENT_OUTDATED
        : ProblemCode.ATTACHMENT_STALLED;
  }

  private static Problem problem(SuspendedAttachment left, String node) {
    ProblemCode code = ProblemCode.ROLLBACK_DETACHED;
    String headline =
        "A rollback has not put %s fully back into use on the host of node %s."
            .formatted(left.array(), node);
    return new Problem(
        code.toString(),
        code.severity(),
        left.array(),
        left.array(),
        List.of(node),
        Instant.ofEpochMilli(left.sinceMillis()),
        headline,
        "Repeat the rollback on that host, or give the attachment up with mirrorctl detach %s. Unless the data is incomplete, you can also use it as it is:"
            .formatted(left.array()),
        Optional.of("mirrorctl rollback %s --reattach".formatted(left.array())),
        headline,
        Optional.empty(),
        Optional.of(node),
        List.of());
  }

  private static Optional<Problem> problem(AttachmentStatus attachment, String node) {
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
    ProblemCode code = codeOf(attachment);
    String headline =
        "The attachment of %s on the host of node %s %s."
            .formatted(attachment.array(), node, fault);
    List<String> details =
        attachment.detail().isEmpty() ? List.of() : List.of("Cause: " + attachment.detail() + ".");
    String remedy = attachment.remedy();
    return Optional.of(
        new Problem(
            code.toString(),
            code.severity(),
            attachment.array(),
            attachment.array(),
            List.of(node),
            attachment.since(),
            (headline + " " + String.join(" ", details)).strip(),
            Ascii.toUpperCase(remedy.substring(0, 1)) + remedy.substring(1) + ".",
            Optional.empty(),
            headline,
            Optional.empty(),
            Optional.empty(),
            details));
  }
}
