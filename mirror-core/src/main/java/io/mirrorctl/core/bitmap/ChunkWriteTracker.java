package io.mirrorctl.core.bitmap;

import io.mirrorctl.core.block.Batch;
import io.mirrorctl.core.env.Invariant;
import java.io.IOException;
import java.io.InterruptedIOException;
import java.util.concurrent.locks.Condition;
import java.util.concurrent.locks.ReentrantLock;

/**
 * A tracker that counts the writes in flight in each chunk, and makes each write wait until its
 * bits are durable.
 *
 * <p>A write whose bits are already durable takes no lock. Two rules prevent a lock-free write from
 * racing with the sweep that clears idle bits.
 *
 * <p>First, a write must hold the lock to increment a chunk's counter from zero. The write also
 * sets the chunk's bit before releasing the lock. If the counter is already nonzero, the write
 * increments it with compare-and-set, which prevents the sweep from clearing the bit.
 *
 * <p>Second, a bit stops being durable only when a bitmap page is encoded with that bit clear. A
 * page is encoded under the lock, and the bit can be clear only if the chunk's counter is zero. A
 * write keeps the counter above zero, so a durable bit stays durable until the write ends.
 *
 * <p>A writer waits if a counter is at its maximum. Each write increments its counters in ascending
 * chunk order, so waiting writers cannot deadlock.
 */
final class ChunkWriteTracker {
  private final ReentrantLock lock;
  private final Condition counterNotFull;
  private final BitmapChunkCounterTable counters;
  private final PersistedBitmapSlot slot;
  private final SequentialWritePredictor predictor;
  private final Runnable pageWriteRequest = this::requestPageWrite;

  ChunkWriteTracker(
      ReentrantLock lock,
      BitmapChunkCounterTable counters,
      PersistedBitmapSlot slot,
      SequentialWritePredictor predictor) {
    this.lock = lock;
    this.counterNotFull = lock.newCondition();
    this.counters = counters;
    this.slot = slot;
    this.predictor = predictor;
  }

  /** Registers a client's write to the given chunks, and returns when their bits are durable. */
  void start(long first, long last) throws IOException {
    start(first, last, predictor.mayAdvanceSequence(last));
  }

  /**
   * Registers the start of a write, like {@link #start(long, long)}. This overload lets the caller
   * exclude the write from the prediction of sequential writes.
   *
   * @param mayBeSequential whether the write may extend a run of sequential writes
   */
  void start(long first, long last, boolean mayBeSequential) throws IOException {
    addWriter(first, last);
    if (!slot.isIdle() && slot.bits().areStable(first, last)) {
      if (mayBeSequential) {
        predictor.advance(first, last);
      }
      return;
    }
    boolean durable = false;
    lock.lock();
    try {
      if (mayBeSequential) {
        predictor.setBits(first, last);
      }
      slot.markActive();
      slot.awaitDurable(first, last);
      durable = true;
    } finally {
      lock.unlock();
      if (!durable) {
        end(first, last, false);
      }
    }
  }

  /**
   * Registers a write to the given chunks if their bits are already durable. If any bit is not
   * durable, this method does nothing and returns false.
   */
  boolean tryStart(long first, long last) {
    if (slot.isIdle() || !slot.bits().areStable(first, last)) {
      return false;
    }
    boolean mayBeSequential = predictor.mayAdvanceSequence(last);
    long chunk = first;
    while (chunk <= last && counters.tryAddWriter(chunk)) {
      chunk++;
    }
    boolean counted = chunk > last;
    boolean started = !slot.isIdle() && counted && slot.bits().areStable(first, last);
    if (!started) {
      end(first, chunk - 1, false);
    } else if (mayBeSequential) {
      predictor.advance(first, last);
    }
    return started;
  }

  /**
   * Registers a write to the given chunks without waiting. The next {@link Batch#submit} writes the
   * bits of those chunks.
   *
   * @param write notified when the bits are durable
   * @return false if the write has to wait for something other than its bits; this method has then
   *     changed nothing
   */
  boolean tryStartAsync(long first, long last, Batch batch, WriteAwaitingBitmap write) {
    boolean mayBeSequential = predictor.mayAdvanceSequence(last);
    if (!lock.tryLock()) { // The lock may be held while pages are written to a hung disk.
      return false;
    }
    try {
      if (slot.isIdle() || slot.bits().areStable(first, last)) {
        return false;
      }
      long chunk = first;
      while (chunk <= last && tryAddWriter(chunk)) {
        chunk++;
      }
      if (chunk <= last) {
        end(first, chunk - 1, false);
        return false;
      }
      if (mayBeSequential) {
        predictor.setBits(first, last);
      }
      slot.whenDurable(first, last, write);
    } finally {
      lock.unlock();
    }
    batch.onSubmit(pageWriteRequest);
    return true;
  }

  private void requestPageWrite() {
    boolean mustStartWriter;
    lock.lock();
    try {
      mustStartWriter = slot.requestWrite();
    } finally {
      lock.unlock();
    }
    if (mustStartWriter) {
      slot.startWriter();
    }
  }

  private void addWriter(long first, long last) throws InterruptedIOException {
    long chunk = first;
    try {
      for (; chunk <= last; chunk++) {
        if (!counters.tryAddWriter(chunk)) {
          addWriterUnderLock(chunk);
        }
      }
    } finally {
      if (chunk <= last) {
        end(first, chunk - 1, false);
      }
    }
  }

  private void addWriterUnderLock(long chunk) throws InterruptedIOException {
    lock.lock();
    try {
      while (!tryAddWriter(chunk)) {
        counterNotFull.await();
      }
    } catch (InterruptedException e) {
      Thread.currentThread().interrupt();
      throw new InterruptedIOException("interrupted while waiting to write chunk " + chunk);
    } finally {
      lock.unlock();
    }
  }

  /**
   * Adds a writer to the chunk's counter, or returns false if the counter is at its maximum. The
   * caller must hold the lock.
   */
  private boolean tryAddWriter(long chunk) {
    if (!counters.isZero(chunk)) {
      return counters.tryAddWriter(chunk);
    }
    slot.set(chunk);
    counters.ensurePageOf(chunk).addFirstWriter(BitmapChunkCounterTable.indexOf(chunk));
    return true;
  }

  /** Records the end of a write in the given chunks. */
  void end(long first, long last, boolean needed) {
    boolean wasFull = false;
    for (long chunk = first; chunk <= last; chunk++) {
      ChunkCounterPage page = counters.pageOf(chunk);
      Invariant.check(page != null, "a write of chunk %d ended that never started", chunk);
      wasFull |= page.removeWriter(BitmapChunkCounterTable.indexOf(chunk), needed);
    }
    if (wasFull) {
      lock.lock();
      try {
        counterNotFull.signalAll();
      } finally {
        lock.unlock();
      }
    }
  }
}
