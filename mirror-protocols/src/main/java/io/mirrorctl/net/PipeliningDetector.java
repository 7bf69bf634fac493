package io.mirrorctl.net;

/**
 * A heuristic that uses the arrival pattern of requests to detect whether a client keeps several in
 * flight. A client that waits for each reply is best served by a single thread. For a small
 * request, waking a second reader thread costs more than all the other work.
 *
 * <p>A wrong guess affects only performance: either too many threads are woken, or a request waits
 * until the {@link ConnectionWatchdog} notices it.
 *
 * <p>Threading: used by the thread that currently reads from the connection.
 */
public final class PipeliningDetector {
  /**
   * The threshold for detecting a client that does not pipeline its requests. If this many
   * consecutive requests arrive while no other request is in flight, the client is assumed to send
   * one request at a time.
   */
  private static final int SINGLE_REQUEST_THRESHOLD = 16;

  /**
   * If this many consecutive requests can be read without waiting, the client is assumed to keep
   * several requests in flight.
   */
  private static final int READY_THRESHOLD = 8;

  private int consecutiveSingles;
  private int consecutiveReady;

  /**
   * Records a request that was read.
   *
   * @param othersInFlight the number of other unanswered requests
   * @param hasBufferedInput whether the next request has already arrived
   * @param wasReady whether the request was available without waiting
   * @return whether another thread should continue reading while this request is executed
   */
  public boolean expectMore(int othersInFlight, boolean hasBufferedInput, boolean wasReady) {
    consecutiveReady = wasReady ? consecutiveReady + 1 : 0;
    if (othersInFlight > 0 || hasBufferedInput || consecutiveReady >= READY_THRESHOLD) {
      consecutiveSingles = 0;
      return true;
    }
    if (consecutiveSingles < SINGLE_REQUEST_THRESHOLD) {
      consecutiveSingles++;
      return true;
    }
    return false;
  }
}
