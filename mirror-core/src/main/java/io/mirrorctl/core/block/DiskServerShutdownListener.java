package io.mirrorctl.core.block;

/**
 * A listener that is notified when a disk server announces its shutdown. The server keeps serving
 * requests until its clients have agreed to the shutdown, or until a timeout expires.
 *
 * <p>The methods are called by one thread at a time and must not block.
 */
public interface DiskServerShutdownListener {
  /** A client's response when a disk server announces its shutdown. */
  enum Vote {
    /** The client is still using the disk and needs a short time to stop using it. */
    IN_USE,
    /**
     * The disk is still needed, because it holds the only up-to-date copy of the data and is the
     * source of a rebuild.
     */
    REBUILDING,
    /**
     * The client agrees to the shutdown, because it no longer needs the disk or because delaying
     * the shutdown would not help.
     */
    PROCEED
  }

  /**
   * Returns the current vote. This method is called several times a second until the server exits.
   */
  Vote onShutdownAnnounced();

  /** Reports that the server has exited or become unreachable after announcing its shutdown. */
  void onServerExited();
}
