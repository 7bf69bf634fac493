package io.mirrorctl.core.block;

import java.lang.System.Logger.Level;
import java.util.ArrayList;
import java.util.List;

/**
 * Completions of transfers that are delivered together, by one thread: what each of them would do
 * for all, like sending replies, is done once after the last.
 */
public final class Burst {
  private static final System.Logger LOG = System.getLogger(Burst.class.getName());
  private static final ThreadLocal<Burst> OF_THREAD = ThreadLocal.withInitial(Burst::new);

  private final List<Runnable> putOff = new ArrayList<>();
  private boolean telling;

  private Burst() {}

  /** Runs the code that delivers completions, and then what was deferred meanwhile. */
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
      Runnable task = putOff.removeFirst(); // of a few
      try {
        task.run();
      } catch (RuntimeException | Error e) { // the thread has other completions to deliver
        report("behind the ends of requests", e);
      }
    }
  }

  /** Logs what went wrong with one end; throws nothing, as without memory that may fail, too. */
  static void report(String what, Throwable failure) {
    try {
      LOG.log(Level.ERROR, what, failure);
    } catch (RuntimeException | Error untold) {
      // the other ends count more
    }
  }

  /**
   * Runs the task once when the last completion of the current burst has been delivered, however
   * often it is handed in; at once where there is no burst. It must neither block nor throw.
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
