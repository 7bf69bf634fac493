package io.mirrorctl.core.block;

import com.google.common.base.Splitter;
import java.lang.foreign.Arena;
import java.lang.foreign.MemorySegment;
import java.lang.foreign.ValueLayout;
import java.util.Arrays;
import java.util.Map;

/**
 * Runs a program with Linux AIO system calls denied, as the seccomp profile of a container may do.
 * The first argument specifies the failures, as in {@code io_setup=EPERM,io_submit=EPERM}. The
 * program's main class and arguments follow.
 */
public final class RefusedCalls {
  private static final boolean ARM = System.getProperty("os.arch").equals("aarch64");
  private static final int PRCTL = ARM ? 167 : 157;
  private static final int SECCOMP = ARM ? 277 : 317;
  private static final Map<String, Integer> NUMBERS =
      Map.of(
          "io_setup", AioSystemCalls.IO_SETUP,
          "io_submit", AioSystemCalls.IO_SUBMIT,
          "io_getevents", AioSystemCalls.IO_GETEVENTS);

  // Constants from linux/prctl.h, linux/seccomp.h and linux/filter.h
  private static final int NO_NEW_PRIVILEGES = 38;
  private static final int SET_MODE_FILTER = 1;
  private static final int ALL_THREADS = 1;
  private static final int LOAD = 0x20;
  private static final int JUMP_IF_EQUAL = 0x15;
  private static final int RETURN = 0x06;
  private static final int ALLOW = 0x7fff0000;
  private static final int FAIL = 0x00050000;

  private RefusedCalls() {}

  public static void main(String[] arguments) throws ReflectiveOperationException {
    Splitter.on(',').withKeyValueSeparator('=').split(arguments[0]).forEach(RefusedCalls::refuse);
    Class.forName(arguments[1])
        .getMethod("main", String[].class)
        .invoke(null, (Object) Arrays.copyOfRange(arguments, 2, arguments.length));
  }

  /** Makes a system call fail permanently in all threads. */
  private static void refuse(String name, String errno) {
    int error = -Errno.valueOf(errno).result();
    long[] filter = {
      statement(LOAD, 0, 0), // Load the system call number.
      statement(JUMP_IF_EQUAL, 1, NUMBERS.get(name)),
      statement(RETURN, 0, FAIL | error),
      statement(RETURN, 0, ALLOW)
    };
    try (Arena arena = Arena.ofConfined()) {
      MemorySegment statements = arena.allocateFrom(ValueLayout.JAVA_LONG, filter);
      MemorySegment program = arena.allocate(16, 8);
      program.set(ValueLayout.JAVA_SHORT, 0, (short) filter.length);
      program.set(ValueLayout.JAVA_LONG, 8, statements.address());
      call(PRCTL, NO_NEW_PRIVILEGES, 1, 0);
      call(SECCOMP, SET_MODE_FILTER, ALL_THREADS, program.address());
    }
  }

  /**
   * Encodes a {@code struct sock_filter}.
   *
   * @param otherwise the number of statements to skip if the condition of a jump is false
   */
  private static long statement(int code, int otherwise, int value) {
    return code | (long) otherwise << 24 | (long) value << 32;
  }

  private static void call(int number, long a, long b, long c) {
    long result = new AioSystemCalls().call(number, a, b, c);
    if (result != 0) {
      throw new AssertionError("system call %d: %d".formatted(number, result));
    }
  }
}
