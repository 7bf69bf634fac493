package io.mirrorctl.nbd.server;

import java.time.Duration;

/**
 * A lock that decides whether the clients of an export may write. An export needs this lock if
 * something other than its clients also uses the device and might require exclusive write access.
 *
 * <p>Threading: thread-safe.
 */
public interface ExportWriteAccessLock {
  /** A lock that allows every client to write. */
  ExportWriteAccessLock ALLOW_ALL =
      new ExportWriteAccessLock() {
        @Override
        public Decision acquire(Duration timeout) {
          return Decision.GRANTED;
        }

        @Override
        public void leave() {}
      };

  /** The access that a client is granted. */
  enum Decision {
    /** The client may write until it disconnects. */
    GRANTED,
    /** The client may only read. */
    DENIED,
    /** The lock cannot currently determine whether the client may write. */
    UNKNOWN
  }

  /**
   * Requests write access for a new client.
   *
   * @param timeout how long to wait for an answer
   */
  Decision acquire(Duration timeout) throws InterruptedException;

  /**
   * Releases the lock for a client that had write access. Call this method when the client has
   * disconnected and its requests have completed. This method does not block.
   */
  void leave();
}
