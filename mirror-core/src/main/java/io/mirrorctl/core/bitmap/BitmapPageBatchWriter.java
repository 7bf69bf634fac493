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
 * A writer that sends dirty bitmap pages to the members, one batch at a time.
 *
 * <p>While a batch is being written, newly changed pages accumulate for the next batch. All threads
 * that wait for the same batch share one write and one flush. Because batches do not overlap, an
 * older image of a page never overwrites a newer image.
 *
 * <p>Threading: every method requires the bitmap's lock, with a hold count of exactly one. The
 * method {@link #await} releases the lock while it waits. A separate thread writes the batches
 * without holding the lock, so interrupting a waiting thread does not stop a batch.
 *
 * <p>Failure: the pages of a failed batch stay dirty, and are written again the next time that a
 * caller waits for a batch. The error from a failed batch is reported only to the callers that were
 * already waiting when that batch started.
 */
final class BitmapPageBatchWriter {
  /**
   * The maximum number of pages in a batch. A full batch is 4 MiB, which covers 32 TiB of data if
   * each chunk is 1 MiB.
   */
  private static final int MAX_PAGES_PER_BATCH = 1024;

  /**
   * The source of the pages' contents. The methods of this interface are called with the bitmap's
   * lock held.
   */
  interface Source {
    /** Fills the buffer, from 0 to its capacity, with the current contents of the page. */
    void encode(int page, ByteBuffer into);

    /** Called when the image that {@link #encode} produced is durable on all members. */
    void onPageWritten(int page, ByteBuffer image);
  }

  private final ReentrantLock lock;
  private final Condition batchEnded;
  private final BitmapStorage storage;
  private final Env env;
  private final Source source;
  private final BitmapWaitQueue asyncWaiters;
  private final PageBuffers buffers = new PageBuffers();
  private final BitSet scheduledPages = new BitSet();

  /** For each page of the slot, the number of the batch that last wrote it. */
  private long[] writtenInBatch;

  /** The number of batches begun so far, which is also the number of the newest batch. */
  private long batchesStarted;

  /** The number of pages that have been written durably. */
  private long pagesWritten;

  /**
   * The start time of the newest batch. While the next batch is waiting for a writer thread, this
   * field holds the time at which that thread was requested.
   */
  private long batchStartNanos;

  /** Whether a thread is writing batches or is about to start. */
  private boolean running;

  /**
   * The number of threads in {@link #await}. If no caller is waiting, a new batch begins only after
   * a call to {@code requestWrite}.
   */
  private int waitingThreads;

  /**
   * Whether the next batch of bitmap pages should be written even if no caller is waiting for it.
   */
  private boolean writeRequested;

  /**
   * The number of the newest failed batch, or 0 if no batch has failed. {@link #failure} holds the
   * cause.
   */
  private long failedBatch;

  private Throwable failure;

  BitmapPageBatchWriter(
      ReentrantLock lock, int pages, BitmapStorage storage, Env env, Source source) {
    this.lock = lock;
    this.writtenInBatch = new long[pages];
    this.batchEnded = lock.newCondition();
    this.storage = storage;
    this.env = env;
    this.source = source;
    this.asyncWaiters = new BitmapWaitQueue(env);
  }

  /** Schedules a page for the next batch. */
  void schedule(int page) {
    scheduledPages.set(page, page < writtenInBatch.length);
  }

  /** Returns the number of pages written so far. */
  long pagesWritten() {
    return pagesWritten;
  }

  /**
   * Returns the number of threads in {@link #await} plus the number of waiting asynchronous writes.
   */
  int waiterCount() {
    return waitingThreads + asyncWaiters.size();
  }

  /** Returns the age of the in-flight batch in milliseconds, or empty if no batch is in flight. */
  OptionalLong inFlightMillis() {
    return running
        ? OptionalLong.of(TimeUnit.NANOSECONDS.toMillis(env.ticker().read() - batchStartNanos))
        : OptionalLong.empty();
  }

  /** Returns the pages that the next batch would write. */
  BitSet scheduledPages() {
    return (BitSet) scheduledPages.clone();
  }

  /** Changes the number of pages in the slot. Pages beyond the new end are no longer written. */
  void resize(int pages) {
    scheduledPages.clear(pages, Math.max(pages, scheduledPages.length()));
    writtenInBatch = Arrays.copyOf(writtenInBatch, pages);
    batchEnded.signalAll();
  }

  /**
   * Registers an asynchronous data write that must wait until its bitmap bits are durable. The
   * waiting write is notified when {@code durable} returns true, or when a bitmap page cannot be
   * written. Once all scheduled bitmap pages are on disk, {@code durable} must return true. The
   * caller must also call {@link #requestWrite} to have the pages written.
   */
  void whenDurable(BooleanSupplier durable, WriteAwaitingBitmap write) {
    asyncWaiters.add(durable, write);
  }

  /**
   * Requests a write of the scheduled pages, even if no thread is waiting for them.
   *
   * @return whether the caller must call {@link #startWriter} after releasing the lock
   */
  boolean requestWrite() {
    writeRequested = !scheduledPages.isEmpty();
    if (running || !writeRequested) {
      return false;
    }
    markRunning();
    return true;
  }

  private void markRunning() {
    running = true;
    batchStartNanos = env.ticker().read();
  }

  /**
   * Starts the thread that writes batches. The caller must already have set {@link #running}, for
   * example through a call to {@code requestWrite} that returned true.
   *
   * @throws RejectedExecutionException if no thread is available; the pages stay scheduled
   */
  void startWriter() {
    boolean started = false;
    try {
      env.io().execute(this::run);
      started = true;
    } finally {
      if (!started) {
        abortStart();
      }
    }
  }

  private void abortStart() {
    lock.lock();
    try {
      running = false;
      asyncWaiters.onPageWriteFailed();
      batchEnded.signalAll();
    } finally {
      lock.unlock();
    }
    asyncWaiters.startReadyAsync();
  }

  /** Waits until no batch is in flight. */
  void awaitIdle() throws InterruptedIOException {
    try {
      while (running) {
        batchEnded.await();
      }
    } catch (InterruptedException e) {
      throw interrupted();
    }
  }

  /**
   * Writes the given pages, and returns when they are durable. The pages on disk might also include
   * changes that were made while this method was waiting.
   */
  void write(BitSet pages) throws IOException {
    pages.stream().forEach(this::schedule);
    long since = batchesStarted;
    await(() -> pages.stream().allMatch(page -> wasWrittenAfter(since, page)));
  }

  private boolean wasWrittenAfter(long batch, int page) {
    return page >= writtenInBatch.length || writtenInBatch[page] > batch;
  }

  /**
   * Waits until the condition holds. The condition must become true once the scheduled pages are
   * durable.
   *
   * @throws InterruptedIOException if the thread is interrupted while it waits; its interrupt
   *     status stays set
   */
  void await(BooleanSupplier durable) throws IOException {
    long since = batchesStarted;
    waitingThreads++;
    try {
      while (!durable.getAsBoolean()) {
        checkNotFailedSince(since);
        if (running) {
          batchEnded.await();
        } else {
          startWriterUnlocked();
        }
      }
    } catch (InterruptedException e) {
      throw interrupted();
    } finally {
      waitingThreads--;
    }
  }

  private static InterruptedIOException interrupted() {
    Thread.currentThread().interrupt();
    return new InterruptedIOException("interrupted while writing the write-intent bitmap");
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

  private void startWriterUnlocked() throws IOException {
    Invariant.check(
        !scheduledPages.isEmpty(),
        "a thread waits for bits, but no page is scheduled to be written");
    Invariant.check(lock.getHoldCount() == 1, "bitmap lock held %d times", lock.getHoldCount());
    markRunning();
    lock.unlock();
    try {
      startWriter();
    } catch (RejectedExecutionException e) {
      throw new IOException(
          "the write-intent bitmap was not written because the node is stopping", e);
    } finally {
      lock.lock();
    }
  }

  /**
   * Writes batches of bitmap pages, and then starts the data writes that were waiting for the last
   * batch. Starting a data write can block, so this thread finishes all batches first.
   */
  private void run() {
    try {
      writeBatches();
    } finally {
      asyncWaiters.startReady();
    }
  }

  /**
   * Writes batches as long as pages are scheduled and a caller is waiting. The loop also stops if a
   * batch fails.
   */
  private void writeBatches() {
    boolean more = true;
    while (more) {
      List<BitmapPage> batch = new ArrayList<>();
      Throwable failed = null;
      try {
        if (!beginBatch(batch)) {
          return;
        }
        asyncWaiters.startReadyAsync();
        storage.writePages(batch);
      } catch (IOException | RuntimeException | Error e) {
        failed = e;
      }
      more = endBatch(batch, failed);
      if (failed instanceof Error bug) {
        throw bug;
      }
    }
  }

  /**
   * Fills a batch with the pages that are due to be written. A batch begins only if a caller is
   * waiting for a write or has requested one. If this method throws an exception, the caller must
   * still {@linkplain #endBatch end} the batch and report it as failed. If the batch were never
   * ended, the threads that are waiting for the batch would block forever.
   */
  private boolean beginBatch(List<BitmapPage> batch) {
    lock.lock();
    try {
      running = (waiterCount() > 0 || writeRequested) && !scheduledPages.isEmpty();
      writeRequested = false;
      if (!running) {
        batchEnded.signalAll();
        return false;
      }
      batchesStarted++;
      batchStartNanos = env.ticker().read();
      int page = scheduledPages.nextSetBit(0);
      for (;
          page >= 0 && batch.size() < MAX_PAGES_PER_BATCH;
          page = scheduledPages.nextSetBit(page + 1)) {
        ByteBuffer buffer = buffers.page(batch.size());
        source.encode(page, buffer);
        batch.add(new BitmapPage(page, buffer.asReadOnlyBuffer()));
        scheduledPages.clear(page);
      }
      return true;
    } finally {
      lock.unlock();
    }
  }

  /** Records the outcome of a batch, and returns whether to continue with another batch. */
  private boolean endBatch(List<BitmapPage> batch, Throwable failed) {
    lock.lock();
    try {
      if (failed == null) {
        pagesWritten += batch.size();
        for (int i = 0; i < batch.size(); i++) {
          int page = batch.get(i).index();
          if (page < writtenInBatch.length) {
            source.onPageWritten(page, buffers.page(i));
            writtenInBatch[page] = batchesStarted;
          }
        }
        asyncWaiters.onPagesWritten();
      } else {
        batch.forEach(page -> schedule(page.index()));
        failedBatch = batchesStarted;
        failure = failed;
        asyncWaiters.onPageWriteFailed();
        running = false;
      }
      batchEnded.signalAll();
      return failed == null;
    } finally {
      lock.unlock();
    }
  }

  /**
   * A pool of aligned direct buffers of one page each, which are allocated on first use and then
   * kept.
   */
  static final class PageBuffers {
    private static final int PAGES_PER_ALLOCATION = 8;

    private final List<ByteBuffer> pages = new ArrayList<>();

    ByteBuffer page(int number) {
      while (number >= pages.size()) {
        ByteBuffer more = allocateAligned(PAGES_PER_ALLOCATION * BitmapPage.BYTES);
        for (int at = 0; at < more.capacity(); at += BitmapPage.BYTES) {
          pages.add(more.slice(at, BitmapPage.BYTES));
        }
      }
      return pages.get(number);
    }

    /** Allocates a direct buffer whose address is a multiple of the page size. */
    static ByteBuffer allocateAligned(int bytes) {
      return ByteBuffer.allocateDirect(bytes + BitmapPage.BYTES)
          .alignedSlice(BitmapPage.BYTES)
          .slice(0, bytes);
    }
  }
}
