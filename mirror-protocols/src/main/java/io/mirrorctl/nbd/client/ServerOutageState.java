package io.mirrorctl.nbd.client;

import com.google.common.base.Ticker;
import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.nbd.client.NbdRequest.Failure;
import io.mirrorctl.net.ProtocolViolation;
import java.io.IOException;
import java.time.Duration;
import java.util.List;

/**
 * The state of an outage, which is a period in which a server is unusable. The state records when
 * the outage began, the last error, and whether the waiting requests have been failed.
 *
 * <p>A server that accepts connections but never replies to requests is also unusable, so an outage
 * can span several sessions.
 *
 * <p>Threading: not thread-safe; guarded by its owner's lock.
 */
final class ServerOutageState {
  private final Ticker ticker;
  private final Duration retryLimit;

  private long startNanos;
  private Duration extension = Duration.ZERO;
  private IOException lastError;
  private Failure failure;

  /**
   * Creates the outage state of a link.
   *
   * @param retryLimit how long requests wait before they fail
   */
  ServerOutageState(Ticker ticker, Duration retryLimit) {
    this.ticker = ticker;
    this.retryLimit = retryLimit;
  }

  /**
   * Records that a session has ended.
   *
   * @param sessionWorked whether the session worked; if so, a new outage begins, and otherwise the
   *     previous outage continues
   * @param unanswered the session's unanswered requests
   */
  void onSessionEnded(boolean sessionWorked, List<NbdRequest> unanswered, IOException cause) {
    lastError = cause;
    long now = ticker.read();
    if (sessionWorked) {
      startNanos = now;
      extension = Duration.ZERO;
    }
    for (NbdRequest request : unanswered) {
      request.onConnectionLost(now);
      // If a request has been pending in several broken sessions, the outage counts from the end of
      // the first of those sessions.
      if (request.lostAtNanos() - startNanos < 0) {
        startNanos = request.lostAtNanos();
      }
    }
  }

  /**
   * Extends the time that requests wait during this outage. If the client detects an outage before
   * the request timeout expires, it adds the unused part of that timeout, so that the server has
   * the full time to recover.
   */
  void extend(Duration extraTime) {
    extension = extraTime;
  }

  /**
   * Records a failed connection attempt.
   *
   * @param hadFullTimeout false if the retry limit cut the attempt short; the timeout of a
   *     shortened attempt says nothing about the server
   * @return whether the error differs from the previous error
   */
  boolean onAttemptFailed(IOException cause, boolean hadFullTimeout) {
    boolean isNewError = !describe(cause).equals(describe(lastError));
    if (hadFullTimeout || DeviceException.kindOf(cause) != IoFailure.TIMEOUT) {
      lastError = cause;
    }
    return isNewError;
  }

  /**
   * Records that a new session has been established. The session might still turn out to be
   * unusable.
   */
  void onConnected() {
    failure = null;
  }

  /** Returns the failure to report for requests, or null if requests should keep waiting. */
  Failure failure() {
    return failure;
  }

  /**
   * Checks whether the retry limit has expired. Only the first call that finds the limit expired
   * returns true; {@link #onConnected} resets this state.
   */
  boolean expireIfDue() {
    if (failure != null || !deadline().isExpired()) {
      return false;
    }
    boolean timedOut = DeviceException.kindOf(lastError) == IoFailure.TIMEOUT;
    failure =
        new Failure(
            timedOut ? IoFailure.TIMEOUT : IoFailure.GONE,
            "no working connection for %.1f s: %s"
                .formatted(retryLimit.plus(extension).toMillis() / 1e3, describe(lastError)),
            lastError);
    return true;
  }

  /** Makes requests fail with the given cause from now on, instead of waiting for the server. */
  void failWith(Failure cause) {
    failure = cause;
  }

  /** Returns the time at which the waiting requests will fail. */
  Deadline deadline() {
    return new Deadline(ticker, startNanos + retryLimit.plus(extension).toNanos());
  }

  /** Returns a description of the last error. */
  String describe() {
    return lastError == null ? "" : describe(lastError);
  }

  /** Returns a human-readable description of an error. */
  static String describe(IOException e) {
    if (e instanceof ProtocolViolation) {
      return "the server violated the NBD protocol: " + e.getMessage();
    }
    return e.getMessage() == null ? e.getClass().getSimpleName() : e.getMessage();
  }
}
