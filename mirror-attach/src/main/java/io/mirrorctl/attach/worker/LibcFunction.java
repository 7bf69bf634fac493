package io.mirrorctl.attach.worker;

import com.google.errorprone.annotations.CanIgnoreReturnValue;
import java.io.IOException;
import java.lang.foreign.Arena;
import java.lang.foreign.FunctionDescriptor;
import java.lang.foreign.Linker;
import java.lang.foreign.MemorySegment;
import java.lang.foreign.ValueLayout;
import java.lang.invoke.MethodHandle;
import java.nio.ByteBuffer;
import java.nio.ByteOrder;
import java.util.Locale;

/**
 * The C functions that are needed to attach an array but are not available through the JDK. These
 * calls require 64-bit Linux.
 */
@SuppressWarnings({"restricted", "ImmutableEnumChecker"})
enum LibcFunction {
  ACCEPT4,
  BIND,
  CLOSE,
  CONNECT,
  EVENTFD,
  FCNTL,
  FLOCK,
  GETPAGESIZE,
  IOCTL,
  LISTEN,
  MADVISE,
  MEMFD_CREATE,
  MLOCK,
  MOUNT,
  MUNLOCK,
  OPEN,
  PIPE2,
  POLL,
  READ,
  READV,
  RECVMMSG,
  RECVMSG,
  SENDMMSG,
  SENDMSG,
  SETSOCKOPT,
  SHUTDOWN,
  SIGNAL,
  SOCKET,
  SOCKETPAIR,
  SPLICE,
  VMSPLICE,
  WRITE,
  WRITEV;

  static final int ENOENT = 2;
  static final int EINTR = 4;
  static final int EIO = 5;
  static final int EAGAIN = 11;
  static final int ENODEV = 19;
  static final int EPIPE = 32;
  static final int ENOSYS = 38;
  static final int EOPNOTSUPP = 95;
  static final int ECONNRESET = 104;

  private static final ValueLayout WORD = ValueLayout.JAVA_LONG;

  /**
   * The method handle through which every C function is called. A single signature fits all of
   * these functions, because their arguments are all passed in registers.
   */
  private static final MethodHandle CALL =
      Linker.nativeLinker()
          .downcallHandle(
              FunctionDescriptor.of(ValueLayout.JAVA_INT, WORD, WORD, WORD, WORD, WORD, WORD),
              Linker.Option.captureCallState("errno"));

  private static final ThreadLocal<MemorySegment> ERRNO =
      ThreadLocal.withInitial(() -> Arena.ofAuto().allocate(Linker.Option.captureStateLayout()));

  private final MemorySegment function =
      Linker.nativeLinker().defaultLookup().findOrThrow(name().toLowerCase(Locale.ROOT));

  /** Calls a function with up to three arguments, and returns its result or the negated errno. */
  int call(long a, long b, long c) {
    return call(a, b, c, 0, 0);
  }

  /** Calls a function with up to five arguments, and returns its result or the negated errno. */
  int call(long a, long b, long c, long d, long e) {
    return call(a, b, c, d, e, 0);
  }

  /** Calls a function with six arguments, and returns its result or the negated errno. */
  int call(long a, long b, long c, long d, long e, long f) {
    MemorySegment errno = ERRNO.get();
    try {
      int result;
      do {
        result = (int) CALL.invokeExact(function, errno, a, b, c, d, e, f);
        if (result == -1) {
          result = -errno.get(ValueLayout.JAVA_INT, 0);
        }
      } while (result == -EINTR && this != CLOSE);
      return result;
    } catch (Throwable t) {
      throw new AssertionError("calling " + this, t);
    }
  }

  @CanIgnoreReturnValue
  static int check(String action, int result) throws IOException {
    if (result < 0) {
      throw new IOException("%s failed with errno %d".formatted(action, -result));
    }
    return result;
  }

  /** Allocates a zeroed C structure. */
  static ByteBuffer struct(int bytes) {
    return ByteBuffer.allocateDirect(bytes).order(ByteOrder.nativeOrder());
  }

  static long address(ByteBuffer direct) {
    return MemorySegment.ofBuffer(direct).address();
  }
}
