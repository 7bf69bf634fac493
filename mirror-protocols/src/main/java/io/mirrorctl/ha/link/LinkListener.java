package io.mirrorctl.ha.link;

import io.mirrorctl.net.ProtocolViolation;
import java.nio.ByteBuffer;

/**
 * Receives everything that comes over the interlink, in order and on one thread at a time. That
 * thread must not be blocked: while it is, the other head hears nothing.
 */
public interface LinkListener {

  /** The heads are connected, and have the same terms. */
  void up(LinkSession link);

  /**
   * A message.
   *
   * @param id that its sender gave it
   * @param message 256 bytes in little-endian order, followed by the data that came along; valid
   *     during this call
   * @throws ProtocolViolation if the other head cannot have meant it, which ends the link
   */
  void received(LinkSession link, long id, ByteBuffer message) throws ProtocolViolation;

  /**
   * The heads are not connected any more: all that waited has ended, and no more calls follow for
   * this link. Says nothing about whether the other head lives.
   *
   * @param why for people
   */
  void down(LinkSession link, String why);
}
