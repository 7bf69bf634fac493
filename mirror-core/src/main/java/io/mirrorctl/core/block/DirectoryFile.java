package io.mirrorctl.core.block;

import io.mirrorctl.core.env.Env;
import java.io.Closeable;
import java.io.IOException;
import java.io.InterruptedIOException;
import java.lang.foreign.Arena;
import java.lang.foreign.MemorySegment;
import java.lang.foreign.ValueLayout;
import java.nio.file.Path;
import java.time.Duration;

/**
 * A regular file of an {@link OpenDirectory}, opened in order to enlarge, fill, rename or remove
 * it.
 *
 * <p>Threading: one thread at a time.
 */
public final class DirectoryFile implements Closeable {
  /**
   * A closed file stays open for a moment after Linux AIO, and in a child that is being started.
   */
  private static final int LEASE_ATTEMPTS = 20;

  private static final Duration LEASE_RETRY_DELAY = Duration.ofMillis(10);

  private static final long FICLONERANGE = 0x4020940dL;

  private final int descriptor;
  private final String name;

  DirectoryFile(int descriptor, String name) {
    this.descriptor = descriptor;
    this.name = name;
  }

  static DirectoryFile open(Path path, String name) throws DeviceException {
    int fd = Libc.open(path, Libc.O_RDWR);
    if (fd < 0) {
      throw Errno.exception(fd, "opening " + name);
    }
    return new DirectoryFile(fd, name);
  }

  /** Allocates storage for a range without changing the file's size or data. */
  public void allocate(long offset, long length) throws DeviceException {
    if (length > 0) {
      int result = Libc.fallocate(descriptor, Libc.FALLOC_KEEP_SIZE, offset, length);
      if (!Errno.EOPNOTSUPP.is(result)) {
        check(result, "allocating %d bytes at offset %d of".formatted(length, offset));
      }
    }
  }

  /**
   * Enlarges the file to the given size, unless it is larger. The caller must exclude other changes
   * of the size. If the file has exactly this size, storage beyond its end is released.
   */
  public void growTo(long bytes) throws DeviceException {
    if (FileStatus.of(descriptor, name).sizeBytes() <= bytes) {
      check(Libc.truncate(descriptor, bytes), "setting a size of %d bytes for".formatted(bytes));
    }
  }

  /** Empties the file. Unlike its removal, this releases the storage before the call returns. */
  public void clear() throws DeviceException {
    check(Libc.truncate(descriptor, 0), "emptying");
  }

  void cloneFrom(int source, long sourceOffset, long offset, long length) throws DeviceException {
    try (Arena arena = Arena.ofConfined()) {
      MemorySegment range =
          arena.allocateFrom(ValueLayout.JAVA_LONG, source, sourceOffset, length, offset);
      check(
          Libc.ioctl(descriptor, FICLONERANGE, range),
          "cloning %d bytes to offset %d of".formatted(length, offset));
    }
  }

  /** Makes the file's size and allocation durable. */
  public void flush() throws DeviceException {
    check(Libc.fsync(descriptor), "fsync of");
  }

  /**
   * Keeps all devices from opening the file for writing until this object is closed.
   *
   * @throws DeviceException of kind {@link IoFailure#BUSY} if a device has it open for writing
   */
  public void excludeWriters() throws DeviceException {
    FileLocks.acquire(
        descriptor, FileStatus.of(descriptor, name), name, new DeviceAccess.Exclusive());
  }

  /**
   * Acts like {@link #excludeWriters}, but also fails if any program has the file open in any way.
   * Where the kernel grants no file leases, only writing devices are detected.
   */
  public void excludeAll(Env env) throws IOException {
    excludeWriters();
    for (int attempt = 1; Errno.EAGAIN.is(Libc.takeWriteLease(descriptor)); attempt++) {
      if (attempt == LEASE_ATTEMPTS) {
        throw new DeviceException(
                IoFailure.BUSY,
                "%s is open; `fuser -v %s` or `losetup -j %2$s` shows its user"
                    .formatted(name, ShellQuoter.quote(name)))
            .selfExplanatory();
      }
      try {
        env.sleep(LEASE_RETRY_DELAY);
      } catch (InterruptedException e) {
        Thread.currentThread().interrupt();
        throw new InterruptedIOException("interrupted while waiting for the users of " + name);
      }
    }
  }

  private void check(int result, String operation) throws DeviceException {
    if (result < 0) {
      throw Errno.exception(result, operation + " " + name);
    }
  }

  @Override
  public void close() {
    Libc.close(descriptor);
  }
}
