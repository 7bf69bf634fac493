package io.mirrorctl.attach.failover;

import io.mirrorctl.attach.AttachmentStatus;
import io.mirrorctl.nbd.ExclusiveClientAttachLock.Client;
import io.mirrorctl.node.answer.CommandException;
import io.mirrorctl.node.daemon.FileSystemUsage;
import java.io.IOException;
import java.nio.file.Path;
import java.util.List;
import java.util.Optional;

/**
 * The block device of one array on this host. Except for {@link #isAttachedWithoutFailover}, the
 * methods ignore an attachment that an operator has made without failover.
 *
 * <p>Threading: any thread. A method can block while the array is stalled, until {@link #abort}.
 */
interface HeldDevice {
  /** Returns the state of the attachment, or empty if there is none. */
  Optional<AttachmentStatus> status() throws IOException;

  /** Returns whether an operator has attached the array here. This method never blocks. */
  boolean isAttachedWithoutFailover() throws IOException;

  /** Makes one attempt to attach the array, unless this client has attached it already. */
  void attach(Client client) throws IOException;

  boolean isMountedAt(Path directory) throws IOException;

  /** Returns whether requests are in progress, or would have to wait. */
  boolean isBusy() throws IOException;

  /** Prepares for {@link #attach} in the background, without touching the array. */
  void prepare();

  /** Measures the mounted file systems. This method waits for a few seconds at most. */
  List<FileSystemUsage> fileSystems();

  /** Ends a freeze of the file system, which would block the services as they stop. */
  void thaw() throws IOException;

  /**
   * Unmounts all file systems on the device.
   *
   * @throws CommandException if one is busy; the message names the processes
   */
  void unmount() throws IOException;

  /** Kills the processes that use the device, and removes the devices stacked on it. */
  void killUsers() throws IOException;

  /** Kills the programs that have the device itself open for writing, except those of mirrorctl. */
  void killWriters() throws IOException;

  /** Makes all cached data durable. */
  void sync() throws IOException;

  /** Flushes and removes the device, which must not be in use. */
  void detach() throws IOException;

  /**
   * Fails the device's requests, unmounts it lazily, discards its replay log, and removes the
   * devices stacked on it.
   */
  void abort() throws IOException;
}
