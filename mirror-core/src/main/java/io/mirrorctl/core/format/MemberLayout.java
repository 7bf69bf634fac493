package io.mirrorctl.core.format;

import static com.google.common.base.Preconditions.checkArgument;

import io.mirrorctl.core.block.SectorRange;
import java.util.Optional;
import java.util.stream.LongStream;

/**
 * The on-disk layout of a new member with version 1.2 metadata. The layout follows mdadm's rules,
 * with one exception: the data offset is increased if the bitmap and the metadata after it need
 * more room, which can happen with many slots or small chunks.
 *
 * @param deviceSectors the size of the device
 * @param dataOffset the first data sector
 * @param dataSize the number of sectors available for data on this device
 * @param size the number of data sectors that the array uses; even, because mdadm counts in KiB
 * @param bitmapKind clustered, internal or none
 * @param bitmapChunkBytes the number of bytes that one bit covers; 0 without a bitmap
 * @param slots the number of bitmap slots; 0 without a bitmap
 * @param bblogOffset the number of sectors from the superblock to the bad-block log; 0 if there is
 *     no log
 * @param bblogSize the size of the bad-block log in sectors; 0 if there is no log
 */
public record MemberLayout(
    long deviceSectors,
    long dataOffset,
    long dataSize,
    long size,
    BitmapKind bitmapKind,
    long bitmapChunkBytes,
    int slots,
    int bblogOffset,
    int bblogSize) {

  /** The number of sectors from the superblock to the bitmap. */
  public static final int BITMAP_OFFSET = 8;

  /** The number of bitmap slots that mdadm creates by default for a clustered array. */
  public static final int DEFAULT_NODES = 4;

  /** The smallest chunk size for a new bitmap, as in mdadm. */
  public static final long MIN_CHUNK_BYTES = 4096;

  /** The largest chunk size that fits into the 32-bit field of the bitmap header. */
  public static final long MAX_CHUNK_BYTES = 1L << 31;

  private static final long DEFAULT_CHUNK_BYTES = 64L << 20;
  private static final long SUPER_OFFSET = Superblock.SUPER_OFFSET;
  private static final int BBLOG_SECTORS = 8;
  private static final long MIN_DATA_SECTORS = 10;
  private static final long MIB_SECTORS = 2048;
  private static final long GIB_SECTORS = 1024 * MIB_SECTORS;

  /** The result of planning a layout. */
  public sealed interface Outcome {
    record Fits(MemberLayout layout) implements Outcome {}

    /**
     * No layout is possible.
     *
     * @param reason a human-readable explanation of the problem and its remedy
     */
    record Refused(String reason) implements Outcome {}
  }

  /**
   * Plans the layout of a new member. For a new array, plan the layout of the smallest member, and
   * derive the layouts of the other members with {@link #forDeviceSize}.
   *
   * @param deviceSectors the size of the device
   * @param sizeSectors the number of sectors that the array uses on each member; 0 for as many as
   *     possible
   * @param kind the kind of bitmap
   * @param nodes the number of slots of a clustered bitmap, from 2 to {@link
   *     BitmapHeaderCodec#MAX_NODES}; ignored for other kinds
   * @param chunkBytes the bitmap chunk size; 0 for mdadm's default
   */
  public static Outcome plan(
      long deviceSectors, long sizeSectors, BitmapKind kind, int nodes, long chunkBytes) {
    return plan(
        deviceSectors, defaultDataOffset(deviceSectors), sizeSectors, kind, nodes, chunkBytes);
  }

  /**
   * Plans a layout whose data starts at the given sector, or later if the bitmap needs the room.
   *
   * @param dataOffset at least 1 MiB, in sectors
   */
  public static Outcome plan(
      long deviceSectors,
      long dataOffset,
      long sizeSectors,
      BitmapKind kind,
      int nodes,
      long chunkBytes) {
    checkArgument(deviceSectors >= 0, "invalid device size of %s sectors", deviceSectors);
    Optional<String> badInput = validationError(sizeSectors, kind, nodes, chunkBytes);
    if (badInput.isPresent()) {
      return new Outcome.Refused(badInput.get());
    }
    long size = evenSize(deviceSectors, dataOffset, sizeSectors);
    if (size < MIN_DATA_SECTORS || size > deviceSectors - dataOffset) {
      return tooSmall(deviceSectors, dataOffset, sizeSectors);
    }
    if (kind == BitmapKind.NONE) {
      return buildLayout(deviceSectors, dataOffset, sizeSectors, kind, 0, 0);
    }
    long chunk = chunkBytes == 0 ? defaultChunkBytes(size) : chunkBytes;
    BitmapGeometry geometry = new BitmapGeometry(size, chunk);
    if (!geometry.isSupported()) {
      return new Outcome.Refused(geometry.tooManyChunksMessage());
    }
    int slots = kind == BitmapKind.CLUSTERED ? nodes : 1;
    long sectorsAfterBitmap =
        kind == BitmapKind.INTERNAL ? BBLOG_SECTORS : OwnershipClaimArea.sectors(slots);
    long needed = bitmapEnd(geometry, slots) + sectorsAfterBitmap;
    if (needed > dataOffset) {
      dataOffset = Math.ceilDiv(needed, MIB_SECTORS) * MIB_SECTORS;
    }
    return buildLayout(deviceSectors, dataOffset, sizeSectors, kind, chunk, slots);
  }

  /** Returns the layout of a member with a bitmap, for values that are known to fit. */
  static MemberLayout withDataOffset(
      long deviceSectors, long dataOffset, long size, long chunkBytes, int slots) {
    BitmapKind kind = slots > 1 ? BitmapKind.CLUSTERED : BitmapKind.INTERNAL;
    return ((Outcome.Fits) buildLayout(deviceSectors, dataOffset, size, kind, chunkBytes, slots))
        .layout();
  }

  private static Outcome buildLayout(
      long deviceSectors,
      long dataOffset,
      long sizeSectors,
      BitmapKind kind,
      long chunkBytes,
      int slots) {
    long size = evenSize(deviceSectors, dataOffset, sizeSectors);
    if (size < MIN_DATA_SECTORS || size > deviceSectors - dataOffset) {
      return tooSmall(deviceSectors, dataOffset, sizeSectors);
    }
    long bblog = bblogOffset(size, kind, chunkBytes);
    return new Outcome.Fits(
        new MemberLayout(
            deviceSectors,
            dataOffset,
            deviceSectors - dataOffset,
            size,
            kind,
            chunkBytes,
            slots,
            (int) bblog,
            bblog == 0 ? 0 : BBLOG_SECTORS));
  }

  private static Optional<String> validationError(
      long sizeSectors, BitmapKind kind, int nodes, long chunkBytes) {
    if (sizeSectors < 0) {
      return Optional.of("a size of %s sectors is invalid".formatted(sizeSectors));
    }
    if (kind == BitmapKind.CLUSTERED && (nodes < 2 || nodes > BitmapHeaderCodec.MAX_NODES)) {
      return Optional.of(
          "%s nodes: a clustered bitmap has 2 to %s slots"
              .formatted(nodes, BitmapHeaderCodec.MAX_NODES));
    }
    boolean chunkFits =
        chunkBytes == 0
            || (Long.bitCount(chunkBytes) == 1
                && chunkBytes >= MIN_CHUNK_BYTES
                && chunkBytes <= MAX_CHUNK_BYTES);
    return chunkFits
        ? Optional.empty()
        : Optional.of(
            "a bitmap chunk of %s bytes: must be a power of two from %s to %s"
                .formatted(chunkBytes, MIN_CHUNK_BYTES, MAX_CHUNK_BYTES));
  }

  private static Outcome tooSmall(long deviceSectors, long dataOffset, long sizeSectors) {
    return new Outcome.Refused(
        "too small: the device has %s sectors; metadata takes %s and the data needs %s"
            .formatted(
                deviceSectors,
                dataOffset,
                sizeSectors == 0 ? "at least " + MIN_DATA_SECTORS : sizeSectors));
  }

  private static long evenSize(long deviceSectors, long dataOffset, long sizeSectors) {
    return (sizeSectors == 0 ? deviceSectors - dataOffset : sizeSectors) & ~1L;
  }

  private static long bitmapEnd(BitmapGeometry geometry, int slots) {
    return new BitmapArea(SUPER_OFFSET + BITMAP_OFFSET, geometry, slots).range().end();
  }

  /**
   * Returns the offset of the bad-block log, which directly follows the bitmap or the space
   * reserved for a bitmap. The log always fits, because the data starts at 1 MiB or later.
   */
  private static long bblogOffset(long size, BitmapKind kind, long chunkBytes) {
    return switch (kind) {
      case CLUSTERED -> 0;
      case INTERNAL ->
          BITMAP_OFFSET
              + new BitmapGeometry(size, chunkBytes).strideBytes() / SectorRange.SECTOR_BYTES;
      case NONE -> BITMAP_OFFSET + bitmapSpace(size);
    };
  }

  /** Returns the first data sector that mdadm would choose for a device. */
  public static long defaultDataOffset(long deviceSectors) {
    long headroom = 128 * MIB_SECTORS;
    while (headroom << 10 > deviceSectors) {
      headroom >>= 1;
    }
    return Math.ceilDiv(24 + bitmapSpace(deviceSectors) + headroom, MIB_SECTORS) * MIB_SECTORS;
  }

  /** Returns the sectors at which the bad-block log may start on a member that has no bitmap. */
  public static long[] logSectorsWithoutBitmap() {
    return LongStream.of(8, 128, 256).map(space -> SUPER_OFFSET + BITMAP_OFFSET + space).toArray();
  }

  private static long bitmapSpace(long sectors) {
    if (sectors < 128) {
      return 0;
    }
    if (sectors - 128 >= 200 * GIB_SECTORS) {
      return 256;
    }
    return sectors - 8 > 8 * GIB_SECTORS ? 128 : 8;
  }

  /** Returns the bitmap chunk size that mdadm would choose for an array of the given size. */
  public static long defaultChunkBytes(long sizeSectors) {
    long room = Math.max(BITMAP_OFFSET, bitmapSpace(sizeSectors)) * SectorRange.SECTOR_BYTES;
    long maxBits = (room - BitmapGeometry.HEADER_BYTES) * 8;
    long chunk = MIN_CHUNK_BYTES;
    long bits = sizeSectors / (chunk / SectorRange.SECTOR_BYTES) + 1;
    while (bits > maxBits) {
      chunk *= 2;
      bits = (bits + 1) / 2;
    }
    return Math.max(chunk, DEFAULT_CHUNK_BYTES);
  }

  /**
   * Returns this layout adapted to another device of the array. Only the device size differs.
   *
   * @param otherDeviceSectors the size of the other device
   */
  public Outcome forDeviceSize(long otherDeviceSectors) {
    long otherDataSize = otherDeviceSectors - dataOffset;
    return otherDataSize < size
        ? tooSmall(otherDeviceSectors, dataOffset, size)
        : new Outcome.Fits(
            new MemberLayout(
                otherDeviceSectors,
                dataOffset,
                otherDataSize,
                size,
                bitmapKind,
                bitmapChunkBytes,
                slots,
                bblogOffset,
                bblogSize));
  }

  /**
   * Returns this layout with a bad-block log added. A clustered array gets a bad-block log only on
   * request.
   */
  public Outcome withBadBlockLog() {
    if (bblogSize > 0) {
      return new Outcome.Fits(this);
    }
    long offset = BadBlockLogLayout.firstOffset(dataOffset, slots);
    if (SUPER_OFFSET + offset < bitmapArea().orElseThrow().range().end()) {
      return new Outcome.Refused(
          "no room for a bad-block log between bitmap and data; use a larger bitmap chunk");
    }
    return new Outcome.Fits(
        new MemberLayout(
            deviceSectors,
            dataOffset,
            dataSize,
            size,
            bitmapKind,
            bitmapChunkBytes,
            slots,
            (int) offset,
            BadBlockLogLayout.SECTORS));
  }

  /** Returns the location of the bitmap slots, or empty if there is no bitmap. */
  public Optional<BitmapArea> bitmapArea() {
    return bitmapKind == BitmapKind.NONE
        ? Optional.empty()
        : Optional.of(
            new BitmapArea(
                SUPER_OFFSET + BITMAP_OFFSET, new BitmapGeometry(size, bitmapChunkBytes), slots));
  }

  /** Returns the location of the ownership record, which only clustered arrays have. */
  public Optional<OwnershipClaimArea> claimArea() {
    return bitmapKind == BitmapKind.CLUSTERED
        ? Optional.of(new OwnershipClaimArea(dataOffset - OwnershipClaimArea.sectors(slots), slots))
        : Optional.empty();
  }
}
