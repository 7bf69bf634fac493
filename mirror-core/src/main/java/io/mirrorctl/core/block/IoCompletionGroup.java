package io.mirrorctl.core.block;

import java.lang.System.Logger.Level;
import java.util.ArrayList;
import java.util.List;

/**
 * A group of I/O completions that one thread delivers together. Some follow-up work, such as
 * sending replies, can be done once for the whole group. Work of that kind is deferred until the
 * last completion has been delivered.
 */
public final class IoCompletionGroup {
  private static final System.Logger LOG = System.getLogger(IoCompletionGroup.class.getName());
  private static final ThreadLocal<IoCompletionGroup> OF_THREAD =
      ThreadLocal.withInitial(IoCompletionGroup::new);

  private final List<Runnable> deferred = new ArrayList<>();
  private boolean delivering;

  private IoCompletionGroup() {}

  /**
   * Runs the code that delivers completions, and then runs the tasks that were deferred during the
   * delivery.
   */
  public static void of(Runnable ends) {
    IoCompletionGroup burst = OF_THREAD.get();
    burst.delivering = true;
    try {
      ends.run();
    } finally {
      burst.delivering = false;
      burst.runDeferred();
    }
  }

  private void runDeferred() {
    while (!deferred.isEmpty()) {
      Runnable task = deferred.removeFirst(); // The list is short.
      try {
        task.run();
      } catch (RuntimeException | Error e) { // The thread has other completions to deliver.
        report("a deferred task failed after requests completed", e);
      }
    }
  }

  /**
   * Logs a failure in the handling of one completion. Never throws, although logging itself may
   * fail when memory is exhausted.
   */
  static void report(String what, Throwable failure) {
    try {
      LOG.log(Level.ERROR, what, failure);
    } catch (RuntimeException | Error untold) {
      // Delivering the other completions is more important.
    }
  }

  /**
   * Runs a task after the last completion in the current group has been delivered. The task runs
   * only once, even if it is registered several times. If the calling thread is not delivering a
   * group, the task runs immediately. The task must neither block nor throw.
   */
  public static void afterwards(Runnable task) {
    IoCompletionGroup burst = OF_THREAD.get();
    if (!burst.delivering) {
      task.run();
    } else if (!burst.deferred.contains(task)) {
      burst.deferred.add(task);
    }
  }
}
