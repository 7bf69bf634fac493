package io.mirrorctl.core.block;

/**
 * A listener that is notified when a disk server announces its shutdown. The server keeps serving
 * requests until its clients have agreed to the shutdown, or until a timeout expires.
 *
 * <p>The methods are called by one thread at a time and must not block.
 */
public interface DiskServerShutdownListener {
  /** A user's response to the announcement. */
  enum Vote {
    /** The user needs a moment to stop using the disk. */
    IN_USE,
    /** The disk holds the last current copy, and another copy is being rebuilt from it. */
    REBUILDING,
    /** The client no longer needs the disk, or would gain nothing if the shutdown were delayed. */
    PROCEED
  }

  /**
   * Returns the current vote. This method is called several times a second until the server exits.
   */
  Vote announced();

  /** Reports that the server has exited or become unreachable after announcing its shutdown. */
  void ended();
}
