package io.mirrorctl.attach;

import com.google.errorprone.annotations.concurrent.GuardedBy;
import io.mirrorctl.core.block.ShellQuoter;
import io.mirrorctl.core.env.Env;
import java.io.IOException;
import java.lang.System.Logger.Level;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Instant;
import java.util.List;
import java.util.Optional;

/**
 * The block device of an attachment as its supervisor knows it. This class keeps the attachment's
 * {@link AttachmentStateRecord} and the link to the device up to date.
 *
 * <p>Threading: any thread, except that one thread at a time calls {@link #grow} and {@link
 * #warnAboutSwap}.
 */
final class AttachedDevice {
  private static final System.Logger LOG = System.getLogger(AttachedDevice.class.getName());

  private final String array;
  private final BlockDeviceBackend via;
  private final boolean shared;
  private final String process;
  private final Env env;

  private volatile Optional<AttachmentStateRecord.ServiceEntry> service;
  private volatile Optional<Path> path = Optional.empty();
  private volatile String binding = "";
  private volatile AttachmentStateTracker.Snapshot state =
      new AttachmentStateTracker.Snapshot(AttachmentStatus.State.SERVING, "", "");
  private volatile Instant stateSince;

  /** Whether the attachment is recorded in this host's list of attachments. */
  @GuardedBy("this")
  private boolean listed;

  private List<String> checkedSwapTable = List.of();
  private List<Path> reportedSwap = List.of();

  /** The target size of the most recent resize that the kernel refused. */
  private long refusedSize;

  /**
   * Creates the state of a device that does not exist yet.
   *
   * @param service empty unless this process is the attach service
   */
  AttachedDevice(
      String array,
      BlockDeviceBackend via,
      boolean shared,
      Optional<AttachmentStateRecord.ServiceEntry> service,
      Env env) {
    this.array = array;
    this.via = via;
    this.shared = shared;
    this.service = service;
    this.process = service.isPresent() ? AttachmentStateRecord.NO_PROCESS : thisProcess();
    this.env = env;
    stateSince = env.wallClock().instant();
  }

  static String thisProcess() {
    return AttachmentStateRecord.processIdentity(ProcessHandle.current().pid());
  }

  /** Records a device that this process has just created. */
  synchronized void onCreated(Path device) throws IOException {
    binding = via.binding(device);
    path = Optional.of(device);
    listed = true;
    record().save();
    link(device);
  }

  /** Takes over the device that an earlier supervisor has recorded. */
  synchronized void onRecovered(AttachmentStateRecord recorded) {
    binding = recorded.binding();
    path = recorded.device();
    listed = true;
    try {
      if (path.isPresent() && !Files.isSymbolicLink(AttachmentStateRecord.link(array))) {
        link(path.get());
      }
    } catch (IOException e) {
      LOG.log(Level.WARNING, "{0}: cannot create the link to the device: {1}", array, e);
    }
  }

  private void link(Path device) throws IOException {
    Files.deleteIfExists(AttachmentStateRecord.link(array));
    Files.createSymbolicLink(AttachmentStateRecord.link(array), device);
  }

  /** Removes the link to a device that the kernel may give to another array. */
  void unlink() {
    try {
      Files.deleteIfExists(AttachmentStateRecord.link(array));
    } catch (IOException e) {
      LOG.log(Level.WARNING, "{0}: cannot remove the link to the device: {1}", array, e);
    }
  }

  /** Records that the device has been removed. Another array may get it from now on. */
  void onRemoved() {
    path = Optional.empty();
    save();
  }

  void onStateChanged(AttachmentStateTracker.Snapshot snapshot) {
    if (snapshot.state() != state.state()) {
      stateSince = env.wallClock().instant();
    }
    state = snapshot;
    save();
  }

  /** Stops updating the record. If it still exists, it shows that the attachment is dead. */
  synchronized void abandon() {
    service = Optional.empty();
    save();
    listed = false;
  }

  private synchronized void save() {
    try {
      // A forced detach deletes the record if this process does not respond.
      if (listed && AttachmentStateRecord.exists(array)) {
        record().save();
      }
    } catch (IOException e) {
      LOG.log(
          Level.WARNING,
          "{0}: cannot save the state of the attachment, so the output of attach --list may be out of date: {1}",
          array,
          e);
    }
  }

  /**
   * Deletes the attachment's files. The {@code detach} command treats their absence as confirmation
   * that no data was lost. After this call, state changes are no longer written to the state file.
   */
  synchronized void deleteFiles() throws IOException {
    listed = false;
    record().deleteFiles();
  }

  synchronized boolean isListed() {
    return listed;
  }

  /** Returns the device, or empty if it has not been created yet or has been removed. */
  Optional<Path> path() {
    return path;
  }

  boolean isServing() {
    return state.state().isServing();
  }

  /** Returns whether the device exists and no other program has disconnected it. */
  boolean isOwned() {
    return path.filter(device -> via.binding(device).equals(binding)).isPresent();
  }

  AttachmentStateRecord record() {
    AttachmentStateTracker.Snapshot now = state;
    return new AttachmentStateRecord(
        array,
        process,
        service,
        via,
        shared,
        path,
        binding,
        now.node(),
        now.reason(),
        now.state(),
        stateSince);
  }

  /**
   * Extends the device to the array's new size. The device never shrinks, because that would
   * silently truncate its file system. If the array has shrunk, the device keeps its size, and
   * requests beyond the array's new end fail with I/O errors.
   */
  void grow(long newBytes) {
    try {
      if (isOwned() && newBytes > BlockDeviceBackend.sizeBytes(path.orElseThrow())) {
        via.grow(AttachmentStateRecord.directory(array), path.orElseThrow(), newBytes);
        LOG.log(Level.INFO, "{0}: the device has grown to {1} bytes", array, newBytes);
      }
    } catch (IOException e) {
      if (newBytes != refusedSize) {
        refusedSize = newBytes;
        LOG.log(
            Level.WARNING,
            "{0}: cannot resize the device; detach and attach the array to use its new size: {1}",
            array,
            e.getMessage());
      }
    }
  }

  /** Logs a warning for each new swap area on the device. */
  void warnAboutSwap(List<String> swapTable) {
    if (swapTable.equals(checkedSwapTable) || path.isEmpty()) {
      return;
    }
    try {
      List<Path> swap = ActiveSwapDetector.swapAreasOn(swapTable, path.get());
      for (Path area : swap) {
        if (!reportedSwap.contains(area)) {
          LOG.log(
              Level.WARNING,
              "{0}: swap space on an array can deadlock this host, because serving the array needs"
                  + " memory; run swapoff {1}",
              array,
              ShellQuoter.quote(area.toString()));
        }
      }
      reportedSwap = swap;
      checkedSwapTable = swapTable;
    } catch (IOException e) {
      LOG.log(Level.DEBUG, "cannot check for swap space", e);
    }
  }
}
