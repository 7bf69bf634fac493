package io.mirrorctl.ha.link;

import static java.util.stream.Collectors.toUnmodifiableMap;

import io.mirrorctl.ha.link.Loan.Place;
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

  /** What frames say, each with its channel and its number there. */
  enum Kind {
    HELLO(0, 1, Form.TEXT),
    READY(0, 2, Form.MESSAGE),
    REFUSED(0, 3, Form.TEXT),
    PING(0, 4, Form.MESSAGE),
    PONG(0, 5, Form.MESSAGE),
    GOODBYE(0, 6, Form.MESSAGE),
    COMMAND(1, 1, Form.MESSAGE),
    /** A command with all its data, or a result with its; only if the other head takes them. */
    LOADED_COMMAND(1, 2, Form.LOADED),
    /** Data that their owner sends. */
    PUSH(2, 1, Form.PIECE),
    /** Asks for data, from one place into another. */
    PULL(2, 2, Form.MESSAGE),
    /** Data that were asked for. */
    PULLED(2, 3, Form.PIECE),
    /** The end of a push, or of a pull that fails. */
    DONE(2, 4, Form.MESSAGE),
    /** No release sends it; it is ignored. */
    NOTICE(3, 1, Form.MESSAGE);

    private static final Map<Integer, Kind> BY_CODE =
        Arrays.stream(values()).collect(toUnmodifiableMap(kind -> kind.code, kind -> kind));

    /** Channel and number, as the two bytes are read together. */
    private final int code;

    private final Form form;

    Kind(int channel, int number, Form form) {
      this.code = channel | number << 8;
      this.form = form;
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
    into.putInt(length).putShort((short) kind.code).putShort((short) (last ? LAST : 0)).putLong(id);
  }
}
