package io.mirrorctl.core.block;

import java.lang.System.Logger.Level;
import java.util.ArrayList;
import java.util.List;

/**
 * A group of I/O completions that one thread delivers together. Some follow-up work, such as
 * sending replies, can be done once for the whole group. Such follow-up work is deferred until the
 * last completion has been delivered.
 */
public final class IoCompletionGroup {
  private static final System.Logger LOG = System.getLogger(IoCompletionGroup.class.getName());
  private static final ThreadLocal<IoCompletionGroup> CURRENT =
      ThreadLocal.withInitial(IoCompletionGroup::new);

  private final List<Runnable> deferred = new ArrayList<>();
  private boolean delivering;

  private IoCompletionGroup() {}

  /**
   * Runs the code that delivers completions, and then runs the tasks that were deferred during the
   * delivery.
   */
  public static void deliver(Runnable delivery) {
    IoCompletionGroup group = CURRENT.get();
    group.delivering = true;
    try {
      delivery.run();
    } finally {
      group.delivering = false;
      group.runDeferred();
    }
  }

  private void runDeferred() {
    while (!deferred.isEmpty()) {
      Runnable task = deferred.removeFirst(); // The list is short.
      try {
        task.run();
      } catch (RuntimeException | Error e) { // The thread has other completions to deliver.
        logFailure("a deferred task failed after requests completed", e);
      }
    }
  }

  /**
   * Logs a failure in the handling of one completion. This method never throws, even if logging
   * fails because memory is exhausted.
   */
  static void logFailure(String what, Throwable failure) {
    try {
      LOG.log(Level.ERROR, what, failure);
    } catch (RuntimeException | Error loggingFailed) {
      // Delivering the other completions is more important.
    }
  }

  /**
   * Runs a task after the last completion in the current group has been delivered. The task runs
   * only once, even if it is registered several times. If the calling thread is not delivering a
   * group, the task runs immediately. The task must neither block nor throw.
   */
  public static void defer(Runnable task) {
    IoCompletionGroup group = CURRENT.get();
    if (!group.delivering) {
      task.run();
    } else if (!group.deferred.contains(task)) {
      group.deferred.add(task);
    }
  }
}
