package io.mirrorctl.net;

import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicInteger;

/**
 * Counts the connections that are busy at a time.
 *
 * <p>Threading: any thread, except for {@link #look}.
 */
final class Crowd {
  /** Connections that had a request in such a time are busy together. */
  private static final long SPELL_NANOS = TimeUnit.MILLISECONDS.toNanos(20);

  private final AtomicInteger spell = new AtomicInteger(1);
  private final AtomicInteger busy = new AtomicInteger();
  private volatile int size;
  private long began;

  /**
   * A connection has had a request.
   *
   * @param before what this returned for its last one; at first 0
   */
  int count(int before) {
    int now = spell.get();
    if (now != before) {
      busy.incrementAndGet();
    }
    return now;
  }

  /** How many were busy a moment ago. */
  int size() {
    return size;
  }

  /** Asked by one thread, at regular times: nanoseconds by the ticker. */
  void look(long now) {
    if (now - began >= SPELL_NANOS) {
      began = now;
      size = busy.getAndSet(0);
      spell.incrementAndGet();
    }
  }
}
