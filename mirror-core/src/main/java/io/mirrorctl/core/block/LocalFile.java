package io.mirrorctl.core.block;

import java.nio.file.Path;
import java.util.Optional;

/**
 * The identity of an open regular file, by which another process of this host can open it too. The
 * numbers are unique only while some process keeps the file open.
 *
 * @param path the absolute path at which the file was opened
 * @param fileSystem the device number of the file's file system
 */
public record LocalFile(Path path, long fileSystem, long inode) {

  /** A device whose reads may return the bytes of one file, unchanged and at the same offsets. */
  public interface Source {
    /** Returns that file, if there is one. This method does not block. */
    Optional<LocalFile> localFile();
  }

  /** Returns the file that supplies the data of a device, if the device names one. */
  public static Optional<LocalFile> of(BlockDevice device) {
    return switch (device) {
      case Source source -> source.localFile();
      case FileDevice file when file.direct() && file.status().isRegularFile() ->
          Optional.of(
              new LocalFile(
                  Path.of(file.name()).toAbsolutePath(),
                  file.status().fileSystem(),
                  file.status().inode()));
      default -> Optional.empty();
    };
  }
}
