package io.mirrorctl.node.daemon;

import static com.google.common.collect.ImmutableMap.toImmutableMap;

import com.google.common.collect.ImmutableMap;
import com.google.common.collect.ImmutableSet;
import java.util.Arrays;
import java.util.Locale;
import java.util.Optional;

/**
 * The kinds of events that a node reports. Scripts rely on the name, severity and keys of each
 * kind. New kinds can be added, but existing kinds must never change.
 */
public enum EventKind {
  ARRAY_FAILED(Severity.CRITICAL, "When `monitor` starts: no member is in sync."),
  ARRAY_WAITING(
      Severity.CRITICAL,
      "When `monitor` starts: a configured array is not running. `message` contains the reason."),
  READ_FAILED(
      Severity.CRITICAL,
      "A read failed on every member, and the client received the error.",
      "disk"),
  WRITE_FAILED(
      Severity.CRITICAL, "A write failed on every member, and the client received the error."),
  WRONG_DATA(
      Severity.CRITICAL,
      "The disks differ, and none matches its checksum. Reads of the affected blocks"
          + " fail until a client overwrites them or you run `repair --accept`."),
  CHECKSUM_MISMATCH(
      Severity.CRITICAL,
      "Data does not match its checksum, and no disk has a different copy. Reads of the affected"
          + " blocks fail until a client overwrites them or you run `repair --accept`."),
  OVERRULED(
      Severity.CRITICAL,
      "Another owner uses the array, or its last in-sync disk was overwritten or swapped. Requests fail, and nothing more is written."),
  MEMBER_AT_RISK(
      Severity.CRITICAL,
      "`disk` still works but would not survive a restart, for example because its file was deleted."
          + " `message` says how to save the data.",
      "disk"),
  PATH_LOST(
      Severity.CRITICAL,
      "This node stopped serving the array because it cannot reach `disk`, which `node` can reach.",
      "disk",
      "node"),
  HALTED(
      Severity.CRITICAL,
      "The node has lost its cluster membership. It serves no shared arrays until it has rejoined.",
      "node"),
  UNFENCED(
      Severity.CRITICAL,
      "The dead `node` is not fenced, so its work is not taken over. `message` says what to do.",
      "node"),
  TAKEOVER_WAITING(
      Severity.CRITICAL,
      "When `monitor` starts: the work of the dead `node` cannot be taken over. `message` says why.",
      "node"),

  PROBLEM_CRITICAL(
      Severity.CRITICAL,
      "A critical [problem](problems.md) that has no dedicated event has started. `message` contains its code and remedy."),
  NODE_UNREACHABLE(
      Severity.CRITICAL,
      "The node that `monitor` watches has died, has not responded for 30 seconds, or has been stopped for 15 minutes."),
  ALERT_CRITICAL(
      Severity.CRITICAL,
      "For hooks that receive [alerts](../monitoring.md#mail): an incident has begun or worsened, and a problem is critical. `message` lists the problems."),
  ALERT_WARNING(Severity.WARNING, "Like `alert-critical`, but no current problem is critical."),
  PROBLEM_WARNING(
      Severity.WARNING,
      "A [problem](problems.md) that has no dedicated event has started, or planned work has lasted 15 minutes."),
  ARRAY_DEGRADED(
      Severity.WARNING,
      "When `monitor` starts, or when the array starts degraded automatically: the array has fewer in-sync members than it should. Later failures raise `member-failed`."),
  MEMBER_FAILED(
      Severity.WARNING,
      "A disk is no longer used. The severity is `info` if it was replaced or its disk server announced a shutdown.",
      "disk"),
  DISK_ANNOUNCED(
      Severity.WARNING,
      "Another node is adding `disk` to a shared array, and this node cannot find it."
          + " `message` contains its UUID for `confirm`.",
      "disk"),
  NOT_CONFIGURED(
      Severity.WARNING,
      "The configuration does not cover all disks of the array. `message` says what to"
          + " add to it."),
  READ_ERROR_CORRECTED(
      Severity.WARNING, "Unreadable sectors were rewritten from another member.", "disk"),
  WRONG_DATA_CORRECTED(
      Severity.WARNING,
      "A block on a disk did not match its checksum and was rewritten from another"
          + " disk. Reported at most once a minute for each disk.",
      "disk"),
  CHECKSUMS_VOID(
      Severity.WARNING,
      "The checksums are no longer valid. `message` states why, and whether they are recomputed."),
  BAD_BLOCKS(
      Severity.WARNING,
      "The bad-block log of a disk changed. `message` says how many sectors are in it.",
      "disk"),
  UNFLUSHED_WRITES_LOST(
      Severity.WARNING,
      "A disk reconnected and may have lost unflushed writes, which are copied again.",
      "disk"),
  OTHER_DISK(
      Severity.WARNING,
      "A different disk responds at the address of `disk` and is not used. `message` describes its contents.",
      "disk"),
  LATE_WRITE(
      Severity.WARNING,
      "A write was still in flight when the node's lease ended, so it may have reached the disk"
          + " later. Its sectors are copied again when the node is back.",
      "node"),
  NODE_DOWN(
      Severity.WARNING,
      "A node died or was ejected. The severity is `info` if it was stopped cleanly.",
      "node"),
  INTERLINK_DOWN(
      Severity.WARNING,
      "The interlink between this node and `node` has been down for 2 seconds."
          + " `message` says why.",
      "node"),
  ONE_PATH(
      Severity.WARNING,
      "`node` serves iSCSI targets with other nodes, but has no address of its own. Hosts may find"
          + " only one path.",
      "node"),
  LOGIN_REFUSED(
      Severity.WARNING,
      "An iSCSI login was refused. `message` contains the initiator, its address and"
          + " the reason. Reported at most once a minute per initiator, for up to 32"
          + " initiators; \"N more\" counts the rest."),
  SESSION_LOST(
      Severity.WARNING,
      "An iSCSI session ended without a logout. `message` contains the initiator and"
          + " the reason. Rate-limited like `login-refused`."),
  SNAPSHOT_FAILED(
      Severity.WARNING,
      "This node has refused or failed to take a snapshot. `message` contains its name and the reason."),
  EVENTS_LOST(
      Severity.WARNING, "This listener was too slow. `message` says how many events it missed."),

  ALL_CLEAR(
      Severity.INFO,
      "For hooks that receive alerts: all problems of an incident have ended. `message` lists the warnings of other incidents that remain."),
  PROBLEM_RESOLVED(Severity.INFO, "A warning or a critical problem has ended."),
  NODE_STOPPING(Severity.INFO, "The node is shutting down on request.", "node"),
  NODE_REACHABLE(Severity.INFO, "The node that `monitor` watches responds again."),
  ARRAY_ASSEMBLED(Severity.INFO, "An array was started."),
  ARRAY_STOPPED(Severity.INFO, "An array was stopped."),
  MEMBER_ADDED(Severity.INFO, "A disk joined as a spare.", "disk"),
  MEMBER_REMOVED(Severity.INFO, "A disk was removed from the array.", "disk"),
  MEMBER_IN_SYNC(Severity.INFO, "A disk has a complete copy of the data.", "disk"),
  RECOVERY_STARTED(Severity.INFO, "The rebuild of a disk has started.", "disk"),
  SYNC_STARTED(Severity.INFO, "A rebuild, resync, check or repair has started.", "action"),
  SYNC_FINISHED(
      Severity.INFO,
      "A rebuild, resync, check or repair has ended. `message` contains the result.",
      "action"),
  SNAPSHOT_CREATED(Severity.INFO, "This node has taken a snapshot. `message` contains its name."),
  SNAPSHOT_DELETED(Severity.INFO, "This node has deleted a snapshot. `message` contains its name."),
  ROLLED_BACK(
      Severity.INFO,
      "This node has rolled a volume back, or has accepted an incomplete rollback. `message` says which."),
  PROMOTED(Severity.INFO, "This node has promoted a replica. `message` names its snapshot."),
  DEMOTED(Severity.INFO, "This node has demoted a volume, which now refuses all clients."),
  NODE_UP(Severity.INFO, "A node joined the cluster.", "node"),
  IO_HELD(
      Severity.INFO,
      "Requests to the shared arrays are paused. `message` says why. If the condition"
          + " persists, `halted` follows.",
      "node"),
  IO_RESUMED(Severity.INFO, "Requests to the shared arrays continue.", "node"),
  INTERLINK_UP(Severity.INFO, "This node is connected to `node` again.", "node"),
  MASTER_CHANGED(Severity.INFO, "Another node, `node`, is the master of a LUN now.", "node"),
  REJOINED(
      Severity.INFO,
      "The node is back in the cluster. An `array-assembled` follows for each array.",
      "node"),
  LEFT(Severity.INFO, "The node left the cluster on request.", "node"),

  SUPERBLOCKS_WRITTEN(Severity.DEBUG, "The members or their states have changed.");

  private static final ImmutableMap<String, EventKind> BY_NAME =
      Arrays.stream(values()).collect(toImmutableMap(EventKind::toString, kind -> kind));

  private final Severity severity;
  private final String meaning;
  private final ImmutableSet<String> keys;

  /**
   * Creates an event kind.
   *
   * @param meaning the description of the event, in Markdown
   * @param keys the keys that this event has in addition to the common ones
   */
  EventKind(Severity severity, String meaning, String... keys) {
    this.severity = severity;
    this.meaning = meaning;
    this.keys = ImmutableSet.copyOf(keys);
  }

  /**
   * Returns the kind with the given name, or empty if the name is unknown, for example because it
   * is from a later release.
   */
  static Optional<EventKind> forName(String name) {
    return Optional.ofNullable(BY_NAME.get(name));
  }

  /** Returns the names of all event kinds. */
  static ImmutableSet<String> names() {
    return BY_NAME.keySet();
  }

  /** Returns whether the event is of this kind. */
  public boolean matches(NodeEvent event) {
    return toString().equals(event.event());
  }

  /** Returns the severity of this kind of event. */
  public Severity severity() {
    return severity;
  }

  /** Returns a description, in Markdown, of when the event occurs. */
  public String meaning() {
    return meaning;
  }

  /** Returns the keys that this event has in addition to those common to all events. */
  public ImmutableSet<String> keys() {
    return keys;
  }

  /** Returns the name of the event. */
  @Override
  public String toString() {
    return name().toLowerCase(Locale.ROOT).replace('_', '-');
  }
}
