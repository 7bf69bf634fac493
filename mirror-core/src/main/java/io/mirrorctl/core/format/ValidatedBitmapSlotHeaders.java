package io.mirrorctl.core.format;

import com.google.common.collect.ImmutableList;
import io.mirrorctl.core.block.SectorRange;
import java.io.IOException;
import java.util.Optional;

/**
 * The headers of all bitmap slots on a member disk, validated against the member's superblock and
 * against each other.
 *
 * @param reads the result for each slot, by slot number
 * @param area the location of the slots, if the header of slot 0 is valid
 */
record ValidatedBitmapSlotHeaders(
    BitmapKind kind, ImmutableList<BitmapHeaderReadResult> reads, Optional<BitmapArea> area) {

  static final ValidatedBitmapSlotHeaders NONE =
      new ValidatedBitmapSlotHeaders(BitmapKind.NONE, ImmutableList.of(), Optional.empty());

  private static final long FIRST_SECTOR = Superblock.SUPER_OFFSET + SuperblockRules.BLOCK_SECTORS;

  static ValidatedBitmapSlotHeaders read(AlignedReader reader, Superblock s) throws IOException {
    if (!s.has(SuperblockFeature.BITMAP_OFFSET)) {
      return NONE;
    }
    long start = s.superOffset() + s.bitmapOffset();
    long limit = Math.min(reader.deviceSectors(), Math.max(0, s.dataOffset()));
    if (start < FIRST_SECTOR || start >= limit) {
      return withInvalidFirstSlot(
          s,
          new BitmapHeaderReadResult.Corrupt(
              "bitmap_offset",
              "a location between superblock and data",
              Integer.toString(s.bitmapOffset())));
    }
    BitmapHeaderReadResult first = validate(headerAt(reader, start * SectorRange.SECTOR_BYTES), s);
    if (!(first instanceof BitmapHeaderReadResult.Valid(BitmapHeader header))) {
      return withInvalidFirstSlot(s, first);
    }
    var area = new BitmapArea(start, header.geometry(), header.slots());
    if (area.range().end() > limit) {
      return withInvalidFirstSlot(
          s,
          new BitmapHeaderReadResult.Corrupt(
              "nodes, chunksize",
              "slots that end before sector " + limit,
              "%s slots of %s bytes from sector %s"
                  .formatted(area.slots(), area.geometry().strideBytes(), start)));
    }
    var reads = ImmutableList.<BitmapHeaderReadResult>builder().add(first);
    for (int slot = 1; slot < area.slots(); slot++) {
      BitmapHeaderReadResult read = validate(headerAt(reader, area.slotOffsetBytes(slot)), s);
      reads.add(checkAgainstFirstSlot(read, header));
    }
    BitmapKind kind =
        header.version() == BitmapHeader.VERSION_CLUSTERED
            ? BitmapKind.CLUSTERED
            : BitmapKind.INTERNAL;
    return new ValidatedBitmapSlotHeaders(kind, reads.build(), Optional.of(area));
  }

  /** Returns whether the given device sectors overlap a bitmap slot whose location is known. */
  boolean overlaps(SectorRange sectors, Superblock s) {
    if (!reads.isEmpty()
        && MdLocklessBitmapDetector.isLockless(reads.getFirst())
        && reads.getFirst()
            instanceof BitmapHeaderReadResult.Unsupported(BitmapHeader header, String _)) {
      return MdLocklessBitmapDetector.overlaps(sectors, s, header);
    }
    return area.isPresent() && area.get().range().overlaps(sectors);
  }

  private static ValidatedBitmapSlotHeaders withInvalidFirstSlot(
      Superblock s, BitmapHeaderReadResult first) {
    boolean clustered =
        s.has(SuperblockFeature.CLUSTERED)
            || (first instanceof BitmapHeaderReadResult.Unsupported(BitmapHeader h, String _)
                && h.version() == BitmapHeader.VERSION_CLUSTERED);
    return new ValidatedBitmapSlotHeaders(
        clustered ? BitmapKind.CLUSTERED : BitmapKind.INTERNAL,
        ImmutableList.of(first),
        Optional.empty());
  }

  private static BitmapHeaderReadResult headerAt(AlignedReader reader, long offset)
      throws IOException {
    return BitmapHeaderCodec.decode(reader.read(offset, BitmapHeaderCodec.BYTES));
  }

  /** Validates a header against the superblock. */
  private static BitmapHeaderReadResult validate(BitmapHeaderReadResult read, Superblock s) {
    if (!(read instanceof BitmapHeaderReadResult.Valid(BitmapHeader header))) {
      return read;
    }
    if (!header.uuid().equals(s.setUuid())) {
      return new BitmapHeaderReadResult.Corrupt(
          "uuid", MdUuid.format(s.setUuid()), MdUuid.format(header.uuid()));
    }
    if (s.level() == 1 && !haveSameLayout(header.syncSize(), s.size(), header.chunksize())) {
      return mismatch("sync_size", Long.toUnsignedString(s.size()), header.syncSize());
    }
    if (header.version() == BitmapHeader.VERSION_INTERNAL && s.has(SuperblockFeature.CLUSTERED)) {
      return mismatch("version", "5 on a clustered array", header.version());
    }
    return read;
  }

  /** Validates another slot's header against the header of slot 0. */
  private static BitmapHeaderReadResult checkAgainstFirstSlot(
      BitmapHeaderReadResult read, BitmapHeader first) {
    if (!(read instanceof BitmapHeaderReadResult.Valid(BitmapHeader header))) {
      return read;
    }
    if (header.version() != first.version()) {
      return mismatch("version", first.version() + " as in slot 0", header.version());
    }
    if (header.chunksize() != first.chunksize()) {
      return mismatch("chunksize", first.chunksize() + " as in slot 0", header.chunksize());
    }
    if (!haveSameLayout(header.syncSize(), first.syncSize(), first.chunksize())) {
      return mismatch("sync_size", first.syncSize() + " as in slot 0", header.syncSize());
    }
    if (header.nodes() != first.nodes()) {
      return mismatch("nodes", first.nodes() + " as in slot 0", header.nodes());
    }
    return read;
  }

  /**
   * Returns whether the bitmap slots are at the same locations for both array sizes. A crash during
   * a resize can leave some slot headers with the old size and others with the new one. If the
   * slots have not moved, a header with either size is accepted. The accepted header then applies
   * only to the chunks that fit in the smaller of the two array sizes.
   */
  private static boolean haveSameLayout(long sectors, long otherSectors, long chunkBytes) {
    return sectors == otherSectors
        || (sectors > 0
            && otherSectors > 0
            && new BitmapGeometry(sectors, chunkBytes).strideBytes()
                == new BitmapGeometry(otherSectors, chunkBytes).strideBytes());
  }

  private static BitmapHeaderReadResult mismatch(String field, String expected, long found) {
    return new BitmapHeaderReadResult.Corrupt(field, expected, Long.toString(found));
  }
}
