package io.mirrorctl.attach.worker;

import com.google.common.collect.Comparators;
import io.mirrorctl.core.env.Timeouts;
import java.time.Duration;
import java.util.Collection;
import java.util.List;

/**
 * Decides what happens to the requests that were in flight when a connection was lost.
 *
 * <p>A lost connection is not a node's verdict on a request, so the requests are sent again. If a
 * request times out repeatedly, its timeout grows until the node has time to answer. That answer
 * may be an error, for example after a disk has spent minutes on a bad sector.
 *
 * <p>No answer ever comes for a sector that makes a disk server time out, because the node reports
 * an outage on each attempt. Such a sector is recognized by contrast with the rest of the array:
 * every new connection has just passed a test read (see {@link UsableNodeFinder}), but this read
 * stalls again. The test proves nothing about writes, which can wait for the cluster while reads
 * succeed.
 */
final class StallPolicy {
  /** The longest timeout. A read or a change that outlasts it fails. */
  static final Duration MAX_TIMEOUT = Duration.ofHours(12);

  /** The time after which a request in flight counts as stalled. */
  private static final long STALL_MILLIS = 5_000;

  /** The number of connections on which a read must stall before it counts as unreadable. */
  private static final int MAX_READ_STALLS = 5;

  private StallPolicy() {}

  /** Returns the time that the node gets to answer a request. */
  static Duration timeout(KernelRequest request) {
    // The first timeout is more likely to be the node's fault than the request's.
    int doublings = Math.clamp(request.timeouts - 1, 0, Integer.SIZE);
    return Comparators.min(MAX_TIMEOUT, Timeouts.NODE_REQUEST.multipliedBy(1L << doublings));
  }

  /**
   * Records the loss of a connection, and returns the requests that must fail.
   *
   * @param timedOut whether this host has stopped waiting for a reply
   */
  static List<KernelRequest> onConnectionLost(
      Collection<KernelRequest> inFlight, boolean timedOut, long nowMillis) {
    List<KernelRequest> stalled =
        inFlight.stream()
            .filter(request -> nowMillis - request.sentMillis >= STALL_MILLIS)
            .toList();
    if (timedOut) {
      List<KernelRequest> expired =
          stalled.stream()
              .filter(request -> timeout(request).equals(MAX_TIMEOUT))
              .filter(request -> nowMillis - request.sentMillis >= MAX_TIMEOUT.toMillis())
              .toList();
      stalled.forEach(request -> request.timeouts++);
      return expired;
    }
    if (stalled.stream().anyMatch(KernelRequest::modifiesData)) {
      return List.of(); // The reads may have waited for that change.
    }
    stalled.forEach(read -> read.stalls++);
    return stalled.stream().filter(read -> read.stalls >= MAX_READ_STALLS).toList();
  }
}
