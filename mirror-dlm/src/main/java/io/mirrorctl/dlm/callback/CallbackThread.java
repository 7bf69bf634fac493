package io.mirrorctl.dlm.callback;

import static java.nio.charset.StandardCharsets.ISO_8859_1;

import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import org.jspecify.annotations.Nullable;

/**
 * A thread that runs callbacks. Other threads can observe whether it is blocked, as opposed to
 * computing, paused or waiting for a processor.
 */
final class CallbackThread {
  private static final ThreadLocal<CallbackThread> CURRENT =
      ThreadLocal.withInitial(CallbackThread::new);

  private final Thread thread = Thread.currentThread();

  /** The file in which Linux reports the thread's state, or null on other systems. */
  private final @Nullable Path stateFile = findStateFile();

  private CallbackThread() {}

  static CallbackThread current() {
    return CURRENT.get();
  }

  private static @Nullable Path findStateFile() {
    try {
      return Path.of("/proc/thread-self/stat").toRealPath();
    } catch (IOException e) {
      return null;
    }
  }

  boolean isCurrent() {
    return thread.equals(Thread.currentThread());
  }

  /**
   * Returns whether the thread is sleeping, or waiting for another thread or for I/O. Where the
   * kernel's view is unavailable, every call of native code counts as I/O.
   */
  boolean isBlocked() {
    // Java reports a thread that waits for I/O as runnable. The kernel's view alone is not enough
    // either, because a thread also sleeps during garbage collection and page faults.
    return thread.getState() != Thread.State.RUNNABLE || (!isKnownToCompute() && isInNativeCode());
  }

  private boolean isInNativeCode() {
    StackTraceElement[] stack = thread.getStackTrace();
    return stack.length > 0 && stack[0].isNativeMethod();
  }

  private boolean isKnownToCompute() {
    if (stateFile == null) {
      return false;
    }
    try {
      // The state follows the thread's name, which is in parentheses and may contain any byte.
      String fields = Files.readString(stateFile, ISO_8859_1);
      return fields.startsWith(") R", fields.lastIndexOf(')'));
    } catch (IOException e) {
      return false;
    }
  }
}
