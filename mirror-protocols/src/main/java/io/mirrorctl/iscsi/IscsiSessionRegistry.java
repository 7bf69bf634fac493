package io.mirrorctl.iscsi;

import com.google.common.base.Ticker;
import io.mirrorctl.scsi.protocol.InitiatorPort;
import java.time.Duration;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.ConcurrentMap;
import java.util.concurrent.atomic.AtomicInteger;

/**
 * The registry of a server's sessions. It allows only one session for each pair of
 * initiator port and target portal group.
 *
 * <p>Threading: thread-safe.
 */
final class IscsiSessionRegistry {
  /**
   * How long a login waits for the old session's device requests to finish, when the login replaces
   * an existing session.
   */
  private static final Duration REPLACEMENT_TIMEOUT = Duration.ofSeconds(5);

  private static final Duration CLOSE_CHECK_TIMEOUT = Duration.ofSeconds(1);

  private final Ticker ticker;
  private final ConcurrentMap<SessionKey, IscsiConnection> all = new ConcurrentHashMap<>();

  private final AtomicInteger count = new AtomicInteger();

  /** The two endpoints of a session: an initiator port and a portal group of a target. */
  record SessionKey(InitiatorPort initiator, String target, int group) {}

  IscsiSessionRegistry(Ticker ticker) {
    this.ticker = ticker;
  }

  /**
   * Registers a connection. An existing connection with the same endpoints is terminated first,
   * because the initiator has abandoned it. When this method returns true, no
   * command of the old connection is in flight.
   *
   * @return false if the old connection did not close in time
   */
  boolean enter(SessionKey ends, IscsiConnection connection) throws InterruptedException {
    long until = ticker.read() + REPLACEMENT_TIMEOUT.toNanos();
    while (true) {
      IscsiConnection before = all.putIfAbsent(ends, connection);
      if (before == null) {
        return true;
      }
      before.end(connection.replacementReason(before));
      if (!before.awaitClosed(until - ticker.read())) {
        return false;
      }
      all.remove(ends, before);
    }
  }

  /**
   * Delays a login until the initiator's previously closed sessions have been cleaned up. An initiator that closes one session and opens another expects the old
   * session's resources to be free. While an old connection is busy, the target cannot always tell
   * whether the initiator has closed it. The wait for a busy connection is limited to {@link
   * #CLOSE_CHECK_TIMEOUT}.
   */
  void awaitAbandonedSessions(SessionKey ends, IscsiConnection connection)
      throws InterruptedException {
    long until = ticker.read() + CLOSE_CHECK_TIMEOUT.toNanos();
    for (var other : all.entrySet()) {
      boolean sameHost =
          other.getKey().target().equals(ends.target())
              && other.getKey().initiator().name().equals(ends.initiator().name());
      if (sameHost && other.getValue() != connection) {
        other.getValue().awaitClosedOrKnownOpen(connection, until);
      }
    }
  }

  /** Returns the identifying handle (TSIH) for a new session, which is never 0. */
  int number() {
    return Math.floorMod(count.getAndIncrement(), 0xffff) + 1;
  }

  /** Unregisters a connection that has closed or has failed to establish a session. */
  void leave(SessionKey ends, IscsiConnection connection) {
    all.remove(ends, connection);
  }
}
