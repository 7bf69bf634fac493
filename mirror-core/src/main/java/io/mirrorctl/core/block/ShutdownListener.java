package io.mirrorctl.core.block;

/**
 * A listener for a disk server's announcement that the server is about to shut down. The server
 * keeps serving requests until its users have voted for the shutdown, or until a timeout expires.
 *
 * <p>The methods are called by one thread at a time and must not block.
 */
public interface ShutdownListener {
  /** A user's response to the announcement. */
  enum Vote {
    /** The user needs a moment to stop using the disk. */
    IN_USE,
    /** The disk holds the last current copy, and another copy is being rebuilt from it. */
    REBUILDING,
    /** The user no longer needs the disk, or would gain nothing from a delay. */
    PROCEED
  }

  /**
   * Returns the current vote. This method is called several times a second until the server exits.
   */
  Vote announced();

  /** Reports that the server that made the announcement has exited or is unreachable. */
  void ended();
}
