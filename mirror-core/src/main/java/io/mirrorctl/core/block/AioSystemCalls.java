package io.mirrorctl.core.block;

import java.lang.foreign.Arena;
import java.lang.foreign.FunctionDescriptor;
import java.lang.foreign.Linker;
import java.lang.foreign.MemoryLayout;
import java.lang.foreign.MemoryLayout.PathElement;
import java.lang.foreign.MemorySegment;
import java.lang.foreign.ValueLayout;
import java.lang.invoke.MethodHandle;
import java.lang.invoke.VarHandle;

/**
 * A helper that makes the system calls of Linux AIO and io_uring on x86_64 and aarch64. The C
 * library has no wrappers for these calls.
 *
 * <p>Threading: an instance is used by one thread at a time, because it holds the memory for errno.
 */
final class AioSystemCalls {
  static final int IO_SETUP = number(206, 0);
  static final int IO_DESTROY = number(207, 1);
  static final int IO_GETEVENTS = number(208, 4);
  static final int IO_SUBMIT = number(209, 2);
  static final int MMAP = number(9, 222);

  private static final ValueLayout.OfLong LONG = ValueLayout.JAVA_LONG;

  private static final MemoryLayout CAPTURE = Linker.Option.captureStateLayout();
  private static final VarHandle ERRNO = CAPTURE.varHandle(PathElement.groupElement("errno"));

  private static final MethodHandle SYSCALL =
      Libc.variadic(
          "syscall", 1, FunctionDescriptor.of(LONG, LONG, LONG, LONG, LONG, LONG, LONG, LONG));
  private final MemorySegment captured = Arena.ofAuto().allocate(CAPTURE);

  private static int number(int x86, int aarch64) {
    return System.getProperty("os.arch").equals("aarch64") ? aarch64 : x86;
  }

  /** Returns the call's result, or the negated errno. The caller must handle EINTR. */
  long call(int number, long a, long b, long c, long d, long e, long f) {
    try {
      long result = (long) SYSCALL.invokeExact(captured, (long) number, a, b, c, d, e, f);
      return resultOrErrno(result);
    } catch (Throwable t) {
      throw Libc.callFailure("syscall", t);
    }
  }

  /** Makes a system call that has at most three arguments. */
  long call(int number, long a, long b, long c) {
    return call(number, a, b, c, 0, 0, 0);
  }

  private long resultOrErrno(long result) {
    return result == -1 ? -(int) ERRNO.get(captured, 0L) : result;
  }
}
