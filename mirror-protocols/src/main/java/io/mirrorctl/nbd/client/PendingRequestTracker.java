package io.mirrorctl.nbd.client;

import com.google.common.base.Ticker;
import com.google.errorprone.annotations.concurrent.GuardedBy;
import io.mirrorctl.net.ProtocolViolation;
import java.util.ArrayDeque;
import java.util.ArrayList;
import java.util.List;
import java.util.Queue;
import java.util.concurrent.ConcurrentLinkedQueue;
import java.util.concurrent.locks.ReentrantLock;

/**
 * The pending requests of one connection: those waiting to be sent and those waiting for a reply.
 *
 * <p>Threading: thread-safe; no method blocks.
 */
final class PendingRequestTracker {
  private final Ticker ticker;
  private final Runnable wakeReader;
  private final ReentrantLock lock = new ReentrantLock();

  @GuardedBy("lock")
  private final ArrayDeque<NbdRequest> queue = new ArrayDeque<>();

  /** The number of requests that will be queued when their batch is submitted. */
  @GuardedBy("lock")
  private int announced;

  /**
   * The requests that were removed from the queue unsent, because {@link NbdRequest#mayBeSent}
   * returned false.
   */
  private final Queue<NbdRequest> forbidden = new ConcurrentLinkedQueue<>();

  @GuardedBy("lock")
  private final InFlightRequestTable inFlight = new InFlightRequestTable();

  /**
   * Whether the connection is draining: it rejects new requests, but still completes the pending
   * ones.
   */
  @GuardedBy("lock")
  private boolean draining;

  @GuardedBy("lock")
  private boolean ended;

  /**
   * Whether the reader thread is waiting without a time limit. While this flag is set, a thread
   * that submits a request must wake the reader thread, so that the reader can enforce the
   * request's timeout.
   */
  @GuardedBy("lock")
  private boolean readerSleeping;

  /**
   * Creates an empty set of requests.
   *
   * @param wakeReader wakes the reader thread so that it checks for timeouts; must not block
   */
  PendingRequestTracker(Ticker ticker, Runnable wakeReader) {
    this.ticker = ticker;
    this.wakeReader = wakeReader;
  }

  /**
   * Queues a request. Returns false, and does nothing, if the connection no longer accepts
   * requests.
   */
  boolean add(NbdRequest request) {
    lock.lock();
    try {
      if (ended || draining) {
        return false;
      }
      request.startAttempt();
      return queue.add(request);
    } finally {
      lock.unlock();
    }
  }

  /**
   * Announces that a request will be queued. The caller later passes the request to {@link
   * #addAnnounced}. Returns false if the connection no longer accepts requests.
   */
  boolean announce() {
    lock.lock();
    try {
      boolean accepted = !ended && !draining;
      announced += accepted ? 1 : 0;
      return accepted;
    } finally {
      lock.unlock();
    }
  }

  /**
   * Queues requests for which {@link #announce} was called. Returns false, and queues nothing, if
   * the connection has ended in the meantime.
   */
  boolean addAnnounced(List<NbdRequest> all) {
    lock.lock();
    try {
      announced -= all.size();
      if (ended) {
        return false;
      }
      all.forEach(NbdRequest::startAttempt);
      return queue.addAll(all);
    } finally {
      lock.unlock();
    }
  }

  /** Returns whether {@link #next} would return a request now. */
  boolean hasSendableRequest() {
    lock.lock();
    try {
      return canSendNext();
    } finally {
      lock.unlock();
    }
  }

  @GuardedBy("lock")
  private boolean canSendNext() {
    return !ended && !queue.isEmpty() && inFlight.hasRoomFor(queue.peek());
  }

  /**
   * Removes the next request from the send queue, marks it as in flight, and returns it. Returns
   * null if the queue is empty or the in-flight limit has been reached. The caller must call {@link
   * #completeForbidden} afterwards.
   *
   * @param writer the writer that sends the request. The writer is notified before any reply can be
   *     matched to the request
   */
  RequestBatchWriter.Outgoing next(RequestBatchWriter writer, UnflushedWrites unflushed) {
    lock.lock();
    try {
      NbdRequest request = null;
      while (request == null && canSendNext()) {
        boolean allowed = queue.peek().mayBeSent();
        NbdRequest first = queue.remove();
        if (allowed) {
          request = first;
        } else {
          forbidden.add(first);
        }
      }
      if (request == null) {
        return null;
      }
      writer.markSending(request);
      request.markSent(unflushed.beforeFlush());
      long cookie = inFlight.add(request, ticker.read());
      if (readerSleeping) {
        readerSleeping = false;
        wakeReader.run();
      }
      return new RequestBatchWriter.Outgoing(request, cookie);
    } finally {
      lock.unlock();
    }
  }

  /**
   * Completes the requests that were never sent because {@link NbdRequest#mayBeSent} returned
   * false. The caller must not hold a lock, because the requests' callbacks may acquire other
   * locks.
   */
  void completeForbidden() {
    for (NbdRequest next = forbidden.poll(); next != null; next = forbidden.poll()) {
      next.completeUnsent();
    }
  }

  /**
   * Returns the request in flight that has the given cookie; see {@link InFlightRequestTable#find}.
   */
  NbdRequest findInFlight(long cookie) throws ProtocolViolation {
    lock.lock();
    try {
      return inFlight.find(cookie);
    } finally {
      lock.unlock();
    }
  }

  /**
   * Records that a request has been answered.
   *
   * @param complete whether the request is complete. An incomplete request must be sent once more,
   *     and goes to the head of the queue because it has already waited
   */
  void onReply(long cookie, NbdRequest request, boolean complete) {
    lock.lock();
    try {
      inFlight.remove(cookie);
      if (!complete) {
        queue.addFirst(request);
      }
    } finally {
      lock.unlock();
    }
  }

  /**
   * Returns the number of unanswered requests, including those whose batch has not been submitted
   * yet.
   */
  int size() {
    lock.lock();
    try {
      return announced + queue.size() + inFlight.size();
    } finally {
      lock.unlock();
    }
  }

  /** Returns {@link InFlightRequestTable#waitingSince} for the requests in flight. */
  long waitingSince(long nowNanos) {
    lock.lock();
    try {
      return inFlight.waitingSince(nowNanos);
    } finally {
      lock.unlock();
    }
  }

  /** Returns whether the idle reader thread may sleep without a time limit. */
  boolean readerMaySleep() {
    lock.lock();
    try {
      readerSleeping = queue.isEmpty() && inFlight.isEmpty() && !draining;
      return readerSleeping;
    } finally {
      lock.unlock();
    }
  }

  /** Stops accepting requests. */
  void startDraining() {
    lock.lock();
    try {
      draining = true;
    } finally {
      lock.unlock();
    }
  }

  /** Returns whether new requests are rejected and all pending requests have been answered. */
  boolean isDrained() {
    lock.lock();
    try {
      return draining && announced == 0 && queue.isEmpty() && inFlight.isEmpty();
    } finally {
      lock.unlock();
    }
  }

  /** Stops accepting new requests, and prevents queued requests from being sent. */
  void end() {
    lock.lock();
    try {
      ended = true;
    } finally {
      lock.unlock();
    }
  }

  /** Removes and returns the unanswered requests, oldest first. */
  List<NbdRequest> removeAll() {
    lock.lock();
    try {
      List<NbdRequest> all = new ArrayList<>(inFlight.removeAll());
      all.addAll(queue);
      queue.clear();
      return all;
    } finally {
      lock.unlock();
    }
  }
}
