package io.mirrorctl.core.format;

import com.google.common.hash.HashCode;
import java.nio.ByteBuffer;
import java.nio.ByteOrder;
import java.util.Optional;
import java.util.UUID;

/**
 * The label and the entries of a {@link RedoArea} as bytes: docs/reference/formats.md. All content
 * lies in the first 512 bytes, which every disk writes whole or not at all.
 */
public final class RedoCodec {
  /** The size of the content; the rest of the block is zero. */
  static final int BYTES = 512;

  private static final BlockHeader LABEL = new BlockHeader("MirrorRedoLabel\n");
  private static final BlockHeader ENTRY = new BlockHeader("MirrorRedoWrite\n");

  private static final int AT_START = 40;
  private static final int AT_PLACES = 48;
  private static final int AT_MOST = 52;

  private static final int AT_OFFSET = 40;
  private static final int AT_LENGTH = 48;
  private static final int AT_PLACE = 52;
  private static final int AT_WRITTEN = 56;
  private static final int AT_HASH = 64;
  private static final int HASH_BYTES = 32;

  private RedoCodec() {}

  /** Fills the buffer from its position on with a block that says where the area is. */
  public static void encodeInto(ByteBuffer into, RedoArea area, UUID array) {
    ByteBuffer b = LABEL.begin(into, RedoArea.BLOCK_BYTES, array);
    b.putLong(AT_START, area.start());
    b.putInt(AT_PLACES, area.places());
    b.putInt(AT_MOST, area.mostBytes());
    BlockHeader.seal(b, BYTES);
  }

  /**
   * The area of an array; empty if it has none.
   *
   * @param label the block at {@link RedoArea#labelAt}
   */
  public static Optional<RedoArea> area(ByteBuffer label, UUID array, long arrayBytes) {
    ByteBuffer b = label.slice().order(ByteOrder.LITTLE_ENDIAN);
    if (!LABEL.isValid(b, BYTES, array)) {
      return Optional.empty();
    }
    long start = b.getLong(AT_START);
    int places = b.getInt(AT_PLACES);
    int most = b.getInt(AT_MOST);
    boolean possible =
        start > 0
            && places > 0
            && most > 0
            && most <= RedoArea.LARGEST
            && most % RedoArea.BLOCK_BYTES == 0
            && start == RedoArea.startIn(arrayBytes, places, most);
    return possible ? Optional.of(new RedoArea(start, places, most)) : Optional.empty();
  }

  /** Fills the buffer from its position on with a block that stands in front of the data. */
  public static void encodeInto(ByteBuffer into, RedoEntry entry, int place, UUID array) {
    ByteBuffer b = ENTRY.begin(into, RedoArea.BLOCK_BYTES, array);
    b.putLong(AT_OFFSET, entry.offset());
    b.putInt(AT_LENGTH, entry.length());
    b.putInt(AT_PLACE, place);
    b.putLong(AT_WRITTEN, entry.writtenMillis());
    b.put(AT_HASH, entry.hash().asBytes());
    BlockHeader.seal(b, BYTES);
  }

  /**
   * The write that a place of an area records; empty if it records none.
   *
   * @param block at {@link RedoArea#place}
   */
  public static Optional<RedoEntry> entry(ByteBuffer block, int place, RedoArea area, UUID array) {
    ByteBuffer b = block.slice().order(ByteOrder.LITTLE_ENDIAN);
    if (!ENTRY.isValid(b, BYTES, array)) {
      return Optional.empty();
    }
    long offset = b.getLong(AT_OFFSET);
    int length = b.getInt(AT_LENGTH);
    boolean possible =
        b.getInt(AT_PLACE) == place
            && length > 0
            && length <= area.mostBytes()
            && offset >= 0
            && offset <= area.start() - length
            && (offset | length) % BYTES == 0;
    if (!possible) {
      return Optional.empty();
    }
    byte[] hash = new byte[HASH_BYTES];
    b.get(AT_HASH, hash);
    return Optional.of(
        new RedoEntry(offset, length, b.getLong(AT_WRITTEN), HashCode.fromBytes(hash)));
  }
}
