package io.mirrorctl.core.block;

import java.io.IOException;
import java.util.Optional;

/**
 * The operations that let a node abandon its pending requests to a disk server. A node needs these
 * operations when it can no longer reach the server but other nodes can. Recovery has three steps.
 * First, the disconnected node calls {@link #lostSession} to identify its lost session, and reports
 * that session. Second, another node calls {@link #terminate} to make the server terminate the lost
 * session. Finally, the disconnected node can {@link #abandon} its pending requests.
 *
 * <p>Threading: thread-safe.
 */
public interface DiskServerSessionRecovery {

  /**
   * Returns the session that the device has lost. Returns empty if the device has a newer session,
   * or if the server cannot distinguish sessions. Does not block.
   */
  Optional<LostSession> lostSession();

  /**
   * Closes the device's session, if it has one, and returns the {@linkplain #lostSession lost
   * session}. The device keeps its requests and tries to reconnect. Blocks for at most a second.
   */
  default Optional<LostSession> disconnect() {
    return lostSession();
  }

  /**
   * Makes the server terminate another node's session. All earlier sessions of the same client
   * device are terminated too. After this method returns, no request of the terminated sessions
   * reaches the disk. Later sessions are not affected. Blocks for at most a few seconds.
   *
   * @throws IOException if the termination is not confirmed; thrown immediately if this device has
   *     no connection
   */
  void terminate(LostSession session) throws IOException;

  /**
   * Permanently fails all requests of the device, unless its server is responding again. Probing
   * the server blocks for at most a few seconds.
   *
   * @param terminated the session from {@link #lostSession}, whose termination the server must have
   *     confirmed
   * @return false if the server responds, if the server's host name cannot be resolved, or if the
   *     device has had a later session; in these cases nothing is changed
   */
  boolean abandon(LostSession terminated);

  /**
   * Works like {@link #abandon}, for a node that leaves the array whether or not the server is
   * responding again. Nothing is changed if the device has had a later session.
   */
  default void abandonWithoutProbing(LostSession terminated) {
    boolean _ = abandon(terminated);
  }
}
