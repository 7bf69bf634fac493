package io.mirrorctl.core.bitmap;

import io.mirrorctl.core.block.Batch;
import io.mirrorctl.core.env.Invariant;
import java.io.IOException;
import java.io.InterruptedIOException;
import java.util.concurrent.locks.Condition;
import java.util.concurrent.locks.ReentrantLock;

/**
 * Counts writes into their chunks and out again.
 *
 * <p>The way of a write whose bits are durable already takes no lock. It is safe against the sweep
 * for two reasons. A counter only leaves zero under the lock, so a chunk is either counted here by
 * compare-and-set, and then the sweep cannot clear it, or its bit is set again under the lock. And
 * a stable bit is taken back only when an image without it is made, under the lock, while its
 * counter is zero; so a bit that is seen stable after the chunk was counted stays so.
 *
 * <p>Chunks are counted in rising order, so that writers that wait at full counters never wait for
 * each other.
 */
final class OpenWrites {
  private final ReentrantLock lock;
  private final Condition room;
  private final ChunkCounters counters;
  private final DurableSlot slot;
  private final Ahead ahead;
  private final Runnable asking = this::ask;

  OpenWrites(ReentrantLock lock, ChunkCounters counters, DurableSlot slot, Ahead ahead) {
    this.lock = lock;
    this.room = lock.newCondition();
    this.counters = counters;
    this.slot = slot;
    this.ahead = ahead;
  }

  /** Counts a client's write into these chunks and returns when their bits are durable. */
  void start(long first, long last) throws IOException {
    start(first, last, ahead.isLedBy(last));
  }

  /**
   * The same.
   *
   * @param leads whether it may bring a sequence forward
   */
  void start(long first, long last, boolean leads) throws IOException {
    count(first, last);
    if (!slot.isResting() && slot.bits().areStable(first, last)) {
      if (leads) {
        ahead.goOn(first, last);
      }
      return;
    }
    boolean durable = false;
    lock.lock();
    try {
      if (leads) {
        ahead.setBits(first, last);
      }
      slot.awaken();
      slot.awaitDurable(first, last);
      durable = true;
    } finally {
      lock.unlock();
      if (!durable) {
        end(first, last, false);
      }
    }
  }

  /** Counts a write into these chunks if their bits are durable already, and else does nothing. */
  boolean tryStart(long first, long last) {
    if (slot.isResting() || !slot.bits().areStable(first, last)) {
      return false;
    }
    boolean leads = ahead.isLedBy(last);
    long chunk = first;
    while (chunk <= last && counters.begin(chunk)) {
      chunk++;
    }
    boolean counted = chunk > last;
    boolean started = !slot.isResting() && counted && slot.bits().areStable(first, last);
    if (!started) {
      end(first, chunk - 1, false);
    } else if (leads) {
      ahead.goOn(first, last);
    }
    return started;
  }

  /**
   * Counts a write into these chunks, and has their bits written with the next {@link
   * Batch#submit}.
   *
   * @param write hears when they are durable
   * @return false, with nothing done, if that is not what it has to wait for
   */
  boolean startFirst(long first, long last, Batch batch, FirstWrite write) {
    boolean leads = ahead.isLedBy(last);
    if (!lock.tryLock()) { // it may be held while pages are written to a disk that hangs
      return false;
    }
    try {
      if (slot.isResting() || slot.bits().areStable(first, last)) {
        return false;
      }
      long chunk = first;
      while (chunk <= last && tryCount(chunk)) {
        chunk++;
      }
      if (chunk <= last) {
        end(first, chunk - 1, false);
        return false;
      }
      if (leads) {
        ahead.setBits(first, last);
      }
      slot.whenDurable(first, last, write);
    } finally {
      lock.unlock();
    }
    batch.onSubmit(asking);
    return true;
  }

  private void ask() {
    boolean go;
    lock.lock();
    try {
      go = slot.ask();
    } finally {
      lock.unlock();
    }
    if (go) {
      slot.go();
    }
  }

  private void count(long first, long last) throws InterruptedIOException {
    long chunk = first;
    try {
      for (; chunk <= last; chunk++) {
        if (!counters.begin(chunk)) {
          countUnderLock(chunk);
        }
      }
    } finally {
      if (chunk <= last) {
        end(first, chunk - 1, false);
      }
    }
  }

  private void countUnderLock(long chunk) throws InterruptedIOException {
    lock.lock();
    try {
      while (!tryCount(chunk)) {
        room.await();
      }
    } catch (InterruptedException e) {
      Thread.currentThread().interrupt();
      throw new InterruptedIOException("interrupted in the queue of writers of chunk " + chunk);
    } finally {
      lock.unlock();
    }
  }

  /** Lock held; false if the counter is full. */
  private boolean tryCount(long chunk) {
    if (!counters.isZero(chunk)) {
      return counters.begin(chunk);
    }
    slot.set(chunk);
    counters.ensurePageOf(chunk).beginFirst(ChunkCounters.indexOf(chunk));
    return true;
  }

  /** Counts a write out of these chunks. */
  void end(long first, long last, boolean needed) {
    boolean madeRoom = false;
    for (long chunk = first; chunk <= last; chunk++) {
      CounterPage page = counters.pageOf(chunk);
      Invariant.check(page != null, "a write of chunk %d ended that never started", chunk);
      madeRoom |= page.end(ChunkCounters.indexOf(chunk), needed);
    }
    if (madeRoom) {
      lock.lock();
      try {
        room.signalAll();
      } finally {
        lock.unlock();
      }
    }
  }
}
