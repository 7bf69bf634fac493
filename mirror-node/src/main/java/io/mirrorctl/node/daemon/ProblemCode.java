package io.mirrorctl.node.daemon;

import java.util.Arrays;
import java.util.Locale;
import java.util.Optional;
import org.jspecify.annotations.Nullable;

/**
 * The kinds of {@link Problem}, in display order. Scripts and alerts rely on the names, so never
 * change one.
 */
public enum ProblemCode {
  NODE_HALTED(
      Severity.CRITICAL,
      Scope.NODE,
      EventKind.HALTED,
      "The node has lost its cluster membership and cannot serve shared arrays.",
      "Restore its connection to ZooKeeper. The node then rejoins automatically."),
  NODE_NOT_READY(
      Severity.CRITICAL,
      Scope.NODE,
      null,
      "The node is starting or stopping, so its arrays may be unavailable.",
      "If this persists, check ZooKeeper and the node's log."),
  LEASE_EXPIRED(
      Severity.CRITICAL,
      Scope.NODE,
      null,
      "ZooKeeper has not renewed the node's lease, so I/O to shared arrays is paused.",
      "Make sure that a majority of the ZooKeeper servers is running and reachable."),
  ARRAY_FAILED(
      Severity.CRITICAL,
      Scope.ARRAY,
      EventKind.ARRAY_FAILED,
      "No member has a complete copy of the data.",
      "Reconnect a disk that has a complete copy, and assemble the array again."),
  ARRAY_OVERRULED(
      Severity.CRITICAL,
      Scope.NODE,
      EventKind.OVERRULED,
      "The disks were overwritten or claimed by another owner, so every request fails.",
      "Find out what else uses the disks. Stop the array, restore the disks, and assemble it again."),
  ARRAY_WAITING(
      Severity.CRITICAL,
      Scope.NODE,
      null,
      "A configured array has not started.",
      "Make its disks available. The node retries automatically."),
  PATH_LOST(
      Severity.CRITICAL,
      Scope.NODE,
      EventKind.PATH_LOST,
      "The node has stopped serving an array because it cannot reach the disks.",
      "Restore the connection to the disks, or use another node. The node resumes automatically."),
  ROLLBACK_INCOMPLETE(
      Severity.CRITICAL,
      Scope.ARRAY,
      null,
      "A rollback has not finished, so the volume refuses all clients. While the rollback runs, this is only information.",
      "Finish the rollback by repeating it, or undo it by rolling back to its `before-rollback` snapshot."),
  BOTH_PROMOTED(
      Severity.CRITICAL,
      Scope.NODE,
      null,
      "A replica has been promoted while its source is still in use, so their data diverges.",
      "Run `demote VOLUME` at the site that should not continue."),
  OUT_OF_SPACE(
      Severity.CRITICAL,
      Scope.NODE,
      null,
      "The storage under every member is full, so writes fail or wait.",
      "Free space in the file systems that hold the members. Writes then resume automatically. Clients other than attachments may need a remount."),
  IO_STALLED(
      Severity.CRITICAL,
      Scope.NODE,
      null,
      "The oldest client requests have made no progress for at least 5 seconds.",
      "Resolve the cause. To see what each request is waiting for, run mirrorctl why."),
  IO_ERRORS(
      Severity.CRITICAL,
      Scope.NODE,
      null,
      "Client requests have failed.",
      "Resolve the cause, and remount file systems that received errors. The problem ends when no request has failed for 10 seconds, and either requests succeed again or an in-sync disk shows no fault."),
  LAST_COPY_UNRESPONSIVE(
      Severity.CRITICAL,
      Scope.NODE,
      null,
      "An in-sync disk does not respond, and no other in-sync disk does.",
      "Restore this disk, its server or the connection. Do not replace it, because it holds the current data."),
  DATA_DAMAGED(
      Severity.CRITICAL,
      Scope.ARRAY,
      null,
      "Some blocks match their checksum on no disk, so reads of these sectors fail.",
      "Bring back any missing copy, and run `check --mend`. Restore the files that remain damaged from a backup. As a last resort, salvage their data with `repair --accept`."),
  COPIES_DIFFER(
      Severity.CRITICAL,
      Scope.ARRAY,
      null,
      "The disks differ and have not been repaired.",
      "Run `check --mend`. Where there is no checksum, `repair` keeps the data of a majority, and `repair --from` decides a tie."),
  MEMBER_AT_RISK(
      Severity.CRITICAL,
      Scope.NODE,
      EventKind.MEMBER_AT_RISK,
      "A member works but would not survive a restart, for example because its file was deleted.",
      "Do not stop anything. Restore the path, or copy the data with `replace`."),
  TAKEOVER_PENDING(
      Severity.CRITICAL,
      Scope.CLUSTER,
      null,
      "A node has stopped responding, and its clients wait until the other nodes have taken over.",
      "The takeover is automatic. Check the node's host and its network."),
  TAKEOVER_BLOCKED(
      Severity.CRITICAL,
      Scope.CLUSTER,
      EventKind.TAKEOVER_WAITING,
      "A dead node has not been fenced, so its work cannot be taken over.",
      "Fix the fence command, or power the node off and run `eject NODE --fenced`."),
  TARGET_UNSERVED(
      Severity.CRITICAL,
      Scope.CLUSTER,
      null,
      "No node serves an iSCSI target.",
      "Start a node that has an iSCSI portal."),
  LUN_UNAVAILABLE(
      Severity.CRITICAL,
      Scope.NODE,
      null,
      "A LUN is not served. This is a warning if its array is merely not assembled.",
      "Assemble the array or unmap the LUN."),
  ATTACHMENT_STALLED(
      Severity.CRITICAL,
      Scope.NODE,
      null,
      "An attached device is not being served. A node that runs as root on the same host reports this.",
      "Make sure that a node serves the array and is reachable from this host. If the nodes refuse the attachment, follow the advice in the message."),
  FILE_SYSTEM_FULL(
      Severity.CRITICAL,
      Scope.NODE,
      null,
      "A file system on an attached array has almost no free space or inodes, so programs cannot write to it.",
      "Delete files in it, or run `grow ARRAY --size SIZE --resize-fs` on the host that has mounted it."),
  FAILOVER_NO_HOLDER(
      Severity.CRITICAL,
      Scope.ARRAY,
      null,
      "No host runs the services of an array that uses failover.",
      "Start a host that has attached the array with --failover. It takes over automatically."),
  FAILOVER_NOT_RUNNING(
      Severity.CRITICAL,
      Scope.ARRAY,
      null,
      "The mount or a listed unit does not run on the holder. It has not failed, so nothing moves.",
      "Start the unit on the holder with systemctl."),
  FAILOVER_FAILED(
      Severity.CRITICAL,
      Scope.ARRAY,
      null,
      "The mount or a service has failed on a host. This is a warning once another host has taken over.",
      "Fix the cause on that host, and run `failover ARRAY --resume`."),
  CLUSTER_UNPROTECTED(
      Severity.CRITICAL,
      Scope.NODE,
      null,
      "A cluster that was set up without TLS still serves clients that have no certificate.",
      "Repeat `upgrade` on the hosts that the problem names."),
  ARRAY_DEGRADED(
      Severity.WARNING,
      Scope.ARRAY,
      EventKind.ARRAY_DEGRADED,
      "The array has fewer copies than it should.",
      "Restore the missing disk, or add a new one with `add`."),
  POOL_DEGRADED(
      Severity.WARNING,
      Scope.NODE,
      null,
      "A pool is unavailable, or several volumes lack their copies in it. This problem replaces the warnings of those volumes.",
      "Restore the pool. If its disk is dead, run `setup --replace-pool NAME --with DISK` on its host."),
  POOL_DUPLICATE(
      Severity.WARNING,
      Scope.NODE,
      null,
      "Two pools have the same UUID, because one is a copy of the other.",
      "Find out which pool is the copy, and run `setup --remove-pool` for it on its host."),
  VOLUME_WAITING(
      Severity.WARNING,
      Scope.NODE,
      null,
      "A volume cannot be created, started or grown, or a lost copy cannot be replaced.",
      "Resolve the cause that the message gives. The work then continues automatically."),
  DISK_UNRESPONSIVE(
      Severity.WARNING,
      Scope.NODE,
      null,
      "A disk is disconnected, has completed no request for 5 seconds while its pool completed none either, or has left one request stuck for 20 seconds. Another copy is available.",
      "Restore the disk, or continue without it with `fail`."),
  DISK_FAILED(
      Severity.WARNING,
      Scope.ARRAY,
      EventKind.MEMBER_FAILED,
      "A faulty disk is still listed, although the array has all its copies.",
      "Remove it with `remove`."),
  DISK_ERRORS(
      Severity.WARNING,
      Scope.NODE,
      null,
      "A disk has bad blocks, or has returned read errors or corrupt data in the last hour. Read errors that belong to an outage of the whole disk or its pool do not count.",
      "If the errors continue, replace the disk with `replace`."),
  SPARE_UNAVAILABLE(
      Severity.WARNING,
      Scope.NODE,
      null,
      "A spare is unreachable and could not replace a failed disk.",
      "Restore it, or remove it with `remove`."),
  SYNC_PAUSED(
      Severity.WARNING,
      Scope.NODE,
      null,
      "A rebuild, resync or check is paused.",
      "Resume it with `sync NAME --resume`."),
  NODE_DOWN(
      Severity.WARNING,
      Scope.CLUSTER,
      EventKind.NODE_DOWN,
      "A node has died and has not rejoined.",
      "It rejoins automatically when it runs and reaches ZooKeeper. If it will not return, remove it with `eject`."),
  ZOOKEEPER_UNREACHABLE(
      Severity.WARNING,
      Scope.NODE,
      null,
      "ZooKeeper does not respond. Shared arrays keep running until the lease expires.",
      "Make sure that a majority of the ZooKeeper servers is running and reachable."),
  ZOOKEEPER_SERVER_DOWN(
      Severity.WARNING,
      Scope.NODE,
      null,
      "One of several ZooKeeper servers is down, hangs or is not part of the majority.",
      "Unless its host is booting, check the host and the server's log. If the host has a new address, get instructions there with mirrorctl setup. Shared arrays stop if no majority of the servers is left."),
  ZOOKEEPER_SERVER_NOT_STORING(
      Severity.WARNING,
      Scope.NODE,
      null,
      "A ZooKeeper server cannot store data, because its disk hangs, is full or is read-only, or because its data is damaged.",
      "On its host, read `journalctl -u mirrorctl-zookeeper`, and repair the disk or free space. Do not stop another ZooKeeper host until then."),
  ISCSI_PATH_DOWN(
      Severity.WARNING,
      Scope.CLUSTER,
      null,
      "One of the nodes that serve iSCSI targets together is down.",
      "The path returns with its node. If the node will not return, remove the path with `ha forget`."),
  ISCSI_PATH_HIDDEN(
      Severity.WARNING,
      Scope.CLUSTER,
      EventKind.ONE_PATH,
      "A node listens on all addresses, so other nodes cannot advertise its path.",
      "Restart the node with a specific address in `--iscsi`."),
  INTERLINK_DOWN(
      Severity.WARNING,
      Scope.NODE,
      EventKind.INTERLINK_DOWN,
      "The interlink to another node is down.",
      "Check the network and the interlink certificates of both nodes."),
  FILE_SYSTEM_SPACE_LOW(
      Severity.WARNING,
      Scope.NODE,
      null,
      "A file system on an attached array uses at least 90% of its space or inodes.",
      "Delete files in it, or run `grow ARRAY --size SIZE --resize-fs` on the host that has mounted it."),
  MEMBER_SPACE_LOW(
      Severity.WARNING,
      Scope.NODE,
      null,
      "A file system cannot hold its sparse members once they are fully written.",
      "Free space in the file system, or enlarge it."),
  POOL_SPACE_LOW(
      Severity.WARNING,
      Scope.NODE,
      null,
      "At least 85% of a pool is in use, or other files have taken its promised space. When it is full, the members in it fail.",
      "Remove foreign files from the pool, run `fstrim` in its volumes, delete a snapshot or a volume, or move a member with `replace VOLUME POOL --with POOL`."),
  FILES_UNCLAIMED(
      Severity.WARNING,
      Scope.NODE,
      null,
      "Member files in a pool belong to no volume, because their record was lost or forgotten.",
      "Adopt them with `assemble NAME --remember`, or remove each with `delete POOL/FILE --force`."),
  FILES_KEPT(
      Severity.WARNING,
      Scope.NODE,
      null,
      "A replaced member file has not been removed, because it may hold the only good copy of some data.",
      "Repair the volume. When the file is not needed, remove it with `delete POOL/FILE --force`."),
  SNAPSHOT_DEGRADED(
      Severity.WARNING,
      Scope.NODE,
      null,
      "Snapshots lack a copy or are leaving a pool, which is info while they are copied automatically; or no copy of a snapshot is left.",
      "Resolve what the copying waits for. Remove a lost snapshot with `delete VOLUME@NAME --force`."),
  SNAPSHOT_DAMAGED(
      Severity.WARNING,
      Scope.NODE,
      null,
      "A check or a reader has found wrong or unreadable data in a copy of a snapshot. It is repaired from the other copies.",
      "Run `check VOLUME --mend`, because the volume can share the damaged blocks."),
  SNAPSHOT_SPACE(
      Severity.WARNING,
      Scope.NODE,
      null,
      "The next snapshot of a volume would be refused, because a pool lacks the space for it.",
      "Delete snapshots that you no longer need with `delete VOLUME@NAME`, remove foreign files from the pool, or enlarge the pool."),
  SCHEDULE_MISSED(
      Severity.WARNING,
      Scope.NODE,
      null,
      "A scheduled snapshot has failed or is overdue.",
      "Start the volume, or remove the cause that `status` shows. If a pool lacks space, delete snapshots or enlarge it. `snapshot VOLUME --keep off` ends the schedule."),
  SCHEDULE_LOST(
      Severity.WARNING,
      Scope.NODE,
      null,
      "A volume has scheduled snapshots, but the record of its policy is missing or unreadable. No snapshots are taken or deleted.",
      "Set the policy again with `snapshot VOLUME --keep POLICY`, or confirm its end with `--keep off`."),
  REPLICA_LATE(
      Severity.WARNING,
      Scope.NODE,
      null,
      "A replica has completed no transfer for three intervals and at least 30 minutes, or its source has ended the transfers for lack of space. Both sites report this.",
      "Remove the cause that `status` shows at the replica. `replicate VOLUME --forget` ends the replication."),
  REPLICA_SPACE(
      Severity.WARNING,
      Scope.NODE,
      null,
      "No pool that has the newest snapshot of a replica could take the volume that a promotion creates.",
      "Enlarge the pool, delete snapshots or volumes in it, or run `setup --overcommit N` on its host."),
  REPLICA_LOST(
      Severity.WARNING,
      Scope.NODE,
      null,
      "The pools hold the snapshots of a replica whose record is missing or unreadable. It receives no more.",
      "Set the replica up again with a new grant and `--force`, or confirm its end with `replicate VOLUME --forget`."),
  STATE_SPACE_LOW(
      Severity.WARNING,
      Scope.NODE,
      null,
      "The state directory of a node or disk server has less than 64 MiB of free space.",
      "Free space in the file system, or enlarge it."),
  CERTIFICATE_EXPIRING(
      Severity.WARNING,
      Scope.NODE,
      null,
      "A TLS certificate has expired or expires within 30 days.",
      "Replace the file with a renewed certificate. New connections fail once it has expired."),
  KEY_EXPOSED(
      Severity.WARNING,
      Scope.CLUSTER,
      null,
      "A host has left the cluster with the cluster's key, or a replacement of that key is unfinished.",
      "Run `setup --new-key` on each host until the key is replaced, or confirm with `setup --erased` that the host was erased."),
  CLIENT_OUTDATED(
      Severity.WARNING,
      Scope.CLUSTER,
      null,
      "The files of an outside client do not trust the cluster's new key.",
      "Issue new files for the client, and copy them to it."),
  ROLLBACK_DETACHED(
      Severity.WARNING,
      Scope.NODE,
      null,
      "A rollback command has exited without restoring the attachment, the services or the takeovers that it had stopped.",
      "On the same host, repeat the rollback, or run mirrorctl rollback VOLUME --reattach."),
  ATTACHMENT_OUTDATED(
      Severity.WARNING,
      Scope.NODE,
      null,
      "An attachment still runs the previous version, because the installed one did not start.",
      "Repair the installation, and reload the attachment."),
  SNAPSHOT_ATTACHMENT_FAILED(
      Severity.WARNING,
      Scope.NODE,
      null,
      "An attached snapshot cannot be read, usually because the node on its host has restarted. The snapshot and its volume are not affected.",
      "Run `detach VOLUME@NAME` on that host, and attach the snapshot again if you still need it."),
  FAILOVER_NO_STANDBY(
      Severity.WARNING,
      Scope.ARRAY,
      null,
      "No other host could take over the services of an array.",
      "Run the same `attach --failover` command on another host."),
  FAILOVER_HOST_MISSING(
      Severity.WARNING,
      Scope.ARRAY,
      null,
      "A failover host does not stand by, for example because it was reinstalled.",
      "Run the `attach --failover` command that `status` prints on that host."),
  FAILOVER_OLD_SETTINGS(
      Severity.WARNING,
      Scope.ARRAY,
      null,
      "A failover host has not installed a change of the settings, so it cannot take over.",
      "Remove the cause on that host, for example by installing the service. It then follows automatically."),
  FAILOVER_PAUSED(
      Severity.WARNING,
      Scope.ARRAY,
      null,
      "Failover is paused, so no standby takes over.",
      "Run `failover ARRAY --resume` when the maintenance is finished."),
  UPGRADE_INTERRUPTED(
      Severity.WARNING,
      Scope.CLUSTER,
      null,
      "The command `upgrade` has ended on a host before the host's services had recovered.",
      "Run `upgrade` on that host again. If the host will not return, run `upgrade --release HOST`."),
  CHECK_FAILED(
      Severity.WARNING,
      Scope.NODE,
      null,
      "A health check has failed or has been blocked for 30 seconds, so problems may be missing.",
      "Check the node's log, and look for a file system that hangs."),
  DISK_SLOW(
      Severity.INFO,
      Scope.NODE,
      null,
      "A disk or its pool completes requests, but some of them have waited for at least 5 seconds.",
      "If this persists, reduce the load or use faster disks."),
  SYNC_RUNNING(
      Severity.INFO,
      Scope.ARRAY,
      null,
      "A resync or the replacement of a disk is in progress.",
      "No action is needed."),
  UPGRADE_RUNNING(
      Severity.INFO,
      Scope.CLUSTER,
      null,
      "The command `upgrade` is restarting the services of a host, and other hosts wait for it.",
      "Do not stop another host until the command has finished.");

  /**
   * The set of nodes that can observe a problem. If a node can observe a problem itself, its own
   * observation takes precedence over reports from other nodes.
   */
  public enum Scope {
    /** Only the affected node observes the problem. */
    NODE,
    /** Every node that runs the array observes the problem. */
    ARRAY,
    /** Every node of the cluster observes the problem. */
    CLUSTER
  }

  private final Severity severity;
  private final Scope scope;
  private final @Nullable EventKind event;
  private final String meaning;
  private final String remedy;

  ProblemCode(
      Severity severity, Scope scope, @Nullable EventKind event, String meaning, String remedy) {
    this.severity = severity;
    this.scope = scope;
    this.event = event;
    this.meaning = meaning;
    this.remedy = remedy;
  }

  /**
   * Returns the code of a problem, or empty if this release does not know the code because a later
   * release added it.
   */
  public static Optional<ProblemCode> of(Problem problem) {
    return Arrays.stream(values()).filter(code -> code.matches(problem)).findFirst();
  }

  /** Returns whether the problem has this code. */
  public boolean matches(Problem problem) {
    return toString().equals(problem.code());
  }

  /** Returns the highest severity that a problem with this code can have. */
  public Severity severity() {
    return severity;
  }

  /** Returns which nodes observe a problem with this code. */
  public Scope scope() {
    return scope;
  }

  /** Returns the event kind that is dedicated to this problem code, if there is one. */
  public Optional<EventKind> event() {
    return Optional.ofNullable(event);
  }

  /** Returns the meaning, in Markdown. */
  public String meaning() {
    return meaning;
  }

  /** Returns the general remedy, in Markdown. */
  public String remedy() {
    return remedy;
  }

  @Override
  public String toString() {
    return name().toLowerCase(Locale.ROOT).replace('_', '-');
  }
}
