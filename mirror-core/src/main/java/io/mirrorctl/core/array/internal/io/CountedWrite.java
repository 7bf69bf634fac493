package io.mirrorctl.core.array.internal.io;

import io.mirrorctl.core.array.ArrayEvent;
import io.mirrorctl.core.bitmap.FirstWrite;
import io.mirrorctl.core.bitmap.WriteIntentBitmap;
import io.mirrorctl.core.block.Batch;
import io.mirrorctl.core.block.SectorRange;
import java.io.IOException;
import java.util.concurrent.atomic.AtomicLong;
import java.util.function.Consumer;

/**
 * A write that the bitmap counts in, and out once.
 *
 * <p>Threading: used by one thread after the other.
 */
public final class CountedWrite {
  /**
   * What all writes of an array share.
   *
   * @param failed rises when a write has left the members of unknown equality, before its range is
   *     let go
   * @param copyDue called then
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
   * A write that is not counted yet.
   *
   * @param note from {@code ChecksumRequests.writing}
   */
  CountedWrite(SectorRange range, Runnable note, WriteIntentBitmap bits, Account account) {
    this.note = note;
    this.range = range;
    this.bits = bits;
    this.account = account;
  }

  /** Returns when the range's bits are durable. */
  public static CountedWrite start(
      SectorRange range, Runnable note, WriteIntentBitmap bits, Account account)
      throws IOException {
    bits.startWrite(range);
    return new CountedWrite(range, note, bits, account);
  }

  /** Counts it if the range's bits are durable already. */
  boolean tryStart() {
    return bits.tryStartWrite(range);
  }

  /** Counts it while they are not; see {@link WriteIntentBitmap#startFirstWrite}. */
  boolean startFirst(Batch batch, FirstWrite hearer) {
    return bits.startFirstWrite(range, batch, hearer);
  }

  /** Sectors of the array. */
  SectorRange range() {
    return range;
  }

  /** All members have it: notes its checksums, then counts it out. */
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

  /** Counts it out, if it was not before. */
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

  /** Counts it out, and reports the failure. */
  void failed(IOException cause) {
    account.events.accept(new ArrayEvent.WriteFailed(range, cause.getMessage()));
    end(false);
  }
}
