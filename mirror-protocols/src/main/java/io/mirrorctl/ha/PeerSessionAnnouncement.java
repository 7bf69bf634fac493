package io.mirrorctl.ha;

import static java.nio.charset.StandardCharsets.UTF_8;

import com.google.common.base.Splitter;
import io.mirrorctl.net.ProtocolViolation;
import io.mirrorctl.scsi.protocol.InitiatorPort;
import io.mirrorctl.scsi.protocol.TargetPort;
import io.mirrorctl.scsi.state.NexusSession;
import io.mirrorctl.scsi.state.Registrant;
import java.nio.ByteBuffer;
import java.nio.ByteOrder;
import java.util.ArrayList;
import java.util.List;

/**
 * A message with which one head announces an initiator's session to the other head. The
 * announcement is sent as text in several parts, because the target and initiator names do not fit
 * into one interlink message.
 *
 * @param previouslyAnnounced whether the session has sent commands over an earlier connection
 */
record PeerSessionAnnouncement(NexusSession session, boolean previouslyAnnounced) {
  private static final int MAX_PART_BYTES = 200;
  private static final int MAX_BYTES = 1 << 10;

  /**
   * Encodes the announcement as an ordered list of parts. Each part records the announcement's
   * total length, the part's offset and the part's length.
   */
  static List<ByteBuffer> encode(NexusSession session, boolean previouslyAnnounced) {
    Registrant registrant = session.registrant();
    String text =
        String.join(
            "\n",
            registrant.port().target(),
            Integer.toString(registrant.port().group()),
            registrant.initiator().name(),
            Long.toHexString(registrant.initiator().isid()),
            Long.toString(session.head()),
            Long.toString(session.number()),
            Boolean.toString(previouslyAnnounced));
    byte[] bytes = text.getBytes(UTF_8);
    List<ByteBuffer> parts = new ArrayList<>();
    for (int at = 0; at < bytes.length; at += MAX_PART_BYTES) {
      int length = Math.min(MAX_PART_BYTES, bytes.length - at);
      parts.add(
          ByteBuffer.allocate(12 + length)
              .order(ByteOrder.LITTLE_ENDIAN)
              .putInt(bytes.length)
              .putInt(at)
              .putInt(length)
              .put(bytes, at, length)
              .flip());
    }
    return parts;
  }

  /** Reassembles an announcement from its parts. */
  static final class Reader {
    private byte[] text = new byte[0];
    private int read;

    /** Adds the next part, and returns whether it was the last one. */
    boolean add(ByteBuffer part) throws ProtocolViolation {
      int totalLength = part.getInt();
      int at = part.getInt();
      int length = part.getInt();
      if (at == 0 && totalLength > 0 && totalLength <= MAX_BYTES) {
        text = new byte[totalLength];
        read = 0;
      }
      if (totalLength != text.length
          || at != read
          || length <= 0
          || length > part.remaining()
          || length > totalLength - at) {
        throw new ProtocolViolation("a session announcement has invalid parts");
      }
      part.get(text, at, length);
      read += length;
      return read == totalLength;
    }

    /** Decodes the reassembled announcement. */
    PeerSessionAnnouncement decode() throws ProtocolViolation {
      List<String> lines = Splitter.on('\n').splitToList(new String(text, UTF_8));
      try {
        var port = new TargetPort(lines.get(0), Integer.parseInt(lines.get(1)));
        var initiator = new InitiatorPort(lines.get(2), Long.parseLong(lines.get(3), 16));
        return new PeerSessionAnnouncement(
            new NexusSession(
                new Registrant(initiator, port),
                Long.parseLong(lines.get(4)),
                Long.parseLong(lines.get(5))),
            Boolean.parseBoolean(lines.get(6)));
      } catch (IllegalArgumentException | IndexOutOfBoundsException e) {
        throw new ProtocolViolation("invalid session announcement: " + e.getMessage());
      }
    }
  }
}
