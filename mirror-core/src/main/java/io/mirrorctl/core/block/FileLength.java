package io.mirrorctl.core.block;

import java.util.Optional;
import java.util.function.LongSupplier;

/**
 * Whether a file still has all that it had. One that was cut off is lost for good: the next write
 * would make it longer again, and what is gone would be read as zeroes.
 *
 * <p>Only files of file systems that this host alone serves are asked: elsewhere the question goes
 * to a server. Threading: any thread.
 */
final class FileLength {
  private final String name;
  private final boolean isAsked;
  private final boolean isDisk;
  private final LongSupplier expected;
  private volatile boolean cut;

  /**
   * @param expected the length that it has at least, in bytes
   */
  FileLength(String name, OpenFile file, LongSupplier expected) {
    this.name = name;
    this.isAsked = file.status().isRegularFile() && file.local();
    this.isDisk = file.status().isBlockDevice();
    this.expected = expected;
  }

  /** To be asked before a write begins, and after a read is done. */
  boolean isWhole(int fd) {
    if (isAsked && !cut && Libc.lseek(fd, 0, Libc.SEEK_END) < expected.getAsLong()) {
      cut = true;
    }
    return !cut;
  }

  /** The same as an error. */
  void check(int fd) throws DeviceException {
    if (!isWhole(fd)) {
      throw failure();
    }
  }

  DeviceException failure() {
    return new DeviceException(IoFailure.GONE, cutOff());
  }

  private String cutOff() {
    return "%s was cut off while it was in use: it had %d bytes"
        .formatted(name, expected.getAsLong());
  }

  /** What is wrong, for people; a disk that was removed from the host has no length any more. */
  Optional<String> trouble(int fd) {
    if (isDisk) {
      return Libc.lseek(fd, 0, Libc.SEEK_END) == 0
          ? Optional.of(name + DeviceException.UNPLUGGED)
          : Optional.empty();
    }
    return isWhole(fd) ? Optional.empty() : Optional.of(cutOff());
  }
}
