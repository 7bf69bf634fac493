package io.mirrorctl.dlm.message;

import io.mirrorctl.dlm.lock.ValueBlock;
import io.mirrorctl.dlm.store.Bytes;
import java.nio.ByteBuffer;
import java.nio.ByteOrder;

/**
 * The value block of the {@code token} lock. Only the node that holds the lock is allowed to send.
 * Each holder writes this block when releasing the lock. The sequence number in this block normally
 * matches the one in the value block of the {@code message} lock. If the two sequence numbers
 * differ, a sender died before all members had answered its message.
 *
 * @param sequence the sequence number of the last message that every member has applied
 * @param interrupted whether a holder died and no node has resolved that holder's incomplete work
 *     yet
 */
record TokenLockValueBlock(int sequence, boolean interrupted) {
  private static final byte VERSION = 1;
  private static final int FLAGS_OFFSET = 1;
  private static final int SEQUENCE_OFFSET = 4;

  Bytes encode() {
    ByteBuffer b = ByteBuffer.allocate(ValueBlock.BYTES).order(ByteOrder.LITTLE_ENDIAN);
    b.put(0, VERSION)
        .put(FLAGS_OFFSET, (byte) (interrupted ? 1 : 0))
        .putInt(SEQUENCE_OFFSET, sequence);
    return Bytes.of(b);
  }

  /**
   * Decodes the value block. An invalid block means that the last holder of the {@code token} lock
   * died without releasing the lock.
   *
   * @throws IllegalArgumentException if the block was written in another format version
   */
  static TokenLockValueBlock decode(ValueBlock block) {
    if (block.content().equals(ValueBlock.ZERO.content())) {
      return new TokenLockValueBlock(0, !block.valid());
    }
    ByteBuffer b = block.content().buffer().order(ByteOrder.LITTLE_ENDIAN);
    var read = new TokenLockValueBlock(b.getInt(SEQUENCE_OFFSET), b.get(FLAGS_OFFSET) == 1);
    if (!read.encode().equals(block.content())) {
      throw new IllegalArgumentException(
          "the value block of the broadcast token lock does not have format version %d: %s"
              .formatted(VERSION, block.content()));
    }
    return new TokenLockValueBlock(read.sequence(), read.interrupted() || !block.valid());
  }
}
