package io.mirrorctl.node.daemon.events;

import io.mirrorctl.core.array.ArrayEvent;
import io.mirrorctl.core.format.MdUuid;
import io.mirrorctl.node.cluster.ClusterEvent;
import io.mirrorctl.node.daemon.EventKind;
import io.mirrorctl.node.daemon.EventWireTexts;
import io.mirrorctl.node.daemon.NodeEvent;
import io.mirrorctl.node.daemon.Problem;
import io.mirrorctl.node.daemon.Severity;
import java.time.Duration;
import java.time.Instant;
import java.util.Optional;
import java.util.UUID;
import org.jspecify.annotations.Nullable;

/**
 * Factory methods for a node's events and their human-readable messages. {@link EventKind} lists
 * the kinds.
 */
public final class NodeEventFactory {
  private NodeEventFactory() {}

  /**
   * The fields that all events share. The array name is empty if the event concerns the node
   * itself.
   */
  private record EventContext(Instant time, String array) {
    NodeEvent plain(EventKind kind, String message) {
      return event(kind, null, null, null, message);
    }

    NodeEvent disk(EventKind kind, String disk, String message) {
      return event(kind, disk, null, null, message);
    }

    NodeEvent sync(EventKind kind, String action, String message) {
      return event(kind, null, action, null, message);
    }

    NodeEvent node(EventKind kind, String node, String message) {
      return event(kind, null, null, node, message);
    }

    NodeEvent event(
        EventKind kind,
        @Nullable String disk,
        @Nullable String action,
        @Nullable String node,
        String message) {
      return new NodeEvent(
          time.toString(),
          array,
          kind.toString(),
          Optional.ofNullable(disk),
          Optional.ofNullable(action),
          Optional.ofNullable(node),
          message);
    }
  }

  public static NodeEvent of(Instant time, String array, ArrayEvent event) {
    var context = new EventContext(time, array);
    return switch (event) {
      case ArrayEvent.MemberFailed e -> memberFailed(time, array, e.disk(), e.cause());
      case ArrayEvent.MemberAdded e -> context.disk(EventKind.MEMBER_ADDED, e.disk(), "was added");
      case ArrayEvent.MemberRemoved e ->
          context.disk(EventKind.MEMBER_REMOVED, e.disk(), "was removed");
      case ArrayEvent.RecoveryStarted e ->
          context.disk(
              EventKind.RECOVERY_STARTED,
              e.disk(),
              e.byBitmap() ? "is being rebuilt from the bitmap" : "is being rebuilt completely");
      case ArrayEvent.MemberInSync e ->
          context.disk(EventKind.MEMBER_IN_SYNC, e.disk(), "is in sync");
      case ArrayEvent.ReadErrorCorrected e ->
          context.disk(
              EventKind.READ_ERROR_CORRECTED,
              e.disk(),
              "sectors %s rewritten from another member, error %d".formatted(e.range(), e.count()));
      case ArrayEvent.BadBlocksLogged e ->
          context.disk(
              EventKind.BAD_BLOCKS,
              e.disk(),
              e.sectors() == 0
                  ? "no longer has bad blocks"
                  : "has %d sectors in its bad-block log".formatted(e.sectors()));
      case ArrayEvent.ReadFailed e ->
          context.disk(
              EventKind.READ_FAILED,
              e.disk(),
              "sectors %s cannot be read: %s".formatted(e.range(), e.cause()));
      case ArrayEvent.WriteFailed e ->
          context.plain(
              EventKind.WRITE_FAILED,
              "sectors %s cannot be written: %s".formatted(e.range(), e.cause()));
      case ArrayEvent.UnflushedWritesLost e ->
          context.disk(
              EventKind.UNFLUSHED_WRITES_LOST,
              e.disk(),
              "reconnected and may have lost unflushed writes");
      case ArrayEvent.OtherDisk e ->
          context.disk(
              EventKind.OTHER_DISK,
              e.disk(),
              "is not used: another disk responds at its address, with " + e.found());
      case ArrayEvent.WrongDataCorrected e ->
          context.disk(
              EventKind.WRONG_DATA_CORRECTED,
              e.disk(),
              "held wrong data in sectors %s; they were rewritten from another disk"
                  .formatted(e.range()));
      case ArrayEvent.WrongData e ->
          context.plain(
              EventKind.WRONG_DATA,
              "sectors %s differ between the disks, and none matches its checksum, so reads of them fail"
                  .formatted(e.range()));
      case ArrayEvent.ChecksumMismatch e ->
          context.plain(
              EventKind.CHECKSUM_MISMATCH,
              "sectors %s do not match their checksum, and no disk has other data, so reads of them fail"
                  .formatted(e.range()));
      case ArrayEvent.ChecksumsVoid e -> context.plain(EventKind.CHECKSUMS_VOID, e.reason());
      case ArrayEvent.SyncStarted e -> context.sync(EventKind.SYNC_STARTED, e.action(), "started");
      case ArrayEvent.SyncFinished e ->
          context.sync(EventKind.SYNC_FINISHED, e.action(), e.outcome());
      case ArrayEvent.SuperblocksWritten e ->
          context.plain(EventKind.SUPERBLOCKS_WRITTEN, "has event count " + e.events());
      case ArrayEvent.Overruled e ->
          context.plain(EventKind.OVERRULED, "is no longer usable on this node: " + e.reason());
      case ArrayEvent.Stopped _ -> context.plain(EventKind.ARRAY_STOPPED, "stopped");
    };
  }

  public static NodeEvent of(Instant time, ClusterEvent event) {
    return new NodeEvent(
        time.toString(),
        "",
        event.name(),
        Optional.empty(),
        Optional.empty(),
        event.node(),
        event.message());
  }

  public static NodeEvent assembled(Instant time, String array) {
    return new EventContext(time, array).plain(EventKind.ARRAY_ASSEMBLED, "assembled");
  }

  public static NodeEvent startedDegraded(Instant time, String array) {
    return new EventContext(time, array)
        .plain(
            EventKind.ARRAY_DEGRADED,
            "started without its missing disks, because the other disks are known to be current; mirrorctl status shows how to restore its redundancy");
  }

  public static NodeEvent memberFailed(Instant time, String array, String disk, String cause) {
    return new EventContext(time, array)
        .disk(EventKind.MEMBER_FAILED, disk, EventWireTexts.memberFailed(cause));
  }

  public static NodeEvent memberAtRisk(Instant time, String array, String disk, String message) {
    return new EventContext(time, array).disk(EventKind.MEMBER_AT_RISK, disk, message);
  }

  public static NodeEvent pathLost(
      Instant time, String array, Optional<String> disk, Optional<String> node, String message) {
    return new EventContext(time, array)
        .event(EventKind.PATH_LOST, disk.orElse(null), null, node.orElse(null), message);
  }

  public static NodeEvent notConfigured(Instant time, String array, String message) {
    return new EventContext(time, array).plain(EventKind.NOT_CONFIGURED, message);
  }

  /** Returns an event about a snapshot of a volume. */
  public static NodeEvent ofSnapshot(Instant time, EventKind kind, String volume, String message) {
    return new EventContext(time, volume).plain(kind, message);
  }

  public static NodeEvent diskAnnounced(Instant time, String array, String disk, UUID device) {
    String message = "is being added by another node; its device UUID is " + MdUuid.format(device);
    return new EventContext(time, array).disk(EventKind.DISK_ANNOUNCED, disk, message);
  }

  public static NodeEvent loginRefused(Instant time, String initiator, String message) {
    return new EventContext(time, "").plain(EventKind.LOGIN_REFUSED, initiator + " " + message);
  }

  public static NodeEvent sessionLost(Instant time, String initiator, String message) {
    return new EventContext(time, "").plain(EventKind.SESSION_LOST, initiator + " " + message);
  }

  public static NodeEvent masterChanged(Instant time, String array, String node) {
    return new EventContext(time, array)
        .node(EventKind.MASTER_CHANGED, node, "is now the master of its LUN");
  }

  public static NodeEvent onePath(Instant time, String node) {
    String message =
        "listens on every address, so hosts may find only one path; start it with an"
            + " address of its own in --iscsi";
    return new EventContext(time, "").node(EventKind.ONE_PATH, node, message);
  }

  public static NodeEvent interlinkDown(Instant time, String node, String reason) {
    return new EventContext(time, "")
        .node(EventKind.INTERLINK_DOWN, node, "is not connected over the interlink: " + reason);
  }

  public static NodeEvent interlinkUp(Instant time, String node) {
    return new EventContext(time, "")
        .node(EventKind.INTERLINK_UP, node, "is connected over the interlink again");
  }

  /** Returns the event that reports a new problem. */
  public static NodeEvent problem(Instant time, Problem problem) {
    return new EventContext(time, problem.array())
        .plain(
            problem.severity() == Severity.CRITICAL
                ? EventKind.PROBLEM_CRITICAL
                : EventKind.PROBLEM_WARNING,
            problem.text());
  }

  /**
   * Returns an event of the given kind for a problem. This overload is for problems that have their
   * own kind of event.
   */
  public static NodeEvent problem(Instant time, Problem problem, EventKind kind) {
    boolean aboutNode = problem.array().isEmpty();
    boolean aboutDisk = !aboutNode && !problem.subject().equals(problem.array());
    return new EventContext(time, problem.array())
        .event(
            kind,
            aboutDisk ? problem.subject() : null,
            null,
            aboutNode ? problem.subject() : null,
            problem.text());
  }

  /** Returns the event that reports that a problem has been resolved. */
  public static NodeEvent problemResolved(Instant time, Problem problem) {
    return new EventContext(time, problem.array())
        .plain(
            EventKind.PROBLEM_RESOLVED,
            "[%s] The problem with %s ended after %d s."
                .formatted(
                    problem.code(),
                    problem.subject(),
                    Math.max(0, Duration.between(problem.since(), time).toSeconds())));
  }

  public static NodeEvent nodeStopping(Instant time, String node) {
    return new EventContext(time, "").node(EventKind.NODE_STOPPING, node, "is shutting down");
  }

  /** Returns an event that {@code mirrorctl monitor} itself generates about the monitored node. */
  public static NodeEvent ofMonitor(Instant time, EventKind kind, String message) {
    return new EventContext(time, "").plain(kind, message);
  }
}
