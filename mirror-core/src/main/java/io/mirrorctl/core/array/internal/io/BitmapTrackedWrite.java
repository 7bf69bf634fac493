package io.mirrorctl.core.array.internal.io;

import io.mirrorctl.core.array.ArrayEvent;
import io.mirrorctl.core.bitmap.BitmapWaiter;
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
   * @param failed the number of failed writes that may have left the members different; a write is
   *     counted before it releases its range lock
   * @param copyDue called when {@code failed} has increased
   * @param written called when all members have the data of a write
   */
  public record Account(
      AtomicLong failed,
      Runnable copyDue,
      Consumer<ArrayEvent> events,
      Consumer<SectorRange> written) {}

  private final SectorRange range;
  private final WriteIntentBitmap bits;
  private final Account account;
  private final Runnable note;
  private boolean ended;

  /**
   * Creates a write that is not registered yet.
   *
   * @param note the action returned by {@code ChecksumIoInterceptor.writing}
   */
  BitmapTrackedWrite(SectorRange range, Runnable note, WriteIntentBitmap bits, Account account) {
    this.note = note;
    this.range = range;
    this.bits = bits;
    this.account = account;
  }

  /** Registers a write, and returns when the bits of its range are durable. */
  public static BitmapTrackedWrite start(
      SectorRange range, Runnable note, WriteIntentBitmap bits, Account account)
      throws IOException {
    bits.startWrite(range);
    return new BitmapTrackedWrite(range, note, bits, account);
  }

  /**
   * Registers the write if the bitmap bits of its range are already durable, and returns whether
   * the write was registered.
   */
  boolean tryStart() {
    return bits.tryStartWrite(range);
  }

  /**
   * Registers a write whose bitmap bits are not durable yet; see {@link
   * WriteIntentBitmap#startFirstWrite}.
   */
  boolean startFirst(Batch batch, BitmapWaiter hearer) {
    return bits.startFirstWrite(range, batch, hearer);
  }

  /** Returns the range of the write, in sectors of the array. */
  SectorRange range() {
    return range;
  }

  /**
   * Completes a write that all members have received: records its checksums, and then unregisters
   * it.
   */
  public void done() {
    boolean noted = false;
    try {
      note.run();
      noted = true;
      account.written.accept(range);
    } finally {
      end(noted);
    }
  }

  /** Unregisters the write, unless that has already been done. */
  void end(boolean everywhere) {
    if (ended) {
      return;
    }
    ended = true;
    if (!everywhere) {
      account.failed.incrementAndGet();
    }
    bits.endWrite(range, everywhere);
    if (!everywhere) {
      account.copyDue.run();
    }
  }

  /** Reports the failure of the write, and unregisters it. */
  void failed(IOException cause) {
    account.events.accept(new ArrayEvent.WriteFailed(range, cause.getMessage()));
    end(false);
  }
}
