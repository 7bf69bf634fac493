package io.mirrorctl.core.block;

import java.util.Optional;
import java.util.function.LongSupplier;

/**
 * A detector for a file that has been truncated while in use. A truncated file is treated as
 * permanently lost, because the next write would extend it again and the missing data would
 * read as zeroes.
 *
 * <p>Only files on local file systems are checked, because on other file systems each check would
 * query a server.
 *
 * <p>Threading: thread-safe.
 */
final class TruncationDetector {
  private final String name;
  private final boolean isChecked;
  private final boolean isDisk;
  private final LongSupplier expected;
  private volatile boolean truncated;

  /**
   * Creates a detector for an open file.
   *
   * @param expected supplies the file's minimum length in bytes
   */
  TruncationDetector(String name, OpenDeviceFile file, LongSupplier expected) {
    this.name = name;
    this.isChecked = file.status().isRegularFile() && file.local();
    this.isDisk = file.status().isBlockDevice();
    this.expected = expected;
  }

  /**
   * Returns whether the file still has its full length. Must be called before a write starts and
   * after a read completes.
   */
  boolean isIntact(int fd) {
    if (isChecked && !truncated && Libc.lseek(fd, 0, Libc.SEEK_END) < expected.getAsLong()) {
      truncated = true;
    }
    return !truncated;
  }

  /** Throws an exception if the file has been truncated. */
  void check(int fd) throws DeviceException {
    if (!isIntact(fd)) {
      throw failure();
    }
  }

  DeviceException failure() {
    return new DeviceException(IoFailure.GONE, truncationMessage());
  }

  private String truncationMessage() {
    return "%s was truncated while it was in use: it had %d bytes"
        .formatted(name, expected.getAsLong());
  }

  /**
   * Returns a human-readable description of any fault. A disk that was removed from the host has a
   * length of zero.
   */
  Optional<String> trouble(int fd) {
    if (isDisk) {
      return Libc.lseek(fd, 0, Libc.SEEK_END) == 0
          ? Optional.of(name + DeviceException.UNPLUGGED)
          : Optional.empty();
    }
    return isIntact(fd) ? Optional.empty() : Optional.of(truncationMessage());
  }
}
