package io.mirrorctl.node.daemon;

import com.fasterxml.jackson.annotation.JsonInclude;
import com.google.common.collect.ImmutableSet;
import io.mirrorctl.core.array.ArrayEvent;
import io.mirrorctl.core.format.MdUuid;
import io.mirrorctl.node.cluster.ClusterEvent;
import java.time.Instant;
import java.util.Optional;
import java.util.UUID;
import java.util.stream.Collectors;
import java.util.stream.Stream;
import tools.jackson.databind.node.ObjectNode;

/**
 * Something that happened on a node.
 *
 * @param time in UTC, as ISO 8601 writes it
 * @param array empty if it is about the node
 * @param event the name of an {@link EventKind}, or one of a later release
 * @param disk the disk it is about
 * @param action resync, recovery, check or repair, for the events that begin with sync-
 * @param node the node it is about, for the events of a cluster
 * @param message for people
 * @param state whether it reports the current state, which came about earlier
 */
@JsonInclude(JsonInclude.Include.NON_ABSENT)
public record NodeEvent(
    String time,
    String array,
    String event,
    Optional<String> disk,
    Optional<String> action,
    Optional<String> node,
    String message,
    @JsonInclude(JsonInclude.Include.NON_DEFAULT) boolean state) {
  /** Something that happens now. */
  public NodeEvent(
      String time,
      String array,
      String event,
      Optional<String> disk,
      Optional<String> action,
      Optional<String> node,
      String message) {
    this(time, array, event, disk, action, node, message, false);
  }

  /** The same as something that is so already. */
  NodeEvent asState() {
    return new NodeEvent(time, array, event, disk, action, node, message, true);
  }

  static NodeEvent of(Instant time, String array, ArrayEvent event) {
    return switch (event) {
      case ArrayEvent.MemberFailed e -> memberFailed(time, array, e.disk(), e.cause());
      case ArrayEvent.MemberAdded e ->
          disk(time, array, EventKind.MEMBER_ADDED, e.disk(), "was added");
      case ArrayEvent.MemberRemoved e ->
          disk(time, array, EventKind.MEMBER_REMOVED, e.disk(), "was removed");
      case ArrayEvent.RecoveryStarted e ->
          disk(
              time,
              array,
              EventKind.RECOVERY_STARTED,
              e.disk(),
              e.byBitmap() ? "gets what changed since it left" : "gets all data");
      case ArrayEvent.MemberInSync e ->
          disk(time, array, EventKind.MEMBER_IN_SYNC, e.disk(), "is in sync");
      case ArrayEvent.ReadErrorCorrected e ->
          disk(
              time,
              array,
              EventKind.READ_ERROR_CORRECTED,
              e.disk(),
              "sectors %s rewritten from another member, error %d".formatted(e.range(), e.count()));
      case ArrayEvent.BadBlocksLogged e ->
          disk(
              time,
              array,
              EventKind.BAD_BLOCKS,
              e.disk(),
              e.sectors() == 0
                  ? "has no bad blocks any more"
                  : "does not hold %d sectors, which at most other disks have"
                      .formatted(e.sectors()));
      case ArrayEvent.ReadFailed e ->
          disk(
              time,
              array,
              EventKind.READ_FAILED,
              e.disk(),
              "sectors %s cannot be read: %s".formatted(e.range(), e.cause()));
      case ArrayEvent.WriteFailed e ->
          plain(
              time,
              array,
              EventKind.WRITE_FAILED,
              "sectors %s cannot be written: %s".formatted(e.range(), e.cause()));
      case ArrayEvent.UnflushedWritesLost e ->
          disk(
              time,
              array,
              EventKind.UNFLUSHED_WRITES_LOST,
              e.disk(),
              "came back and may have lost what was not flushed");
      case ArrayEvent.OtherDisk e ->
          disk(
              time,
              array,
              EventKind.OTHER_DISK,
              e.disk(),
              "is not used: another disk answers, with " + e.found());
      case ArrayEvent.WrongDataCorrected e ->
          disk(
              time,
              array,
              EventKind.WRONG_DATA_CORRECTED,
              e.disk(),
              "held wrong data in sectors %s; they were rewritten from another disk"
                  .formatted(e.range()));
      case ArrayEvent.WrongData e ->
          plain(
              time,
              array,
              EventKind.WRONG_DATA,
              "sectors %s differ between the disks, and none matches its checksum"
                  .formatted(e.range()));
      case ArrayEvent.ChecksumMismatch e ->
          plain(
              time,
              array,
              EventKind.CHECKSUM_MISMATCH,
              "sectors %s do not match their checksum, and no disk has other data"
                  .formatted(e.range()));
      case ArrayEvent.ChecksumsVoid e -> plain(time, array, EventKind.CHECKSUMS_VOID, e.reason());
      case ArrayEvent.SyncStarted e ->
          sync(time, array, EventKind.SYNC_STARTED, e.action(), "began");
      case ArrayEvent.SyncFinished e ->
          sync(time, array, EventKind.SYNC_FINISHED, e.action(), e.outcome());
      case ArrayEvent.SuperblocksWritten e ->
          plain(time, array, EventKind.SUPERBLOCKS_WRITTEN, "events is " + e.events());
      case ArrayEvent.Overruled e ->
          plain(time, array, EventKind.OVERRULED, "is not usable here any more: " + e.reason());
      case ArrayEvent.Stopped _ -> plain(time, array, EventKind.ARRAY_STOPPED, "stopped");
    };
  }

  /** The event for people, without its name. */
  public String sentence() {
    return Stream.of(array, node.orElse(""), disk.orElse(""), action.orElse(""), message)
        .filter(part -> !part.isEmpty())
        .collect(Collectors.joining(" "));
  }

  /** The event in one line of JSON, with its severity. */
  public String toJson() {
    ObjectNode json = ControlJson.MAPPER.valueToTree(this);
    return ControlJson.MAPPER.writeValueAsString(json.put("severity", severity().toString()));
  }

  /** The names of all events. */
  public static ImmutableSet<String> names() {
    return EventKind.names();
  }

  /** How much it matters; the same for a node of any release. */
  public Severity severity() {
    return is(EventKind.NODE_DOWN) && message.equals(ClusterEvent.LEFT)
        ? Severity.INFO
        : EventKind.named(event).map(EventKind::severity).orElse(Severity.INFO);
  }

  boolean is(EventKind kind) {
    return event.equals(kind.toString());
  }

  static NodeEvent of(Instant time, ClusterEvent event) {
    return new NodeEvent(
        time.toString(),
        "",
        event.name(),
        Optional.empty(),
        Optional.empty(),
        event.node(),
        event.message());
  }

  static NodeEvent assembled(Instant time, String array) {
    return plain(time, array, EventKind.ARRAY_ASSEMBLED, "assembled");
  }

  /** A disk is not used any more. */
  static NodeEvent memberFailed(Instant time, String array, String disk, String cause) {
    return disk(time, array, EventKind.MEMBER_FAILED, disk, "failed: " + cause);
  }

  /** The node is out of its cluster. */
  static NodeEvent halted(Instant time, String node, String reason) {
    return node(time, "", EventKind.HALTED, node, reason);
  }

  /** Some role has no member that holds all data. */
  static NodeEvent arrayDegraded(Instant time, String array, int inSync, int wanted) {
    return plain(
        time,
        array,
        EventKind.ARRAY_DEGRADED,
        "is degraded: %d of %d members hold all data".formatted(inSync, wanted));
  }

  /** No member holds all data. */
  static NodeEvent arrayFailed(Instant time, String array) {
    return plain(time, array, EventKind.ARRAY_FAILED, "has no member that holds all data");
  }

  /** The array is to be in use, and is not. */
  static NodeEvent arrayWaiting(Instant time, String array, String reason) {
    return plain(time, array, EventKind.ARRAY_WAITING, "is not in use: " + reason);
  }

  /** What a dead node did waits for too long to be taken over. */
  static NodeEvent takeoverWaiting(Instant time, String node, String reason) {
    return node(
        time,
        "",
        EventKind.TAKEOVER_WAITING,
        node,
        "is dead, and what it did cannot be taken over: " + reason);
  }

  /** The node has given the array up. */
  static NodeEvent pathLost(
      Instant time, String array, Optional<String> disk, Optional<String> node, String message) {
    return new NodeEvent(
        time.toString(),
        array,
        EventKind.PATH_LOST.toString(),
        disk,
        Optional.empty(),
        node,
        message);
  }

  /** The next start would not find all disks that an array has. */
  static NodeEvent notConfigured(Instant time, String array, String message) {
    return plain(time, array, EventKind.NOT_CONFIGURED, message);
  }

  /** Another node adds a disk, which this one is to find. */
  static NodeEvent diskAnnounced(Instant time, String array, String disk, UUID device) {
    return disk(
        time,
        array,
        EventKind.DISK_ANNOUNCED,
        disk,
        "is being added by another node; its device UUID is " + MdUuid.format(device));
  }

  /** An iSCSI initiator was not let in. */
  static NodeEvent loginRefused(Instant time, String initiator, String message) {
    return plain(time, "", EventKind.LOGIN_REFUSED, "%s %s".formatted(initiator, message));
  }

  /** An iSCSI session has ended without a logout. */
  static NodeEvent sessionLost(Instant time, String initiator, String message) {
    return plain(time, "", EventKind.SESSION_LOST, "%s %s".formatted(initiator, message));
  }

  /** Another node is the master of a LUN. */
  static NodeEvent masterChanged(Instant time, String array, String node) {
    return node(time, array, EventKind.MASTER_CHANGED, node, "is its master now");
  }

  /** Other heads cannot announce this one to hosts. */
  static NodeEvent onePath(Instant time, String node) {
    return node(
        time,
        "",
        EventKind.ONE_PATH,
        node,
        "listens at every address, so hosts may find only one path; start it with an address of its own in --iscsi");
  }

  /** Another head is in the cluster, and cannot be asked to carry out commands. */
  static NodeEvent interlinkDown(Instant time, String node, String reason) {
    return node(
        time, "", EventKind.INTERLINK_DOWN, node, "is not connected over the interlink: " + reason);
  }

  static NodeEvent interlinkUp(Instant time, String node) {
    return node(time, "", EventKind.INTERLINK_UP, node, "is connected over the interlink again");
  }

  /** Events that a listener did not get. */
  public static NodeEvent lost(Instant time, long count) {
    return plain(
        time,
        "",
        EventKind.EVENTS_LOST,
        count + " events are missing here: they came too fast to be told");
  }

  private static NodeEvent plain(Instant time, String array, EventKind event, String message) {
    return new NodeEvent(
        time.toString(),
        array,
        event.toString(),
        Optional.empty(),
        Optional.empty(),
        Optional.empty(),
        message);
  }

  private static NodeEvent node(
      Instant time, String array, EventKind event, String node, String message) {
    return new NodeEvent(
        time.toString(),
        array,
        event.toString(),
        Optional.empty(),
        Optional.empty(),
        Optional.of(node),
        message);
  }

  private static NodeEvent disk(
      Instant time, String array, EventKind event, String disk, String message) {
    return new NodeEvent(
        time.toString(),
        array,
        event.toString(),
        Optional.of(disk),
        Optional.empty(),
        Optional.empty(),
        message);
  }

  private static NodeEvent sync(
      Instant time, String array, EventKind event, String action, String message) {
    return new NodeEvent(
        time.toString(),
        array,
        event.toString(),
        Optional.empty(),
        Optional.of(action),
        Optional.empty(),
        message);
  }
}
