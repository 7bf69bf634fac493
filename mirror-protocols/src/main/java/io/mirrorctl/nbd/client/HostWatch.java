package io.mirrorctl.nbd.client;

import java.util.concurrent.TimeUnit;

/**
 * Whether the host of a server is still there while the server owes an answer. Their kernels find
 * that out, so a server may be slow, or stand still, for as long as it likes.
 *
 * <p>Threading: the thread that reads from the server.
 */
final class HostWatch {
  /** Nobody asks for the host of a server that answers sooner. */
  private static final long PATIENCE_NANOS = TimeUnit.SECONDS.toNanos(1);

  /** The kernel sends again after 0.2 s or more, and doubles that each time: about 1.5 seconds. */
  private static final int MOST_RETRANSMISSIONS = 3;

  private final ClientSocket socket;
  private boolean asking;

  HostWatch(ClientSocket socket) {
    this.socket = socket;
  }

  /**
   * Whether the host has left bytes without an answer for too long. If it has them all, and goes
   * then, the kernel ends the connection.
   *
   * @param silentNanos for how long nothing has come from a server that owes an answer
   */
  boolean isGone(long silentNanos) {
    boolean asks = silentNanos >= PATIENCE_NANOS;
    if (asks != asking) {
      asking = asks;
      socket.probe(asks);
    }
    return asks && socket.retransmissions() >= MOST_RETRANSMISSIONS;
  }

  /** Whether the server has been silent for so long that the kernel probes its host. */
  boolean isAsking() {
    return asking;
  }
}
