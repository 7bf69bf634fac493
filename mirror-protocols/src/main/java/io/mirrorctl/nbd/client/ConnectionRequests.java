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
 * The requests of one connection: those that wait to be sent and those that wait for an answer.
 *
 * <p>Threading: safe from any thread; nothing here waits.
 */
final class ConnectionRequests {
  private final Ticker ticker;
  private final Runnable wakeReader;
  private final ReentrantLock lock = new ReentrantLock();

  @GuardedBy("lock")
  private final ArrayDeque<NbdRequest> queue = new ArrayDeque<>();

  /** How many are to be queued when their batch is submitted. */
  @GuardedBy("lock")
  private int announced;

  /** Those that might not begin any more when they were to be sent. */
  private final Queue<NbdRequest> forbidden = new ConcurrentLinkedQueue<>();

  @GuardedBy("lock")
  private final RequestSlots slots = new RequestSlots();

  /** No request is taken any more; those that are there will be answered. */
  @GuardedBy("lock")
  private boolean finishing;

  @GuardedBy("lock")
  private boolean ended;

  /** The reader waits without limit, and must be woken for a request to be timed. */
  @GuardedBy("lock")
  private boolean readerDozes;

  /**
   * @param wakeReader makes the reading thread look at the time; must not wait
   */
  ConnectionRequests(Ticker ticker, Runnable wakeReader) {
    this.ticker = ticker;
    this.wakeReader = wakeReader;
  }

  /** Queues a request; false, and nothing was done, if none is taken any more. */
  boolean add(NbdRequest request) {
    lock.lock();
    try {
      if (ended || finishing) {
        return false;
      }
      request.startAttempt();
      return queue.add(request);
    } finally {
      lock.unlock();
    }
  }

  /** A request will come by {@link #addAnnounced}; false if none is taken any more. */
  boolean announce() {
    lock.lock();
    try {
      boolean taken = !ended && !finishing;
      announced += taken ? 1 : 0;
      return taken;
    } finally {
      lock.unlock();
    }
  }

  /** Queues what was announced; false, and nothing was done, if the connection has ended since. */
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

  /** Whether {@link #next} would give a request now. */
  boolean anyToSend() {
    lock.lock();
    try {
      return sendable();
    } finally {
      lock.unlock();
    }
  }

  @GuardedBy("lock")
  private boolean sendable() {
    return !ended && !queue.isEmpty() && slots.hasRoomFor(queue.peek());
  }

  /**
   * Moves the next request from those to be sent to those to be answered; null if there is none, or
   * enough are under way. {@link #tellForbidden} must follow.
   *
   * @param stream notified before an answer could be taken for one to this request
   */
  RequestStream.Outgoing next(RequestStream stream, UnflushedWrites unflushed) {
    lock.lock();
    try {
      NbdRequest request = null;
      while (request == null && sendable()) {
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
      stream.announce(request);
      request.aboutToBeSent(unflushed.beforeFlush());
      long cookie = slots.add(request, ticker.read());
      if (readerDozes) {
        readerDozes = false;
        wakeReader.run();
      }
      return new RequestStream.Outgoing(request, cookie);
    } finally {
      lock.unlock();
    }
  }

  /** To be called without a lock, as the callback of an ended request may take other locks. */
  void tellForbidden() {
    for (NbdRequest next = forbidden.poll(); next != null; next = forbidden.poll()) {
      next.withdrawn();
    }
  }

  /** See {@link RequestSlots#find}. */
  NbdRequest waiting(long cookie) throws ProtocolViolation {
    lock.lock();
    try {
      return slots.find(cookie);
    } finally {
      lock.unlock();
    }
  }

  /**
   * A request has been answered.
   *
   * @param over false if it has to be sent once more; it goes first then, as it has waited already
   */
  void answered(long cookie, NbdRequest request, boolean over) {
    lock.lock();
    try {
      slots.remove(cookie);
      if (!over) {
        queue.addFirst(request);
      }
    } finally {
      lock.unlock();
    }
  }

  /** How many are not answered, with those that are announced. */
  int size() {
    lock.lock();
    try {
      return announced + queue.size() + slots.size();
    } finally {
      lock.unlock();
    }
  }

  /** Since when the oldest waits for its answer; {@code otherwise} if none does. */
  long oldestNanos(long otherwise) {
    lock.lock();
    try {
      return slots.oldestNanos(otherwise);
    } finally {
      lock.unlock();
    }
  }

  /** Whether the reader, for which all is quiet, may wait without limit until it is woken. */
  boolean readerMayDoze() {
    lock.lock();
    try {
      readerDozes = queue.isEmpty() && slots.isEmpty() && !finishing;
      return readerDozes;
    } finally {
      lock.unlock();
    }
  }

  /** Takes no more requests. */
  void finish() {
    lock.lock();
    try {
      finishing = true;
    } finally {
      lock.unlock();
    }
  }

  /** Whether none is taken and all are answered. */
  boolean finished() {
    lock.lock();
    try {
      return finishing && announced == 0 && queue.isEmpty() && slots.isEmpty();
    } finally {
      lock.unlock();
    }
  }

  /** Neither takes nor gives requests from now on. */
  void end() {
    lock.lock();
    try {
      ended = true;
    } finally {
      lock.unlock();
    }
  }

  /** Gives those away that were not answered, oldest first. */
  List<NbdRequest> removeAll() {
    lock.lock();
    try {
      List<NbdRequest> all = new ArrayList<>(slots.removeAll());
      all.addAll(queue);
      queue.clear();
      return all;
    } finally {
      lock.unlock();
    }
  }
}
