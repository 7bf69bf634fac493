package io.mirrorctl.core.copy;

import io.mirrorctl.core.env.Await;
import io.mirrorctl.core.env.Env;
import java.io.IOException;
import java.util.ArrayDeque;
import java.util.Deque;
import java.util.concurrent.CompletableFuture;

/**
 * A few tasks that run concurrently, and whose results are taken in the order of their start.
 *
 * <p>Threading: one thread at a time.
 */
final class TaskWindow<T> implements AutoCloseable {
  static final int MAX_IN_FLIGHT = 8;

  private final Deque<CompletableFuture<T>> tasks = new ArrayDeque<>();
  private final Env env;
  private final int maxInFlight;

  TaskWindow(Env env) {
    this(env, MAX_IN_FLIGHT);
  }

  TaskWindow(Env env, int maxInFlight) {
    this.maxInFlight = maxInFlight;
    this.env = env;
  }

  boolean isFull() {
    return tasks.size() >= maxInFlight;
  }

  boolean isEmpty() {
    return tasks.isEmpty();
  }

  void start(Await.Task<T> task) {
    tasks.add(Await.start(env.ioOrHere(), task));
  }

  /** Waits for the oldest task. */
  T take() throws IOException {
    return Await.join(tasks.removeFirst());
  }

  /** Waits for the remaining tasks, so that none outlasts the devices that it uses. */
  @Override
  public void close() {
    while (!tasks.isEmpty()) {
      try {
        T _ = take();
      } catch (IOException _) {
        // Tasks remain only after another failure, which the caller reports.
      }
    }
  }
}
