package io.mirrorctl.core.block;

import com.google.common.base.Throwables;
import java.lang.foreign.AddressLayout;
import java.lang.foreign.Arena;
import java.lang.foreign.FunctionDescriptor;
import java.lang.foreign.Linker;
import java.lang.foreign.MemoryLayout;
import java.lang.foreign.MemoryLayout.PathElement;
import java.lang.foreign.MemorySegment;
import java.lang.foreign.ValueLayout;
import java.lang.invoke.MethodHandle;
import java.lang.invoke.VarHandle;
import java.lang.ref.Reference;
import java.nio.charset.Charset;
import java.nio.file.Path;

/**
 * Bindings to the C library's system calls for member I/O on 64-bit Linux (x86_64, aarch64).
 *
 * <p>Every method returns the call's result, or the negated errno. This class retries interrupted
 * calls, so callers never see EINTR. The calls block, and pin a virtual thread to its carrier.
 */
@SuppressWarnings("restricted") // This class exists to call native functions.
final class Libc {
  static final int O_RDONLY = 0;
  static final int O_RDWR = 2;
  static final int O_EXCL = 0x80;
  static final int O_CLOEXEC = 0x80000;
  static final int O_DIRECT = oDirect(System.getProperty("os.arch"));

  static final int FALLOC_KEEP_SIZE = 0x01;
  static final int FALLOC_PUNCH_HOLE = 0x02;
  static final int FALLOC_ZERO_RANGE = 0x10;

  static final int SEEK_END = 2;
  static final int SEEK_DATA = 3;
  static final int SEEK_HOLE = 4;

  static final int BLKROGET = 0x125e;
  static final int BLKSSZGET = 0x1268;
  static final int BLKDISCARD = 0x1277;
  static final int BLKPBSZGET = 0x127b;
  static final long BLKGETSIZE64 = 0x80081272L;

  static final short LOCK_READ = 0;
  static final short LOCK_WRITE = 1;
  static final short LOCK_NONE = 2;

  private static final int SYNC_FILE_RANGE_WAIT_BEFORE = 1;

  private static final int MADV_DONTNEED = 4;
  private static final int MFD_CLOEXEC = 0x1;
  private static final int RWF_DSYNC = 0x2;
  private static final int OFD_GETLK = 36;
  private static final int OFD_SETLK = 37;
  private static final int OFD_SETLKW = 38;
  private static final int F_SETSIG = 10;
  private static final int F_SETLEASE = 1024;
  private static final int SIGURG = 23;
  private static final int LOCK_EX = 2;
  private static final int AT_FDCWD = -100;
  private static final int AT_SYMLINK_NOFOLLOW = 0x100;
  private static final int AT_EMPTY_PATH = 0x1000;
  private static final int STATX_BASIC_AND_DIOALIGN = 0x227ff;

  private static final ValueLayout.OfInt INT = ValueLayout.JAVA_INT;
  private static final ValueLayout.OfLong LONG = ValueLayout.JAVA_LONG;
  private static final AddressLayout POINTER = ValueLayout.ADDRESS;

  private static final MemoryLayout CAPTURE = Linker.Option.captureStateLayout();
  private static final VarHandle ERRNO = CAPTURE.varHandle(PathElement.groupElement("errno"));

  private static final MethodHandle OPEN =
      variadic("open", 2, FunctionDescriptor.of(INT, POINTER, INT));
  private static final MethodHandle MEMFD_CREATE =
      downcall("memfd_create", FunctionDescriptor.of(INT, POINTER, INT));
  private static final MethodHandle CLOSE = downcall("close", FunctionDescriptor.of(INT, INT));
  private static final MethodHandle STATX =
      downcall("statx", FunctionDescriptor.of(INT, INT, POINTER, INT, INT, POINTER));
  private static final MethodHandle FSTATFS =
      downcall("fstatfs", FunctionDescriptor.of(INT, INT, POINTER));
  private static final MethodHandle PREAD =
      downcall("pread", FunctionDescriptor.of(LONG, INT, POINTER, LONG, LONG));
  private static final MethodHandle PWRITE =
      downcall("pwrite", FunctionDescriptor.of(LONG, INT, POINTER, LONG, LONG));
  private static final MethodHandle PWRITEV2 =
      downcall("pwritev2", FunctionDescriptor.of(LONG, INT, POINTER, INT, LONG, INT));
  private static final MethodHandle FDATASYNC =
      downcall("fdatasync", FunctionDescriptor.of(INT, INT));
  private static final MethodHandle FSYNC = downcall("fsync", FunctionDescriptor.of(INT, INT));
  private static final MethodHandle FLOCK = downcall("flock", FunctionDescriptor.of(INT, INT, INT));
  private static final MethodHandle FALLOCATE =
      downcall("fallocate", FunctionDescriptor.of(INT, INT, INT, LONG, LONG));
  private static final MethodHandle SYNC_FILE_RANGE =
      downcall("sync_file_range", FunctionDescriptor.of(INT, INT, LONG, LONG, INT));
  private static final MethodHandle FTRUNCATE =
      downcall("ftruncate", FunctionDescriptor.of(INT, INT, LONG));
  private static final MethodHandle LSEEK =
      downcall("lseek", FunctionDescriptor.of(LONG, INT, LONG, INT));
  private static final MethodHandle FCNTL =
      variadic("fcntl", 2, FunctionDescriptor.of(INT, INT, INT, POINTER));
  private static final MethodHandle GETPAGESIZE =
      downcall("getpagesize", FunctionDescriptor.of(INT));
  private static final MethodHandle MADVISE =
      downcall("madvise", FunctionDescriptor.of(INT, POINTER, LONG, INT));
  private static final MethodHandle IOCTL =
      variadic("ioctl", 2, FunctionDescriptor.of(INT, INT, LONG, POINTER));

  /** Per-thread memory for the captured errno and for the single iovec that pwritev2 requires. */
  private static final ThreadLocal<Scratch> SCRATCH = ThreadLocal.withInitial(Scratch::new);

  /** The page size: 4096 on x86_64, and up to 65536 elsewhere. */
  private static final long PAGE_BYTES = pageBytes();

  private static final class Scratch {
    private final MemorySegment captured;
    private final MemorySegment iovec;

    private Scratch() {
      Arena arena = Arena.ofAuto();
      captured = arena.allocate(CAPTURE);
      iovec = arena.allocate(16, 8);
    }

    /** Returns whether a signal interrupted the call before it had any effect. */
    private boolean shouldRetry(long result) {
      return result < 0 && Errno.EINTR.is(resultOrErrno(result));
    }

    private long resultOrErrno(long result) {
      return result >= 0 ? result : -(int) ERRNO.get(captured, 0L);
    }
  }

  private Libc() {}

  /** A single call of a native function, which stores its errno in the given segment. */
  private interface Call {
    int run(MemorySegment captured) throws Throwable;
  }

  /**
   * Runs a call, and retries it after EINTR. Calls on the I/O path use their own retry loops
   * instead of this method, to avoid allocating objects.
   */
  private static int retryOnEintr(String name, Call call) {
    try {
      Scratch scratch = SCRATCH.get();
      int result;
      do {
        result = call.run(scratch.captured);
      } while (scratch.shouldRetry(result));
      return (int) scratch.resultOrErrno(result);
    } catch (Throwable t) {
      throw callFailure(name, t);
    }
  }

  /** Opens a file; {@code flags} are O_ constants of this class. */
  static int open(Path path, int flags) {
    try (Arena arena = Arena.ofConfined()) {
      MemorySegment name = cString(arena, path);
      return retryOnEintr("open", errno -> (int) OPEN.invokeExact(errno, name, flags | O_CLOEXEC));
    }
  }

  /**
   * Opens an empty file that exists only in memory. The {@code name} is only a human-readable
   * label.
   */
  static int memfdCreate(String name) {
    try (Arena arena = Arena.ofConfined()) {
      MemorySegment text = arena.allocateFrom(name);
      return retryOnEintr(
          "memfd_create", errno -> (int) MEMFD_CREATE.invokeExact(errno, text, MFD_CLOEXEC));
    }
  }

  /** Closes the descriptor. The descriptor is released even if the call reports an error. */
  static int close(int fd) {
    try {
      Scratch scratch = SCRATCH.get();
      int result = (int) CLOSE.invokeExact(scratch.captured, fd);
      return (int) scratch.resultOrErrno(result);
    } catch (Throwable t) {
      throw callFailure("close", t);
    }
  }

  /** Fills {@code into}, a {@code struct statx}, with the status of a path. */
  static int statx(Path path, MemorySegment into) {
    return statx(AT_FDCWD, path, AT_EMPTY_PATH, into);
  }

  /** Stores the status of an open file in the given {@code struct statx}. */
  static int statx(int fd, MemorySegment into) {
    return statx(fd, Path.of(""), AT_EMPTY_PATH, into);
  }

  /** Stores the status of an entry of an open directory, without following a symbolic link. */
  static int statx(int directory, String entry, MemorySegment into) {
    return statx(directory, Path.of(entry), AT_SYMLINK_NOFOLLOW, into);
  }

  private static int statx(int fd, Path path, int flags, MemorySegment into) {
    try (Arena arena = Arena.ofConfined()) {
      MemorySegment name = cString(arena, path);
      int mask = STATX_BASIC_AND_DIOALIGN;
      return retryOnEintr(
          "statx", errno -> (int) STATX.invokeExact(errno, fd, name, flags, mask, into));
    }
  }

  /** Returns the magic number of the file system that contains the file. */
  static long fileSystemMagic(int fd) {
    return statfsField(fd, 0);
  }

  /** Returns the block size of the file system that contains the file. */
  static long fileSystemBlockBytes(int fd) {
    return statfsField(fd, 8);
  }

  private static long statfsField(int fd, int offset) {
    try (Arena arena = Arena.ofConfined()) {
      MemorySegment into = arena.allocate(256, 8);
      int result = retryOnEintr("fstatfs", errno -> (int) FSTATFS.invokeExact(errno, fd, into));
      return result == 0 ? into.get(LONG, offset) : result;
    }
  }

  /**
   * Returns and clears the writeback error that this open file has not reported yet, or returns 0.
   * The call does not block, because it waits for a range in which no file has data.
   */
  static int takeWritebackError(int fd) {
    return retryOnEintr(
        "sync_file_range",
        errno ->
            (int)
                SYNC_FILE_RANGE.invokeExact(
                    errno, fd, Long.MAX_VALUE - 1, 1L, SYNC_FILE_RANGE_WAIT_BEFORE));
  }

  /** Reads into native memory. Returns the number of bytes read, or 0 at the end of the file. */
  static long pread(int fd, MemorySegment into, long offset) {
    try {
      Scratch scratch = SCRATCH.get();
      long done;
      do {
        done = (long) PREAD.invokeExact(scratch.captured, fd, into, into.byteSize(), offset);
      } while (scratch.shouldRetry(done));
      return scratch.resultOrErrno(done);
    } catch (Throwable t) {
      throw callFailure("pread", t);
    }
  }

  /** Writes from native memory, and returns the number of bytes written. */
  static long pwrite(int fd, MemorySegment from, long offset) {
    try {
      Scratch scratch = SCRATCH.get();
      long done;
      do {
        done = (long) PWRITE.invokeExact(scratch.captured, fd, from, from.byteSize(), offset);
      } while (scratch.shouldRetry(done));
      return scratch.resultOrErrno(done);
    } catch (Throwable t) {
      throw callFailure("pwrite", t);
    }
  }

  /**
   * Writes from native memory with RWF_DSYNC, so that the data is durable when the call returns.
   */
  static long pwriteDurably(int fd, MemorySegment from, long offset) {
    try {
      Scratch scratch = SCRATCH.get();
      scratch.iovec.set(LONG, 0, from.address());
      scratch.iovec.set(LONG, 8, from.byteSize());
      long done;
      do {
        done =
            (long) PWRITEV2.invokeExact(scratch.captured, fd, scratch.iovec, 1, offset, RWF_DSYNC);
      } while (scratch.shouldRetry(done));
      return scratch.resultOrErrno(done);
    } catch (Throwable t) {
      throw callFailure("pwritev2", t);
    } finally {
      Reference.reachabilityFence(from); // The iovec holds only the segment's numeric address.
    }
  }

  static int fdatasync(int fd) {
    try {
      Scratch scratch = SCRATCH.get();
      int result;
      do {
        result = (int) FDATASYNC.invokeExact(scratch.captured, fd);
      } while (scratch.shouldRetry(result));
      return (int) scratch.resultOrErrno(result);
    } catch (Throwable t) {
      throw callFailure("fdatasync", t);
    }
  }

  static int fsync(int fd) {
    return retryOnEintr("fsync", errno -> (int) FSYNC.invokeExact(errno, fd));
  }

  /** Waits for an exclusive flock(2) lock, which lasts until the descriptor is closed. */
  static int flock(int fd) {
    return retryOnEintr("flock", errno -> (int) FLOCK.invokeExact(errno, fd, LOCK_EX));
  }

  /**
   * Takes a write lease, which lasts until the descriptor is closed. Fails with EAGAIN if the file
   * is open through any other descriptor.
   */
  static int takeWriteLease(int fd) {
    // Another open signals the lease holder. SIGIO would end this process, but SIGURG is ignored.
    int result = fcntl(fd, F_SETSIG, SIGURG);
    return result < 0 ? result : fcntl(fd, F_SETLEASE, LOCK_WRITE);
  }

  private static int fcntl(int fd, int command, int argument) {
    MemorySegment value = MemorySegment.ofAddress(argument);
    return retryOnEintr("fcntl", errno -> (int) FCNTL.invokeExact(errno, fd, command, value));
  }

  static int fallocate(int fd, int mode, long offset, long length) {
    try {
      Scratch scratch = SCRATCH.get();
      int result;
      do {
        result = (int) FALLOCATE.invokeExact(scratch.captured, fd, mode, offset, length);
      } while (scratch.shouldRetry(result));
      return (int) scratch.resultOrErrno(result);
    } catch (Throwable t) {
      throw callFailure("fallocate", t);
    }
  }

  /** Sets the size of a file. Any added range reads as zeroes. */
  static int truncate(int fd, long bytes) {
    return retryOnEintr("ftruncate", errno -> (int) FTRUNCATE.invokeExact(errno, fd, bytes));
  }

  /**
   * Calls lseek. The resulting file position has no effect, because all reads and writes use
   * explicit offsets.
   */
  static long lseek(int fd, long offset, int whence) {
    try {
      Scratch scratch = SCRATCH.get();
      long result = (long) LSEEK.invokeExact(scratch.captured, fd, offset, whence);
      return scratch.resultOrErrno(result);
    } catch (Throwable t) {
      throw callFailure("lseek", t);
    }
  }

  /**
   * Sets or removes an open file description (OFD) lock without waiting. Fails with EAGAIN on a
   * conflict.
   */
  static int setLock(int fd, short type, long start, long length) {
    return setLock(fd, OFD_SETLK, type, start, length);
  }

  /** Sets an open file description (OFD) lock, waiting until no other lock conflicts with it. */
  static int waitForLock(int fd, short type, long start, long length) {
    return setLock(fd, OFD_SETLKW, type, start, length);
  }

  private static int setLock(int fd, int command, short type, long start, long length) {
    try (Arena arena = Arena.ofConfined()) {
      MemorySegment lock = newFlock(arena, type, start, length);
      return retryOnEintr("fcntl", errno -> (int) FCNTL.invokeExact(errno, fd, command, lock));
    }
  }

  /**
   * Returns 1 if the given lock would conflict with a lock that another user of the file holds, and
   * 0 otherwise.
   */
  static int wouldConflict(int fd, short type, long start, long length) {
    try (Arena arena = Arena.ofConfined()) {
      MemorySegment lock = newFlock(arena, type, start, length);
      int result =
          retryOnEintr("fcntl", errno -> (int) FCNTL.invokeExact(errno, fd, OFD_GETLK, lock));
      if (result != 0) {
        return result;
      }
      return lock.get(ValueLayout.JAVA_SHORT, 0) == LOCK_NONE ? 0 : 1;
    }
  }

  /** Performs an ioctl that reads or fills {@code argument}. */
  static int ioctl(int fd, long request, MemorySegment argument) {
    return retryOnEintr("ioctl", errno -> (int) IOCTL.invokeExact(errno, fd, request, argument));
  }

  /**
   * Returns memory pages to the operating system. Only pages that lie entirely within the given
   * memory are released. The released pages stay mapped and read as zeroes. I/O that is still in
   * flight continues to use the old physical pages.
   */
  static int discardMemory(MemorySegment memory) {
    // Round to whole pages, because the kernel would otherwise also discard the rest of the last
    // page, which may be in use.
    long start = Math.ceilDiv(memory.address(), PAGE_BYTES) * PAGE_BYTES;
    long end = (memory.address() + memory.byteSize()) / PAGE_BYTES * PAGE_BYTES;
    if (start >= end) {
      return 0;
    }
    MemorySegment pages = memory.asSlice(start - memory.address(), end - start);
    try {
      Scratch scratch = SCRATCH.get();
      int result =
          (int) MADVISE.invokeExact(scratch.captured, pages, pages.byteSize(), MADV_DONTNEED);
      return (int) scratch.resultOrErrno(result);
    } catch (Throwable t) {
      throw callFailure("madvise", t);
    }
  }

  private static long pageBytes() {
    try {
      return (int) GETPAGESIZE.invokeExact(SCRATCH.get().captured);
    } catch (Throwable t) {
      throw callFailure("getpagesize", t);
    }
  }

  /**
   * Creates a {@code struct flock} for 64-bit Linux. The {@code l_whence} field is SEEK_SET. The
   * {@code l_pid} field must be 0.
   */
  private static MemorySegment newFlock(Arena arena, short type, long start, long length) {
    MemorySegment lock = arena.allocate(32, 8);
    lock.set(ValueLayout.JAVA_SHORT, 0, type);
    lock.set(LONG, 8, start);
    lock.set(LONG, 16, length);
    return lock;
  }

  private static MemorySegment cString(Arena arena, Path path) {
    byte[] bytes = path.toString().getBytes(FILE_NAME_CHARSET);
    MemorySegment string = arena.allocate(bytes.length + 1L);
    MemorySegment.copy(bytes, 0, string, ValueLayout.JAVA_BYTE, 0, bytes.length);
    return string;
  }

  /** The encoding that the JDK uses to convert paths to file names. */
  private static final Charset FILE_NAME_CHARSET =
      Charset.forName(System.getProperty("sun.jnu.encoding", "UTF-8"));

  private static MethodHandle downcall(String name, FunctionDescriptor descriptor) {
    return link(name, descriptor, Linker.Option.captureCallState("errno"));
  }

  /**
   * Links a variadic function that has the given number of fixed arguments, and captures its errno.
   */
  static MethodHandle variadic(String name, int fixed, FunctionDescriptor descriptor) {
    return link(
        name,
        descriptor,
        Linker.Option.captureCallState("errno"),
        Linker.Option.firstVariadicArg(fixed));
  }

  private static MethodHandle link(
      String name, FunctionDescriptor descriptor, Linker.Option... options) {
    Linker linker = Linker.nativeLinker();
    MemorySegment symbol =
        linker
            .defaultLookup()
            .find(name)
            .orElseThrow(() ->
                new UnsatisfiedLinkError(
                    "the C library has no " + name + "; glibc 2.28 or newer is needed"));
    return linker.downcallHandle(symbol, descriptor, options);
  }

  private static int oDirect(String architecture) {
    return switch (architecture) {
      case "amd64", "x86_64" -> 0x4000;
      case "aarch64" -> 0x10000;
      default ->
          throw new UnsatisfiedLinkError(
              "member I/O is supported only on Linux on x86_64 and aarch64, not on "
                  + architecture);
    };
  }

  /**
   * Converts an exception from a native call into an unchecked exception. A native call throws only
   * because of a bug, such as a wrong argument type or memory that has been freed.
   */
  static Error callFailure(String name, Throwable cause) {
    Throwables.throwIfUnchecked(cause);
    return new AssertionError("calling " + name, cause);
  }
}
