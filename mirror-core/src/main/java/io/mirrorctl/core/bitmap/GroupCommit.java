package io.mirrorctl.core.bitmap;

import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.env.Invariant;
import java.io.IOException;
import java.io.InterruptedIOException;
import java.nio.ByteBuffer;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.BitSet;
import java.util.List;
import java.util.OptionalLong;
import java.util.concurrent.RejectedExecutionException;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.locks.Condition;
import java.util.concurrent.locks.ReentrantLock;
import java.util.function.BooleanSupplier;

/**
 * Writes the pages that have to go out, as one batch at a time.
 *
 * <p>While a batch is being written, pages gather for the next one: so any number of threads that
 * need pages on stable storage share one write and one flush, and an older image of a page never
 * lands after a newer one.
 *
 * <p>Threading: all methods with the bitmap's lock held, once; {@link #await} lets go of it while
 * it waits. Batches are written on a thread of their own, without the lock: a waiting thread may be
 * interrupted and leave, the batch goes on to its end.
 *
 * <p>Failure: pages of a failed batch are asked for again, and go out with the next batch that
 * somebody waits for. A waiter sees the failure only of a batch that began after its wait.
 */
final class GroupCommit {
  /** 4 MiB, which is the bits of 32 TiB in chunks of 1 MiB. */
  private static final int MAX_PAGES_PER_BATCH = 1024;

  /** What the pages hold. Called with the bitmap's lock held. */
  interface Source {
    /** Fills the buffer, from 0 to its capacity, with the page as it has to be now. */
    void encode(int page, ByteBuffer into);

    /** What {@link #encode} put into the buffer is durable on all members. */
    void landed(int page, ByteBuffer image);
  }

  private final ReentrantLock lock;
  private final Condition batchEnded;
  private final BitmapStorage storage;
  private final Env env;
  private final Source source;
  private final FirstWrites firstWrites;
  private final PageBuffers buffers = new PageBuffers();
  private final BitSet wanted = new BitSet();

  /** For each page of the slot the number of the batch it last landed in. */
  private long[] landedIn;

  /** Batches begun so far, which is the number of the newest. */
  private long begun;

  /** Pages that have landed. */
  private long written;

  /** When the newest began, or was about to. */
  private long begunAt;

  /** A thread writes batches or is about to. */
  private boolean running;

  /** Threads in {@link #await}: without one no further batch begins, unless it was asked for. */
  private int waiting;

  /** A batch is to begin though nobody may wait for it. */
  private boolean askedFor;

  /** The newest batch that failed, 0 if none did, and why. */
  private long failedBatch;

  private Throwable failure;

  GroupCommit(ReentrantLock lock, int pages, BitmapStorage storage, Env env, Source source) {
    this.lock = lock;
    this.landedIn = new long[pages];
    this.batchEnded = lock.newCondition();
    this.storage = storage;
    this.env = env;
    this.source = source;
    this.firstWrites = new FirstWrites(env);
  }

  /** Lets the page go out with the next batch. */
  void want(int page) {
    wanted.set(page, page < landedIn.length);
  }

  /** Pages written so far. */
  long written() {
    return written;
  }

  /** Threads in {@link #await}, and writes that wait without one. */
  int waiting() {
    return waiting + firstWrites.size();
  }

  /** Milliseconds for which a batch has been under way; empty if none is. */
  OptionalLong underWay() {
    return running
        ? OptionalLong.of(TimeUnit.NANOSECONDS.toMillis(env.ticker().read() - begunAt))
        : OptionalLong.empty();
  }

  /** The pages that the next batch would write. */
  BitSet wanted() {
    return (BitSet) wanted.clone();
  }

  /** The slot has this many pages from now on; pages past them need not be written. */
  void resize(int pages) {
    wanted.clear(pages, Math.max(pages, wanted.length()));
    landedIn = Arrays.copyOf(landedIn, pages);
    batchEnded.signalAll();
  }

  /**
   * Lets the write hear when this holds, which must come true when the wanted pages have landed; or
   * when pages could not be written. Somebody has to {@link #ask} for them.
   */
  void whenDurable(BooleanSupplier durable, FirstWrite write) {
    firstWrites.add(durable, write);
  }

  /**
   * Asks for a batch of the wanted pages, for which no thread waits.
   *
   * @return whether {@link #go} has to be called, without the lock
   */
  boolean ask() {
    askedFor = !wanted.isEmpty();
    if (running || !askedFor) {
      return false;
    }
    claim();
    return true;
  }

  private void claim() {
    running = true;
    begunAt = env.ticker().read();
  }

  /**
   * Lets a thread write batches, as it was claimed.
   *
   * @throws RejectedExecutionException if there is none; the pages stay wanted
   */
  void go() {
    boolean started = false;
    try {
      env.io().execute(this::run);
      started = true;
    } finally {
      if (!started) {
        giveUp();
      }
    }
  }

  private void giveUp() {
    lock.lock();
    try {
      running = false;
      firstWrites.failed();
      batchEnded.signalAll();
    } finally {
      lock.unlock();
    }
    firstWrites.beginElsewhere();
  }

  /** Returns when no batch is under way. */
  void awaitEnd() throws InterruptedIOException {
    try {
      while (running) {
        batchEnded.await();
      }
    } catch (InterruptedException e) {
      throw interrupted();
    }
  }

  /** Writes these pages as they are now or become; returns when they are durable. */
  void write(BitSet pages) throws IOException {
    pages.stream().forEach(this::want);
    long since = begun;
    await(() -> pages.stream().allMatch(page -> landedAfter(since, page)));
  }

  private boolean landedAfter(long batch, int page) {
    return page >= landedIn.length || landedIn[page] > batch;
  }

  /**
   * Returns when this holds, which must come true when the wanted pages have landed.
   *
   * @throws InterruptedIOException if the thread is interrupted while it waits; its interrupt
   *     status stays set
   */
  void await(BooleanSupplier durable) throws IOException {
    long since = begun;
    waiting++;
    try {
      while (!durable.getAsBoolean()) {
        checkNotFailedSince(since);
        if (running) {
          batchEnded.await();
        } else {
          start();
        }
      }
    } catch (InterruptedException e) {
      throw interrupted();
    } finally {
      waiting--;
    }
  }

  private static InterruptedIOException interrupted() {
    Thread.currentThread().interrupt();
    return new InterruptedIOException("interrupted while the write-intent bitmap was written");
  }

  private void checkNotFailedSince(long batch) throws IOException {
    if (failedBatch > batch) {
      throw failure instanceof IOException e
          ? new DeviceException(DeviceException.kindOf(e), describe(e), e)
          : new IOException(describe(failure), failure);
    }
  }

  private static String describe(Throwable failure) {
    return "the write-intent bitmap could not be written, so the requests waiting for it"
        + " were not started: "
        + failure.getMessage();
  }

  private void start() throws IOException {
    Invariant.check(!wanted.isEmpty(), "a thread waits for bits that no page is to be written for");
    Invariant.check(lock.getHoldCount() == 1, "bitmap lock held %d times", lock.getHoldCount());
    claim();
    lock.unlock();
    try {
      go();
    } catch (RejectedExecutionException e) {
      throw new IOException("write-intent bitmap not written: the node is stopping", e);
    } finally {
      lock.lock();
    }
  }

  /** A disk that holds the last writes to begin keeps no batch waiting. */
  private void run() {
    try {
      writeBatches();
    } finally {
      firstWrites.begin();
    }
  }

  /** Writes batch after batch until nothing is wanted, nobody waits, or one fails. */
  private void writeBatches() {
    boolean more = true;
    while (more) {
      List<BitmapPage> batch = new ArrayList<>();
      Throwable failed = null;
      try {
        if (!begin(batch)) {
          return;
        }
        firstWrites.beginElsewhere();
        storage.writePages(batch);
      } catch (IOException | RuntimeException | Error e) {
        failed = e;
      }
      more = end(batch, failed);
      if (failed instanceof Error bug) {
        throw bug;
      }
    }
  }

  /**
   * Fills a batch with what is wanted, if somebody wants it. If it throws, the batch has begun and
   * has to be {@linkplain #end ended} as failed, or all would wait for it.
   */
  private boolean begin(List<BitmapPage> batch) {
    lock.lock();
    try {
      running = (waiting() > 0 || askedFor) && !wanted.isEmpty();
      askedFor = false;
      if (!running) {
        batchEnded.signalAll();
        return false;
      }
      begun++;
      begunAt = env.ticker().read();
      int page = wanted.nextSetBit(0);
      for (; page >= 0 && batch.size() < MAX_PAGES_PER_BATCH; page = wanted.nextSetBit(page + 1)) {
        ByteBuffer buffer = buffers.page(batch.size());
        source.encode(page, buffer);
        batch.add(new BitmapPage(page, buffer.asReadOnlyBuffer()));
        wanted.clear(page);
      }
      return true;
    } finally {
      lock.unlock();
    }
  }

  /** Whether to go on with another batch. */
  private boolean end(List<BitmapPage> batch, Throwable failed) {
    lock.lock();
    try {
      if (failed == null) {
        written += batch.size();
        for (int i = 0; i < batch.size(); i++) {
          int page = batch.get(i).index();
          if (page < landedIn.length) {
            source.landed(page, buffers.page(i));
            landedIn[page] = begun;
          }
        }
        firstWrites.landed();
      } else {
        batch.forEach(page -> want(page.index()));
        failedBatch = begun;
        failure = failed;
        firstWrites.failed();
        running = false;
      }
      batchEnded.signalAll();
      return failed == null;
    } finally {
      lock.unlock();
    }
  }

  /** Aligned direct buffers of one page each, made when first asked for and kept. */
  static final class PageBuffers {
    private static final int PAGES_PER_ALLOCATION = 8;

    private final List<ByteBuffer> pages = new ArrayList<>();

    ByteBuffer page(int number) {
      while (number >= pages.size()) {
        ByteBuffer more = aligned(PAGES_PER_ALLOCATION * BitmapPage.BYTES);
        for (int at = 0; at < more.capacity(); at += BitmapPage.BYTES) {
          pages.add(more.slice(at, BitmapPage.BYTES));
        }
      }
      return pages.get(number);
    }

    /** A direct buffer whose address is a multiple of a page. */
    static ByteBuffer aligned(int bytes) {
      return ByteBuffer.allocateDirect(bytes + BitmapPage.BYTES)
          .alignedSlice(BitmapPage.BYTES)
          .slice(0, bytes);
    }
  }
}
