package io.mirrorctl.attach;

import static java.nio.charset.StandardCharsets.ISO_8859_1;

import com.google.errorprone.annotations.concurrent.GuardedBy;
import java.io.IOException;
import java.nio.file.DirectoryIteratorException;
import java.nio.file.DirectoryStream;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.function.Consumer;

/**
 * Kills a worker that no longer answers pings, so that the supervisor can replace it. A worker
 * answers when the I/O threads of all its devices run, also while their requests wait for a node.
 *
 * <p>The watchdog counts its own checks instead of reading a clock. If the whole host is paused or
 * suspended, the pause therefore counts as one check.
 *
 * <p>Threading: any thread.
 */
final class WorkerWatchdog {
  /** The pause between two calls of {@link #check}. */
  static final Duration INTERVAL = Duration.ofSeconds(1);

  /** The number of checks without an answer after which a stopped or deadlocked worker is hung. */
  static final int MAX_IDLE_CHECKS = 15;

  /** The same limit for a worker that may only be short of CPU time or memory. */
  static final int MAX_CHECKS = 60;

  /** The number of checks within which a killed worker should exit. */
  static final int EXIT_CHECKS = 5;

  /** The process that is watched. */
  interface Worker {
    long pid();

    /** Sends a ping. */
    void ping();

    /** Returns whether a thread of the worker is running, or is waiting for a CPU or for a disk. */
    boolean isBusy();

    /** Sends SIGKILL. */
    void kill();
  }

  private final Worker worker;
  private final Consumer<String> onHang;

  @GuardedBy("this")
  private boolean awaitingAnswer;

  @GuardedBy("this")
  private int checks;

  @GuardedBy("this")
  private int idleChecks;

  @GuardedBy("this")
  private boolean killed;

  @GuardedBy("this")
  private boolean suspended;

  /**
   * Creates a watchdog.
   *
   * @param onHang receives the reason why requests wait, at each check from the kill onwards
   */
  WorkerWatchdog(Worker worker, Consumer<String> onHang) {
    this.worker = worker;
    this.onHang = onHang;
  }

  /** Pings the worker, or counts one more check in which the last ping was not answered. */
  synchronized void check() {
    if (suspended) {
      return;
    }
    if (killed) {
      reportHang(++checks >= EXIT_CHECKS);
    } else if (!awaitingAnswer) {
      // Only one ping is outstanding, so an answer always belongs to the last ping.
      awaitingAnswer = true;
      checks = 0;
      idleChecks = 0;
      worker.ping();
    } else {
      idleChecks += worker.isBusy() ? 0 : 1;
      if (++checks >= MAX_CHECKS || idleChecks >= MAX_IDLE_CHECKS) {
        killed = true;
        checks = 0;
        worker.kill();
        reportHang(false);
      }
    }
  }

  private void reportHang(boolean overdue) {
    onHang.accept(
        overdue
            ? "the worker process %1$d was killed because it hung, but cannot be replaced until it has exited; see /proc/%1$d/task/*/stack for what blocks it in the kernel, and reboot this host if it stays blocked"
                .formatted(worker.pid())
            : "the worker process %d has stopped responding and is being killed"
                .formatted(worker.pid()));
  }

  synchronized void onAnswer() {
    awaitingAnswer = false;
  }

  /**
   * Suspends or resumes the checks. They must be suspended while the supervisor does not read the
   * worker's messages, because it could not see an answer. No hang is reported after a call that
   * suspends the checks has returned.
   */
  synchronized void setSuspended(boolean value) {
    suspended = value;
  }

  /** Returns whether any thread of a process is runnable or in an uninterruptible wait. */
  static boolean hasBusyThread(long pid) {
    try (DirectoryStream<Path> threads =
        Files.newDirectoryStream(Path.of("/proc", Long.toString(pid), "task"))) {
      for (Path thread : threads) {
        String fields = Files.readString(thread.resolve("stat"), ISO_8859_1);
        String afterName = fields.substring(fields.lastIndexOf(')') + 1);
        if (afterName.startsWith(" R") || afterName.startsWith(" D")) {
          return true;
        }
      }
      return false;
    } catch (IOException | DirectoryIteratorException e) {
      return true; // A thread has just exited.
    }
  }
}
