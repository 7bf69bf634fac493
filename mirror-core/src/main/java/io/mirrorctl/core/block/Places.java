package io.mirrorctl.core.block;

import io.mirrorctl.core.env.Invariant;
import java.nio.ByteBuffer;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.concurrent.atomic.AtomicIntegerArray;
import java.util.concurrent.atomic.AtomicLong;
import java.util.concurrent.atomic.AtomicReferenceArray;

/**
 * Numbered places for the requests that the kernel works on. They keep their buffers from being
 * freed, and the number is all that the kernel gives back.
 *
 * <p>Threading: any thread, without a lock, as each request takes one and gives it back.
 */
final class Places {
  private static final int NONE = -1;

  /** A request with the memory that it uses. */
  record Place(Submissions.Ended ended, ByteBuffer buffer) {}

  private final AtomicReferenceArray<Place> places;
  private final AtomicInteger taken = new AtomicInteger();

  /** The next free place after each free one. */
  private final AtomicIntegerArray next;

  /**
   * The first free place in the low half; the high half changes with each change, as the first may
   * be taken and given back while another thread looks at its successor.
   */
  private final AtomicLong first = new AtomicLong(NONE & 0xffffffffL);

  Places(int count) {
    places = new AtomicReferenceArray<>(count);
    next = new AtomicIntegerArray(count);
    for (int i = count - 1; i >= 0; i--) {
      push(i);
    }
  }

  /** The number of a place that was free, or -1. */
  int take(Place place) {
    while (true) {
      long head = first.get();
      int number = (int) head;
      if (number == NONE) {
        return NONE;
      }
      if (first.compareAndSet(head, changed(head, next.get(number)))) {
        taken.incrementAndGet();
        places.set(number, place);
        return number;
      }
    }
  }

  /** What has this place, which is free again when {@link #free} is called. */
  Place get(int number) {
    Place place = places.getAndSet(number, null);
    Invariant.check(place != null, "the request at place %d ended twice", number);
    return place;
  }

  /** Returns how many are still taken. */
  int free(int number) {
    push(number);
    return taken.decrementAndGet();
  }

  boolean isAnyFree() {
    return (int) first.get() != NONE;
  }

  int taken() {
    return taken.get();
  }

  private void push(int number) {
    while (true) {
      long head = first.get();
      next.set(number, (int) head);
      if (first.compareAndSet(head, changed(head, number))) {
        return;
      }
    }
  }

  private static long changed(long head, int number) {
    return ((head >>> 32) + 1) << 32 | (number & 0xffffffffL);
  }
}
