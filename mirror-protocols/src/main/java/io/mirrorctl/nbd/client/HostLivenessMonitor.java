package io.mirrorctl.nbd.client;

import java.util.concurrent.TimeUnit;

/**
 * A monitor that detects whether a server's host is still alive while a reply is outstanding. The
 * monitor relies only on TCP acknowledgements from the host's kernel. A slow or stalled server
 * process therefore never makes its host look dead.
 *
 * <p>Threading: confined to the thread that reads from the server.
 */
final class HostLivenessMonitor {
  /** The time for which a server must be silent before its host is probed. */
  private static final long PROBE_DELAY_NANOS = TimeUnit.SECONDS.toNanos(1);

  /**
   * The number of TCP retransmissions after which the host counts as dead. The kernel waits at
   * least 0.2 s before the first retransmission and doubles the interval each time, so the
   * retransmissions take about 1.5 seconds in total.
   */
  private static final int MAX_RETRANSMISSIONS = 3;

  private final ClientSocket socket;
  private boolean probing;

  HostLivenessMonitor(ClientSocket socket) {
    this.socket = socket;
  }

  /**
   * Returns whether the server's host has taken too long to acknowledge TCP data. This method does
   * not detect a host that dies after acknowledging all data; the kernel detects that failure and
   * closes the connection.
   *
   * @param silentNanos how long the client has waited for a reply without receiving any data
   */
  boolean isUnreachable(long silentNanos) {
    boolean shouldProbe = silentNanos >= PROBE_DELAY_NANOS;
    if (shouldProbe != probing) {
      probing = shouldProbe;
      socket.setUrgentKeepalive(shouldProbe);
    }
    return shouldProbe && socket.retransmissions() >= MAX_RETRANSMISSIONS;
  }

  /** Returns whether the server has been silent for so long that the kernel is probing its host. */
  boolean isProbing() {
    return probing;
  }
}
