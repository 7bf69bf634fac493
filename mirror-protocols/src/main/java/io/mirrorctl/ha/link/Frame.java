package io.mirrorctl.ha.link;

import static java.util.stream.Collectors.toUnmodifiableMap;

import io.mirrorctl.net.ProtocolViolation;
import java.nio.ByteBuffer;
import java.util.Arrays;
import java.util.Map;

/**
 * The 16 bytes in front of each payload: its length, channel, kind, flags, and the number of what
 * it belongs to.
 *
 * @param last whether it ends a text or a transfer
 */
record Frame(Kind kind, boolean last, int length, long id) {
  static final int HEADER_BYTES = 16;

  /** The payload of a message, always. */
  static final int MESSAGE_BYTES = 256;

  /** Most bytes of a text or of data in one frame. */
  static final int PIECE_BYTES = 64 << 10;

  static final int LONGEST = HEADER_BYTES + MESSAGE_BYTES + PIECE_BYTES;

  private static final int LAST = 1;

  /** What payloads look like. */
  private enum Form {
    MESSAGE,
    /** The same, and at least one byte of data after it. */
    LOADED,
    TEXT,
    /** The {@link Place} it belongs to, and at least one byte of data. */
    PIECE;

    boolean allows(int length) {
      return switch (this) {
        case MESSAGE -> length == MESSAGE_BYTES;
        case LOADED -> length > MESSAGE_BYTES && length <= MESSAGE_BYTES + PIECE_BYTES;
        case TEXT -> length >= 0 && length <= PIECE_BYTES;
        case PIECE -> length > Place.BYTES && length <= Place.BYTES + PIECE_BYTES;
      };
    }
  }

  /** What frames say. */
  enum Kind {
    HELLO(LinkChannel.LINK, 1, Form.TEXT),
    READY(LinkChannel.LINK, 2, Form.MESSAGE),
    REFUSED(LinkChannel.LINK, 3, Form.TEXT),
    PING(LinkChannel.LINK, 4, Form.MESSAGE),
    PONG(LinkChannel.LINK, 5, Form.MESSAGE),
    GOODBYE(LinkChannel.LINK, 6, Form.MESSAGE),
    COMMAND(LinkChannel.COMMANDS, 1, Form.MESSAGE),
    /** A command with all its data, or a result with its; only if the other head takes them. */
    LOADED_COMMAND(LinkChannel.COMMANDS, 2, Form.LOADED),
    /** Data that their owner sends. */
    PUSH(LinkChannel.DATA, 1, Form.PIECE),
    /** Asks for data, from one place into another. */
    PULL(LinkChannel.DATA, 2, Form.MESSAGE),
    /** Data that were asked for. */
    PULLED(LinkChannel.DATA, 3, Form.PIECE),
    /** The end of a push, or of a pull that fails. */
    DONE(LinkChannel.DATA, 4, Form.MESSAGE),
    NOTICE(LinkChannel.SUPERVISOR, 1, Form.MESSAGE);

    private static final Map<Integer, Kind> BY_CODE =
        Arrays.stream(values()).collect(toUnmodifiableMap(Kind::code, kind -> kind));

    private final LinkChannel channel;
    private final int number;
    private final Form form;

    Kind(LinkChannel channel, int number, Form form) {
      this.channel = channel;
      this.number = number;
      this.form = form;
    }

    /** Channel and kind, as the two bytes are read together. */
    private int code() {
      return channel.number() | number << 8;
    }

    LinkChannel channel() {
      return channel;
    }

    private boolean hasMessage() {
      return form == Form.MESSAGE || form == Form.LOADED;
    }
  }

  /** A message, which may have less to say than there is room for. */
  static Frame message(Kind kind, long id) {
    return new Frame(kind, false, MESSAGE_BYTES, id);
  }

  /**
   * Reads one by relative gets.
   *
   * @param from in little-endian order
   * @throws ProtocolViolation if the other side cannot have meant it
   */
  static Frame read(ByteBuffer from) throws ProtocolViolation {
    int length = from.getInt();
    int code = Short.toUnsignedInt(from.getShort());
    int flags = Short.toUnsignedInt(from.getShort());
    long id = from.getLong();
    Kind kind = Kind.BY_CODE.get(code);
    if (kind == null) {
      throw new ProtocolViolation(
          "a frame of kind %d on channel %d, which does not exist"
              .formatted(code >> 8, code & 0xff));
    }
    if (!kind.form.allows(length)) {
      throw new ProtocolViolation(
          "%s with %s bytes".formatted(kind, Integer.toUnsignedString(length)));
    }
    if ((flags & ~LAST) != 0 || (flags != 0 && kind.hasMessage())) {
      throw new ProtocolViolation("%s with flags 0x%04x".formatted(kind, flags));
    }
    return new Frame(kind, flags == LAST, length, id);
  }

  /**
   * Writes it by relative puts.
   *
   * @param into in little-endian order
   */
  void write(ByteBuffer into) {
    into.putInt(length)
        .putShort((short) kind.code())
        .putShort((short) (last ? LAST : 0))
        .putLong(id);
  }
}
