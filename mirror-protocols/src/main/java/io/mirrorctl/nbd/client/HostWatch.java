package io.mirrorctl.nbd.client;

import java.util.concurrent.TimeUnit;

/**
 * Detects whether a server's host is still alive while a reply is outstanding. The detection relies
 * on the two kernels, so the server process may be slow or stalled for any length of time.
 *
 * <p>Threading: confined to the thread that reads from the server.
 */
final class HostWatch {
  /** How long a server must be silent before its host is probed. */
  private static final long PATIENCE_NANOS = TimeUnit.SECONDS.toNanos(1);

  /**
   * The number of retransmissions after which the host counts as dead. The kernel first retransmits
   * after at least 0.2 s and doubles the interval each time, so this takes about 1.5 seconds.
   */
  private static final int MOST_RETRANSMISSIONS = 3;

  private final ClientSocket socket;
  private boolean asking;

  HostWatch(ClientSocket socket) {
    this.socket = socket;
  }

  /**
   * Returns whether the host has left data unacknowledged for too long. If the host dies after
   * acknowledging all data, the kernel closes the connection instead.
   *
   * @param silentNanos how long the server has been silent while a reply is outstanding
   */
  boolean isGone(long silentNanos) {
    boolean asks = silentNanos >= PATIENCE_NANOS;
    if (asks != asking) {
      asking = asks;
      socket.probe(asks);
    }
    return asks && socket.retransmissions() >= MOST_RETRANSMISSIONS;
  }

  /** Returns whether the server has been silent for so long that the kernel is probing its host. */
  boolean isAsking() {
    return asking;
  }
}
