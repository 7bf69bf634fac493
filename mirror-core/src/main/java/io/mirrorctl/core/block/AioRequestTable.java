package io.mirrorctl.core.block;

import io.mirrorctl.core.env.Invariant;
import java.nio.ByteBuffer;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.concurrent.atomic.AtomicIntegerArray;
import java.util.concurrent.atomic.AtomicLong;
import java.util.concurrent.atomic.AtomicReferenceArray;

/**
 * A table of numbered slots for the AIO requests that the kernel is processing. Each slot holds a
 * reference to its request's buffer, so that the buffer is not freed. The kernel identifies a
 * completed request only by its slot number.
 *
 * <p>Threading: thread-safe. The table is lock-free for speed, because every request has to acquire
 * and release a slot.
 */
final class AioRequestTable {
  private static final int NONE = -1;

  /** A request's completion callback and buffer. */
  record Entry(AioEngine.Completion completion, ByteBuffer buffer) {}

  private final AtomicReferenceArray<Entry> entries;
  private final AtomicInteger usedCount = new AtomicInteger();

  /** The free list: for each free slot, the next free slot. */
  private final AtomicIntegerArray nextFree;

  /**
   * The head of the free list. The low 32 bits hold the first free slot, and the high 32 bits hold
   * a version counter. The counter prevents the ABA problem. Without the counter, a compare-and-set
   * would succeed even if another thread had taken the first free slot and put it back in the
   * meantime.
   */
  private final AtomicLong freeHead = new AtomicLong(NONE & 0xffffffffL);

  AioRequestTable(int count) {
    entries = new AtomicReferenceArray<>(count);
    nextFree = new AtomicIntegerArray(count);
    for (int i = count - 1; i >= 0; i--) {
      push(i);
    }
  }

  /**
   * Stores a request in a free slot, and returns the slot's number. Returns -1 if no slot is free.
   */
  int allocate(Entry entry) {
    while (true) {
      long head = freeHead.get();
      int number = (int) head;
      if (number == NONE) {
        return NONE;
      }
      if (freeHead.compareAndSet(head, nextHead(head, nextFree.get(number)))) {
        usedCount.incrementAndGet();
        entries.set(number, entry);
        return number;
      }
    }
  }

  /**
   * Removes and returns the request in a slot. The slot becomes available again when {@link #free}
   * is called.
   */
  Entry remove(int number) {
    Entry entry = entries.getAndSet(number, null);
    Invariant.check(entry != null, "the request in slot %d completed twice", number);
    return entry;
  }

  /** Releases a slot, and returns the number of slots that are still in use. */
  int free(int number) {
    push(number);
    return usedCount.decrementAndGet();
  }

  boolean hasFreeSlot() {
    return (int) freeHead.get() != NONE;
  }

  int usedCount() {
    return usedCount.get();
  }

  private void push(int number) {
    while (true) {
      long head = freeHead.get();
      nextFree.set(number, (int) head);
      if (freeHead.compareAndSet(head, nextHead(head, number))) {
        return;
      }
    }
  }

  private static long nextHead(long head, int number) {
    return ((head >>> 32) + 1) << 32 | (number & 0xffffffffL);
  }
}
