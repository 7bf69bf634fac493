package io.mirrorctl.dlm.message;

import io.mirrorctl.dlm.lock.ValueBlock;
import io.mirrorctl.dlm.store.Bytes;
import java.nio.ByteBuffer;
import java.nio.ByteOrder;

/**
 * The value block of the {@code token} lock, which each holder writes when it releases the token.
 * If the sequence numbers in this block and in the {@code message} block differ, a sender died
 * before all members had answered.
 *
 * @param sequence the sequence number of the last message that every member has applied
 * @param interrupted whether a holder died and no node has yet resolved its incomplete work
 */
record BroadcastTokenValueBlock(int sequence, boolean interrupted) {
  private static final byte VERSION = 1;
  private static final int AT_FLAGS = 1;
  private static final int AT_SEQUENCE = 4;

  Bytes encode() {
    ByteBuffer b = ByteBuffer.allocate(ValueBlock.BYTES).order(ByteOrder.LITTLE_ENDIAN);
    b.put(0, VERSION).put(AT_FLAGS, (byte) (interrupted ? 1 : 0)).putInt(AT_SEQUENCE, sequence);
    return Bytes.of(b);
  }

  /**
   * Decodes the block. An invalid block means that the last holder died while holding the token.
   *
   * @throws IllegalArgumentException if another version wrote the block
   */
  static BroadcastTokenValueBlock decode(ValueBlock block) {
    if (block.content().equals(ValueBlock.ZERO.content())) {
      return new BroadcastTokenValueBlock(0, !block.valid());
    }
    ByteBuffer b = block.content().buffer().order(ByteOrder.LITTLE_ENDIAN);
    var read = new BroadcastTokenValueBlock(b.getInt(AT_SEQUENCE), b.get(AT_FLAGS) == 1);
    if (!read.encode().equals(block.content())) {
      throw new IllegalArgumentException(
          "the value block of the token lock is not of version %d: %s"
              .formatted(VERSION, block.content()));
    }
    return new BroadcastTokenValueBlock(read.sequence(), read.interrupted() || !block.valid());
  }
}
