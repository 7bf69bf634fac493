package io.mirrorctl.core.block;

import java.io.Closeable;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.time.Duration;
import java.util.Optional;
import java.util.Queue;
import java.util.concurrent.ConcurrentLinkedQueue;
import java.util.concurrent.atomic.AtomicInteger;
import org.jspecify.annotations.Nullable;

/**
 * Reads a file that another process keeps open, with direct I/O, and gives up a read that takes too
 * long. Such a read occupies no thread, and does not delay the exit of this process. This needs
 * io_uring, and XFS, which does not wait for its metadata when it is asked not to.
 *
 * <p>Threading: thread-safe.
 */
public final class TimedFileReader implements Closeable {
  /** The length of the longest read. */
  public static final int MAX_BYTES = ReadRing.MAX_BYTES;

  /** The most reads in flight in this process, including those that were given up. */
  private static final int MAX_RINGS = 32;

  /** An update of the access time would wait for the file system's log. */
  private static final int O_NOATIME = 0x40000;

  private static final Queue<ReadRing> RINGS = new ConcurrentLinkedQueue<>();
  private static final AtomicInteger RINGS_LEFT = new AtomicInteger(MAX_RINGS);

  private final RefCountedDescriptor descriptor;

  private TimedFileReader(RefCountedDescriptor descriptor) {
    this.descriptor = descriptor;
  }

  /** Returns whether this process may use io_uring. */
  public static boolean isSupported() {
    return Support.AVAILABLE;
  }

  private static final class Support {
    static final boolean AVAILABLE = newRing().map(RINGS::add).isPresent();
  }

  /**
   * Opens a file, without a lock.
   *
   * @throws DeviceException if this process cannot open the path, or finds another file there, or
   *     if the file is not on XFS
   */
  public static TimedFileReader open(LocalFile file) throws IOException {
    String name = file.path().toString();
    checkIdentity(FileStatus.of(file.path()), file); // Opening a FIFO or a device could block.
    int fd = Libc.open(file.path(), Libc.O_RDONLY | Libc.O_DIRECT | O_NOATIME);
    if (fd < 0) {
      throw Errno.exception(fd, "opening " + name);
    }
    try {
      checkIdentity(FileStatus.of(fd, name), file);
      if (DeviceFileHandle.FileSystem.of(Libc.fileSystemMagic(fd))
          != DeviceFileHandle.FileSystem.XFS) {
        throw new DeviceException(IoFailure.NOT_SUPPORTED, name + " is not on XFS");
      }
      return new TimedFileReader(new RefCountedDescriptor(fd, name));
    } catch (DeviceException | RuntimeException | Error e) {
      Libc.close(fd);
      throw e;
    }
  }

  private static void checkIdentity(FileStatus found, LocalFile file) throws DeviceException {
    if (!found.isRegularFile()
        || found.fileSystem() != file.fileSystem()
        || found.inode() != file.inode()) {
      throw new DeviceException(IoFailure.GONE, file.path() + " leads to another file");
    }
  }

  /**
   * Tries to fill the remaining bytes of a buffer, without changing its position.
   *
   * @param timeout less than a second
   * @return false if the data was not read in time, for any reason; the buffer is then unchanged
   */
  public boolean tryRead(long offset, ByteBuffer into, Duration timeout) {
    int fd = into.remaining() <= MAX_BYTES ? descriptor.tryEnter() : -1;
    if (fd < 0) {
      return false;
    }
    ReadRing ring = null;
    try {
      ring = takeFreeRing();
      return ring != null && ring.read(fd, offset, into, timeout.toNanos());
    } catch (OutOfMemoryError noNewRing) {
      return false;
    } finally {
      if (ring != null) {
        RINGS.add(ring);
      }
      descriptor.leave();
    }
  }

  private static @Nullable ReadRing takeFreeRing() {
    for (int i = 0; i < MAX_RINGS; i++) {
      ReadRing ring = RINGS.poll();
      if (ring == null) {
        break;
      }
      if (ring.isFree()) {
        return ring;
      }
      RINGS.add(ring);
    }
    return newRing().orElse(null);
  }

  private static Optional<ReadRing> newRing() {
    return RINGS_LEFT.getAndUpdate(left -> Math.max(0, left - 1)) > 0
        ? ReadRing.create()
        : Optional.empty();
  }

  /** Closes the file when the calls of {@link #tryRead} have returned. */
  @Override
  public void close() throws IOException {
    descriptor.close();
  }
}
