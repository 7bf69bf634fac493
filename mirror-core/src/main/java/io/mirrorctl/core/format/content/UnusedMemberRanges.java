package io.mirrorctl.core.format.content;

import com.google.common.collect.ImmutableList;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.PartialDiskImage;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.format.AlignedReader;
import io.mirrorctl.core.format.ArrayNoteArea;
import io.mirrorctl.core.format.BitmapKind;
import io.mirrorctl.core.format.BlankDiskScanner;
import io.mirrorctl.core.format.DamageRecordArea;
import io.mirrorctl.core.format.MemberMetadata;
import io.mirrorctl.core.format.Superblock;
import io.mirrorctl.core.format.SuperblockErasure;
import io.mirrorctl.core.format.SuperblockRules;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.util.ArrayList;
import java.util.List;

/**
 * The areas near the start and end of a member disk that hold neither md metadata nor array data.
 * If other software has reused the disk, that software's signature is in these areas.
 *
 * @param ranges the ranges in their order on the disk
 */
record UnusedMemberRanges(ImmutableList<SectorRange> ranges) {
  private static final long HEAD_SECTORS = ((4 << 20) + (64 << 10)) / SectorRange.SECTOR_BYTES;
  private static final long TAIL_SECTORS = (2 << 20) / SectorRange.SECTOR_BYTES;
  private static final int STEP_SECTORS = (512 << 10) / SectorRange.SECTOR_BYTES;

  /**
   * Returns the ranges at both ends of a disk that is not a member. Such a disk has no md metadata
   * or array data to exclude.
   */
  static UnusedMemberRanges ofDisk(long deviceSectors) {
    return nearEnds(List.of(new SectorRange(0, Math.max(0, deviceSectors))), deviceSectors);
  }

  /**
   * Returns the unused ranges of a disk that is about to become a member and has not been written
   * to yet.
   */
  static UnusedMemberRanges ofNewMember(long dataOffset, long deviceSectors) {
    return nearEnds(
        List.of(
            new SectorRange(0, Superblock.SUPER_OFFSET),
            new SectorRange(afterSuperblock(), Math.max(afterSuperblock(), dataOffset))),
        deviceSectors);
  }

  static UnusedMemberRanges of(MemberMetadata metadata, Superblock member) {
    long sectors = metadata.deviceSectors();
    List<SectorRange> free = new ArrayList<>(ofNewMember(member.dataOffset(), sectors).ranges());
    long end = Math.min(sectors, member.dataOffset() + member.dataSize());
    free.addAll(nearEnds(List.of(new SectorRange(Math.max(0, end), sectors)), sectors).ranges());
    List<SectorRange> used = new ArrayList<>();
    metadata.bitmapArea().ifPresent(area -> used.add(area.range()));
    metadata.claimArea().ifPresent(area -> used.add(area.range()));
    if (metadata.bitmapKind() != BitmapKind.NONE && metadata.bitmapArea().isEmpty()) {
      // The bitmap's location is unknown, so the whole range between the superblock and the data
      // counts as used.
      used.add(new SectorRange(afterSuperblock(), member.dataOffset()));
    }
    long log = member.superOffset() + member.bblogOffset();
    if (member.bblogSize() > 0 && log >= 0) {
      used.add(SectorRange.ofLength(log, member.bblogSize()));
    }
    DamageRecordArea.of(member, used).ifPresent(damage -> used.add(damage.range()));
    ArrayNoteArea.of(member, used).ifPresent(notes -> used.add(notes.range()));
    for (SectorRange taken : used) {
      free = without(free, taken);
    }
    return new UnusedMemberRanges(ImmutableList.copyOf(free));
  }

  private static long afterSuperblock() {
    return Superblock.SUPER_OFFSET + SuperblockRules.BLOCK_SECTORS;
  }

  private static UnusedMemberRanges nearEnds(List<SectorRange> ranges, long deviceSectors) {
    long end = Math.max(0, deviceSectors);
    long head = Math.min(HEAD_SECTORS, end);
    long tail = Math.max(head, end - TAIL_SECTORS);
    return new UnusedMemberRanges(
        ranges.stream()
            .flatMap(range ->
                List.of(
                    range.intersection(new SectorRange(0, head)),
                    range.intersection(new SectorRange(tail, end)))
                    .stream())
            .filter(range -> !range.isEmpty())
            .collect(ImmutableList.toImmutableList()));
  }

  private static List<SectorRange> without(List<SectorRange> ranges, SectorRange taken) {
    List<SectorRange> left = new ArrayList<>();
    for (SectorRange range : ranges) {
      if (range.overlaps(taken)) {
        left.add(new SectorRange(range.start(), Math.max(range.start(), taken.start())));
        left.add(new SectorRange(Math.min(range.end(), taken.end()), range.end()));
      } else {
        left.add(range);
      }
    }
    left.removeIf(SectorRange::isEmpty);
    return left;
  }

  boolean contains(SectorRange range) {
    return ranges.stream().anyMatch(free -> free.contains(range));
  }

  /** Returns whether the ranges contain only zeroes, as they do on most members. */
  boolean isBlank(AlignedReader reader) throws IOException {
    for (SectorRange range : pieces()) {
      if (!BlankDiskScanner.isZero(reader.read(range.startBytes(), (int) range.lengthBytes()))) {
        return false;
      }
    }
    return true;
  }

  /** Returns a partial disk image that contains only these ranges. */
  PartialDiskImage toPartialImage(AlignedReader reader) throws IOException {
    var image = new PartialDiskImage(reader.deviceSectors() * SectorRange.SECTOR_BYTES);
    try {
      for (SectorRange range : pieces()) {
        ByteBuffer bytes = reader.read(range.startBytes(), (int) range.lengthBytes());
        if (!BlankDiskScanner.isZero(bytes)) {
          image.add(range.startBytes(), bytes);
        }
      }
      return image;
    } catch (IOException | RuntimeException | Error e) {
      image.close();
      throw e;
    }
  }

  /** Durably zeroes the ranges to erase any signatures in them. */
  void clear(BlockDevice device) throws IOException {
    var reader = AlignedReader.ignoringBadSectors(device);
    for (SectorRange range : pieces()) {
      if (!BlankDiskScanner.isZero(reader.read(range.startBytes(), (int) range.lengthBytes()))) {
        SuperblockErasure.erase(device, range);
      }
    }
  }

  private ImmutableList<SectorRange> pieces() {
    var steps = ImmutableList.<SectorRange>builder();
    for (SectorRange range : ranges) {
      for (long at = range.start(); at < range.end(); at += STEP_SECTORS) {
        steps.add(new SectorRange(at, Math.min(range.end(), at + STEP_SECTORS)));
      }
    }
    return steps.build();
  }
}
