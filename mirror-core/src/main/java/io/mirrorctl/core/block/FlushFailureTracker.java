package io.mirrorctl.core.block;

import com.google.errorprone.annotations.concurrent.GuardedBy;
import java.nio.file.Path;
import org.jspecify.annotations.Nullable;

/**
 * The record of whether the page cache may have lost a write to an open file. After such a loss, no
 * flush or durable write may succeed. Direct I/O is affected too, because local file systems pass
 * some of it through the page cache, such as a write to part of a shared block.
 *
 * <p>Linux reports a lost write only once for each open file, to the flush or durable write that
 * finishes first. Concurrent requests succeed. Instead of serializing them, this class opens the
 * file a second time, and thus receives its own report.
 *
 * <p>Threading: thread-safe. The caller must keep the file open.
 */
final class FlushFailureTracker {
  private static final int NO_DESCRIPTOR = -1;

  private final String name;
  private final boolean mayUsePageCache;
  private final int errorDescriptor;

  @GuardedBy("this")
  private @Nullable DeviceException firstFailure;

  FlushFailureTracker(String name, DeviceFileHandle file, boolean readOnly) throws DeviceException {
    boolean isLocalFile = file.local() && file.status().isRegularFile();
    this.name = name;
    this.mayUsePageCache = !file.direct() || isLocalFile;
    this.errorDescriptor =
        isLocalFile && file.direct() && !readOnly ? reopen(name, file) : NO_DESCRIPTOR;
  }

  private static int reopen(String name, DeviceFileHandle file) throws DeviceException {
    int fd = Libc.open(Path.of("/proc/self/fd/" + file.descriptor()), Libc.O_RDONLY);
    if (fd < 0) {
      throw Errno.exception(fd, "opening %s through /proc/self/fd".formatted(name));
    }
    return fd;
  }

  /** Records that a flush has failed. */
  synchronized void onFailure(DeviceException failure) {
    if (mayUsePageCache && firstFailure == null) {
      firstFailure = failure;
    }
  }

  /**
   * Throws an exception if a write may have been lost. Call this method after the kernel has
   * completed a flush or a durable write. It never waits for I/O.
   */
  synchronized void check() throws DeviceException {
    if (firstFailure == null && errorDescriptor != NO_DESCRIPTOR) {
      int result = Libc.takeWritebackError(errorDescriptor);
      // A sandbox may refuse the call.
      if (result < 0 && !Errno.ENOSYS.is(result) && !Errno.EPERM.is(result)) {
        firstFailure = Errno.exception(result, "writeback of " + name);
      }
    }
    if (firstFailure != null) {
      throw new DeviceException(
          // Callers treat a lack of space as harmless and temporary, which a lost write is not.
          firstFailure.failure() == IoFailure.NO_SPACE ? IoFailure.OTHER : firstFailure.failure(),
          "an earlier flush of %s failed, and it is not known which writes were lost; restart the disk server or the node that has it open"
              .formatted(name),
          firstFailure);
    }
  }

  /**
   * Returns the outcome of a transfer that the kernel has reported as durable; see {@link #check}.
   */
  Transfer.Outcome confirmDurable() {
    try {
      check();
      return Transfer.Outcome.DONE;
    } catch (DeviceException e) {
      return new Transfer.Failed(e);
    }
  }

  /** Closes the second descriptor. Call this method once, when no request is in flight. */
  void close() {
    if (errorDescriptor != NO_DESCRIPTOR) {
      Libc.close(errorDescriptor);
    }
  }
}
