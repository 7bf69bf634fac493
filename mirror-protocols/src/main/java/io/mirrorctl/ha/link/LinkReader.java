package io.mirrorctl.ha.link;

import io.mirrorctl.core.block.Batch;
import io.mirrorctl.core.block.Burst;
import io.mirrorctl.core.block.Submissions;
import io.mirrorctl.core.env.Env;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.RejectedExecutionException;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.concurrent.atomic.AtomicReference;
import java.util.function.Consumer;
import org.jspecify.annotations.Nullable;

/**
 * The thread that reads an interlink. It also submits the commands that arrive together, so that no
 * other thread has to be woken for them. It does not wait for their completions: that was measured
 * to cost more system calls than it saves.
 *
 * <p>A disk may block the thread that submits. Then {@link #look} has another thread read on, so
 * that pings are answered.
 *
 * <p>Threading: safe from any thread; one thread at a time calls {@link #look}.
 */
final class LinkReader {
  /** What is read. Only the current reader calls it, except for {@link #failed}. */
  interface Source {
    /** Waits for a frame, and takes later ones that are here already. */
    void read();

    /** Whether nothing more is to be read. */
    boolean hasEnded();

    /** Something went wrong: the source has to end. */
    void failed(Throwable cause);

    /** Nothing is read any more. Called once. */
    void over();
  }

  private final Env env;

  private final Source source;

  /** The thread inside {@link Source#read}. */
  private volatile @Nullable Thread reading;

  /** What begins after this read; used by the reader. */
  private List<Consumer<Batch>> starts = new ArrayList<>();

  /** What the reader is submitting, unless another thread reads on. */
  private final AtomicReference<@Nullable List<Consumer<Batch>>> submitting =
      new AtomicReference<>();

  /** Used by {@link #look}. */
  private @Nullable List<Consumer<Batch>> lastSeen;

  /** Threads that were relieved, and that a disk still blocks. */
  private final AtomicInteger held = new AtomicInteger();

  LinkReader(Env env, Source source) {
    this.env = env;

    this.source = source;
  }

  /** See {@link LinkSession#begin}. */
  void begin(Consumer<Batch> start) {
    if (Thread.currentThread().equals(reading)) {
      starts.add(start);
    } else {
      submit(List.of(start));
    }
  }

  /** Reads in the calling thread, until the source has ended or another thread reads on. */
  void run() {
    try {
      while (!source.hasEnded()) {
        read();
        if (!starts.isEmpty() && !submitArrived()) {
          held.decrementAndGet();
          return;
        }
      }
    } catch (RuntimeException | Error e) {
      source.failed(e);
    }
    source.over();
  }

  private void read() {
    reading = Thread.currentThread();
    try {
      Burst.of(source::read);
    } finally {
      reading = null;
    }
  }

  /** Returns whether this thread is still the reader. */
  private boolean submitArrived() {
    List<Consumer<Batch>> arrived = starts;
    starts = new ArrayList<>();
    if (held.get() > 0) { // what blocks one thread may block the next
      env.ioWhenPossible(() -> submit(arrived));
      return true;
    }
    submitting.set(arrived);
    submit(arrived);
    return submitting.compareAndSet(arrived, null);
  }

  /** Throws nothing, as only the current reader may report the end. */
  private void submit(List<Consumer<Batch>> together) {
    try {
      Batch batch = Submissions.ofThreadThatMayWait();
      try {
        for (Consumer<Batch> start : together) {
          if (!batch.hasRoom()) {
            batch.submit();
          }
          start.accept(batch);
        }
      } finally {
        batch.submit();
      }
    } catch (RuntimeException | Error e) {
      source.failed(e);
    }
  }

  /** Has another thread read on if the reader is in the same submit as at the last call. */
  @SuppressWarnings("ReferenceEquality") // a busy reader is in another one each time
  void look() {
    List<Consumer<Batch>> now = submitting.get();
    if (now != null && now == lastSeen) {
      try {
        env.io().execute(() -> relieve(now));
      } catch (RejectedExecutionException | OutOfMemoryError e) {
        // the next look tries again
      }
    }
    lastSeen = now;
  }

  private void relieve(List<Consumer<Batch>> blocked) {
    if (submitting.compareAndSet(blocked, null)) {
      held.incrementAndGet();
      run();
    }
  }
}
