package io.mirrorctl.core.bitmap;

import static com.google.common.base.Preconditions.checkArgument;
import static com.google.common.base.Preconditions.checkState;

import io.mirrorctl.core.block.Batch;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.format.BitmapGeometry;
import io.mirrorctl.core.format.BitmapHeader;
import io.mirrorctl.core.format.BitmapSlotImage;
import io.mirrorctl.core.format.BitmapSlotImage.ChunkRange;
import io.mirrorctl.core.format.NeverWrittenMark;
import io.mirrorctl.core.format.RollbackDetectionCounter;
import java.io.IOException;
import java.io.InterruptedIOException;
import java.nio.ByteBuffer;
import java.nio.ByteOrder;
import java.util.ArrayList;
import java.util.List;
import java.util.Optional;
import java.util.OptionalLong;
import java.util.concurrent.locks.ReentrantLock;
import java.util.function.Supplier;
import java.util.function.UnaryOperator;

/**
 * The write-intent bitmap of one slot. It records the chunks in which the array's members might
 * differ.
 *
 * <p>Contract: between {@link #startWrite} and {@link #endWrite}, the bits that cover the write are
 * durably set on every member. The bits can be cleared only after a later flush of all members.
 * That flush counts only if the array is fully in sync while it runs. A bit on disk can be set
 * unnecessarily, but it is never clear when it should be set. If a client writes sequentially, the
 * bitmap sets the bits of the following chunks in advance. A chunk that has to be copied is called
 * <em>needed</em>, and keeps its bit until the copy has succeeded.
 *
 * <p>Units: ranges are in 512-byte sectors from the start of the array's data, and chunks are
 * numbered from 0. A range that extends past the end of the array is rejected with {@link
 * IllegalArgumentException}.
 *
 * <p>Threading: thread-safe. A write takes no lock if the bits of its chunks are already durable.
 * Only {@link #startWrite}, {@link #markNeeded}, {@link #markMissed}, {@link #onFlushCompleted},
 * {@link #sweep}, {@link #flushClean}, {@link #updateHeader}, {@link #rewriteAll} and {@link
 * #resize} perform I/O. A thread that is interrupted while it waits for bitmap I/O receives {@link
 * InterruptedIOException}, and its interrupt status is set. Page writes in flight still run to
 * completion after an interrupt.
 *
 * <p>Failure: if a page write fails, the waiting threads get an {@link IOException}. The next
 * thread that needs the bitmap retries the page write.
 */
public final class WriteIntentBitmap {
  /** The number of chunks processed per acquisition of the lock. */
  private static final int CHUNKS_PER_STEP = 64 * 1024;

  /**
   * The lock that guards the slot. A thread must also hold this lock to change a chunk's counter
   * from zero or to zero. The lock is not held during I/O, except by {@link #copyTo}.
   */
  private final ReentrantLock lock = new ReentrantLock();

  /** The lock that serializes sweeps and resizes. It is acquired before {@link #lock}. */
  private final ReentrantLock sweepLock = new ReentrantLock();

  /**
   * The chunks that have writes with an unknown outcome; see {@link #hasUntrackedWrites}. A chunk
   * is added to this set before it is marked as needing a copy.
   */
  private final PendingCopyChunkSet untrackedChunks = new PendingCopyChunkSet();

  /**
   * The chunks that straddle a former end of the array, and therefore gained sectors when the array
   * grew.
   */
  private final PendingCopyChunkSet extendedChunks = new PendingCopyChunkSet();

  private final BitmapChunkCounterTable counters;
  private final PersistedBitmapSlot slot;
  private final ChunkWriteTracker writeTracker;
  private final RollbackCounterWriteScheduler traceScheduler;
  private final IdleBitmapBitCleaner cleaner;
  private volatile BitmapGeometry geometry;

  /**
   * Creates a bitmap in which no bit is set. The new bitmap assumes nothing about the bitmap pages
   * that are stored on the members.
   *
   * @param geometry the array size and chunk size
   * @param header the header for future writes of page 0; the header must have the same geometry
   */
  public WriteIntentBitmap(
      BitmapGeometry geometry, BitmapHeader header, BitmapStorage storage, Env env) {
    checkSameGeometry(geometry, header);
    this.geometry = geometry.requireSupported();
    counters = new BitmapChunkCounterTable(geometry.chunks());
    slot = new PersistedBitmapSlot(lock, geometry.chunks(), header, storage, env);
    writeTracker =
        new ChunkWriteTracker(
            lock,
            counters,
            slot,
            new SequentialWritePredictor(lock, counters, slot, geometry.chunkBytes()));
    traceScheduler = new RollbackCounterWriteScheduler(lock, slot, env.ticker());
    cleaner = new IdleBitmapBitCleaner(lock, slot, counters, storage, traceScheduler);
  }

  private static void checkSameGeometry(BitmapGeometry geometry, BitmapHeader header) {
    checkArgument(
        header.syncSize() == geometry.syncSizeSectors()
            && header.chunksize() == geometry.chunkBytes(),
        "bitmap header %s does not match %s",
        header,
        geometry);
  }

  /**
   * Merges bits that were read from a member into this bitmap. The bits may come from this node's
   * slot or from another slot. Each merged bit is set, and its chunk is marked as needing a copy.
   * The bits are durable only after {@link #rewriteAll}, which must be called before any chunk is
   * copied.
   *
   * @param bits the bits in the format of {@link BitmapSlotImage#bits}, with the same geometry; the
   *     buffer's position is not changed, and bits past the last chunk are ignored
   */
  public void load(ByteBuffer bits) {
    load(geometry, bits);
  }

  /**
   * Merges the given bits into this bitmap, even if they were saved before the bitmap was resized.
   * In other respects, this method works like {@link #load(ByteBuffer)}. Bits past the current end
   * of the bitmap are ignored.
   */
  public void load(BitmapGeometry savedGeometry, ByteBuffer bits) {
    load(savedGeometry, bits, false);
  }

  /**
   * Adds the bits of a slot, like {@link #load(BitmapGeometry, ByteBuffer)}.
   *
   * @param tracked whether the bits only identify chunks that must be copied to a new or returning
   *     member
   */
  public void load(BitmapGeometry savedGeometry, ByteBuffer bits, boolean tracked) {
    checkArgument(
        bits.remaining() == savedGeometry.bitmapBytes(),
        "%s bytes of bits do not match %s",
        bits.remaining(),
        savedGeometry);
    ByteBuffer from = bits.slice().order(ByteOrder.LITTLE_ENDIAN);
    while (from.hasRemaining()) {
      int bytes = Math.min(from.remaining(), CHUNKS_PER_STEP / Byte.SIZE);
      lock.lock();
      try {
        merge(from.position() / Long.BYTES, from.slice(from.position(), bytes), tracked);
      } finally {
        lock.unlock();
      }
      from.position(from.position() + bytes);
    }
  }

  private void merge(int firstWord, ByteBuffer from, boolean tracked) {
    from.order(ByteOrder.LITTLE_ENDIAN);
    for (int word = firstWord; from.hasRemaining() && slot.bits().hasWord(word); word++) {
      long mask = 0;
      if (from.remaining() >= Long.BYTES) {
        mask = from.getLong();
      } else {
        for (int shift = 0; from.hasRemaining(); shift += Byte.SIZE) {
          mask |= (from.get() & 0xffL) << shift;
        }
      }
      for (long remaining = slot.merge(word, mask); remaining != 0; remaining &= remaining - 1) {
        if (!tracked) {
          long chunk = (long) word * Long.SIZE + Long.numberOfTrailingZeros(remaining);
          untrackedChunks.set(chunk, chunk);
        }
        markChunkNeeded((long) word * Long.SIZE + Long.numberOfTrailingZeros(remaining));
      }
    }
  }

  /** Marks a chunk as needing to be copied between the members. The caller must hold the lock. */
  private void markChunkNeeded(long chunk) {
    counters.ensurePageOf(chunk).markNeeded(BitmapChunkCounterTable.indexOf(chunk));
  }

  /**
   * Registers a write to each chunk of the range, and returns when the bits of all those chunks are
   * durable. The caller must not write the data to a member before this method returns. Every
   * successful call must be followed by one {@link #endWrite} of the same range. If a chunk already
   * has the maximum of 16381 writers, the call waits.
   *
   * @throws IOException if the bits could not be made durable, in which case the write is not
   *     counted
   */
  public void startWrite(SectorRange range) throws IOException {
    if (range.isEmpty()) {
      return;
    }
    BitmapGeometry current = geometry;
    writeTracker.start(current.firstChunk(range), current.lastChunk(range));
  }

  /**
   * Starts a write like {@link #startWrite}, but never waits. The write is registered only if its
   * data can be sent to the members immediately.
   *
   * @return true if the write was counted, in which case one {@link #endWrite} must follow; false
   *     means only that {@link #startWrite} might have to wait
   */
  public boolean tryStartWrite(SectorRange range) {
    if (range.isEmpty()) {
      return true;
    }
    BitmapGeometry current = geometry;
    return writeTracker.tryStart(current.firstChunk(range), current.lastChunk(range));
  }

  /**
   * Starts a write like {@link #startWrite}, but asynchronously. This method handles only writes
   * that must wait for their bitmap bits to become durable. The bits are written to disk by the
   * next call to {@link Batch#submit}.
   *
   * @param write the callback to notify when the bits are durable or cannot be made durable; in
   *     both cases one {@link #endWrite} must follow
   * @return false if the write need not wait at all, or would have to wait for something other than
   *     its bits. A call that returns false has no effect
   */
  public boolean tryStartWriteAsync(SectorRange range, Batch batch, WriteAwaitingBitmap write) {
    BitmapGeometry current = geometry;
    return !range.isEmpty()
        && writeTracker.tryStartAsync(
            current.firstChunk(range), current.lastChunk(range), batch, write);
  }

  /**
   * Records the end of a write.
   *
   * @param onAllMembers false if the write failed or did not reach a member that stays in the
   *     array; the write's chunks are then marked as needing a copy
   */
  public void endWrite(SectorRange range, boolean onAllMembers) {
    if (range.isEmpty()) {
      return;
    }
    BitmapGeometry current = geometry;
    if (!onAllMembers) {
      untrackedChunks.set(current.firstChunk(range), current.lastChunk(range));
    }
    // Record the write before ending it, because the sweep checks for writes in flight before it
    // checks whether a trace is due.
    traceScheduler.onWriteCompleted();
    writeTracker.end(current.firstChunk(range), current.lastChunk(range), !onAllMembers);
  }

  /**
   * Records that a flush has made all writes of a client durable. Some calls of this method also
   * write the rollback detection counter (the trace) to the members. A member that is later rolled
   * back to an older state can be recognized by its outdated counter.
   */
  public void onFlushCompleted() {
    traceScheduler.onFlushCompleted();
  }

  /**
   * Returns the first chunk at or after the given chunk that has to be copied. Skips chunks that
   * are already being copied.
   */
  public OptionalLong nextNeeded(long fromChunk) {
    return counters.nextNeeded(fromChunk, geometry.chunks());
  }

  /**
   * Returns whether any chunk of the range has to be copied or is being copied. Returns true for a
   * range past the last chunk.
   */
  public boolean isAnyNeeded(SectorRange range) {
    BitmapGeometry current = geometry;
    if (range.isEmpty()) {
      return false;
    }
    if (range.end() > current.syncSizeSectors()) {
      return true;
    }
    long last = current.lastChunk(range);
    for (long chunk = current.firstChunk(range); chunk <= last; chunk++) {
      if (ChunkCounterPage.isNeeded(counters.word(chunk))) {
        return true;
      }
    }
    return false;
  }

  /**
   * Returns whether a chunk of the range needs a copy because of writes with an unknown outcome, as
   * after a crash or a failed write. Chunks that only have to be copied to a returning or new
   * member do not count.
   */
  public boolean hasUntrackedWrites(SectorRange range) {
    long chunkSectors = geometry.chunkSectors();
    long end = range.isEmpty() ? 0 : Math.min(range.end(), geometry.syncSizeSectors());
    for (long chunk = range.start() / chunkSectors; chunk * chunkSectors < end; chunk++) {
      if (ChunkCounterPage.isNeeded(counters.word(chunk)) && untrackedChunks.get(chunk)) {
        return true;
      }
    }
    return false;
  }

  /**
   * Returns whether the in-sync members might hold different data in the given chunk, which is
   * marked for copying. If they might, the chunk has to be copied between the in-sync members.
   * Otherwise, it has to be copied only to the members that are being rebuilt.
   */
  public boolean mayDiffer(long chunk) {
    return untrackedChunks.get(chunk) || extendedChunks.get(chunk);
  }

  /** Returns whether any chunk of the range has its bit set. */
  public boolean isAnyDirty(SectorRange range) {
    long chunkSectors = geometry.chunkSectors();
    for (long chunk = range.start() / chunkSectors; chunk * chunkSectors < range.end(); chunk++) {
      if (!counters.isZero(chunk)) {
        return true;
      }
    }
    return false;
  }

  /**
   * Records that copying of a chunk has started. This method must be called before the chunk is
   * read from the source member.
   *
   * @return whether the chunk has to be copied; false if the chunk no longer exists because the
   *     array has shrunk
   */
  public boolean startSync(long chunk) {
    ChunkCounterPage page = counters.pageOf(chunk);
    boolean needed = page != null && page.startSync(BitmapChunkCounterTable.indexOf(chunk));
    if (needed) {
      untrackedChunks.onCopyStarted(chunk);
      extendedChunks.onCopyStarted(chunk);
    }
    return needed;
  }

  /**
   * Records that an attempt to copy a chunk has ended. If the copy failed, the chunk must be copied
   * again. The chunk must also be copied again if {@link #endWrite}, {@link #markNeeded} or {@link
   * #markDirtyNeeded} marked it during the copy. Does nothing for a chunk that is not being copied.
   *
   * @param copied true if all members that currently receive writes hold the same data
   */
  public void endSync(long chunk, boolean copied) {
    ChunkCounterPage page = counters.pageOf(chunk);
    if (page != null) {
      page.endSync(BitmapChunkCounterTable.indexOf(chunk), copied);
      untrackedChunks.onCopyEnded(chunk, copied);
      extendedChunks.onCopyEnded(chunk, copied);
    }
  }

  /**
   * Sets the bits of a range's chunks durably, and then marks those chunks as needing to be copied
   * between members. If this method throws an exception, marking stops partway, and the rest of the
   * range remains unmarked.
   */
  public void markNeeded(SectorRange range) throws IOException {
    if (!range.isEmpty()) {
      untrackedChunks.set(geometry.firstChunk(range), geometry.lastChunk(range));
    }
    markMissed(range);
  }

  /**
   * Marks chunks as needing a copy, like {@link #markNeeded}. Use this method if the in-sync
   * members are known to hold identical data in the range.
   */
  public void markMissed(SectorRange range) throws IOException {
    if (range.isEmpty()) {
      return;
    }
    BitmapGeometry current = geometry;
    long last = current.lastChunk(range);
    for (long first = current.firstChunk(range); first <= last; first += CHUNKS_PER_STEP) {
      long stepLast = Math.min(last, first + CHUNKS_PER_STEP - 1);
      writeTracker.start(first, stepLast, false);
      writeTracker.end(first, stepLast, true);
    }
  }

  /**
   * Marks every dirty chunk for copying to a re-added member. Call this method after the re-added
   * member has started to receive all new writes.
   */
  public void markDirtyNeeded() {
    markDirtyChunksNeeded(true);
  }

  /**
   * Marks every dirty chunk for resync, because a member might have lost unflushed writes. This
   * method must be called before the next successful flush of the affected member.
   */
  public void markDirtyUntracked() {
    markDirtyChunksNeeded(false);
  }

  private void markDirtyChunksNeeded(boolean tracked) {
    long chunk = 0;
    long chunks = geometry.chunks();
    while (chunk < chunks) {
      long end = Math.min(chunks, chunk + CHUNKS_PER_STEP);
      lock.lock();
      try {
        BitmapSlotBits bits = slot.bits();
        for (chunk = bits.nextSet(chunk); chunk < end; chunk = bits.nextSet(chunk + 1)) {
          if (!tracked) {
            untrackedChunks.set(chunk, chunk);
          }
          markChunkNeeded(chunk);
        }
      } finally {
        lock.unlock();
      }
    }
  }

  /**
   * Runs one pass that clears the bits of idle chunks. Call this method every {@code daemon_sleep}
   * seconds. After a chunk is written or copied, two passes are needed to clear its bit. If the
   * array is not in sync when a bit is due to be cleared, a later pass clears the bit. A pass
   * clears bits only after all members have been flushed. Before any bit is cleared, the
   * events_cleared field of the on-disk bitmap header must also match the event count in the
   * superblock.
   */
  public void sweep() throws IOException {
    sweepWith(IdleBitmapBitCleaner::sweep);
  }

  /**
   * Clears every bit that can safely be cleared, without the usual delay, and writes the changed
   * pages. Used for a clean shutdown.
   */
  public void flushClean() throws IOException {
    sweepWith(IdleBitmapBitCleaner::sweepFully);
  }

  @FunctionalInterface
  private interface SweepAction {
    void run(IdleBitmapBitCleaner cleaner) throws IOException;
  }

  private void sweepWith(SweepAction pass) throws IOException {
    acquireSweepLock();
    try {
      pass.run(cleaner);
    } finally {
      sweepLock.unlock();
    }
  }

  private void acquireSweepLock() throws InterruptedIOException {
    try {
      sweepLock.lockInterruptibly();
    } catch (InterruptedException e) {
      Thread.currentThread().interrupt();
      throw new InterruptedIOException(
          "interrupted while waiting for a sweep of the write-intent bitmap");
    }
  }

  private interface LockedAction<E extends Exception> {
    void run() throws E;
  }

  private <E extends Exception> void runLocked(LockedAction<E> change) throws E {
    lock.lock();
    try {
      change.run();
    } finally {
      lock.unlock();
    }
  }

  private <T> T getLocked(Supplier<T> query) {
    lock.lock();
    try {
      return query.get();
    } finally {
      lock.unlock();
    }
  }

  /**
   * Changes the header, and returns when page 0 is durable with the new header. The array size and
   * the chunk size must not change, and the header's {@code events_cleared} field must not
   * decrease. If page 0 cannot be written, the changed header still remains in effect in memory.
   *
   * @param change called once, with the lock held
   */
  public void updateHeader(UnaryOperator<BitmapHeader> change) throws IOException {
    runLocked(() -> slot.updateHeader(old -> checkedChange(old, change.apply(old))));
  }

  private static BitmapHeader checkedChange(BitmapHeader old, BitmapHeader changed) {
    checkArgument(
        changed.syncSize() == old.syncSize()
            && changed.chunksize() == old.chunksize()
            && changed.eventsCleared() >= old.eventsCleared(),
        "bitmap header must not change from %s to %s",
        old,
        changed);
    return changed;
  }

  /** Writes all pages, after a member was added or a slot was loaded. */
  public void rewriteAll() throws IOException {
    runLocked(slot::writeAll);
  }

  /**
   * Passes the current image of every page to a sink, including bits that are not yet durable. The
   * images initialize the bitmap of a new member. The new member is included in all later page
   * writes. If a page write to the other members is already in flight, that page is later written
   * to the new member as well.
   *
   * @param sink the receiver of the images. This method holds the lock during each call to the
   *     sink, so no bit can change. The buffer passed to the sink is reused
   */
  public void copyTo(PageSink sink) throws IOException {
    runLocked(() -> slot.copyTo(sink));
  }

  /**
   * Fills the buffer, from 0 to its limit, with the current contents of bitmap page 0. The caller
   * is allowed to write this copy to a member at any time. However, the copy must reach the disk
   * before any newer page write does. The bitmap does not treat any bits as durable just because
   * the caller has written this copy.
   */
  public void copyFirstPage(ByteBuffer into) {
    runLocked(() -> slot.copyPage(0, into));
  }

  /** A consumer of page images. */
  @FunctionalInterface
  public interface PageSink {
    void accept(int index, ByteBuffer image) throws IOException;
  }

  /**
   * Changes the size of the bitmap. The chunk size must not change. Each chunk that overlaps the
   * added range is marked for resync, unless that range is known to be identical on all members.
   * This method returns when all pages are durable. The header that records the new size is written
   * last. If writing fails, the new size remains in effect in memory. After a failure, the caller
   * may repeat the call or restore the old size with another call. The caller must ensure that no
   * chunk is copied during the call.
   *
   * @param assumeClean whether the new range is identical on all members
   * @throws IllegalStateException if a write is in flight in a chunk that would be removed
   */
  public void resize(BitmapGeometry resized, boolean assumeClean) throws IOException {
    checkArgument(
        resized.chunkBytes() == geometry.chunkBytes(),
        "chunk of %s bytes cannot become %s",
        geometry.chunkBytes(),
        resized.chunkBytes());
    acquireSweepLock();
    try {
      long unchanged = Math.min(header().syncSize(), resized.syncSizeSectors());
      changeSize(resized);
      if (!assumeClean) {
        markAdded(new SectorRange(unchanged, resized.syncSizeSectors()));
      }
      rewriteAll();
      runLocked(
          () -> slot.updateHeader(h -> h.toBuilder().syncSize(resized.syncSizeSectors()).build()));
    } finally {
      sweepLock.unlock();
    }
  }

  /**
   * Adopts the new size after another node has resized the array. The size changes in memory only.
   * This method marks no chunks for resync, because the resizing node is responsible for the new
   * range. Data writes and chunk copies must be paused during the call. Before I/O resumes, the
   * caller must write the pages to the members with {@link #copyTo}.
   */
  public void follow(BitmapGeometry resized) {
    checkArgument(
        resized.chunkBytes() == geometry.chunkBytes(), "%s cannot become %s", geometry, resized);
    lock.lock();
    try {
      changeSize(resized);
      slot.setSyncSize(resized.syncSizeSectors());
    } finally {
      lock.unlock();
    }
  }

  private void markAdded(SectorRange added) throws IOException {
    if (!added.isEmpty()) {
      extendedChunks.set(geometry.firstChunk(added), geometry.firstChunk(added));
      untrackedChunks.set(
          Math.ceilDiv(added.start(), geometry.chunkSectors()), geometry.lastChunk(added));
      markMissed(added);
    }
  }

  private void changeSize(BitmapGeometry resized) {
    lock.lock();
    try {
      long chunks = resized.chunks();
      checkState(
          !counters.hasWritersFrom(chunks),
          "chunks from %s on are still being written; the bitmap keeps its size",
          chunks);
      counters.resize(chunks);
      slot.resize(chunks);
      geometry = resized;
    } finally {
      lock.unlock();
    }
  }

  /**
   * Resumes this slot's rollback detection counter from the value found on the members. This method
   * must be called before anything is written.
   *
   * @param atLeast the sequence number of the next trace, unless the trace on the members requires
   *     a higher number
   */
  public void follow(RollbackDetectionCounter found, long atLeast) {
    runLocked(() -> slot.continueTracesFrom(found, atLeast));
  }

  /**
   * Preserves this slot's tag of the {@link NeverWrittenMark}, which the next page write would
   * otherwise remove. The tag is removed durably before {@link #startWrite} first returns. Call
   * this method only for a valid mark, directly after {@link #follow(RollbackDetectionCounter,
   * long)}.
   */
  public void keepNeverWrittenMark() {
    runLocked(slot::keepNeverWrittenMark);
  }

  /**
   * Returns the newest value of the rollback detection counter that has reached all members. Each
   * member stores the counter at the end of the slot's last page. Returns {@link
   * RollbackDetectionCounter#NONE} if this bitmap has not written the counter yet or does not use
   * it.
   */
  public RollbackDetectionCounter trace() {
    return slot.ownTrace();
  }

  /** Returns the header that the next write of page 0 will contain. */
  public BitmapHeader header() {
    return slot.header();
  }

  /** Returns the array size and chunk size. */
  public BitmapGeometry geometry() {
    return geometry;
  }

  /**
   * The status of the bitmap pages that are being written to the members.
   *
   * @param waiting the number of writes and threads that are waiting for the pages
   * @param millis the time since the first of the pages was submitted
   */
  public record PagesInFlight(int waiting, long millis) {}

  /** Returns the status of the current page writes, or empty if none are in flight. */
  public Optional<PagesInFlight> pagesInFlight() {
    lock.lock();
    try {
      OptionalLong millis = slot.pageWriteMillis();
      return millis.isEmpty()
          ? Optional.empty()
          : Optional.of(new PagesInFlight(slot.waiterCount(), millis.getAsLong()));
    } finally {
      lock.unlock();
    }
  }

  /**
   * Returns the number of page writes so far. Writing one page to all members counts as one page
   * write.
   */
  public long pagesWritten() {
    return getLocked(slot::pagesWritten);
  }

  /** Returns the number of chunks whose bit is set. */
  public long dirtyChunks() {
    return getLocked(() -> slot.bits().count());
  }

  /** Returns all ranges of chunks whose bits are set, in ascending order. */
  public List<ChunkRange> dirtyRanges() {
    return dirtyRanges(0, Integer.MAX_VALUE);
  }

  /**
   * Returns at most {@code limit} ranges of chunks whose bits are set, starting at the given chunk.
   */
  public List<ChunkRange> dirtyRanges(long fromChunk, int limit) {
    lock.lock();
    try {
      List<ChunkRange> ranges = new ArrayList<>();
      BitmapSlotBits bits = slot.bits();
      long chunks = geometry.chunks();
      long first = bits.nextSet(fromChunk);
      while (first < chunks && ranges.size() < limit) {
        long end = bits.nextClear(first);
        ranges.add(new ChunkRange(first, end - 1));
        first = bits.nextSet(end);
      }
      return List.copyOf(ranges);
    } finally {
      lock.unlock();
    }
  }

  /**
   * Returns the number of chunks that have to be copied or are being copied. This method scans
   * every counter in the allocated counter pages.
   */
  public long neededChunks() {
    return counters.countNeeded();
  }
}
