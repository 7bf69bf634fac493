package io.mirrorctl.core.format;

import static io.mirrorctl.core.format.MetadataBlockHeader.AT_ARRAY;
import static io.mirrorctl.core.format.MetadataBlockHeader.AT_CHECKSUM;
import static io.mirrorctl.core.format.MetadataBlockHeader.AT_VERSION;
import static io.mirrorctl.core.format.MetadataBlockHeader.VERSION;

import io.mirrorctl.core.format.OwnershipRecord.State;
import java.nio.ByteBuffer;
import java.nio.ByteOrder;

/**
 * The encoder and decoder of the disk block that holds a node's ownership record; see
 * docs/reference/formats.md. All content is in the first 512 bytes, which every disk writes
 * atomically.
 */
public final class OwnershipClaimCodec {
  /**
   * The size in bytes of the encoded content at the start of a block. The rest of the block is
   * zero.
   */
  public static final int BYTES = 512;

  private static final MetadataBlockHeader HEADER = new MetadataBlockHeader("mirrorctl claim\n");

  static final int AT_ENSEMBLE = 40;
  static final int AT_INCARNATION = 56;
  static final int AT_EPOCH = 64;
  static final int AT_COUNTER = 72;
  static final int AT_WRITTEN = 80;
  static final int AT_SLOT = 88;
  static final int AT_STATE = 92;
  static final int AT_INTERVAL = 96;
  static final int AT_CLUSTER = 104;
  static final int CLUSTER_BYTES = 64;
  static final int AT_NODE = 168;
  static final int NODE_BYTES = 128;

  private static final int HELD = 1;
  private static final int RELEASED = 2;

  private OwnershipClaimCodec() {}

  /**
   * Decodes a block.
   *
   * @param bytes at least {@link #BYTES} bytes from the start of the block; neither position nor
   *     limit is changed
   * @param slot the slot whose block is expected at this location
   */
  static OwnershipClaimReadResult decode(ByteBuffer bytes, int slot) {
    if (bytes.remaining() < BYTES) {
      return new OwnershipClaimReadResult.Absent();
    }
    ByteBuffer b = bytes.slice(bytes.position(), BYTES).order(ByteOrder.LITTLE_ENDIAN);
    if (!HEADER.hasMagic(b)) {
      return new OwnershipClaimReadResult.Absent();
    }
    int checksum = MetadataBlockHeader.checksum(b, BYTES);
    if (b.getInt(AT_VERSION) != VERSION) {
      return new OwnershipClaimReadResult.Unsupported(b.getInt(AT_VERSION), checksum);
    }
    if (b.getInt(AT_CHECKSUM) != checksum) {
      return corrupt("checksum", "%08x".formatted(checksum), "%08x".formatted(b.getInt(20)));
    }
    return decodeFields(b, slot);
  }

  private static OwnershipClaimReadResult decodeFields(ByteBuffer b, int slot) {
    int state = b.getInt(AT_STATE);
    int interval = b.getInt(AT_INTERVAL);
    if (b.getInt(AT_SLOT) != slot) {
      return corrupt("slot", Integer.toString(slot), Integer.toUnsignedString(b.getInt(AT_SLOT)));
    }
    if (state != HELD && state != RELEASED) {
      return corrupt("state", "1 or 2", Integer.toUnsignedString(state));
    }
    if (interval < OwnershipRecord.MIN_INTERVAL_MILLIS
        || interval > OwnershipRecord.MAX_INTERVAL_MILLIS) {
      return corrupt(
          "interval",
          "%d to %d ms"
              .formatted(OwnershipRecord.MIN_INTERVAL_MILLIS, OwnershipRecord.MAX_INTERVAL_MILLIS),
          Integer.toUnsignedString(interval));
    }
    return new OwnershipClaimReadResult.Valid(
        new OwnershipRecord(
            MdUuid.at(b, AT_ARRAY),
            slot,
            new ArrayOwnerIdentity(
                MdUuid.at(b, AT_ENSEMBLE),
                FixedWidthTextCodec.get(b, AT_CLUSTER, CLUSTER_BYTES),
                FixedWidthTextCodec.get(b, AT_NODE, NODE_BYTES),
                b.getLong(AT_INCARNATION)),
            state == HELD ? State.HELD : State.RELEASED,
            b.getLong(AT_EPOCH),
            interval,
            b.getLong(AT_COUNTER),
            b.getLong(AT_WRITTEN)));
  }

  /**
   * Encodes a block into the buffer, between the buffer's position and its limit. The buffer must
   * have at least {@link #BYTES} bytes remaining.
   */
  public static void encodeInto(ByteBuffer into, OwnershipRecord block) {
    ByteBuffer b = HEADER.initBlock(into, into.remaining(), block.array());
    MdUuid.put(b, AT_ENSEMBLE, block.owner().ensemble());
    b.putLong(AT_INCARNATION, block.owner().incarnation());
    b.putLong(AT_EPOCH, block.epoch());
    b.putLong(AT_COUNTER, block.counter());
    b.putLong(AT_WRITTEN, block.writtenMillis());
    b.putInt(AT_SLOT, block.slot());
    b.putInt(AT_STATE, block.isHeld() ? HELD : RELEASED);
    b.putInt(AT_INTERVAL, block.intervalMillis());
    FixedWidthTextCodec.put(
        b, AT_CLUSTER, CLUSTER_BYTES, truncate(block.owner().cluster(), CLUSTER_BYTES));
    FixedWidthTextCodec.put(b, AT_NODE, NODE_BYTES, truncate(block.owner().node(), NODE_BYTES));
    MetadataBlockHeader.putChecksum(b, BYTES);
  }

  /** Truncates a name to the given number of bytes. */
  private static String truncate(String name, int bytes) {
    int length = name.length();
    while (FixedWidthTextCodec.bytesOf(name.substring(0, length)).length > bytes) {
      length = name.offsetByCodePoints(length, -1);
    }
    return name.substring(0, length);
  }

  private static OwnershipClaimReadResult corrupt(String field, String expected, String found) {
    return new OwnershipClaimReadResult.Corrupt(field, expected, found);
  }
}
