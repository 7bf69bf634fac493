package io.mirrorctl.core.bitmap;

import io.mirrorctl.core.format.BitmapHeader;
import java.io.IOException;
import java.util.OptionalLong;
import java.util.concurrent.locks.ReentrantLock;

/**
 * The periodic sweep that clears the bits of chunks that have been idle for a while.
 *
 * <p>Each chunk has a counter, which is 2 when the chunk becomes idle. One pass of the sweep lowers
 * the counter to 1, and a later pass lowers it to 0 and clears the bit. Only the sweep ever lowers
 * a counter to 1. A write or copy raises the counter to at least 2. If a counter is 1 both before
 * and after a flush, its chunk therefore did not change in between. In that case, the flush has
 * made the chunk's data durable on all members. A counter can also rise from 0 to 1 during the
 * flush, when the bitmap sets a bit {@linkplain SequentialWritePredictor ahead of a predicted
 * write}. Clearing a bit that was set in advance is safe too, because the predicted write has not
 * happened yet.
 *
 * <p>The sweep also updates the trace, a counter that reveals a disk restored from a snapshot
 * ({@link io.mirrorctl.core.format.RollbackDetectionCounter}). The sweep writes a new trace value
 * if any data write has ended since the previous pass, and also before it clears bits. If a
 * restored disk lacks any data that was written before the last pass, its trace is therefore
 * outdated.
 *
 * <p>Threading: the caller ensures that one pass runs at a time. A pass holds the bitmap's lock for
 * one page of counters at a time.
 */
final class IdleBitmapBitCleaner {
  private final ReentrantLock lock;
  private final PersistedBitmapSlot slot;
  private final BitmapChunkCounterTable counters;
  private final BitmapStorage storage;
  private final RollbackCounterWriteScheduler traceScheduler;

  IdleBitmapBitCleaner(
      ReentrantLock lock,
      PersistedBitmapSlot slot,
      BitmapChunkCounterTable counters,
      BitmapStorage storage,
      RollbackCounterWriteScheduler traceScheduler) {
    this.lock = lock;
    this.slot = slot;
    this.counters = counters;
    this.storage = storage;
    this.traceScheduler = traceScheduler;
  }

  /**
   * Lowers the counter of every idle chunk by one, clears the bit of each counter that reaches
   * zero, and writes the changed bitmap pages.
   */
  void sweep() throws IOException {
    boolean isQuiet = !traceScheduler.writeTraces();
    ageCounters(hasClearableBits() ? prepareToClear() : OptionalLong.empty());
    lock.lock();
    try {
      slot.writeCleared();
      if (isQuiet) {
        // Mark the slot idle before checking for writers, so that any writer counted from now on
        // sees the idle state.
        slot.markIdle();
        if (counters.hasWritersFrom(0) || traceScheduler.isDue()) {
          slot.markActive(); // Some written data may be newer than all traces.
        }
      }
    } finally {
      lock.unlock();
    }
  }

  /**
   * Resets the counters of all idle chunks to zero, if bits may currently be cleared. This method
   * then waits until all bitmap page writes have completed.
   */
  void sweepFully() throws IOException {
    ageCounters(OptionalLong.empty());
    sweep();
    lock.lock();
    try {
      slot.awaitPageWrites();
    } finally {
      lock.unlock();
    }
  }

  private boolean hasClearableBits() {
    for (int number = 0; number < counters.pageCount(); number++) {
      ChunkCounterPage page = counters.page(number);
      for (int i = 0; page != null && page.isSweepPending() && i < ChunkCounterPage.CHUNKS; i++) {
        if (page.word(i) == 1) {
          return true;
        }
      }
    }
    return false;
  }

  /**
   * Prepares to clear bits: flushes the members, and updates the rollback detection counter and the
   * bitmap header. Returns the event count at which bits may be cleared, or empty if clearing is
   * not allowed.
   */
  private OptionalLong prepareToClear() throws IOException {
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
        slot.advanceTrace(); // A member that has this trace also has the flushed data.
        if (!storage.clearableAtEvents().equals(events)) {
          // A member that was failed meanwhile lacks this trace, and would look like a snapshot.
          return OptionalLong.empty();
        }
        slot.recordClearInTrace();
      }
      if (slot.isTraced() || !slot.mayClearAt(events.getAsLong())) {
        slot.updateHeader(header -> withEventsCleared(events.getAsLong(), header));
      }
      return events;
    } finally {
      lock.unlock();
    }
  }

  private static BitmapHeader withEventsCleared(long events, BitmapHeader header) {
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

  private void ageCounters(OptionalLong clearableAt) {
    for (int number = 0; number < counters.pageCount(); number++) {
      ChunkCounterPage page = counters.page(number);
      if (page != null && page.isSweepPending()) {
        lock.lock();
        try {
          ageCounters(number, page, clearableAt);
        } finally {
          lock.unlock();
        }
      }
    }
  }

  /**
   * Decrements the counters of the idle chunks in one page, and clears the bits that have been idle
   * long enough. The caller must hold the lock.
   */
  private void ageCounters(int number, ChunkCounterPage page, OptionalLong clearableAt) {
    if (counters.page(number) != page) {
      return; // The array has shrunk.
    }
    boolean mayClear =
        clearableAt.isPresent()
            && storage.clearableAtEvents().equals(clearableAt)
            && slot.mayClearAt(clearableAt.getAsLong());
    page.beginSweep();
    boolean inUse = false;
    boolean idle = false;
    for (int i = 0; i < ChunkCounterPage.CHUNKS; i++) {
      int word = page.word(i);
      if (word == 1 && mayClear && page.clear(i)) {
        slot.clear((long) number * ChunkCounterPage.CHUNKS + i);
        continue;
      }
      if (word == 2) {
        page.age(i);
      }
      inUse |= word != 0;
      idle |= word == 1 || word == 2;
    }
    if (idle) {
      page.markSweepPending();
    }
    if (!inUse) {
      counters.removePage(number);
    }
  }
}
