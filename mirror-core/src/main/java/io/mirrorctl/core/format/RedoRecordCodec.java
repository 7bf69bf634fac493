package io.mirrorctl.core.format;

import com.google.common.hash.HashCode;
import java.nio.ByteBuffer;
import java.nio.ByteOrder;
import java.util.Optional;
import java.util.UUID;

/**
 * The encoder and decoder of the label and the entries of a {@link RedoArea}; see
 * docs/reference/formats.md. All content is in the first 512 bytes of a block, which every disk
 * writes atomically.
 */
public final class RedoRecordCodec {
  /** The size of the content; the rest of the block is zero. */
  static final int BYTES = 512;

  private static final MetadataBlockHeader LABEL = new MetadataBlockHeader("MirrorRedoLabel\n");
  private static final MetadataBlockHeader ENTRY = new MetadataBlockHeader("MirrorRedoWrite\n");

  private static final int AT_START = 40;
  private static final int AT_PLACES = 48;
  private static final int AT_MAX_BYTES = 52;

  private static final int AT_OFFSET = 40;
  private static final int AT_LENGTH = 48;
  private static final int AT_PLACE = 52;
  private static final int AT_WRITTEN = 56;
  private static final int AT_HASH = 64;
  private static final int HASH_BYTES = 32;

  private RedoRecordCodec() {}

  /**
   * Encodes the redo area's label into the buffer, starting at the buffer's position. The label
   * records the area's location.
   */
  public static void encodeInto(ByteBuffer into, RedoArea area, UUID array) {
    ByteBuffer b = LABEL.begin(into, RedoArea.BLOCK_BYTES, array);
    b.putLong(AT_START, area.start());
    b.putInt(AT_PLACES, area.places());
    b.putInt(AT_MAX_BYTES, area.mostBytes());
    MetadataBlockHeader.seal(b, BYTES);
  }

  /**
   * Decodes the redo area of an array from its label. Returns empty if the array has no redo area.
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
    int most = b.getInt(AT_MAX_BYTES);
    boolean possible =
        start > 0
            && places > 0
            && most > 0
            && most <= RedoArea.MAX_WRITE_BYTES
            && most % RedoArea.BLOCK_BYTES == 0
            && start == RedoArea.startIn(arrayBytes, places, most);
    return possible ? Optional.of(new RedoArea(start, places, most)) : Optional.empty();
  }

  /**
   * Encodes a write's header block into the buffer, starting at the buffer's position. The header
   * block precedes the write's data.
   */
  public static void encodeInto(ByteBuffer into, RedoEntry entry, int place, UUID array) {
    ByteBuffer b = ENTRY.begin(into, RedoArea.BLOCK_BYTES, array);
    b.putLong(AT_OFFSET, entry.offset());
    b.putInt(AT_LENGTH, entry.length());
    b.putInt(AT_PLACE, place);
    b.putLong(AT_WRITTEN, entry.writtenMillis());
    b.put(AT_HASH, entry.hash().asBytes());
    MetadataBlockHeader.seal(b, BYTES);
  }

  /**
   * Decodes the write that is recorded in a journal slot. Returns empty if the slot records no
   * write.
   *
   * @param block the block at {@link RedoArea#place}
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
