package io.mirrorctl.core.bitmap;

import io.mirrorctl.core.format.BitmapGeometry;
import java.io.IOException;
import java.util.List;
import java.util.OptionalLong;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.ThreadLocalRandom;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.concurrent.atomic.AtomicLong;
import java.util.concurrent.atomic.AtomicLongArray;
import java.util.concurrent.atomic.AtomicReference;
import java.util.concurrent.locks.LockSupport;

/**
 * A bitmap storage for multithreaded tests that checks each page image when it is written. No two
 * images may be written concurrently, and no bit may be cleared before its chunk is identical on
 * the members and flushed.
 */
final class CheckingStorage implements BitmapStorage {
  private final BitmapGeometry geometry;
  private final byte[] slot;
  private final AtomicLongArray lastWriteTimes;
  private final Set<Long> divergentChunks = ConcurrentHashMap.newKeySet();
  private final AtomicLong clock = new AtomicLong();
  private final AtomicBoolean busy = new AtomicBoolean();

  /** The first violation that was detected. */
  final AtomicReference<AssertionError> firstViolation = new AtomicReference<>();

  volatile boolean injectsFaults = true;
  private volatile long flushedUpTo;

  CheckingStorage(BitmapGeometry geometry) {
    this.geometry = geometry;
    slot = new byte[(int) geometry.strideBytes()];
    lastWriteTimes = new AtomicLongArray((int) geometry.chunks());
  }

  private boolean shouldInjectFault(int percent) {
    return injectsFaults && ThreadLocalRandom.current().nextInt(100) < percent;
  }

  private void delayRandomly() {
    if (shouldInjectFault(50)) {
      LockSupport.parkNanos(ThreadLocalRandom.current().nextInt(200_000));
    }
  }

  private void check(boolean holds, String message, long chunk) {
    if (!holds) {
      firstViolation.compareAndSet(null, new AssertionError(message + ": chunk " + chunk));
    }
  }

  /**
   * Records that data of this chunk was written to the members. The chunk's bit must be durable.
   */
  void writeData(long chunk) {
    check(bit(chunk), "data written without a durable bit", chunk);
    recordChange(chunk);
  }

  /** Records that a write that is still open did not reach a member. */
  void recordMissedWrite(long chunk) {
    divergentChunks.add(chunk);
  }

  /**
   * Records that this chunk was copied between the members. If the members were already identical,
   * nothing has changed and no bit is needed, because a chunk may be marked and copied while a page
   * without its bit is still being written.
   */
  void copyData(long chunk) {
    if (divergentChunks.remove(chunk)) {
      recordChange(chunk);
    }
  }

  private void recordChange(long chunk) {
    lastWriteTimes.set((int) chunk, clock.incrementAndGet());
  }

  boolean bit(long chunk) {
    synchronized (slot) {
      return FakeSlotStorage.bitIn(slot, chunk);
    }
  }

  int countSetBits() {
    synchronized (slot) {
      return java.util.BitSet.valueOf(FakeSlotStorage.bitsIn(slot, geometry)).cardinality();
    }
  }

  @Override
  public void writePages(List<BitmapPage> pages) throws IOException {
    check(busy.compareAndSet(false, true), "two writes of pages at once", -1);
    try {
      delayRandomly();
      if (shouldInjectFault(2)) {
        throw new IOException("pages not written");
      }
      pages.forEach(this::persistPage);
      delayRandomly();
      if (shouldInjectFault(2)) {
        throw new IOException("pages written, but nobody knows");
      }
    } finally {
      busy.set(false);
    }
  }

  private void persistPage(BitmapPage page) {
    synchronized (slot) {
      byte[] before = slot.clone();
      page.image().duplicate().get(slot, (int) page.offsetBytes(), BitmapPage.BYTES);
      int from = page.index() == 0 ? BitmapGeometry.HEADER_BYTES : 0;
      for (int i = (int) page.offsetBytes() + from;
          i < page.offsetBytes() + BitmapPage.BYTES;
          i++) {
        if ((before[i] & ~slot[i]) != 0) {
          for (int bit = 0; bit < 8; bit++) {
            long chunk = (i - BitmapGeometry.HEADER_BYTES) * 8L + bit;
            boolean lost = (before[i] & ~slot[i] & (1 << bit)) != 0;
            check(
                !lost || !divergentChunks.contains(chunk),
                "bit lost while the members differ",
                chunk);
            check(
                !lost || lastWriteTimes.get((int) chunk) <= flushedUpTo,
                "bit lost before the flush",
                chunk);
          }
        }
      }
    }
  }

  @Override
  public void flushMembers() throws IOException {
    long flushStartedAt = clock.get();
    delayRandomly();
    if (shouldInjectFault(2)) {
      throw new IOException("not flushed");
    }
    flushedUpTo = flushStartedAt;
  }

  @Override
  public OptionalLong clearableAtEvents() {
    return shouldInjectFault(2) ? OptionalLong.empty() : OptionalLong.of(clock.get() / 5000);
  }
}
