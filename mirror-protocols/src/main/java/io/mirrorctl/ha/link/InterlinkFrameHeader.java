package io.mirrorctl.ha.link;

import static java.util.stream.Collectors.toUnmodifiableMap;

import io.mirrorctl.ha.link.PeerAccessibleBuffer.Region;
import io.mirrorctl.net.ProtocolViolation;
import java.nio.ByteBuffer;
import java.util.Arrays;
import java.util.Map;

/**
 * The 16-byte header that precedes each payload on the interlink. The header contains the payload's
 * length, channel, kind and flags, and the ID of the operation to which the payload belongs.
 *
 * @param last whether this is the last frame of a text or of a data transfer
 */
record InterlinkFrameHeader(Kind kind, boolean last, int length, long id) {
  static final int HEADER_BYTES = 16;

  /** The fixed payload size of a message. */
  static final int MESSAGE_BYTES = 256;

  /** The maximum number of bytes of text or data in one frame. */
  static final int MAX_PIECE_BYTES = 64 << 10;

  static final int MAX_BYTES = HEADER_BYTES + MESSAGE_BYTES + MAX_PIECE_BYTES;

  private static final int LAST = 1;

  /** The layout of a payload. */
  private enum PayloadLayout {
    MESSAGE,
    /** A payload that consists of a message followed by at least one byte of data. */
    MESSAGE_WITH_DATA,
    TEXT,
    /**
     * A payload that consists of a {@link Region} followed by at least one byte of that region's
     * data.
     */
    PIECE;

    boolean allows(int length) {
      return switch (this) {
        case MESSAGE -> length == MESSAGE_BYTES;
        case MESSAGE_WITH_DATA ->
            length > MESSAGE_BYTES && length <= MESSAGE_BYTES + MAX_PIECE_BYTES;
        case TEXT -> length >= 0 && length <= MAX_PIECE_BYTES;
        case PIECE -> length > Region.BYTES && length <= Region.BYTES + MAX_PIECE_BYTES;
      };
    }
  }

  /** The frame types. Each type belongs to a channel and has a number within that channel. */
  enum Kind {
    HELLO(0, 1, PayloadLayout.TEXT),
    READY(0, 2, PayloadLayout.MESSAGE),
    REFUSED(0, 3, PayloadLayout.TEXT),
    PING(0, 4, PayloadLayout.MESSAGE),
    PONG(0, 5, PayloadLayout.MESSAGE),
    GOODBYE(0, 6, PayloadLayout.MESSAGE),
    COMMAND(1, 1, PayloadLayout.MESSAGE),
    /**
     * A command or a result with all its data inline. This frame type is sent only if the other
     * head supports it.
     */
    LOADED_COMMAND(1, 2, PayloadLayout.MESSAGE_WITH_DATA),
    /** Data that the sending head transfers without a preceding request. */
    PUSH(2, 1, PayloadLayout.PIECE),
    /** A request for data from one of the other head's buffers. */
    PULL(2, 2, PayloadLayout.MESSAGE),
    /** Data that the receiving head requested with a pull frame. */
    PULLED(2, 3, PayloadLayout.PIECE),
    /** A notice that a data push has completed, or that a data pull has failed. */
    DONE(2, 4, PayloadLayout.MESSAGE),
    /** An unused frame type: no release sends it, and receivers ignore it. */
    NOTICE(3, 1, PayloadLayout.MESSAGE);

    private static final Map<Integer, Kind> BY_CODE =
        Arrays.stream(values()).collect(toUnmodifiableMap(kind -> kind.code, kind -> kind));

    /**
     * The frame type's channel and number as one 16-bit value. The code equals the header's channel
     * and number bytes, read as a single little-endian value.
     */
    private final int code;

    private final PayloadLayout layout;

    Kind(int channel, int number, PayloadLayout layout) {
      this.code = channel | number << 8;
      this.layout = layout;
    }

    private boolean hasMessage() {
      return layout == PayloadLayout.MESSAGE || layout == PayloadLayout.MESSAGE_WITH_DATA;
    }
  }

  /**
   * Returns the frame header for a message. The header always declares a payload of {@link
   * #MESSAGE_BYTES} bytes, even if the message needs fewer bytes.
   */
  static InterlinkFrameHeader message(Kind kind, long id) {
    return new InterlinkFrameHeader(kind, false, MESSAGE_BYTES, id);
  }

  /**
   * Reads a header from the buffer's current position.
   *
   * @param from a buffer in little-endian order
   * @throws ProtocolViolation if the header is invalid
   */
  static InterlinkFrameHeader read(ByteBuffer from) throws ProtocolViolation {
    int length = from.getInt();
    int code = Short.toUnsignedInt(from.getShort());
    int flags = Short.toUnsignedInt(from.getShort());
    long id = from.getLong();
    Kind kind = Kind.BY_CODE.get(code);
    if (kind == null) {
      throw new ProtocolViolation(
          "received a frame of kind %d on channel %d, which does not exist"
              .formatted(code >> 8, code & 0xff));
    }
    if (!kind.layout.allows(length)) {
      throw new ProtocolViolation(
          "received a %s frame with an invalid length of %s bytes"
              .formatted(kind, Integer.toUnsignedString(length)));
    }
    if ((flags & ~LAST) != 0 || (flags != 0 && kind.hasMessage())) {
      throw new ProtocolViolation(
          "received a %s frame with invalid flags 0x%04x".formatted(kind, flags));
    }
    return new InterlinkFrameHeader(kind, flags == LAST, length, id);
  }

  /**
   * Writes this header at the buffer's current position.
   *
   * @param into a buffer in little-endian order
   */
  void write(ByteBuffer into) {
    into.putInt(length).putShort((short) kind.code).putShort((short) (last ? LAST : 0)).putLong(id);
  }
}
