package io.mirrorctl.ha;

import static java.util.stream.Collectors.toUnmodifiableMap;

import io.mirrorctl.net.ProtocolViolation;
import java.nio.ByteBuffer;
import java.util.Arrays;
import java.util.Map;
import java.util.UUID;

/**
 * The type of a message about forwarded commands. The type is encoded in the first four bytes of
 * the message.
 */
enum ProxyMessageType {
  /**
   * One part of a message that describes an initiator's session to the other head. A head sends
   * this description for every session from which it forwards commands; see {@link
   * ForwardedCommandExecutor}.
   */
  SESSION(0),
  /** A session has ended. */
  SESSION_ENDED(1),
  /** A command to execute. */
  EXECUTE(2),
  /**
   * An update to a forwarded command's validity period. The validity period is the time for which
   * the initiator is guaranteed to keep waiting for the command.
   */
  UPDATE_VALIDITY(3),
  /** A request to abort a command as soon as possible. */
  ABORT(4),
  /** The result of a command. */
  RESULT(5);

  private static final Map<Integer, ProxyMessageType> BY_NUMBER =
      Arrays.stream(values()).collect(toUnmodifiableMap(type -> type.number, type -> type));

  private final int number;

  ProxyMessageType(int number) {
    this.number = number;
  }

  /**
   * Reads a message type from the buffer's current position.
   *
   * @throws ProtocolViolation if the type is unknown
   */
  static ProxyMessageType read(ByteBuffer from) throws ProtocolViolation {
    int number = from.getInt();
    ProxyMessageType type = BY_NUMBER.get(number);
    if (type == null) {
      throw new ProtocolViolation("a command message has the unknown type " + number);
    }
    return type;
  }

  /** Writes this type at the start of a message. */
  ByteBuffer writeTo(ByteBuffer message) {
    return message.putInt(number);
  }

  static UUID readUuid(ByteBuffer from) {
    long high = from.getLong();
    return new UUID(high, from.getLong());
  }

  static ByteBuffer writeUuid(ByteBuffer into, UUID uuid) {
    return into.putLong(uuid.getMostSignificantBits()).putLong(uuid.getLeastSignificantBits());
  }
}
