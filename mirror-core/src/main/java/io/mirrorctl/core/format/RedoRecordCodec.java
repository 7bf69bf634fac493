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
  /**
   * The size in bytes of the encoded content at the start of a block. The rest of the block is
   * zero.
   */
  static final int BYTES = 512;

  private static final MetadataBlockHeader LABEL = new MetadataBlockHeader("MirrorRedoLabel\n");
  private static final MetadataBlockHeader ENTRY = new MetadataBlockHeader("MirrorRedoWrite\n");

  private static final int AT_START = 40;
  private static final int AT_SLOTS = 48;
  private static final int AT_MAX_BYTES = 52;

  private static final int AT_OFFSET = 40;
  private static final int AT_LENGTH = 48;
  private static final int AT_SLOT = 52;
  private static final int AT_WRITTEN = 56;
  private static final int AT_HASH = 64;
  private static final int HASH_BYTES = 32;

  private RedoRecordCodec() {}

  /**
   * Encodes the redo area's label into the buffer, starting at the buffer's position. The label
   * records the area's location.
   */
  public static void encodeInto(ByteBuffer into, RedoArea area, UUID array) {
    ByteBuffer b = LABEL.initBlock(into, RedoArea.BLOCK_BYTES, array);
    b.putLong(AT_START, area.start());
    b.putInt(AT_SLOTS, area.slots());
    b.putInt(AT_MAX_BYTES, area.maxWriteBytes());
    MetadataBlockHeader.putChecksum(b, BYTES);
  }

  /**
   * Decodes the label block of an array's redo area, and returns the area that it describes.
   * Returns empty if the array has no redo area.
   *
   * @param label the block at {@link RedoArea#labelOffsetFor}
   */
  public static Optional<RedoArea> decodeArea(ByteBuffer label, UUID array, long arrayBytes) {
    ByteBuffer b = label.slice().order(ByteOrder.LITTLE_ENDIAN);
    if (!LABEL.isValid(b, BYTES, array)) {
      return Optional.empty();
    }
    long start = b.getLong(AT_START);
    int slots = b.getInt(AT_SLOTS);
    int maxWriteBytes = b.getInt(AT_MAX_BYTES);
    boolean valid =
        start > 0
            && slots > 0
            && maxWriteBytes > 0
            && maxWriteBytes <= RedoArea.MAX_WRITE_BYTES
            && maxWriteBytes % RedoArea.BLOCK_BYTES == 0
            && start == RedoArea.startOffsetFor(arrayBytes, slots, maxWriteBytes);
    return valid ? Optional.of(new RedoArea(start, slots, maxWriteBytes)) : Optional.empty();
  }

  /**
   * Encodes a write's header block into the buffer, starting at the buffer's position. The header
   * block precedes the write's data.
   */
  public static void encodeInto(ByteBuffer into, RedoEntry entry, int slot, UUID array) {
    ByteBuffer b = ENTRY.initBlock(into, RedoArea.BLOCK_BYTES, array);
    b.putLong(AT_OFFSET, entry.offset());
    b.putInt(AT_LENGTH, entry.length());
    b.putInt(AT_SLOT, slot);
    b.putLong(AT_WRITTEN, entry.writtenMillis());
    b.put(AT_HASH, entry.hash().asBytes());
    MetadataBlockHeader.putChecksum(b, BYTES);
  }

  /**
   * Decodes the write that is recorded in a journal slot. Returns empty if the slot records no
   * write.
   *
   * @param block the block at {@link RedoArea#slotOffset}
   */
  public static Optional<RedoEntry> decodeEntry(
      ByteBuffer block, int slot, RedoArea area, UUID array) {
    ByteBuffer b = block.slice().order(ByteOrder.LITTLE_ENDIAN);
    if (!ENTRY.isValid(b, BYTES, array)) {
      return Optional.empty();
    }
    long offset = b.getLong(AT_OFFSET);
    int length = b.getInt(AT_LENGTH);
    boolean valid =
        b.getInt(AT_SLOT) == slot
            && length > 0
            && length <= area.maxWriteBytes()
            && offset >= 0
            && offset <= area.start() - length
            && (offset | length) % BYTES == 0;
    if (!valid) {
      return Optional.empty();
    }
    byte[] hash = new byte[HASH_BYTES];
    b.get(AT_HASH, hash);
    return Optional.of(
        new RedoEntry(offset, length, b.getLong(AT_WRITTEN), HashCode.fromBytes(hash)));
  }
}
