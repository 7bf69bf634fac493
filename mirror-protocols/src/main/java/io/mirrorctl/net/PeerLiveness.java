package io.mirrorctl.net;

/**
 * The means by which a server determines whether the peer of a connection is still there.
 *
 * <p>Threading: thread-safe, and no method waits for the peer.
 */
public interface PeerLiveness {
  /** Returns whether the peer runs on this host, whichever of the host's addresses it uses. */
  boolean isOnThisHost();

  /**
   * Switches between urgent and default keepalive settings, which determine how quickly the kernel
   * detects a dead peer.
   */
  void setUrgentKeepalive(boolean urgent);

  /** Returns whether the peer's host has left data unacknowledged for several seconds. */
  boolean isUnresponsive();

  /** Wakes a waiting reader so that it checks whether the end of the stream has arrived. */
  void requestOpenCheck();

  /** Returns whether the peer's side was certainly still open at the given ticker time. */
  boolean wasOpenAfter(long time);
}
