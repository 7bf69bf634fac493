package io.mirrorctl.ha;

import static java.util.stream.Collectors.toUnmodifiableMap;

import io.mirrorctl.net.ProtocolViolation;
import java.nio.ByteBuffer;
import java.util.Arrays;
import java.util.Map;
import java.util.UUID;

/** What a message about commands says: its first four bytes. */
enum ProxyWord {
  /**
   * Part of the text that describes a session that sends commands, see {@link ReceivedCommands}.
   */
  SESSION(0),
  /** That session is over. */
  SESSION_OVER(1),
  /** A command. */
  EXECUTE(2),
  /** For how long the initiator still counts on a command. */
  COUNTS(3),
  /** A command is to end as soon as it can. */
  ABORT(4),
  /** How a command has ended. */
  RESULT(5);

  private static final Map<Integer, ProxyWord> BY_NUMBER =
      Arrays.stream(values()).collect(toUnmodifiableMap(word -> word.number, word -> word));

  private final int number;

  ProxyWord(int number) {
    this.number = number;
  }

  /**
   * Reads one by a relative get.
   *
   * @throws ProtocolViolation if there is no such word
   */
  static ProxyWord read(ByteBuffer from) throws ProtocolViolation {
    int number = from.getInt();
    ProxyWord word = BY_NUMBER.get(number);
    if (word == null) {
      throw new ProtocolViolation("a message about commands that says " + number);
    }
    return word;
  }

  /** Begins a message. */
  ByteBuffer begin(ByteBuffer message) {
    return message.putInt(number);
  }

  static UUID uuid(ByteBuffer from) {
    long high = from.getLong();
    return new UUID(high, from.getLong());
  }

  static ByteBuffer put(ByteBuffer into, UUID uuid) {
    return into.putLong(uuid.getMostSignificantBits()).putLong(uuid.getLeastSignificantBits());
  }
}
