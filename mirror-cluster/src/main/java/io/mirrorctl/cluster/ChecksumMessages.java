package io.mirrorctl.cluster;

import io.mirrorctl.core.array.PeerChecksumRequestHandler;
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
 * Encodes and handles the messages that nodes exchange about checksums; see
 * docs/reference/formats.md.
 *
 * <p>These messages are sent as {@link Application} messages, because earlier releases can decode
 * and refuse that message type. A new message type would be unsafe in a cluster that still has
 * nodes of an earlier release. If a sender dies, any other node might have to finish delivering its
 * message. A node of an earlier release would then halt because it does not know the message type.
 * The reply to a query is encoded as a refusal, because only a refusal can carry data.
 */
final class ChecksumMessages {
  /**
   * The refusal text that a node sends when it does not recognize a message's content. Earlier
   * releases use the same text.
   */
  static final String UNRECOGNIZED_REASON = "this lockspace is an array's";

  /** The start of the refusal that a node sends for a kind of message that it cannot decode. */
  static final String UNKNOWN_MESSAGE_PREFIX = "unknown message";

  /** The maximum number of blocks in one query. */
  static final int MAX_BLOCKS = 0xFFF;

  /** The number of blocks that the bit mask in a query reply covers. */
  static final int MASK_BLOCKS = 128;

  private static final byte QUERY = 1;
  private static final byte CHANGE = 2;
  private static final byte CLAIM = 6;
  private static final int QUERY_BYTES = 13;
  private static final int CHANGE_BYTES = 9;
  private static final Pattern REPLY = Pattern.compile("w([0-9a-f]{3})([0-9a-f]{32})");

  private ChecksumMessages() {}

  /**
   * A node's reply when another node asks which blocks it has written.
   *
   * @param unwritten the number of leading blocks that the node has not written
   * @param mask a bit for each of the next {@link #MASK_BLOCKS} blocks, set if the node has written
   *     the block
   */
  record WrittenBlocksReply(int unwritten, BitSet mask) {}

  /**
   * Returns a message that asks the node in {@code slot} which of the given blocks it has written.
   */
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

  /**
   * Returns a message that proposes to enable or disable checksums, to move the checksum area, or
   * to change the area's label.
   */
  static Application change(long neededSectors) {
    return new Application(
        Bytes.of(buffer(CHANGE_BYTES).put(CHANGE).putLong(neededSectors).array()));
  }

  /** Returns a message that asks all other nodes to yield to the sender as the sole writer. */
  static Application claim() {
    return new Application(Bytes.of(new byte[] {CLAIM}));
  }

  /**
   * Returns whether a refusal means that the node runs a release that does not know the message.
   */
  static boolean isUnrecognized(String reason) {
    return reason.equals(UNRECOGNIZED_REASON) || reason.startsWith(UNKNOWN_MESSAGE_PREFIX);
  }

  private static ByteBuffer buffer(int bytes) {
    return ByteBuffer.allocate(bytes).order(ByteOrder.LITTLE_ENDIAN);
  }

  /**
   * Decodes another node's reply to a query about written blocks. The other node sends its reply by
   * refusing the query message, with the reply encoded in the reason text. Returns empty if the
   * text is not a query reply.
   */
  static Optional<WrittenBlocksReply> decodeReply(String reason) {
    Matcher reply = REPLY.matcher(reason);
    return reply.matches()
        ? Optional.of(
            new WrittenBlocksReply(
                Integer.parseInt(reply.group(1), 16),
                BitSet.valueOf(HexFormat.of().parseHex(reply.group(2)))))
        : Optional.empty();
  }

  /**
   * Returns this node's answer to another node's message about checksums. A message with
   * unrecognized content is refused.
   */
  static Answer answer(Application message, Supplier<PeerChecksumRequestHandler> array) {
    ByteBuffer content = message.content().buffer().order(ByteOrder.LITTLE_ENDIAN);
    if (content.remaining() == QUERY_BYTES && content.get(0) == QUERY) {
      PeerChecksumRequestHandler checksums = array.get();
      return Short.toUnsignedInt(content.getShort(1)) == checksums.slot()
          ? reply(checksums, content.getLong(5), Short.toUnsignedInt(content.getShort(3)))
          : new Answer.Accepted();
    }
    if (content.remaining() == CHANGE_BYTES && content.get(0) == CHANGE) {
      return prepare(array.get(), content.getLong(1));
    }
    return Answer.refused(UNRECOGNIZED_REASON);
  }

  private static Answer reply(PeerChecksumRequestHandler checksums, long first, int count) {
    if (first < 0 || count > MAX_BLOCKS) {
      return Answer.refused(UNRECOGNIZED_REASON);
    }
    BitSet written = checksums.writtenBlocks(first, count);
    int unwritten = written.isEmpty() ? count : written.nextSetBit(0);
    byte[] mask =
        Arrays.copyOf(
            written.get(unwritten, unwritten + MASK_BLOCKS).toByteArray(), MASK_BLOCKS / Byte.SIZE);
    return Answer.refused("w%03x%s".formatted(unwritten, HexFormat.of().formatHex(mask)));
  }

  private static Answer prepare(PeerChecksumRequestHandler checksums, long neededSectors) {
    try {
      OptionalInt tooSmall = checksums.prepareChange(neededSectors);
      return tooSmall.isPresent()
          ? Answer.refused(BitmapResize.tooSmall(tooSmall.getAsInt()))
          : new Answer.Accepted();
    } catch (IOException e) {
      return Answer.refused("the node cannot read the size of a disk");
    }
  }
}
