package io.mirrorctl.core.block;

import java.lang.System.Logger.Level;
import java.util.ArrayList;
import java.util.List;

/**
 * A group of transfer completions that one thread delivers together. Work that the completions have
 * in common, such as sending replies, is deferred and done once after the last completion.
 */
public final class Burst {
  private static final System.Logger LOG = System.getLogger(Burst.class.getName());
  private static final ThreadLocal<Burst> OF_THREAD = ThreadLocal.withInitial(Burst::new);

  private final List<Runnable> putOff = new ArrayList<>();
  private boolean telling;

  private Burst() {}

  /** Runs the code that delivers completions, and then the tasks that it deferred. */
  public static void of(Runnable ends) {
    Burst burst = OF_THREAD.get();
    burst.telling = true;
    try {
      ends.run();
    } finally {
      burst.telling = false;
      burst.runPutOff();
    }
  }

  private void runPutOff() {
    while (!putOff.isEmpty()) {
      Runnable task = putOff.removeFirst(); // The list is short.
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
   * Runs a task once after the last completion of the current burst has been delivered, however
   * often the task is registered. Outside a burst, runs the task immediately. The task must neither
   * block nor throw.
   */
  public static void afterwards(Runnable task) {
    Burst burst = OF_THREAD.get();
    if (!burst.telling) {
      task.run();
    } else if (!burst.putOff.contains(task)) {
      burst.putOff.add(task);
    }
  }
}
