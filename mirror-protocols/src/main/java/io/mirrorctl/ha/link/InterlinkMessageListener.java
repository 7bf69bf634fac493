package io.mirrorctl.ha.link;

import io.mirrorctl.net.ProtocolViolation;
import java.nio.ByteBuffer;

/**
 * A listener for the messages and connection events of the interlink. The listener receives them in
 * order and on one thread at a time. The listener must not block, because a blocked listener stops
 * all responses to the other head.
 */
public interface InterlinkMessageListener {

  /** Reports that the heads are connected and that their settings match. */
  void onConnected(InterlinkSession link);

  /**
   * Delivers a message.
   *
   * @param id the ID that the sender assigned to the message
   * @param message 256 bytes in little-endian order, followed by any inline data; valid only during
   *     this call
   * @throws ProtocolViolation if the message is invalid, which closes the link
   */
  void onMessage(InterlinkSession link, long id, ByteBuffer message) throws ProtocolViolation;

  /**
   * Reports that the heads are no longer connected. All pending transfers have ended, and no
   * further calls follow for this link. A lost link does not indicate whether the other head is
   * alive.
   *
   * @param reason a human-readable reason
   */
  void onDisconnected(InterlinkSession link, String reason);
}
