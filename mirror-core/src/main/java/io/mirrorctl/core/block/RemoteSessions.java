package io.mirrorctl.core.block;

import java.io.IOException;
import java.util.Optional;

/**
 * The operations with which a node disposes of requests that are waiting for a disk server that
 * only other nodes can reach. The node reports its {@link #lost} session, another node has the
 * server {@link #cut} that session, and the first node may then {@link #abandon} the requests.
 *
 * <p>Threading: thread-safe.
 */
public interface RemoteSessions {

  /**
   * Returns the device's last session while it has no newer session. Also returns empty if the
   * server cannot distinguish sessions. Does not block.
   */
  Optional<LostSession> lost();

  /**
   * Makes the server terminate a session of another node, and the earlier sessions of the same
   * device. After this method returns, none of their requests reaches the disk. Later sessions are
   * not affected. Blocks for at most a few seconds.
   *
   * @throws IOException if the termination is not confirmed; thrown immediately if this device has
   *     no connection
   */
  void cut(LostSession session) throws IOException;

  /**
   * Permanently fails all requests of the device, unless its server is responding again. Blocks for
   * at most a few seconds to determine that.
   *
   * @param cut the session from {@link #lost}, whose termination the server must have confirmed
   * @return false, with nothing changed, if the server responds, its host name cannot be resolved,
   *     or the device has had a later session
   */
  boolean abandon(LostSession cut);
}
