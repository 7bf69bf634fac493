package io.mirrorctl.core.bitmap;

import io.mirrorctl.core.block.AlignedBuffers;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.format.BitmapHeader;
import io.mirrorctl.core.format.BitmapHeaderCodec;
import io.mirrorctl.core.format.NeverWrittenMark;
import io.mirrorctl.core.format.RollbackDetectionCounter;
import java.io.IOException;
import java.io.InterruptedIOException;
import java.nio.ByteBuffer;
import java.util.BitSet;
import java.util.HashMap;
import java.util.Map;
import java.util.OptionalLong;
import java.util.concurrent.RejectedExecutionException;
import java.util.concurrent.locks.ReentrantLock;
import java.util.function.UnaryOperator;

/**
 * The on-disk state of a bitmap slot. This class holds the slot's header and bits, and tracks which
 * changes are durable on the members.
 *
 * <p>Threading: the caller must hold the bitmap's lock, unless a method says otherwise.
 */
final class PersistedBitmapSlot implements BitmapPageBatchWriter.Source {
  private final BitmapPageBatchWriter pageWriter;
  private final BitmapSlotBits bits;

  /** The pages in which bits were cleared since each page was last written. */
  private final BitSet clearedPages = new BitSet();

  /**
   * The number of times that this bitmap slot has been copied to a new member. Whenever a bitmap
   * page is encoded for writing, the current value of this field is saved for that page in {@link
   * #copyCountAtEncode}.
   */
  private int copyCount;

  private final Map<Integer, Integer> copyCountAtEncode = new HashMap<>();

  /**
   * The newest value of the rollback detection counter (the trace). This value has been written to
   * the members or is being written now.
   */
  private RollbackDetectionCounter trace = RollbackDetectionCounter.NONE;

  /** The newest value of the rollback detection counter that is durable on all members. */
  private RollbackDetectionCounter durableTrace = RollbackDetectionCounter.NONE;

  /**
   * The last value of the rollback detection counter that this slot wrote to all members. The value
   * is {@link RollbackDetectionCounter#NONE} before the first write. Any thread may read this
   * field.
   */
  private volatile RollbackDetectionCounter ownTrace = RollbackDetectionCounter.NONE;

  /**
   * The lower bound for the next value of the rollback detection counter, or 0 if the counter is
   * not used.
   */
  private long minTraceNumber;

  /**
   * Whether the slot has been idle for a while. In an idle slot, the rollback detection counter
   * (trace) does not advance. Even an old snapshot of a member can therefore contain the counter's
   * current value.
   */
  private volatile boolean idle;

  /**
   * Whether the last page carries the tag of the {@link NeverWrittenMark}. A slot with the tag is
   * always {@link #idle}, so no data is written before {@link #markActive} has removed the tag.
   */
  private boolean neverWritten;

  private volatile BitmapHeader header;

  private BitmapHeader encodedHeader;

  /** The header that is durable on all members, or null until the header has been written once. */
  private BitmapHeader durableHeader;

  PersistedBitmapSlot(
      ReentrantLock lock, long chunks, BitmapHeader header, BitmapStorage storage, Env env) {
    this.header = header;
    this.bits = new BitmapSlotBits(chunks);
    this.pageWriter = new BitmapPageBatchWriter(lock, bits.pageCount(), storage, env, this);
  }

  /** Returns the newest header, whether or not it is durable. Any thread may call this method. */
  BitmapHeader header() {
    return header;
  }

  BitmapSlotBits bits() {
    return bits;
  }

  /**
   * Enables the rollback detection counter, which reveals members restored from a snapshot.
   * Counting continues from the value that was found on the members.
   *
   * @param atLeast the sequence number of the next trace, unless {@code found} requires a higher
   *     number
   */
  void continueTracesFrom(RollbackDetectionCounter found, long atLeast) {
    trace = found;
    durableTrace = found;
    minTraceNumber = atLeast;
    idle = isTraced();
  }

  /** Implements {@link WriteIntentBitmap#keepNeverWrittenMark}. */
  void keepNeverWrittenMark() {
    neverWritten = idle && NeverWrittenMark.hasRoom(bits.chunks());
  }

  /** Returns whether the slot's last page holds a rollback detection counter. */
  boolean isTraced() {
    return minTraceNumber > 0 && RollbackDetectionCounter.hasRoom(bits.chunks());
  }

  /**
   * Returns the last value of the rollback detection counter that this slot wrote to all members.
   * Returns {@link RollbackDetectionCounter#NONE} before the first write. Any thread may call this
   * method.
   */
  RollbackDetectionCounter ownTrace() {
    return ownTrace;
  }

  /** Returns the newest value of the rollback detection counter, whether or not it is durable. */
  RollbackDetectionCounter trace() {
    return trace;
  }

  /**
   * Marks the slot as idle, which means that no data has been written since its rollback detection
   * counter (trace) last advanced. The counter must then be advanced durably before any more data
   * is written.
   */
  void markIdle() {
    idle = isTraced();
  }

  /**
   * Returns whether the slot is idle. An idle slot requires a call to {@link #markActive} before
   * any data is written. Any thread may call this method.
   */
  boolean isIdle() {
    return idle;
  }

  void markActive() throws IOException {
    if (idle) {
      neverWritten = false; // The tag is in the page that holds the trace.
      writeTraces();
      idle = false;
    }
  }

  /**
   * Increments the rollback detection counter (the trace) twice, and writes it to all members each
   * time. This method returns when both writes are durable. A crash can leave a healthy member at
   * most one increment behind, so a member that is two increments behind must be out of date.
   */
  void writeTraces() throws IOException {
    if (isTraced()) {
      advanceTrace();
      advanceTrace();
    }
  }

  /**
   * Increments the rollback detection counter, and returns when the new value is durable on all
   * members.
   */
  void advanceTrace() throws IOException {
    pageWriter.write(tracePage());
  }

  /**
   * Records in the rollback detection counter that bitmap bits are being cleared. The counter's
   * {@code cleared} field is set to the counter's latest durable value. The field is written to the
   * disks with the next counter update. If a member's counter is at least {@code cleared}, that
   * member holds current data in the chunks whose bits were cleared.
   */
  void recordClearInTrace() {
    trace = new RollbackDetectionCounter(trace.number(), trace.before(), durableTrace.number());
  }

  private BitSet tracePage() {
    BitSet last = new BitSet();
    last.set(bits.pageCount() - 1);
    return last;
  }

  /**
   * Sets a chunk's bit and schedules a write of the page that contains the bit. No write is
   * scheduled if the bit is already set on disk (see {@link BitmapSlotBits}).
   */
  void set(long chunk) {
    bits.set(chunk);
    if (!bits.areStable(chunk, chunk)) {
      pageWriter.schedule(BitmapSlotBits.pageOf(chunk));
    }
  }

  /**
   * Sets the bits of {@code mask} in one 64-bit word of the slot's bitmap. Returns {@code mask}
   * without any bits that lie past the last chunk.
   */
  long merge(int word, long mask) {
    long merged = bits.merge(word, mask);
    if (!bits.isStableWord(word)) {
      pageWriter.schedule(BitmapSlotBits.pageOf((long) word * Long.SIZE));
    }
    return merged;
  }

  /**
   * Clears a chunk's bit in memory. The cleared bit is written to the members by {@link
   * #writeCleared}, or sooner if its page is written for another reason.
   */
  void clear(long chunk) {
    bits.clear(chunk);
    clearedPages.set(BitmapSlotBits.pageOf(chunk));
  }

  /**
   * Waits until the bits of an inclusive range of chunks are durable. The bits must already be set.
   */
  void awaitDurable(long first, long last) throws IOException {
    pageWriter.await(() -> bits.areStable(first, last));
  }

  /**
   * Notifies the given write when the bits of the chunk range are durable. Unlike {@link
   * #awaitDurable}, this method does not block; see {@link BitmapPageBatchWriter#whenDurable}.
   */
  void whenDurable(long first, long last, WriteAwaitingBitmap write) {
    pageWriter.whenDurable(() -> bits.areStable(first, last), write);
  }

  /**
   * Requests that the newly set bits be written to the members; see {@link
   * BitmapPageBatchWriter#requestWrite}.
   */
  boolean requestWrite() {
    return pageWriter.requestWrite();
  }

  /**
   * Starts writing the scheduled bitmap pages in the background, if a thread is available. The
   * caller must not hold the lock.
   */
  void startWriter() {
    try {
      pageWriter.startWriter();
    } catch (RejectedExecutionException | OutOfMemoryError noThread) {
      // The writes that need these bits have been notified, and nothing waits for the other bits.
    }
  }

  /** Waits until no page write is in flight. */
  void awaitPageWrites() throws InterruptedIOException {
    pageWriter.awaitIdle();
  }

  /**
   * Writes the pages in which bits were cleared, and any pages that an earlier failure left
   * unwritten.
   */
  void writeCleared() throws IOException {
    BitSet pages = pageWriter.scheduledPages();
    pages.or(clearedPages);
    pageWriter.write(pages);
  }

  void writeAll() throws IOException {
    BitSet all = new BitSet();
    all.set(0, bits.pageCount());
    pageWriter.write(all);
  }

  /**
   * Changes the header, and returns when page 0 and the incremented rollback detection counter are
   * durable.
   */
  void updateHeader(UnaryOperator<BitmapHeader> change) throws IOException {
    header = change.apply(header);
    BitSet pages = isTraced() ? tracePage() : new BitSet();
    pages.set(0);
    pageWriter.write(pages);
  }

  /**
   * Sets the array size in the header. The new size reaches the members when the header is next
   * written.
   */
  void setSyncSize(long sectors) {
    header = header.toBuilder().syncSize(sectors).build();
  }

  /**
   * Returns whether bits may be cleared at the given event count. Clearing is allowed once the
   * updates to the bitmap header and the rollback detection counter are durable on all members.
   */
  boolean mayClearAt(long events) {
    return durableHeader != null
        && durableHeader.eventsCleared() >= events
        && durableTrace.cleared() == trace.cleared();
  }

  /** Returns the number of pages written so far. */
  long pagesWritten() {
    return pageWriter.pagesWritten();
  }

  /** Returns the number of writers that are waiting for bitmap pages to become durable. */
  int waiterCount() {
    return pageWriter.waiterCount();
  }

  /**
   * Returns the age of the in-flight page write in milliseconds, or empty if no page write is in
   * flight.
   */
  OptionalLong pageWriteMillis() {
    return pageWriter.inFlightMillis();
  }

  void resize(long chunks) {
    ownTrace = RollbackDetectionCounter.NONE; // The trace moves to a different last page.
    neverWritten = false;
    bits.resize(chunks);
    if (minTraceNumber > 0 && !isTraced()) {
      continueTracesFrom(
          RollbackDetectionCounter.NONE, Math.max(minTraceNumber, trace.number() + 1));
    }
    pageWriter.resize(bits.pageCount());
    clearedPages.clear(bits.pageCount(), Math.max(bits.pageCount(), clearedPages.length()));
  }

  /**
   * Copies all bitmap pages to a new member. A page write that is already in flight does not reach
   * the new member. A page that was in flight during the copy therefore counts as durable only
   * after it has been written again.
   */
  void copyTo(WriteIntentBitmap.PageSink sink) throws IOException {
    copyCount++;
    ByteBuffer image = AlignedBuffers.shared().acquire(BitmapPage.BYTES);
    try {
      for (int page = 0; page < bits.pageCount(); page++) {
        copyPage(page, image);
        sink.accept(page, image);
      }
    } finally {
      AlignedBuffers.shared().release(image);
    }
  }

  /**
   * Encodes the current contents of a page into the buffer. The result extends from position 0 to
   * the buffer's limit.
   */
  void copyPage(int page, ByteBuffer image) {
    image.clear().put(new byte[BitmapPage.BYTES]).clear();
    if (page == 0) {
      BitmapHeaderCodec.encodeInto(image, header);
    }
    bits.copy(page, image);
    if (hasTrace(page) && trace.isKnown()) {
      trace.encodeInto(image);
    }
    encodeNeverWrittenMark(page, image);
    image.clear().limit(BitmapPage.BYTES);
  }

  @Override
  public void encode(int page, ByteBuffer into) {
    if (page == 0) {
      encodedHeader = header;
      BitmapHeaderCodec.encodeInto(into, header);
    }
    bits.encode(page, into);
    clearedPages.clear(page);
    copyCountAtEncode.put(page, copyCount);
    if (hasTrace(page)) {
      long number = Math.max(trace.number() + 1, minTraceNumber);
      trace = new RollbackDetectionCounter(number, durableTrace.number(), trace.cleared());
      trace.encodeInto(into);
    }
    encodeNeverWrittenMark(page, into);
  }

  private void encodeNeverWrittenMark(int page, ByteBuffer into) {
    if (neverWritten && hasTrace(page)) {
      NeverWrittenMark.encodeInto(into);
    }
  }

  private boolean hasTrace(int page) {
    return page == bits.pageCount() - 1 && isTraced();
  }

  @Override
  public void onPageWritten(int page, ByteBuffer image) {
    if (hasTrace(page)) {
      durableTrace = RollbackDetectionCounter.ofPage(image);
      ownTrace = durableTrace;
    }
    if (!copyCountAtEncode.get(page).equals(copyCount)) {
      pageWriter.schedule(page);
      // No thread has to be started, because the thread that wrote this batch also writes the next
      // batch.
      boolean _ = pageWriter.requestWrite();
      return;
    }
    if (page == 0) {
      durableHeader = encodedHeader;
    }
    bits.onPageWritten(page, image);
  }
}
