package io.mirrorctl.iscsi;

import com.google.common.base.Ticker;
import io.mirrorctl.scsi.protocol.InitiatorPort;
import java.time.Duration;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.ConcurrentMap;
import java.util.concurrent.atomic.AtomicInteger;

/**
 * The registry of a server's sessions. It allows only one session for each pair of initiator port
 * and target portal group.
 *
 * <p>Threading: thread-safe.
 */
final class IscsiSessionRegistry {
  /** The maximum time that a login waits for the replaced session to finish its device I/O. */
  private static final Duration REPLACEMENT_TIMEOUT = Duration.ofSeconds(5);

  private static final Duration CLOSE_CHECK_TIMEOUT = Duration.ofSeconds(1);

  private final Ticker ticker;
  private final ConcurrentMap<SessionKey, IscsiConnection> connections = new ConcurrentHashMap<>();

  private final AtomicInteger count = new AtomicInteger();

  /** The two endpoints of a session: an initiator port and a portal group of a target. */
  record SessionKey(InitiatorPort initiator, String target, int group) {}

  IscsiSessionRegistry(Ticker ticker) {
    this.ticker = ticker;
  }

  /**
   * Registers a connection. If a connection with the same {@link SessionKey} exists, the initiator
   * has abandoned that connection, so this method first terminates it. When this method returns
   * true, no command of the old connection is in flight.
   *
   * @return false if the old connection did not close in time
   */
  boolean register(SessionKey key, IscsiConnection connection) throws InterruptedException {
    long deadline = ticker.read() + REPLACEMENT_TIMEOUT.toNanos();
    while (true) {
      IscsiConnection previous = connections.putIfAbsent(key, connection);
      if (previous == null) {
        return true;
      }
      previous.terminate(connection.replacementReason(previous));
      if (!previous.awaitClosed(deadline - ticker.read())) {
        return false;
      }
      connections.remove(key, previous);
    }
  }

  /**
   * Delays a login until the initiator's previously closed sessions have been cleaned up. An
   * initiator that closes one session and opens another expects the old session's resources to be
   * free. While an old connection is busy, the target cannot always tell whether the initiator has
   * closed it. The wait is therefore limited to {@link #CLOSE_CHECK_TIMEOUT}.
   */
  void awaitAbandonedSessions(SessionKey key, IscsiConnection connection)
      throws InterruptedException {
    long deadline = ticker.read() + CLOSE_CHECK_TIMEOUT.toNanos();
    for (var other : connections.entrySet()) {
      boolean sameHost =
          other.getKey().target().equals(key.target())
              && other.getKey().initiator().name().equals(key.initiator().name());
      if (sameHost && other.getValue() != connection) {
        other.getValue().awaitClosedOrKnownOpen(connection, deadline);
      }
    }
  }

  /** Returns the identifying handle (TSIH) for a new session, which is never 0. */
  int nextTsih() {
    return Math.floorMod(count.getAndIncrement(), 0xffff) + 1;
  }

  /** Unregisters a connection that has closed or has failed to establish a session. */
  void unregister(SessionKey key, IscsiConnection connection) {
    connections.remove(key, connection);
  }
}
