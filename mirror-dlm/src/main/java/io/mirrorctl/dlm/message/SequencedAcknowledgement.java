package io.mirrorctl.dlm.message;

import io.mirrorctl.dlm.store.Bytes;
import java.nio.ByteBuffer;
import java.nio.ByteOrder;

/**
 * A receiver's answer to a message, together with that message's sequence number. The receiver
 * stores the answer in a small data field (the note) of its {@code ack} lock; see
 * docs/reference/formats.md.
 */
record SequencedAcknowledgement(int sequence, Answer answer) {
  private static final int ANSWER_OFFSET = 4;

  Bytes encode() {
    Bytes encoded = Answer.encode(answer);
    ByteBuffer b =
        ByteBuffer.allocate(ANSWER_OFFSET + encoded.size()).order(ByteOrder.LITTLE_ENDIAN);
    return Bytes.of(b.putInt(sequence).put(encoded.buffer()).flip());
  }

  /**
   * Returns whether the data attached to a receiver's lock is a reply to the message with the given
   * sequence number.
   */
  static boolean isReplyTo(int sequence, Bytes note) {
    return note.size() >= ANSWER_OFFSET
        && note.buffer().order(ByteOrder.LITTLE_ENDIAN).getInt(0) == sequence;
  }

  /**
   * Decodes a receiver's answer from the data attached to its lock. The data must be a reply to a
   * message.
   */
  static Answer answer(Bytes note) {
    return Answer.decode(Bytes.of(note.buffer().position(ANSWER_OFFSET)));
  }
}
