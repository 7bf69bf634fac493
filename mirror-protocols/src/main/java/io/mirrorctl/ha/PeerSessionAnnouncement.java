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
 * A message that announces a session of the other head. The announcement is sent as text in several
 * parts, because the target and initiator names do not fit into one interlink message.
 *
 * @param known whether the session has sent commands over an earlier connection
 */
record PeerSessionAnnouncement(NexusSession session, boolean known) {
  private static final int PART = 200;
  private static final int MAX_BYTES = 1 << 10;

  /**
   * Encodes the announcement as an ordered list of parts. Each part records the announcement's
   * total length, the part's offset and the part's length.
   */
  static List<ByteBuffer> encode(NexusSession session, boolean known) {
    Registrant who = session.registrant();
    String text =
        String.join(
            "\n",
            who.port().target(),
            Integer.toString(who.port().group()),
            who.initiator().name(),
            Long.toHexString(who.initiator().isid()),
            Long.toString(session.head()),
            Long.toString(session.number()),
            Boolean.toString(known));
    byte[] bytes = text.getBytes(UTF_8);
    List<ByteBuffer> parts = new ArrayList<>();
    for (int at = 0; at < bytes.length; at += PART) {
      int length = Math.min(PART, bytes.length - at);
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
      int all = part.getInt();
      int at = part.getInt();
      int length = part.getInt();
      if (at == 0 && all > 0 && all <= MAX_BYTES) {
        text = new byte[all];
        read = 0;
      }
      if (all != text.length
          || at != read
          || length <= 0
          || length > part.remaining()
          || length > all - at) {
        throw new ProtocolViolation("a session announcement has invalid parts");
      }
      part.get(text, at, length);
      read += length;
      return read == all;
    }

    /** Decodes the reassembled announcement. */
    PeerSessionAnnouncement session() throws ProtocolViolation {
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
