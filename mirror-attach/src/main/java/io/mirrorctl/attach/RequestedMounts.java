package io.mirrorctl.attach;

import static java.nio.charset.StandardCharsets.UTF_8;

import io.mirrorctl.core.block.MountPoint;
import io.mirrorctl.core.block.SizeLimitedFileIo;
import io.mirrorctl.nbd.failover.FailoverCodec;
import java.io.IOException;
import java.lang.System.Logger.Level;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;
import java.util.Optional;

/**
 * The options with which this program was asked to mount an attachment. The mount table cannot tell
 * them from what the kernel has derived from the data. The file is optional: without it, a rollback
 * relies on the mount table.
 */
record RequestedMounts(Path file) {
  static final String FILE = "mounts";

  private static final System.Logger LOG = System.getLogger(RequestedMounts.class.getName());

  /**
   * A request. Its components are the keys of the stored form.
   *
   * @param type the type of file system for which the options were given
   * @param appearance describes the resulting mount, so that a later change by hand is noticed
   */
  record Entry(String directory, String type, String options, String appearance) {}

  record Stored(List<Entry> mounts) {}

  static RequestedMounts of(String array) {
    return new RequestedMounts(AttachmentStateRecord.directory(array).resolve(FILE));
  }

  /** Records the request that has just mounted a device at a directory. */
  void remember(Path device, Path directory, String type, String options) {
    try {
      List<Entry> entries = new ArrayList<>(read());
      entries.removeIf(entry -> entry.directory().equals(directory.toString()));
      BlockDeviceBackend.mounts(device).stream()
          .filter(mount -> mount.path().equals(directory))
          .findFirst()
          .map(mount -> new Entry(directory.toString(), type, options, appearanceOf(mount)))
          .ifPresent(entries::add);
      SizeLimitedFileIo.replace(file, FailoverCodec.encode(new Stored(entries)).getBytes(UTF_8));
    } catch (IOException e) {
      LOG.log(Level.WARNING, "cannot record the options of {0}: {1}", directory, e.getMessage());
    }
  }

  /** Returns the request for a mount, unless someone has replaced or changed the mount since. */
  Optional<Entry> find(MountPoint mount) {
    return read().stream()
        .filter(entry -> entry.directory().equals(mount.path().toString()))
        .filter(entry -> entry.appearance().equals(appearanceOf(mount)))
        .findFirst();
  }

  /** The result survives an error of the file system, and the renaming of a subvolume. */
  private static String appearanceOf(MountPoint mount) {
    return String.join(
        " ", mount.type(), MountOptions.settingsOf(mount), MountOptions.subvolumeIdOf(mount));
  }

  private List<Entry> read() {
    try {
      return FailoverCodec.decode(Files.readString(file), Stored.class).mounts();
    } catch (IOException _) {
      return List.of();
    }
  }
}
