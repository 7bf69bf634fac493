package io.mirrorctl.core.array.internal.io;

import io.mirrorctl.core.array.ArrayEvent;
import io.mirrorctl.core.bitmap.WriteAwaitingBitmap;
import io.mirrorctl.core.bitmap.WriteIntentBitmap;
import io.mirrorctl.core.block.Batch;
import io.mirrorctl.core.block.SectorRange;
import java.io.IOException;
import java.util.concurrent.atomic.AtomicLong;
import java.util.function.Consumer;

/**
 * A write that is registered with the write-intent bitmap when it starts, and unregistered exactly
 * once when it ends.
 *
 * <p>Threading: used by one thread at a time.
 */
public final class BitmapTrackedWrite {
  /**
   * The state that all writes of an array share.
   *
   * @param failedWrites the number of failed writes that may have left the members different; a
   *     write is counted before it releases its range lock
   * @param onResyncNeeded called when {@code failedWrites} has increased
   * @param onWritten called when all members have the data of a write
   */
  public record SharedState(
      AtomicLong failedWrites,
      Runnable onResyncNeeded,
      Consumer<ArrayEvent> events,
      Consumer<SectorRange> onWritten) {}

  private final SectorRange range;
  private final WriteIntentBitmap bitmap;
  private final SharedState shared;
  private final Runnable recordChecksums;
  private boolean ended;

  /**
   * Creates a write that is not registered yet.
   *
   * @param recordChecksums the action returned by {@code ChecksumIoInterceptor.beforeWrite}
   */
  BitmapTrackedWrite(
      SectorRange range, Runnable recordChecksums, WriteIntentBitmap bitmap, SharedState shared) {
    this.recordChecksums = recordChecksums;
    this.range = range;
    this.bitmap = bitmap;
    this.shared = shared;
  }

  /** Registers a write, and returns when the bitmap bits of its range are durable. */
  public static BitmapTrackedWrite start(
      SectorRange range, Runnable recordChecksums, WriteIntentBitmap bitmap, SharedState shared)
      throws IOException {
    bitmap.startWrite(range);
    return new BitmapTrackedWrite(range, recordChecksums, bitmap, shared);
  }

  /**
   * Registers the write if the bitmap bits of its range are already durable, and returns whether
   * the write was registered.
   */
  boolean tryStart() {
    return bitmap.tryStartWrite(range);
  }

  /**
   * Registers a write whose bitmap bits are not durable yet; see {@link
   * WriteIntentBitmap#tryStartWriteAsync}.
   */
  boolean startFirstWrite(Batch batch, WriteAwaitingBitmap waiter) {
    return bitmap.tryStartWriteAsync(range, batch, waiter);
  }

  /** Returns the range of the write, in sectors of the array. */
  SectorRange range() {
    return range;
  }

  /**
   * Completes a write that all members have received: records its checksums, and then unregisters
   * it.
   */
  public void complete() {
    boolean recorded = false;
    try {
      recordChecksums.run();
      recorded = true;
      shared.onWritten.accept(range);
    } finally {
      end(recorded);
    }
  }

  /** Unregisters the write, unless that has already been done. */
  void end(boolean reachedAllMembers) {
    if (ended) {
      return;
    }
    ended = true;
    if (!reachedAllMembers) {
      shared.failedWrites.incrementAndGet();
    }
    bitmap.endWrite(range, reachedAllMembers);
    if (!reachedAllMembers) {
      shared.onResyncNeeded.run();
    }
  }

  /** Reports the failure of the write, and unregisters it. */
  void fail(IOException cause) {
    shared.events.accept(new ArrayEvent.WriteFailed(range, cause.getMessage()));
    end(false);
  }
}
