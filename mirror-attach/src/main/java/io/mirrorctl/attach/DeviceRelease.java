package io.mirrorctl.attach;

import io.mirrorctl.core.block.MountPoint;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.node.answer.CommandException;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;
import java.util.Optional;
import java.util.function.Consumer;

/**
 * The steps that free an attached device of its users, for a caller that decides itself what to do
 * about a busy file system. Each step does nothing if the array is not attached.
 *
 * @param notes receives a message for each file system that is thawed, and each killed writer
 */
public record DeviceRelease(String array, Consumer<String> notes, Env env) {
  /**
   * Thaws the mounted file systems of the device and of those stacked on it, and cancels the
   * device's trims, so that systemd can unmount them.
   */
  public void thaw() throws IOException {
    Optional<Path> device = device();
    if (device.isPresent()) {
      new DeviceUnmounter(array, device.get(), notes).thawMounted();
      stack().thaw(notes);
      // The services still have to stop in time, so only the unmount waits for a long sync.
      FileSystemTrimmer.cancel(BlockDeviceBackend.mounts(device.get()), () -> false, env);
    }
  }

  /**
   * Unmounts all file systems on the device.
   *
   * @throws CommandException if one is in use; the message names the processes that can be found
   */
  public void unmount() throws IOException {
    Optional<AttachmentStateRecord> attached = AttachmentStateRecord.find(array);
    if (attached.isPresent()) {
      try {
        attached.get().unmount(notes, env);
      } catch (CommandException e) {
        List<String> users = users().stream().map(OpenFileProcessFinder::describe).toList();
        List<DeviceStack.Layer> layers = stack().layers();
        if (!layers.isEmpty()) {
          throw new CommandException(
              e.code(),
              "%s: the device is held by /dev/mapper/%s%s; close that first"
                  .formatted(
                      array,
                      layers.getFirst().name(),
                      users.isEmpty() ? "" : ", which is in use by " + String.join(", ", users)),
              e);
        }
        throw users.size() < 2
            ? e
            : new CommandException(
                e.code(),
                "%s: the array is in use by %s; stop them first"
                    .formatted(array, String.join(", ", users)),
                e);
      }
    }
  }

  /**
   * Kills the processes that have the device, or a file on it, open. A process that merely has the
   * mount in its namespace is spared, because every sandboxed service does. The stacked devices
   * that are then unused are removed.
   */
  public void killUsers() throws IOException {
    users().forEach(ProcessHandle::destroyForcibly);
    stack().close(notes);
  }

  /**
   * Kills the processes that have the device itself open for writing. Readers, such as udev, and
   * the processes of mirrorctl are spared.
   */
  public void killWriters() throws IOException {
    Optional<AttachmentStateRecord> attached = AttachmentStateRecord.find(array);
    if (attached.isPresent()) {
      killWriters(attached.get(), notes);
    }
  }

  static void killWriters(AttachmentStateRecord attached, Consumer<String> notes)
      throws IOException {
    if (attached.device().isEmpty()) {
      return;
    }
    List<ProcessHandle> writers =
        OpenFileProcessFinder.findForeignWriters(
            BlockDeviceBackend.withPartitions(attached.device().get()));
    // This check follows the search, during which the kernel may have reused the device.
    if (attached.withoutLostDevice().device().isPresent()) {
      for (ProcessHandle writer : writers) {
        if (writer.destroyForcibly()) {
          notes.accept("killed process " + writer.pid() + ", which had the device open");
        }
      }
    }
  }

  /** Returns the devices that are stacked on the device now. */
  public DeviceStack stack() throws IOException {
    Optional<Path> device = device();
    return device.isPresent() ? DeviceStack.on(device.get()) : new DeviceStack(List.of());
  }

  /** Returns whether the kernel has requests for the device in progress. */
  public boolean hasRequests() throws IOException {
    Optional<Path> device = device();
    return device.isPresent()
        && !Files.readString(BlockDeviceBackend.sysfsPath(device.get(), "inflight"))
            .matches("[0\\s]*");
  }

  private List<ProcessHandle> users() throws IOException {
    List<Path> devices = new ArrayList<>(stack().devices());
    device().ifPresent(devices::add);
    return usersOf(devices);
  }

  static List<ProcessHandle> usersOf(List<Path> devices) throws IOException {
    List<ProcessHandle> users = new ArrayList<>();
    for (Path device : devices) {
      users.addAll(OpenFileProcessFinder.findUsers(BlockDeviceBackend.withPartitions(device)));
      for (MountPoint mount : BlockDeviceBackend.mounts(device)) {
        // At a path that another file system hides, the search would find the users of that one.
        if (mount.obstacles(MountPoint.all()).stream()
            .noneMatch(other -> mount.path().startsWith(other.path()))) {
          OpenFileProcessFinder.usersOfMount(mount.path()).forEach(users::add);
        }
      }
    }
    return users.stream()
        .filter(user -> user.pid() != 1 && !user.equals(ProcessHandle.current()))
        .distinct()
        .toList();
  }

  /** Makes the device's cached data durable. */
  public void sync() throws IOException {
    Optional<AttachmentStateRecord> attached = AttachmentStateRecord.find(array);
    if (attached.isPresent()) {
      stack().sync();
      attached.get().sync();
    }
  }

  private Optional<Path> device() throws IOException {
    return AttachmentStateRecord.find(array).flatMap(AttachmentStateRecord::device);
  }
}
