package io.mirrorctl.core.block;

import java.io.IOException;
import java.lang.foreign.Arena;
import java.lang.foreign.FunctionDescriptor;
import java.lang.foreign.Linker;
import java.lang.foreign.MemorySegment;
import java.lang.foreign.ValueLayout;
import java.lang.invoke.MethodHandle;
import java.nio.file.Files;
import java.nio.file.Path;

/** Confirms that what this process has written to standard output is stored. */
public final class StandardOutputSync {
  private static final int STANDARD_OUTPUT = 1;
  private static final int F_DUPFD_CLOEXEC = 1030;
  private static final MethodHandle FCNTL =
      Libc.variadic(
          "fcntl",
          2,
          FunctionDescriptor.of(
              ValueLayout.JAVA_INT,
              ValueLayout.JAVA_INT,
              ValueLayout.JAVA_INT,
              ValueLayout.JAVA_INT));

  private StandardOutputSync() {}

  /** Flushes a file or a device. Does nothing for a destination without a flush, such as a pipe. */
  public static void sync() throws IOException {
    fsync(STANDARD_OUTPUT, "flushing");
    // Some network file systems and tape drives store data only when a descriptor is closed.
    int closed = Libc.close(duplicate());
    if (closed < 0) {
      throw Errno.exception(closed, "closing");
    }
    Path link = Path.of("/proc/self/fd/" + STANDARD_OUTPUT);
    if (Files.isRegularFile(link)) {
      // The shell may just have created the file, even in a directory that this user cannot open.
      int directory = Libc.open(Files.readSymbolicLink(link).resolveSibling("."), Libc.O_RDONLY);
      if (directory >= 0) {
        try {
          fsync(directory, "flushing its directory");
        } finally {
          Libc.close(directory);
        }
      }
    }
  }

  private static void fsync(int fd, String action) throws DeviceException {
    int result = Libc.fsync(fd);
    if (result < 0 && !Errno.EINVAL.is(result)) {
      throw Errno.exception(result, action);
    }
  }

  private static int duplicate() {
    try (Arena arena = Arena.ofConfined()) {
      MemorySegment errno = arena.allocate(Linker.Option.captureStateLayout());
      return (int) FCNTL.invokeExact(errno, STANDARD_OUTPUT, F_DUPFD_CLOEXEC, 0);
    } catch (Throwable t) {
      throw Libc.callFailure("fcntl", t);
    }
  }
}
