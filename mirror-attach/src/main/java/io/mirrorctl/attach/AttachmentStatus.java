package io.mirrorctl.attach;

import io.mirrorctl.node.daemon.SnapshotName;
import java.io.IOException;
import java.nio.file.Files;
import java.time.Instant;
import java.util.List;

/**
 * The state of an array that is attached to this host.
 *
 * @param since the time at which the state began; for a dead attachment, the time at which its last
 *     recorded state began
 * @param detail the reason for the state; empty if there is none
 */
public record AttachmentStatus(String array, State state, Instant since, String detail) {
  /** The states of an attachment, which determine what happens to the requests of its device. */
  public enum State {
    /** Requests are served. */
    SERVING,
    /**
     * Requests are served by the previous version of mirrorctl, because the installed version did
     * not start.
     */
    RELOAD_FAILED,
    /** Requests wait because no node serves the array to this host. */
    WAITING_FOR_NODE,
    /** Writes wait because the file systems that store the array's members are full. */
    WAITING_FOR_SPACE,
    /** I/O requests are waiting for a new worker process. */
    RESTARTING,
    /** Requests fail because another host has attached the array, or after a revocation. */
    FAILED,
    /** The device has been removed, and its last writes are being flushed. */
    DETACHING,
    /** Requests fail because the attachment's main process has exited. */
    DEAD;

    /** Returns whether requests are being served. */
    public boolean isServing() {
      return this == SERVING || this == RELOAD_FAILED;
    }
  }

  /**
   * Lists this host's attachments without accessing their devices. For users other than root, the
   * list is empty.
   */
  public static List<AttachmentStatus> ofThisHost() throws IOException {
    return AttachmentStateRecord.allReadable().stream().map(AttachmentStateRecord::status).toList();
  }

  boolean isUnreadableSnapshot() {
    return SnapshotName.isSnapshot(array) && !state.isServing() && state != State.DETACHING;
  }

  /** Returns what an operator should do, or an empty string if no action is needed. */
  public String remedy() {
    if (isUnreadableSnapshot()) {
      return "run mirrorctl detach %s, and attach the snapshot again if you still need it"
          .formatted(array);
    }
    return switch (state) {
      case SERVING, DETACHING -> "";
      case RELOAD_FAILED ->
          "repair the installation, then run systemctl reload mirrorctl-attach@" + array;
      case WAITING_FOR_NODE ->
          "if a node refuses the attachment, correct the cause that it names; otherwise, it reconnects automatically when it can reach a node that serves "
              + array;
      case WAITING_FOR_SPACE -> "free space in the file systems that hold the members of " + array;
      case RESTARTING ->
          "if this persists, check the attachment's log; if no worker starts, repair the installation and run systemctl reload mirrorctl-attach@"
              + array;
      case FAILED, DEAD ->
          Files.isDirectory(AttachmentStateRecord.PODS_DIRECTORY.resolve(array))
              ? "delete the pods that use it on this host; the kubelet then detaches it"
              : "run mirrorctl detach %s --force, and attach the array again".formatted(array);
    };
  }
}
