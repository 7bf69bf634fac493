package io.mirrorctl.kubernetes.reconcile;

import io.mirrorctl.core.env.Backoff;
import io.mirrorctl.core.env.Env;
import java.time.Duration;
import java.util.ArrayDeque;
import java.util.HashMap;
import java.util.Map;
import java.util.Queue;
import java.util.function.Predicate;

/**
 * The keys of the objects that a reconciler has yet to process.
 *
 * <p>One key is never processed twice concurrently. A key that is added during its run gets another
 * run. A failed key is retried with backoff, and adding it does not shorten the delay, because a
 * failed run often changes the object itself.
 *
 * <p>Threading: any thread. No method blocks.
 */
final class WorkQueue<K> {
  private static final Backoff BACKOFF =
      new Backoff(Duration.ofMillis(100), Duration.ofSeconds(30));

  /** The state of a key that is ready, running, or waiting for its retry. */
  private static final class Item {
    boolean addedAgain;
    Duration delay = Duration.ZERO;
  }

  private final Env env;
  private final int maxRunning;
  private final Predicate<K> worker;
  private final Map<K, Item> items = new HashMap<>();
  private final Queue<Map.Entry<K, Item>> ready = new ArrayDeque<>();
  private int running;
  private boolean closed;

  /**
   * Creates an empty queue.
   *
   * @param worker processes a key, and returns whether it succeeded; it may block
   */
  WorkQueue(Env env, int maxRunning, Predicate<K> worker) {
    this.env = env;
    this.maxRunning = maxRunning;
    this.worker = worker;
  }

  synchronized void add(K key) {
    Item item = items.get(key);
    if (item == null) {
      item = new Item();
      items.put(key, item);
      makeReady(key, item);
    } else {
      item.addedAgain = true;
    }
  }

  /** Starts no more runs. Those in progress continue. */
  synchronized void close() {
    closed = true;
  }

  private synchronized void makeReady(K key, Item item) {
    ready.add(Map.entry(key, item));
    dispatch();
  }

  private void dispatch() {
    while (!closed && running < maxRunning && !ready.isEmpty()) {
      Map.Entry<K, Item> next = ready.remove();
      next.getValue().addedAgain = false;
      running++;
      env.ioWhenPossible(() -> run(next.getKey(), next.getValue()));
    }
  }

  private void run(K key, Item item) {
    boolean succeeded = false;
    try {
      succeeded = worker.test(key);
    } finally {
      finish(key, item, succeeded);
    }
  }

  private synchronized void finish(K key, Item item, boolean succeeded) {
    running--;
    if (!succeeded) {
      item.delay = BACKOFF.after(item.delay);
      var _ = env.after(Backoff.withJitter(item.delay, env.random()), () -> makeReady(key, item));
    } else {
      items.remove(key);
      if (item.addedAgain) {
        add(key);
      }
    }
    dispatch();
  }
}
