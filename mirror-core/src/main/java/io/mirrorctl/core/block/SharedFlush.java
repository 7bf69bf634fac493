package io.mirrorctl.core.block;

import com.google.errorprone.annotations.concurrent.GuardedBy;
import io.mirrorctl.core.env.Env;
import java.io.IOException;
import java.lang.System.Logger.Level;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.function.Consumer;

/**
 * The flushes that make completed changes of a device durable. One flush runs at a time, and the
 * next one serves all changes that have completed in the meantime.
 *
 * <p>Threading: thread-safe. It uses a thread only while changes wait.
 */
final class SharedFlush {
  private static final System.Logger LOG = System.getLogger(SharedFlush.class.getName());

  private record Waiter(long lossesBefore, Consumer<Boolean> onEnded) {}

  private final BlockDevice device;
  private final Env env;

  @GuardedBy("this")
  private List<Waiter> waiting = new ArrayList<>();

  @GuardedBy("this")
  private boolean running;

  SharedFlush(BlockDevice device, Env env) {
    this.device = device;
    this.env = env;
  }

  /**
   * Requests a flush for a change that has completed, without blocking.
   *
   * @param lossesBefore the value of {@link BlockDevice#losses} before the change began
   * @param onEnded receives whether the change is certainly durable; it must not block
   */
  void request(long lossesBefore, Consumer<Boolean> onEnded) {
    synchronized (this) {
      waiting.add(new Waiter(lossesBefore, onEnded));
      if (running) {
        return;
      }
      running = true;
    }
    // The changes that complete together get into the same flush.
    IoCompletionGroup.defer(() -> env.ioWhenPossible(this::run));
  }

  /** Works like {@link #request}, but waits for the result. An interrupt does not end the wait. */
  boolean await(long lossesBefore) {
    var durable = new CompletableFuture<Boolean>();
    request(lossesBefore, durable::complete);
    return durable.join();
  }

  private void run() {
    for (List<Waiter> group = nextGroup(); !group.isEmpty(); group = nextGroup()) {
      flushFor(group);
    }
  }

  private synchronized List<Waiter> nextGroup() {
    List<Waiter> group = waiting;
    waiting = new ArrayList<>();
    running = !group.isEmpty();
    return group;
  }

  private void flushFor(List<Waiter> group) {
    boolean flushed = tryFlush();
    // A flush succeeds despite a loss if another user's flush has already reported that loss.
    long losses = device.losses();
    IoCompletionGroup.deliver(() -> {
      for (Waiter waiter : group) {
        try {
          waiter.onEnded().accept(flushed && losses == waiter.lossesBefore());
        } catch (RuntimeException | Error e) {
          IoCompletionGroup.logFailure("the completion of a write failed", e);
        }
      }
    });
  }

  private boolean tryFlush() {
    try {
      device.flush();
      return true;
    } catch (IOException e) {
      LOG.log(Level.DEBUG, "a shared flush failed, so its changes are repeated", e);
      return false;
    } catch (RuntimeException | Error e) { // The waiting changes must always end.
      IoCompletionGroup.logFailure("a shared flush failed", e);
      return false;
    }
  }
}
