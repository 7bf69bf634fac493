package io.mirrorctl.core.bitmap;

import io.mirrorctl.core.block.AlignedBuffers;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.format.BitmapHeader;
import io.mirrorctl.core.format.BitmapHeaderCodec;
import io.mirrorctl.core.format.Trace;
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
 * The slot as the members hold it: its header and bits, and when they are durable.
 *
 * <p>Threading: with the lock held, except where a method says otherwise.
 */
final class DurableSlot implements GroupCommit.Source {
  private final GroupCommit commit;
  private final SlotBits bits;

  /** Pages whose image lost bits since it last went out. */
  private final BitSet cleared = new BitSet();

  /** How often a member was given a copy, and how often it had been when a page was encoded. */
  private int copies;

  private final Map<Integer, Integer> encodedAfter = new HashMap<>();

  /** What the members' newest trace is, or will be when a page has landed. */
  private Trace trace = Trace.NONE;

  /** The newest trace that all members have. */
  private Trace durableTrace = Trace.NONE;

  /** The same if this slot has written it; none before. From any thread. */
  private volatile Trace ownTrace = Trace.NONE;

  /** The least number of the next trace; 0 in a bitmap that leaves none. */
  private long leastNumber;

  /** Nothing was written for a while: a snapshot of any age may have the newest trace. */
  private volatile boolean resting;

  private volatile BitmapHeader header;

  private BitmapHeader encodedHeader;

  /** Null until the header has been written once. */
  private BitmapHeader durableHeader;

  DurableSlot(
      ReentrantLock lock, long chunks, BitmapHeader header, BitmapStorage storage, Env env) {
    this.header = header;
    this.bits = new SlotBits(chunks);
    this.commit = new GroupCommit(lock, bits.pages(), storage, env, this);
  }

  /** The newest header, durable or not. From any thread. */
  BitmapHeader header() {
    return header;
  }

  SlotBits bits() {
    return bits;
  }

  /**
   * Leaves traces from now on, the first after the one that was found on the members.
   *
   * @param atLeast the number of the next one, unless that found is higher
   */
  void follow(Trace found, long atLeast) {
    trace = found;
    durableTrace = found;
    leastNumber = atLeast;
    resting = isTraced();
  }

  /** Whether its last page has a trace. */
  boolean isTraced() {
    return leastNumber > 0 && Trace.hasRoom(bits.chunks());
  }

  /** What every member has at least, if this slot has left a trace. From any thread. */
  Trace ownTrace() {
    return ownTrace;
  }

  /** The newest trace, durable or not. */
  Trace trace() {
    return trace;
  }

  /** Nothing has been written since the last trace: the next write is to leave one first. */
  void rest() {
    resting = isTraced();
  }

  /** Whether data may be written only after {@link #awaken}. From any thread. */
  boolean isResting() {
    return resting;
  }

  void awaken() throws IOException {
    if (resting) {
      leaveTrace();
      resting = false;
    }
  }

  /**
   * Gives all members two new traces, one after the other: a crash costs a member one at most, so a
   * member that has neither is an older state. Returns when they are durable.
   */
  void leaveTrace() throws IOException {
    if (isTraced()) {
      advance();
      advance();
    }
  }

  /** Gives all members a new trace; returns when it is durable. */
  void advance() throws IOException {
    commit.write(tracePage());
  }

  /** From its next write on the trace says that the members' present one had what is cleared. */
  void clearsBehindTrace() {
    trace = new Trace(trace.number(), trace.before(), durableTrace.number());
  }

  private BitSet tracePage() {
    BitSet last = new BitSet();
    last.set(bits.pages() - 1);
    return last;
  }

  /** Sets the bit and lets its page go out unless the bit is stable. */
  void set(long chunk) {
    bits.set(chunk);
    if (!bits.areStable(chunk, chunk)) {
      commit.want(SlotBits.pageOf(chunk));
    }
  }

  /** Sets those of 64 bits that stand for a chunk, and returns them. */
  long merge(int word, long ones) {
    long merged = bits.merge(word, ones);
    if (!bits.isStableWord(word)) {
      commit.want(SlotBits.pageOf((long) word * Long.SIZE));
    }
    return merged;
  }

  /** Clears the bit; its page goes out with {@link #writeCleared} or for another reason. */
  void clear(long chunk) {
    bits.clear(chunk);
    cleared.set(SlotBits.pageOf(chunk));
  }

  /** Returns when the bits of these chunks, which are set, are durable; both ends included. */
  void awaitDurable(long first, long last) throws IOException {
    commit.await(() -> bits.areStable(first, last));
  }

  /** The same without a thread: the write hears of it, see {@link GroupCommit#whenDurable}. */
  void whenDurable(long first, long last, FirstWrite write) {
    commit.whenDurable(() -> bits.areStable(first, last), write);
  }

  /** Asks for a write of the bits set, see {@link GroupCommit#ask}. */
  boolean ask() {
    return commit.ask();
  }

  /** Begins it, if there is a thread for it. Without the lock. */
  void go() {
    try {
      commit.go();
    } catch (RejectedExecutionException | OutOfMemoryError noThread) {
      // whose bits these are has heard of it, and nobody waits for the others
    }
  }

  /** Returns when no page is under way. */
  void awaitEnd() throws InterruptedIOException {
    commit.awaitEnd();
  }

  /** Writes the pages that lost bits, and those that an earlier failure left unwritten. */
  void writeCleared() throws IOException {
    BitSet pages = commit.wanted();
    pages.or(cleared);
    commit.write(pages);
  }

  void writeAll() throws IOException {
    BitSet all = new BitSet();
    all.set(0, bits.pages());
    commit.write(all);
  }

  /** Changes the header; returns when page 0 is durable with it, and a new trace. */
  void updateHeader(UnaryOperator<BitmapHeader> change) throws IOException {
    header = change.apply(header);
    BitSet pages = isTraced() ? tracePage() : new BitSet();
    pages.set(0);
    commit.write(pages);
  }

  /** The header records this size from its next write on. */
  void covers(long sectors) {
    header = header.toBuilder().syncSize(sectors).build();
  }

  /** Whether bits may be cleared at these events: header and trace on all members say so. */
  boolean isClearedAtLeast(long events) {
    return durableHeader != null
        && durableHeader.eventsCleared() >= events
        && durableTrace.cleared() == trace.cleared();
  }

  /** Pages written so far. */
  long written() {
    return commit.written();
  }

  /** Threads that wait for pages. */
  int waiting() {
    return commit.waiting();
  }

  /** Milliseconds for which pages have been under way to the members; empty if none are. */
  OptionalLong pagesUnderWay() {
    return commit.underWay();
  }

  void resize(long chunks) {
    ownTrace = Trace.NONE; // the last page is another one
    bits.resize(chunks);
    if (leastNumber > 0 && !isTraced()) {
      follow(Trace.NONE, Math.max(leastNumber, trace.number() + 1));
    }
    commit.resize(bits.pages());
    cleared.clear(bits.pages(), Math.max(bits.pages(), cleared.length()));
  }

  /** Pages that are on their way now do not reach the new member: they count for nothing. */
  void copyTo(WriteIntentBitmap.PageSink sink) throws IOException {
    copies++;
    ByteBuffer image = AlignedBuffers.shared().acquire(BitmapPage.BYTES);
    try {
      for (int page = 0; page < bits.pages(); page++) {
        copyPage(page, image);
        sink.page(page, image);
      }
    } finally {
      AlignedBuffers.shared().release(image);
    }
  }

  /** The page as it would be written now, from 0 to the buffer's limit. */
  void copyPage(int page, ByteBuffer image) {
    image.clear().put(new byte[BitmapPage.BYTES]).clear();
    if (page == 0) {
      BitmapHeaderCodec.encodeInto(image, header);
    }
    bits.copy(page, image);
    if (hasTrace(page) && trace.isKnown()) {
      trace.encodeInto(image);
    }
    image.clear().limit(BitmapPage.BYTES);
  }

  @Override
  public void encode(int page, ByteBuffer into) {
    if (page == 0) {
      encodedHeader = header;
      BitmapHeaderCodec.encodeInto(into, header);
    }
    bits.encode(page, into);
    cleared.clear(page);
    encodedAfter.put(page, copies);
    if (hasTrace(page)) {
      long number = Math.max(trace.number() + 1, leastNumber);
      trace = new Trace(number, durableTrace.number(), trace.cleared());
      trace.encodeInto(into);
    }
  }

  private boolean hasTrace(int page) {
    return page == bits.pages() - 1 && isTraced();
  }

  @Override
  public void landed(int page, ByteBuffer image) {
    if (hasTrace(page)) {
      durableTrace = Trace.ofPage(image);
      ownTrace = durableTrace;
    }
    if (!encodedAfter.get(page).equals(copies)) {
      commit.want(page);
      boolean _ = commit.ask(); // the writer of this batch continues with the next
      return;
    }
    if (page == 0) {
      durableHeader = encodedHeader;
    }
    bits.landed(page, image);
  }
}
