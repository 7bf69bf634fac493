package io.mirrorctl.core.array.internal.member;

import io.mirrorctl.core.env.Await;
import java.io.Closeable;
import java.io.IOException;
import java.lang.System.Logger.Level;
import org.jspecify.annotations.Nullable;

/** A task that may block on disk I/O. */
@FunctionalInterface
public interface IoTask {
  void run() throws IOException;

  /**
   * Runs a task to completion, and retries it if an interrupt prevented it from starting. The
   * thread's interrupt status is restored afterwards.
   */
  static void uninterruptibly(IoTask task) throws IOException {
    Await.despiteInterrupts(() -> {
      task.run();
      return null;
    });
  }

  /**
   * Rethrows the failure of a task that ran on another thread. Does nothing if {@code failure} is
   * null.
   */
  static void rethrow(@Nullable Throwable failure) throws IOException {
    switch (failure) {
      case null -> {}
      case IOException e -> throw e;
      case RuntimeException e -> throw e;
      case Error e -> throw e;
      default -> throw new IllegalStateException(failure);
    }
  }

  /** Closes a disk that is no longer needed. An error is logged but not thrown. */
  static void closeQuietly(Closeable disk, String name) {
    try {
      disk.close();
    } catch (IOException e) {
      System.getLogger(IoTask.class.getName())
          .log(Level.INFO, "error closing {0}: {1}", name, e.getMessage());
    }
  }
}
