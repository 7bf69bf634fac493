package io.mirrorctl.node.daemon.disks;

import com.google.common.collect.ImmutableList;
import com.google.common.io.Closer;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.DeviceAccess;
import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.format.content.ExistingDataDetector;
import io.mirrorctl.node.answer.CommandException;
import io.mirrorctl.node.answer.ExitCode;
import java.io.Closeable;
import java.io.IOException;
import java.util.List;

/**
 * A set of disks that are opened together: either all of the disks are open or none is.
 *
 * @param devices the devices, in the order of their names
 */
public record OpenDiskSet(ImmutableList<BlockDevice> devices) implements Closeable {

  /** Opens a disk by its name. */
  @FunctionalInterface
  public interface Opener {
    BlockDevice open(String disk) throws IOException;
  }

  /**
   * Opens the disks.
   *
   * @param opener opens each disk
   * @param disks the names as {@link DiskOpener#canonicalName} returns them
   */
  public static OpenDiskSet open(DiskOpener opener, List<String> disks, DeviceAccess access)
      throws IOException {
    return open(disks, disk -> opener.open(disk, access));
  }

  public static OpenDiskSet open(List<String> disks, Opener opener) throws IOException {
    var devices = ImmutableList.<BlockDevice>builder();
    try {
      for (String disk : disks) {
        devices.add(opener.open(disk));
      }
      return new OpenDiskSet(devices.build());
    } catch (IOException | RuntimeException e) {
      try (var _ = new OpenDiskSet(devices.build())) {
        throw e;
      }
    }
  }

  /**
   * Opens disks exclusively so that they can be overwritten. To protect existing data, this method
   * refuses a disk that is in use.
   */
  public static OpenDiskSet openForOverwrite(DiskOpener opener, List<String> disks)
      throws IOException {
    return open(disks, disk -> openForOverwrite(opener, disk));
  }

  private static BlockDevice openForOverwrite(DiskOpener opener, String disk) throws IOException {
    try {
      return opener.open(disk, new DeviceAccess.Exclusive());
    } catch (DeviceException e) {
      if (e.failure() != IoFailure.BUSY) {
        throw e;
      }
      throw inUse(opener, disk, e);
    } catch (CommandException e) {
      throw e.code() == ExitCode.PROTECTED ? inUse(opener, disk, e) : e;
    }
  }

  /** Adds the disk's array to a refusal, which names only the process or node that uses it. */
  private static CommandException inUse(DiskOpener opener, String disk, IOException refusal) {
    String array =
        opener
            .readSuperblock(disk)
            .map(found -> "%s is %s. ".formatted(disk, ExistingDataDetector.describe(found)))
            .orElse("");
    return new CommandException(ExitCode.PROTECTED, array + refusal.getMessage(), refusal);
  }

  /**
   * Closes a disk after a failure. A failure to close is added to the original failure as a
   * suppressed exception.
   */
  public static void closeAfterFailure(Closeable device, Throwable failure) {
    try {
      device.close();
    } catch (IOException closeFailure) {
      failure.addSuppressed(closeFailure);
    }
  }

  /** Returns the disk with the given name, which must be in this set. */
  public BlockDevice named(String disk) {
    return devices.stream().filter(d -> d.name().equals(disk)).findFirst().orElseThrow();
  }

  @Override
  public void close() throws IOException {
    try (var closer = Closer.create()) {
      devices.forEach(closer::register);
    }
  }
}
