package io.mirrorctl.core.array.internal.member;

import java.io.Closeable;
import java.io.IOException;
import java.io.InterruptedIOException;
import java.lang.System.Logger.Level;
import org.jspecify.annotations.Nullable;

/** Work that may wait for disks. */
@FunctionalInterface
public interface IoTask {
  void run() throws IOException;

  /**
   * Runs a task to its end: again if an interrupt has kept it from beginning. The interrupt is kept
   * for later.
   */
  static void uninterruptibly(IoTask task) throws IOException {
    boolean interrupted = Thread.interrupted();
    boolean done = false;
    try {
      while (!done) {
        try {
          task.run();
          done = true;
        } catch (InterruptedIOException e) {
          if (!Thread.interrupted()) {
            throw e;
          }
          interrupted = true;
        }
      }
    } finally {
      if (interrupted) {
        Thread.currentThread().interrupt();
      }
    }
  }

  /** Throws what a task has thrown on another thread, if anything. */
  static void rethrow(@Nullable Throwable failure) throws IOException {
    switch (failure) {
      case null -> {}
      case IOException e -> throw e;
      case RuntimeException e -> throw e;
      case Error e -> throw e;
      default -> throw new IllegalStateException(failure);
    }
  }

  /** Closes a disk that is of no use any more: an error is only logged. */
  static void closeQuietly(Closeable disk, String name) {
    try {
      disk.close();
    } catch (IOException e) {
      System.getLogger(IoTask.class.getName())
          .log(Level.INFO, "closing {0}: {1}", name, e.getMessage());
    }
  }
}
