package io.mirrorctl.iscsi;

import com.google.common.base.Ticker;
import io.mirrorctl.scsi.protocol.InitiatorPort;
import java.time.Duration;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.ConcurrentMap;
import java.util.concurrent.atomic.AtomicInteger;

/**
 * Which initiator is logged in where: one session between an initiator port and a portal group of a
 * target.
 *
 * <p>Threading: safe from any thread.
 */
final class IscsiSessions {
  /** How long a login waits for what the session that it replaces has at devices. */
  private static final Duration PATIENCE = Duration.ofSeconds(5);

  private static final Duration GLANCE = Duration.ofSeconds(1);

  private final Ticker ticker;
  private final ConcurrentMap<Ends, IscsiConnection> all = new ConcurrentHashMap<>();

  private final AtomicInteger count = new AtomicInteger();

  /** The two ends of a session. */
  record Ends(InitiatorPort initiator, String target, int group) {}

  IscsiSessions(Ticker ticker) {
    this.ticker = ticker;
  }

  /**
   * Lets a connection in. One that is there with the same ends is cut first: its initiator has
   * given it up. Nothing that came by it is under way any more when this returns.
   *
   * @return false if that takes too long
   */
  boolean enter(Ends ends, IscsiConnection connection) throws InterruptedException {
    long until = ticker.read() + PATIENCE.toNanos();
    while (true) {
      IscsiConnection before = all.putIfAbsent(ends, connection);
      if (before == null) {
        return true;
      }
      before.end(connection.replaces(before));
      if (!before.awaitOver(until - ticker.read())) {
        return false;
      }
      all.remove(ends, before);
    }
  }

  /**
   * Waits for the end of sessions that this initiator has left, by closing their connections before
   * it made this one: it counts on it that what they held is free. A connection that is too busy to
   * show whether it is closed is not waited for longer than {@link #GLANCE}.
   */
  void awaitLeft(Ends ends, IscsiConnection connection) throws InterruptedException {
    long until = ticker.read() + GLANCE.toNanos();
    for (var other : all.entrySet()) {
      boolean sameHost =
          other.getKey().target().equals(ends.target())
              && other.getKey().initiator().name().equals(ends.initiator().name());
      if (sameHost && other.getValue() != connection) {
        other.getValue().awaitOverOrOpen(connection, until);
      }
    }
  }

  /** A number for a new session (TSIH), never 0. */
  int number() {
    return Math.floorMod(count.getAndIncrement(), 0xffff) + 1;
  }

  /** The connection is over, or has not come to a session. */
  void leave(Ends ends, IscsiConnection connection) {
    all.remove(ends, connection);
  }
}
