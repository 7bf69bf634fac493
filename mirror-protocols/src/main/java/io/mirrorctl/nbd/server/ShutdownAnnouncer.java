package io.mirrorctl.nbd.server;

import com.google.common.base.Ticker;
import io.mirrorctl.core.block.DiskServerShutdownListener.Vote;
import io.mirrorctl.core.env.Timeouts;
import java.lang.System.Logger.Level;
import java.time.Duration;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.TimeUnit;
import java.util.stream.Collectors;

/**
 * Announces a disk server's shutdown to the clients that poll for it. With each poll, a client
 * votes on the shutdown by saying whether it still needs the disk (docs/protocols/fencing.md,
 * Planned shutdown).
 *
 * <p>Threading: thread-safe.
 */
final class ShutdownAnnouncer {
  private static final System.Logger LOG = System.getLogger(ShutdownAnnouncer.class.getName());

  /** How long the server delays its reply to a poll while there is no shutdown to announce. */
  private static final Duration LONG_POLL_TIMEOUT = Duration.ofSeconds(2);

  /**
   * How long a client's vote on a shutdown remains valid. Votes expire so that a client whose host
   * has died cannot keep delaying the shutdown.
   */
  private static final Duration VOTE_LIFETIME = LONG_POLL_TIMEOUT.plus(Timeouts.RECONNECT);

  private static final long RECHECK_MILLIS = 100;

  private record Ballot(Vote vote, long castNanos) {}

  private final Ticker ticker;
  private final CountDownLatch stopping = new CountDownLatch(1);
  private final Map<Object, Ballot> ballots = new ConcurrentHashMap<>();
  private volatile boolean announced;

  ShutdownAnnouncer(Ticker ticker) {
    this.ticker = ticker;
  }

  /**
   * Records a client's vote on a shutdown, and then waits up to {@link #LONG_POLL_TIMEOUT} for a
   * shutdown announcement. Returns whether a shutdown was announced.
   */
  boolean poll(Object connection, Vote vote) throws InterruptedException {
    recordVote(connection, vote);
    return stopping.await(LONG_POLL_TIMEOUT.toMillis(), TimeUnit.MILLISECONDS) && announced;
  }

  private synchronized void recordVote(Object connection, Vote vote) {
    ballots.put(connection, new Ballot(vote, ticker.read()));
    notifyAll();
  }

  /** Discards the vote of a closed connection. */
  void onDisconnected(Object connection) {
    ballots.remove(connection);
  }

  /** Returns the number of connections that are used only to poll for a shutdown announcement. */
  int connections() {
    return ballots.size();
  }

  /** Implements {@link NbdServer#announceShutdown}. */
  synchronized void announce(Duration rebuildTimeout) throws InterruptedException {
    announced = true;
    stopping.countDown();
    long start = ticker.read();
    long releaseStart = start;
    boolean logged = false;
    while (true) {
      Set<Vote> votes = votes();
      if (votes.contains(Vote.REBUILDING)) {
        if (hasElapsed(rebuildTimeout, start)) {
          LOG.log(
              Level.WARNING,
              "stopping before the rebuild has finished, because --rebuild-wait has expired; the array is unavailable until this server is started again");
          return;
        }
        if (!logged) {
          logged = true;
          LOG.log(
              Level.WARNING,
              "delaying shutdown for up to {0} s so that a rebuild can finish, because this server exports the array''s only in-sync disk; run mirrorctl status on a node to see the progress",
              Long.toString(rebuildTimeout.toSeconds()));
        }
        releaseStart = ticker.read();
      } else if (!votes.contains(Vote.IN_USE)) {
        return;
      } else if (hasElapsed(Timeouts.DISK_RELEASE, releaseStart)) {
        LOG.log(
            Level.WARNING,
            "the disk server is stopping, although at least one node has not released the"
                + " disk in time; the clients of that node may stall briefly");
        return;
      }
      wait(RECHECK_MILLIS);
    }
  }

  private Set<Vote> votes() {
    return ballots.values().stream()
        .filter(ballot -> !hasElapsed(VOTE_LIFETIME, ballot.castNanos()))
        .map(Ballot::vote)
        .collect(Collectors.toSet());
  }

  private boolean hasElapsed(Duration time, long sinceNanos) {
    return Duration.ofNanos(ticker.read() - sinceNanos).compareTo(time) >= 0;
  }

  /** Answers all pending polls without announcing a shutdown. */
  void close() {
    stopping.countDown();
  }
}
