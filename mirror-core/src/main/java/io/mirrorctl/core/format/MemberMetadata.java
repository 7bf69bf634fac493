package io.mirrorctl.core.format;

import static com.google.common.base.Preconditions.checkArgument;

import com.google.common.collect.ImmutableList;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.SectorRange;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.util.Optional;

/**
 * A snapshot of all metadata of one member, except for the bits of its bitmap.
 *
 * @param deviceName the name of the device from which the metadata was read
 * @param deviceSectors the size of that device
 * @param superblock the result of searching for the superblock, which is normally at sector 8
 * @param bitmapKind the kind of bitmap that the superblock and bitmap header describe
 * @param bitmapHeaders the header of each slot, by number. If slot 0 is invalid, the locations of
 *     the other slots are unknown and slot 0 is the only entry. Empty if there is no bitmap
 * @param bitmapArea the location of the slots; empty if there is no bitmap or slot 0 is invalid
 * @param badBlockLog the sectors that cannot be read
 */
public record MemberMetadata(
    String deviceName,
    long deviceSectors,
    SuperblockReadResult superblock,
    BitmapKind bitmapKind,
    ImmutableList<BitmapHeaderReadResult> bitmapHeaders,
    Optional<BitmapArea> bitmapArea,
    BadBlockLogReadResult badBlockLog) {
  private static final int READ_BYTES = 1 << 20;

  /**
   * Reads the metadata of a device. The device does not have to be a valid member.
   *
   * @throws IOException if the device cannot be read; unexpected contents are reported in the
   *     result instead
   */
  public static MemberMetadata read(BlockDevice device) throws IOException {
    var reader = new AlignedReader(device);
    SuperblockReadResult superblock = SuperblockLocator.find(reader);
    Optional<Superblock> examinable =
        superblock.examinable().filter(s -> s.superOffset() == Superblock.SUPER_OFFSET);
    ValidatedBitmapSlotHeaders bitmap = ValidatedBitmapSlotHeaders.NONE;
    BadBlockLogReadResult badBlocks = new BadBlockLogReadResult.Absent();
    if (examinable.isPresent()) {
      bitmap = ValidatedBitmapSlotHeaders.read(reader, examinable.get());
      badBlocks = readBadBlocks(reader, examinable.get(), bitmap);
    }
    return new MemberMetadata(
        device.name(),
        reader.deviceSectors(),
        superblock,
        bitmap.kind(),
        bitmap.reads(),
        bitmap.area(),
        badBlocks);
  }

  /**
   * Reads only the superblock.
   *
   * @throws IOException if the device cannot be read
   */
  public static SuperblockReadResult readSuperblock(BlockDevice device) throws IOException {
    return SuperblockLocator.find(new AlignedReader(device));
  }

  private static BadBlockLogReadResult readBadBlocks(
      AlignedReader reader, Superblock s, ValidatedBitmapSlotHeaders bitmap) throws IOException {
    if (!s.has(SuperblockFeature.BAD_BLOCKS)) {
      return new BadBlockLogReadResult.Absent();
    }
    Optional<SectorRange> logRange = badBlockLogRange(s, reader.deviceSectors());
    if (logRange.isEmpty() || bitmap.overlaps(logRange.get(), s)) {
      return new BadBlockLogReadResult.Corrupt(
          "bblog_offset and bblog_size",
          "1 to 8 sectors between superblock, bitmap and data",
          "%s and %s".formatted(s.bblogOffset(), s.bblogSize()));
    }
    ByteBuffer log =
        reader.read(logRange.get().startBytes(), Math.toIntExact(logRange.get().lengthBytes()));
    return BadBlockLog.decode(log, s.bblogShift(), reader.deviceSectors());
  }

  /**
   * Returns the location of the bad-block log according to the superblock, or empty if that
   * location is not between the superblock and the data.
   */
  private static Optional<SectorRange> badBlockLogRange(Superblock s, long deviceSectors) {
    long start = s.superOffset() + s.bblogOffset();
    long end = start + s.bblogSize();
    boolean fits =
        s.bblogSize() > 0
            && s.bblogSize() <= SuperblockRules.MAX_BBLOG_SECTORS
            && start >= s.superOffset() + SuperblockRules.BLOCK_SECTORS
            && end <= Math.min(deviceSectors, s.dataOffset());
    return fits ? Optional.of(new SectorRange(start, end)) : Optional.empty();
  }

  /**
   * Returns the sectors that are available for writing a bad-block log. Returns empty for a
   * clustered array that was created without a log. Also returns empty if the recorded location of
   * the log is invalid. A valid location is between the superblock and the data, and does not
   * overlap the bitmap.
   */
  public Optional<SectorRange> badBlockArea() {
    if (!(superblock instanceof SuperblockReadResult.Valid(Superblock s))
        || (bitmapKind == BitmapKind.CLUSTERED && !BadBlockLogLayout.hasClusteredLog(s))) {
      return Optional.empty();
    }
    boolean bitmapKnown = bitmapKind == BitmapKind.NONE || bitmapArea.isPresent();
    return badBlockLogRange(s, deviceSectors)
        .filter(logRange ->
            bitmapKnown && bitmapArea.stream().noneMatch(a -> a.range().overlaps(logRange)));
  }

  /**
   * Returns the location of the ownership record, or empty if the array is not clustered or the
   * member has no room for the record.
   */
  public Optional<OwnershipClaimArea> claimArea() {
    return superblock instanceof SuperblockReadResult.Valid(Superblock s)
            && bitmapKind == BitmapKind.CLUSTERED
        ? bitmapArea.flatMap(area -> OwnershipClaimArea.of(s, area))
        : Optional.empty();
  }

  /**
   * Reads the bits of a slot.
   *
   * @param device the device from which this metadata was read
   * @throws IllegalArgumentException if there is no such slot or its header is not valid
   */
  public BitmapSlotImage readSlot(BlockDevice device, int slot) throws IOException {
    checkArgument(
        slot >= 0
            && slot < bitmapHeaders.size()
            && bitmapHeaders.get(slot) instanceof BitmapHeaderReadResult.Valid,
        "%s has no bitmap slot %s that can be read",
        deviceName,
        slot);
    var header = ((BitmapHeaderReadResult.Valid) bitmapHeaders.get(slot)).header();
    byte[] bits = new byte[Math.toIntExact(header.geometry().bitmapBytes())];
    long offset = bitmapArea.orElseThrow().slotOffsetBytes(slot) + BitmapHeaderCodec.BYTES;
    var reader = new AlignedReader(device);
    for (int at = 0; at < bits.length; ) {
      ByteBuffer part = reader.read(offset + at, Math.min(READ_BYTES, bits.length - at));
      int length = part.remaining();
      if (length == 0) {
        throw new IOException(
            "%s ends inside bitmap slot %s, at byte %s".formatted(deviceName, slot, offset + at));
      }
      part.get(bits, at, length);
      at += length;
    }
    return new BitmapSlotImage(header, bits);
  }

  /**
   * Reads a bitmap slot's rollback detection counter. A slot with an invalid header has no counter.
   *
   * @param device the device from which this metadata was read
   */
  public RollbackDetectionCounter readTrace(BlockDevice device, int slot) throws IOException {
    if (slot >= bitmapHeaders.size()
        || !(bitmapHeaders.get(slot) instanceof BitmapHeaderReadResult.Valid(BitmapHeader header))
        || !RollbackDetectionCounter.hasRoom(header.geometry().chunks())) {
      return RollbackDetectionCounter.NONE;
    }
    long end = bitmapArea.orElseThrow().slotRange(slot).end() * SectorRange.SECTOR_BYTES;
    return RollbackDetectionCounter.decode(
        new AlignedReader(device)
            .read(end - RollbackDetectionCounter.BYTES, RollbackDetectionCounter.BYTES));
  }
}
