package io.mirrorctl.dlm.cluster;

import io.mirrorctl.core.array.ChecksumControl;
import io.mirrorctl.dlm.message.Answer;
import io.mirrorctl.dlm.message.ClusterMessage.Application;
import io.mirrorctl.dlm.message.ClusterMessage.BitmapResize;
import io.mirrorctl.dlm.store.Bytes;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.nio.ByteOrder;
import java.util.Arrays;
import java.util.BitSet;
import java.util.HexFormat;
import java.util.Optional;
import java.util.OptionalInt;
import java.util.function.Supplier;
import java.util.regex.Matcher;
import java.util.regex.Pattern;

/**
 * Encodes and answers the proposals about checksums; see docs/reference/formats.md.
 *
 * <p>They are sent as {@link Application} messages, which earlier releases can decode and then
 * refuse. A new kind of message would halt such a node if it had to complete the delivery for a
 * dead sender. Only a refusal can carry data, so the reply to a query has that form.
 */
final class ChecksumMessages {
  /** The refusal of content that a node does not know, in this and earlier releases. */
  static final String UNKNOWN = "this lockspace is an array's";

  /** The maximum number of blocks in one query. */
  static final int MAX_BLOCKS = 0xFFF;

  /** The number of blocks in the mask of a reply. */
  static final int MASK_BLOCKS = 128;

  private static final byte QUERY = 1;
  private static final byte CHANGE = 2;
  private static final int QUERY_BYTES = 13;
  private static final int CHANGE_BYTES = 9;
  private static final Pattern REPLY = Pattern.compile("w([0-9a-f]{3})([0-9a-f]{32})");

  private ChecksumMessages() {}

  /**
   * The reply to a query.
   *
   * @param unwritten the number of blocks at the start that the node has not written
   * @param mask the written ones among the next {@link #MASK_BLOCKS} blocks
   */
  record Written(int unwritten, BitSet mask) {}

  /** Asks the node of a slot which of these blocks it has written. */
  static Application query(int slot, long first, int count) {
    return new Application(
        Bytes.of(
            buffer(QUERY_BYTES)
                .put(QUERY)
                .putShort((short) slot)
                .putShort((short) count)
                .putLong(first)
                .array()));
  }

  /** Proposes to turn checksums on or off, to move them, or to change their label. */
  static Application change(long neededSectors) {
    return new Application(
        Bytes.of(buffer(CHANGE_BYTES).put(CHANGE).putLong(neededSectors).array()));
  }

  private static ByteBuffer buffer(int bytes) {
    return ByteBuffer.allocate(bytes).order(ByteOrder.LITTLE_ENDIAN);
  }

  /** Decodes the reason of a refusal; empty if it is not the reply to a query. */
  static Optional<Written> written(String reason) {
    Matcher reply = REPLY.matcher(reason);
    return reply.matches()
        ? Optional.of(
            new Written(
                Integer.parseInt(reply.group(1), 16),
                BitSet.valueOf(HexFormat.of().parseHex(reply.group(2)))))
        : Optional.empty();
  }

  /** Returns this node's answer to a message with any content. */
  static Answer answer(Application message, Supplier<ChecksumControl> array) {
    ByteBuffer content = message.content().buffer().order(ByteOrder.LITTLE_ENDIAN);
    if (content.remaining() == QUERY_BYTES && content.get(0) == QUERY) {
      ChecksumControl checksums = array.get();
      return Short.toUnsignedInt(content.getShort(1)) == checksums.slot()
          ? reply(checksums, content.getLong(5), Short.toUnsignedInt(content.getShort(3)))
          : new Answer.Accepted();
    }
    if (content.remaining() == CHANGE_BYTES && content.get(0) == CHANGE) {
      return prepare(array.get(), content.getLong(1));
    }
    return Answer.refused(UNKNOWN);
  }

  private static Answer reply(ChecksumControl checksums, long first, int count) {
    if (first < 0 || count > MAX_BLOCKS) {
      return Answer.refused(UNKNOWN);
    }
    BitSet written = checksums.writtenBlocks(first, count);
    int unwritten = written.isEmpty() ? count : written.nextSetBit(0);
    byte[] mask =
        Arrays.copyOf(
            written.get(unwritten, unwritten + MASK_BLOCKS).toByteArray(), MASK_BLOCKS / Byte.SIZE);
    return Answer.refused("w%03x%s".formatted(unwritten, HexFormat.of().formatHex(mask)));
  }

  private static Answer prepare(ChecksumControl checksums, long neededSectors) {
    try {
      OptionalInt tooSmall = checksums.prepareChange(neededSectors);
      return tooSmall.isPresent()
          ? Answer.refused(BitmapResize.tooSmall(tooSmall.getAsInt()))
          : new Answer.Accepted();
    } catch (IOException e) {
      return Answer.refused("it cannot read the size of a disk");
    }
  }
}
