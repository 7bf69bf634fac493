package io.mirrorctl.nbd.client;

import io.mirrorctl.net.ProtocolViolation;
import java.util.ArrayList;
import java.util.Comparator;
import java.util.List;
import java.util.stream.IntStream;

/**
 * The table of requests that are waiting for a reply on one connection, indexed by cookie.
 *
 * <p>The table limits the number of requests and their total payload, so that a request does not
 * wait behind an unbounded queue. A cookie combines a slot number and a counter, so a later request
 * in the same slot has a different cookie.
 *
 * <p>Threading: not thread-safe.
 */
final class InFlightRequestTable {
  static final int SLOTS = 256;
  static final long MAX_BYTES = 64L << 20;

  private final NbdRequest[] requests = new NbdRequest[SLOTS];
  private final long[] cookies = new long[SLOTS];
  private final long[] sinceNanos = new long[SLOTS];
  private final int[] payloadBytes = new int[SLOTS];
  private final int[] free = IntStream.range(0, SLOTS).toArray();
  private int freeCount = SLOTS;
  private long bytes;
  private long counter;

  /** The cookie of the oldest request at the last call to {@link #waitingSince}, or -1. */
  private long headCookie = -1;

  private long headSinceNanos;

  /** The cookies below this value existed at the last call to {@link #waitingSince}. */
  private long observedCookies;

  /** Returns whether the given request may be sent now without exceeding the limits. */
  boolean hasRoomFor(NbdRequest request) {
    return freeCount == SLOTS || (freeCount > 0 && bytes + request.payloadBytes() <= MAX_BYTES);
  }

  boolean isEmpty() {
    return freeCount == SLOTS;
  }

  int size() {
    return SLOTS - freeCount;
  }

  /** Adds a request and returns its cookie. {@link #hasRoomFor} must be true for the request. */
  long add(NbdRequest request, long nowNanos) {
    int slot = free[--freeCount];
    requests[slot] = request;
    cookies[slot] = counter++ * SLOTS + slot;
    sinceNanos[slot] = nowNanos;
    payloadBytes[slot] = request.payloadBytes();
    bytes += payloadBytes[slot];
    return cookies[slot];
  }

  /**
   * Returns the request that has the given cookie.
   *
   * @throws ProtocolViolation if there is no such request
   */
  NbdRequest find(long cookie) throws ProtocolViolation {
    int slot = slot(cookie);
    if (requests[slot] == null || cookies[slot] != cookie) {
      throw new ProtocolViolation("received a reply to an unknown request");
    }
    return requests[slot];
  }

  /** Removes a request. */
  void remove(long cookie) {
    int slot = slot(cookie);
    bytes -= payloadBytes[slot];
    requests[slot] = null;
    free[freeCount++] = slot;
  }

  /**
   * Returns the time since which the oldest request has been the oldest, or {@code nowNanos} if the
   * table is empty. The time that a request spends behind earlier ones thus does not count. The
   * result is as precise as the interval between the calls.
   */
  long waitingSince(long nowNanos) {
    int head = -1;
    for (int slot = 0; slot < SLOTS; slot++) {
      if (requests[slot] != null && (head < 0 || cookies[slot] < cookies[head])) {
        head = slot;
      }
    }
    if (head >= 0 && cookies[head] != headCookie) {
      headCookie = cookies[head];
      headSinceNanos = headCookie < observedCookies ? nowNanos : sinceNanos[head];
    }
    observedCookies = counter * SLOTS;
    return head < 0 ? nowNanos : headSinceNanos;
  }

  /** Removes all requests, and returns them in the order in which they were added. */
  List<NbdRequest> removeAll() {
    int[] usedSlots =
        IntStream.range(0, SLOTS)
            .filter(slot -> requests[slot] != null)
            .boxed()
            .sorted(Comparator.comparingLong(slot -> cookies[slot]))
            .mapToInt(slot -> slot)
            .toArray();
    List<NbdRequest> all = new ArrayList<>();
    for (int slot : usedSlots) {
      all.add(requests[slot]);
      remove(cookies[slot]);
    }
    return all;
  }

  private static int slot(long cookie) {
    return (int) (cookie & (SLOTS - 1));
  }
}
