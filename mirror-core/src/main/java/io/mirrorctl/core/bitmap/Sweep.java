package io.mirrorctl.core.bitmap;

import io.mirrorctl.core.format.BitmapHeader;
import java.io.IOException;
import java.util.OptionalLong;
import java.util.concurrent.locks.ReentrantLock;

/**
 * Clears the bits of chunks that have been idle for a while.
 *
 * <p>An idle counter stands at 2. A pass makes it 1, a later pass makes it 0 and clears the bit. A
 * counter that is 1 before the members are flushed and 1 after it had no writer and no copy in
 * between, since only a pass makes it 1 again: everything that was ever written to the chunk is
 * then on stable storage of all members. So it is if the counter has become 1 in between as the bit
 * was set {@linkplain Ahead ahead}: then nothing was written since the bit was clear.
 *
 * <p>A pass leaves a {@link io.mirrorctl.core.format.Trace} on the members if a write has ended
 * since the pass before, and before it clears bits. So a disk that is an older state of itself has
 * an older trace, or lacks only what was written since the last pass.
 *
 * <p>Threading: one pass at a time; the caller sees to it. The bitmap's lock is taken for one page
 * of counters at a time.
 */
final class Sweep {
  private final ReentrantLock lock;
  private final DurableSlot slot;
  private final ChunkCounters counters;
  private final BitmapStorage storage;
  private final Trail trail;

  Sweep(
      ReentrantLock lock,
      DurableSlot slot,
      ChunkCounters counters,
      BitmapStorage storage,
      Trail trail) {
    this.lock = lock;
    this.slot = slot;
    this.counters = counters;
    this.storage = storage;
    this.trail = trail;
  }

  /** Brings every idle counter one step further down, and writes the pages that lose bits. */
  void pass() throws IOException {
    boolean isQuiet = !trail.leave();
    step(anyToClear() ? permission() : OptionalLong.empty());
    lock.lock();
    try {
      slot.writeCleared();
      if (isQuiet) {
        slot.rest(); // before the check: a writer counted from now on sees it
        if (counters.isWritingFrom(0) || trail.isDue()) {
          slot.awaken(); // what they write may be newer than all traces
        }
      }
    } finally {
      lock.unlock();
    }
  }

  /**
   * Brings every idle counter down to zero if that is allowed now, and leaves no page under way.
   */
  void passToTheEnd() throws IOException {
    step(OptionalLong.empty());
    pass();
    lock.lock();
    try {
      slot.awaitEnd();
    } finally {
      lock.unlock();
    }
  }

  private boolean anyToClear() {
    for (int number = 0; number < counters.pages(); number++) {
      CounterPage page = counters.page(number);
      for (int i = 0; page != null && page.isPending() && i < CounterPage.CHUNKS; i++) {
        if (page.word(i) == 1) {
          return true;
        }
      }
    }
    return false;
  }

  /** The events at which bits may be cleared, with all that has to be durable before. */
  private OptionalLong permission() throws IOException {
    OptionalLong events = clearableAtEvents();
    if (events.isEmpty()) {
      return events;
    }
    storage.flushMembers();
    lock.lock();
    try {
      if (!storage.clearableAtEvents().equals(events)) {
        return OptionalLong.empty();
      }
      if (slot.isTraced()) {
        slot.advance(); // a member with this trace has what was flushed
        if (!storage.clearableAtEvents().equals(events)) {
          // A member that was failed meanwhile lacks this trace, and would look like a snapshot.
          return OptionalLong.empty();
        }
        slot.clearsBehindTrace();
      }
      if (slot.isTraced() || !slot.isClearedAtLeast(events.getAsLong())) {
        slot.updateHeader(header -> clearedAtLeast(events.getAsLong(), header));
      }
      return events;
    } finally {
      lock.unlock();
    }
  }

  private static BitmapHeader clearedAtLeast(long events, BitmapHeader header) {
    return header.toBuilder().eventsCleared(Math.max(events, header.eventsCleared())).build();
  }

  private OptionalLong clearableAtEvents() {
    lock.lock();
    try {
      return storage.clearableAtEvents();
    } finally {
      lock.unlock();
    }
  }

  private void step(OptionalLong permission) {
    for (int number = 0; number < counters.pages(); number++) {
      CounterPage page = counters.page(number);
      if (page != null && page.isPending()) {
        lock.lock();
        try {
          step(number, page, permission);
        } finally {
          lock.unlock();
        }
      }
    }
  }

  /** Lock held. */
  private void step(int number, CounterPage page, OptionalLong permission) {
    if (counters.page(number) != page) {
      return; // the array has got smaller
    }
    boolean mayClear =
        permission.isPresent()
            && storage.clearableAtEvents().equals(permission)
            && slot.isClearedAtLeast(permission.getAsLong());
    page.beginSweep();
    boolean inUse = false;
    boolean idle = false;
    for (int i = 0; i < CounterPage.CHUNKS; i++) {
      int word = page.word(i);
      if (word == 1 && mayClear && page.clear(i)) {
        slot.clear((long) number * CounterPage.CHUNKS + i);
        continue;
      }
      if (word == 2) {
        page.age(i);
      }
      inUse |= word != 0;
      idle |= word == 1 || word == 2;
    }
    if (idle) {
      page.wakeSweep();
    }
    if (!inUse) {
      counters.removePage(number);
    }
  }
}
