package io.mirrorctl.core.block;

import java.io.IOException;
import java.util.Optional;

/**
 * How a node gets rid of requests that wait for a disk server which only other nodes reach: it
 * names its {@link #lost} session, another node has the server {@link #cut} that session, and then
 * the first node may {@link #abandon} the requests.
 *
 * <p>Threading: any thread.
 */
public interface RemoteSessions {

  /**
   * The device's last session, while it has no next one. Empty also if the server cannot tell
   * sessions apart. Does not wait.
   */
  Optional<LostSession> lost();

  /**
   * Has the server end a session of another node, and the earlier ones of the same device. When
   * this returns, none of their requests reaches the disk any more. Later sessions are not
   * affected. Blocks for some seconds at most.
   *
   * @throws IOException if that is not sure; at once if this device has no connection
   */
  void cut(LostSession session) throws IOException;

  /**
   * Fails all requests of the device, for good, unless its server answers again. Blocks for some
   * seconds at most to find that out.
   *
   * @param cut from {@link #lost}; the server must have confirmed that it is cut
   * @return false, with nothing changed, if the server answers, its name is unknown, or the device
   *     has had a later session
   */
  boolean abandon(LostSession cut);
}
