package io.mirrorctl.net;

import java.io.Closeable;
import java.io.IOException;
import java.util.ArrayDeque;
import java.util.concurrent.Executor;
import java.util.concurrent.locks.ReentrantLock;

/**
 * The sending side of a connection. A thread that brings a reply while nobody writes becomes the
 * writer and sends what others bring in the meantime too, many replies in one write; a thread that
 * finds a writer at work leaves its reply and goes on. A writer that must not wait hands its role
 * to a thread that may, also if there is much to send: its own thread has others to look after.
 *
 * <p>Threading: safe from any thread; only {@link #send} blocks, and only the writer.
 */
public final class Outbox<R> {

  /** Replies put together so that one write carries them. Used by one thread at a time. */
  public interface Packing<R> extends Closeable {
    /** Whether another reply still fits, whatever it is. */
    boolean hasRoom();

    void add(R reply);

    /** Bytes to be sent. */
    long bytes();

    /**
     * Sends everything, or goes on with that.
     *
     * @return whether all is sent; always if it may wait
     */
    boolean writeTo(Transport transport, boolean mayWait) throws IOException;

    /** Forgets everything. */
    void clear();

    @Override
    void close();
  }

  /** What happens to replies in the end. */
  public interface Fate<R> {
    /** The reply left, or will never leave; its memory is free again. */
    void gone(R reply);

    /** A write is about to start that carries this many bytes, or (0) has ended. */
    void writing(long bytes);

    /** The peer takes no replies any more. */
    void broken(IOException cause);
  }

  /** What a writer that must not wait sends before it hands its role over, about. */
  private static final long MOST_AT_ONCE = 2 << 20;

  private static final int MOST_BATCHES_AT_ONCE = 4;

  private final Transport transport;
  private final Executor patient;
  private final Fate<R> fate;

  /** Guards the queue and which thread writes; never held during a write. */
  private final ReentrantLock lock = new ReentrantLock();

  private ArrayDeque<R> queue = new ArrayDeque<>();
  private boolean writerAtWork;
  private boolean closed;

  // the rest is used by the writer alone
  private ArrayDeque<R> taken = new ArrayDeque<>();
  private final Packing<R> batch;
  private final ArrayDeque<R> inBatch = new ArrayDeque<>();
  private boolean dead;

  /**
   * @param patient runs a writer that has to wait, on a thread of its own
   */
  public Outbox(Transport transport, Packing<R> batch, Executor patient, Fate<R> fate) {
    this.transport = transport;
    this.batch = batch;
    this.patient = patient;
    this.fate = fate;
  }

  /** Sends a reply, or leaves it to the thread that is sending. */
  public void send(R reply) {
    add(reply);
    if (becomesWriter()) {
      write(true);
    }
  }

  /** Leaves a reply to the next call of {@link #send} or {@link #sendWithoutWaiting}. */
  public void add(R reply) {
    lock.lock();
    try {
      if (!closed) {
        queue.addLast(reply);
      }
    } finally {
      lock.unlock();
    }
  }

  /** Sees to it that all replies are sent; returns at once. */
  public void sendWithoutWaiting() {
    if (becomesWriter()) {
      write(false);
    }
  }

  /**
   * Lets go of what it writes with; a writer that is at work does so at its end. No reply is left
   * by now; other messages that are, and that come later, are dropped.
   */
  public void close() {
    boolean idle;
    lock.lock();
    try {
      idle = !writerAtWork && !closed;
      closed = true;
      queue.clear();
    } finally {
      lock.unlock();
    }
    if (idle) {
      batch.close();
    }
  }

  private boolean becomesWriter() {
    lock.lock();
    try {
      boolean becomes = !writerAtWork && !queue.isEmpty();
      writerAtWork |= becomes;
      return becomes;
    } finally {
      lock.unlock();
    }
  }

  private void write(boolean mayWait) {
    int batches = 0;
    while (!inBatch.isEmpty() || !taken.isEmpty() || takeQueue()) {
      boolean kept = !mayWait && batches++ == MOST_BATCHES_AT_ONCE;
      if (kept || !writeBatch(mayWait)) {
        patient.execute(() -> write(true));
        return;
      }
    }
  }

  /** Makes what waits the writer's; false, with nobody writing any more, if there is nothing. */
  private boolean takeQueue() {
    lock.lock();
    try {
      ArrayDeque<R> emptied = taken;
      taken = queue;
      queue = emptied;
      writerAtWork = !taken.isEmpty();
      if (writerAtWork || !closed) {
        return writerAtWork;
      }
    } finally {
      lock.unlock();
    }
    batch.close();
    return false;
  }

  /** False if it would have to wait for the peer; what is left is in the batch then. */
  private boolean writeBatch(boolean mayWait) {
    boolean done = true;
    try {
      if (inBatch.isEmpty()) {
        fillBatch();
        if (!dead) {
          fate.writing(batch.bytes());
        }
      }
      boolean handsOver = !mayWait && batch.bytes() > MOST_AT_ONCE;
      done = dead || (!handsOver && batch.writeTo(transport, mayWait));
    } catch (IOException e) {
      dead = true;
      fate.broken(e);
    } catch (RuntimeException | Error e) { // no memory, say; the client would wait for ever
      dead = true;
      fate.broken(new IOException("a reply cannot be sent: " + e, e));
    } finally {
      if (done) {
        fate.writing(0);
        batch.clear();
        while (!inBatch.isEmpty()) {
          fate.gone(inBatch.pollFirst());
        }
      }
    }
    return done;
  }

  private void fillBatch() {
    while (!taken.isEmpty() && batch.hasRoom()) {
      R reply = taken.pollFirst();
      inBatch.addLast(reply);
      batch.add(reply);
    }
  }
}
