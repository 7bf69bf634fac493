package io.mirrorctl.net;

import java.io.Closeable;
import java.io.IOException;
import java.util.ArrayDeque;
import java.util.concurrent.Executor;
import java.util.concurrent.locks.ReentrantLock;

/**
 * The queue of outgoing messages of a connection. If a thread submits a reply and no other thread
 * is writing, the submitting thread becomes the writer. The writer also sends the replies that
 * other threads submit in the meantime, and combines many replies into one write. If another thread
 * is already writing, the submitting thread only queues its reply.
 *
 * <p>Some writers must not block, because their threads have other connections to serve. Such a
 * writer passes the writer role to another thread if the socket is full or there is a lot of data
 * to send.
 *
 * <p>Threading: thread-safe. Only {@link #send} can block, and only if the calling thread becomes
 * the writer.
 */
public final class OutgoingMessageQueue<R> {

  /**
   * An encoder that collects replies so that a single write sends them. Used by one thread at a
   * time.
   */
  public interface BatchEncoder<R> extends Closeable {
    /** Returns whether the batch has room for another reply of the maximum size. */
    boolean hasRoom();

    void add(R reply);

    /** Returns the number of bytes to be sent. */
    long bytes();

    /**
     * Sends all replies, or resumes sending them.
     *
     * @return whether everything was sent; always true if {@code mayWait} is set
     */
    boolean writeTo(BlockingByteStream transport, boolean mayWait) throws IOException;

    /** Discards all replies. */
    void clear();

    @Override
    void close();
  }

  /** A listener that is notified of the progress and outcome of sending. */
  public interface SendListener<R> {
    /**
     * Called when a reply has been sent or can never be sent. The listener may release the reply's
     * memory.
     */
    void onSendFinished(R reply);

    /**
     * Called before and after each write. The argument is the number of bytes about to be sent, or
     * 0 once the write has ended.
     */
    void onWriteProgress(long bytes);

    /** Called when the peer no longer accepts replies. */
    void onSendFailed(IOException cause);
  }

  /**
   * The approximate maximum number of bytes that a non-blocking writer sends on its own thread. A
   * larger batch is handed to a thread that may block.
   */
  private static final long MAX_INLINE_BYTES = 2 << 20;

  private static final int MAX_INLINE_BATCHES = 4;

  private final BlockingByteStream transport;
  private final Executor blockingExecutor;
  private final SendListener<R> listener;

  /** Guards the queue and the writer role. Never held during a write. */
  private final ReentrantLock lock = new ReentrantLock();

  private ArrayDeque<R> queue = new ArrayDeque<>();
  private boolean writerActive;
  private boolean closed;

  // The remaining fields are used only by the writer.
  private ArrayDeque<R> writerQueue = new ArrayDeque<>();
  private final BatchEncoder<R> batch;
  private final ArrayDeque<R> inBatch = new ArrayDeque<>();
  private boolean failed;

  /**
   * Creates an empty queue.
   *
   * @param blockingExecutor the executor that provides a separate thread when the writer has to
   *     block
   */
  public OutgoingMessageQueue(
      BlockingByteStream transport,
      BatchEncoder<R> batch,
      Executor blockingExecutor,
      SendListener<R> listener) {
    this.transport = transport;
    this.batch = batch;
    this.blockingExecutor = blockingExecutor;
    this.listener = listener;
  }

  /**
   * Sends a reply. If another thread is already sending, this method only queues the reply for that
   * thread.
   */
  public void send(R reply) {
    add(reply);
    if (tryBecomeWriter()) {
      write(true);
    }
  }

  /** Queues a reply for the next call of {@link #send} or {@link #sendWithoutWaiting}. */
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

  /** Starts to send all queued replies, but does not wait until they have been sent. */
  public void sendWithoutWaiting() {
    if (tryBecomeWriter()) {
      write(false);
    }
  }

  /**
   * Closes the queue and releases the encoder. If a thread is still writing, that thread releases
   * the encoder when it finishes. The queue must no longer contain any replies to requests.
   * Messages that are not replies are dropped, including those that are added after this call.
   */
  public void close() {
    boolean idle;
    lock.lock();
    try {
      idle = !writerActive && !closed;
      closed = true;
      queue.clear();
    } finally {
      lock.unlock();
    }
    if (idle) {
      batch.close();
    }
  }

  private boolean tryBecomeWriter() {
    lock.lock();
    try {
      boolean acquired = !writerActive && !queue.isEmpty();
      writerActive |= acquired;
      return acquired;
    } finally {
      lock.unlock();
    }
  }

  private void write(boolean mayWait) {
    int batches = 0;
    while (!inBatch.isEmpty() || !writerQueue.isEmpty() || swapQueues()) {
      boolean inlineLimitReached = !mayWait && batches++ == MAX_INLINE_BATCHES;
      if (inlineLimitReached || !writeBatch(mayWait)) {
        blockingExecutor.execute(() -> write(true));
        return;
      }
    }
  }

  /**
   * Hands the queued replies to the writer. If the queue is empty, this method releases the writer
   * role and returns false.
   */
  private boolean swapQueues() {
    lock.lock();
    try {
      ArrayDeque<R> emptied = writerQueue;
      writerQueue = queue;
      queue = emptied;
      writerActive = !writerQueue.isEmpty();
      if (writerActive || !closed) {
        return writerActive;
      }
    } finally {
      lock.unlock();
    }
    batch.close();
    return false;
  }

  /**
   * Writes one batch. Returns false if the write would have to wait for the peer, in which case the
   * remainder stays in the batch.
   */
  private boolean writeBatch(boolean mayWait) {
    boolean done = true;
    try {
      if (inBatch.isEmpty()) {
        fillBatch();
        if (!failed) {
          listener.onWriteProgress(batch.bytes());
        }
      }
      boolean tooLargeForInline = !mayWait && batch.bytes() > MAX_INLINE_BYTES;
      done = failed || (!tooLargeForInline && batch.writeTo(transport, mayWait));
    } catch (IOException e) {
      failed = true;
      listener.onSendFailed(e);
    } catch (RuntimeException | Error e) {
      // The cause may be exhausted memory. Report the connection as broken, or the client would
      // wait forever.
      failed = true;
      listener.onSendFailed(new IOException("a reply cannot be sent: " + e, e));
    } finally {
      if (done) {
        listener.onWriteProgress(0);
        batch.clear();
        while (!inBatch.isEmpty()) {
          listener.onSendFinished(inBatch.pollFirst());
        }
      }
    }
    return done;
  }

  private void fillBatch() {
    while (!writerQueue.isEmpty() && batch.hasRoom()) {
      R reply = writerQueue.pollFirst();
      inBatch.addLast(reply);
      batch.add(reply);
    }
  }
}
