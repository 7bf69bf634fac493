package io.mirrorctl.ha.link;

import io.mirrorctl.core.block.AioEngine;
import io.mirrorctl.core.block.Batch;
import io.mirrorctl.core.block.IoCompletionGroup;
import io.mirrorctl.core.env.Env;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.RejectedExecutionException;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.concurrent.atomic.AtomicReference;
import java.util.function.Consumer;
import org.jspecify.annotations.Nullable;

/**
 * The thread that reads frames from an interlink. The reader thread also submits the incoming
 * commands in groups, so that no other thread has to be woken. The reader does not wait for the
 * commands to complete, because measurements showed that waiting increases the number of system
 * calls.
 *
 * <p>The reader thread can block on a disk while it is submitting commands. In that case, {@link
 * #replaceIfBlocked} starts a new reader thread, so that pings are still answered.
 *
 * <p>Threading: safe to call from any thread, but only one thread at a time may call {@link
 * #replaceIfBlocked}.
 */
final class InterlinkFrameReader {
  /**
   * The source of frames. All methods except {@link #onFailure} are called only by the current
   * reader thread.
   */
  interface Source {
    /**
     * Waits for a frame and processes it, together with any further frames that have already
     * arrived.
     */
    void read();

    /** Returns whether there is nothing more to read. */
    boolean hasEnded();

    /** Reports a read failure. The {@link Source} must then shut down. */
    void onFailure(Throwable cause);

    /** Reports that reading has stopped. Called once. */
    void onStopped();
  }

  private final Env env;

  private final Source source;

  /** The thread that is executing {@link Source#read}. */
  private volatile @Nullable Thread readerThread;

  /** The commands to start after the current read. Only the reader thread uses this list. */
  private List<Consumer<Batch>> pendingStarts = new ArrayList<>();

  /**
   * The commands that the reader thread is currently submitting. This reference is cleared when
   * another thread takes over reading.
   */
  private final AtomicReference<@Nullable List<Consumer<Batch>>> submitting =
      new AtomicReference<>();

  /**
   * The group of commands that the reader was submitting when {@link #replaceIfBlocked} was last
   * called.
   */
  private @Nullable List<Consumer<Batch>> lastSeen;

  /** The number of former reader threads that are still blocked by a disk. */
  private final AtomicInteger blockedReaders = new AtomicInteger();

  InterlinkFrameReader(Env env, Source source) {
    this.env = env;

    this.source = source;
  }

  /** Starts an operation; see {@link InterlinkSession#begin}. */
  void begin(Consumer<Batch> start) {
    if (Thread.currentThread().equals(readerThread)) {
      pendingStarts.add(start);
    } else {
      submit(List.of(start));
    }
  }

  /** Reads on the calling thread until the source has ended or another thread takes over. */
  void run() {
    try {
      while (!source.hasEnded()) {
        read();
        if (!pendingStarts.isEmpty() && !submitArrived()) {
          blockedReaders.decrementAndGet();
          return;
        }
      }
    } catch (RuntimeException | Error e) {
      source.onFailure(e);
    }
    source.onStopped();
  }

  private void read() {
    readerThread = Thread.currentThread();
    try {
      IoCompletionGroup.deliver(source::read);
    } finally {
      readerThread = null;
    }
  }

  /**
   * Submits the commands that have arrived, and returns whether this thread is still the reader.
   */
  private boolean submitArrived() {
    List<Consumer<Batch>> arrived = pendingStarts;
    pendingStarts = new ArrayList<>();
    // The disk that blocks a former reader could also block this thread, so submit on another
    // thread.
    if (blockedReaders.get() > 0) {
      env.ioWhenPossible(() -> submit(arrived));
      return true;
    }
    submitting.set(arrived);
    submit(arrived);
    return submitting.compareAndSet(arrived, null);
  }

  /**
   * Submits a group of commands. This method never throws an exception, because an exception would
   * be reported as the end of reading, even if another thread has taken over reading in the
   * meantime.
   */
  private void submit(List<Consumer<Batch>> commands) {
    try {
      Batch batch = AioEngine.blockingThreadBatch();
      try {
        for (Consumer<Batch> start : commands) {
          if (!batch.hasRoom()) {
            batch.submit();
          }
          start.accept(batch);
        }
      } finally {
        batch.submit();
      }
    } catch (RuntimeException | Error e) {
      source.onFailure(e);
    }
  }

  /**
   * Starts a new reader thread if the current reader is stuck. The reader is stuck if it has been
   * submitting the same commands since the previous call to this method.
   */
  @SuppressWarnings("ReferenceEquality") // A busy reader is submitting a different list each time.
  void replaceIfBlocked() {
    List<Consumer<Batch>> current = submitting.get();
    if (current != null && current == lastSeen) {
      try {
        env.io().execute(() -> takeOverReading(current));
      } catch (RejectedExecutionException | OutOfMemoryError e) {
        // The next check tries again.
      }
    }
    lastSeen = current;
  }

  private void takeOverReading(List<Consumer<Batch>> blocked) {
    if (submitting.compareAndSet(blocked, null)) {
      blockedReaders.incrementAndGet();
      run();
    }
  }
}
