package io.mirrorctl.core.format.content;

import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.format.AlignedReader;
import io.mirrorctl.core.format.BitmapHeaderCodec;
import io.mirrorctl.core.format.MdUuid;
import io.mirrorctl.core.format.MemberLayout;
import io.mirrorctl.core.format.MemberMetadata;
import io.mirrorctl.core.format.PlainLook;
import io.mirrorctl.core.format.Superblock;
import io.mirrorctl.core.format.SuperblockCodec;
import io.mirrorctl.core.format.SuperblockRead;
import io.mirrorctl.core.format.SuperblockSearch;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.util.List;
import java.util.Optional;
import java.util.OptionalLong;

/**
 * Looks for what somebody may still want from a disk before it is made a member: an array, a file
 * system, a volume, a partition table, a disk image, or anything else that is no emptiness.
 */
public final class ForeignData {
  private ForeignData() {}

  /**
   * What the device holds, for people, or empty if nothing was found.
   *
   * @throws IOException if the device cannot be read
   */
  public static Optional<String> find(BlockDevice device) throws IOException {
    var reader = new AlignedReader(device);
    Optional<String> array = findArray(reader);
    if (array.isEmpty()) {
      return findOther(device, reader);
    }
    Optional<String> owner = LaterOwner.find(device, MemberMetadata.read(device));
    return owner.isPresent() ? owner.map(other -> other + ", and was " + array.get()) : array;
  }

  /**
   * The same of a disk that may be a member of an array, or half of one: reports not the array, but
   * an owner that may have taken the disk since.
   */
  public static Optional<String> findBesideArrays(BlockDevice device) throws IOException {
    var reader = new AlignedReader(device);
    return findArray(reader).isPresent()
        ? LaterOwner.find(device, MemberMetadata.read(device))
        : findOther(device, reader);
  }

  private static Optional<String> findOther(BlockDevice device, AlignedReader reader)
      throws IOException {
    List<Signature> known = Signature.find(reader, _ -> true);
    if (!known.isEmpty()) {
      return Optional.of(known.getFirst().what());
    }
    if (Pools.zfsWritten(reader, FreePlaces.ofDisk(reader.deviceSectors())).isPresent()) {
      return Optional.of(Pools.ZFS);
    }
    Optional<String> partitions = PartitionTables.find(reader);
    if (partitions.isPresent()) {
      return partitions;
    }
    Optional<String> named = HostLook.find(reader);
    return named.isPresent() || wasMember(reader) ? named : findUnknown(device, reader);
  }

  private static Optional<String> findUnknown(BlockDevice device, AlignedReader reader)
      throws IOException {
    OptionalLong place = new PlainLook(device, reader).find(bootCode(reader));
    return place.isPresent()
        ? Optional.of("data of a kind that is not known, at byte " + place.getAsLong())
        : Optional.empty();
  }

  /** Bytes at the start that an MBR without partitions takes: nothing is lost with it. */
  private static int bootCode(AlignedReader reader) throws IOException {
    return PartitionTables.isMbr(PartitionTables.mbr(reader)) ? SectorRange.SECTOR_BYTES : 0;
  }

  /**
   * Whether it was a member and its superblock was zeroed, by which somebody gave up what is on it;
   * or was about to become one. The bitmap after the superblock's place shows this; in an array
   * without a bitmap, the empty bad-block log does.
   */
  private static boolean wasMember(AlignedReader reader) throws IOException {
    long start = Superblock.SUPER_OFFSET * SectorRange.SECTOR_BYTES;
    int from = bootCode(reader);
    int length = Math.toIntExact(start + SuperblockCodec.BLOCK_BYTES - from);
    if (!PlainLook.isZero(reader.read(from, length))) {
      return false; // somebody wrote there since, or never left it
    }
    ByteBuffer bitmap = reader.read(start + SuperblockCodec.BLOCK_BYTES, SectorRange.SECTOR_BYTES);
    if (bitmap.remaining() >= Integer.BYTES && bitmap.getInt(0) == BitmapHeaderCodec.MAGIC) {
      return true;
    }
    for (long sector : MemberLayout.logsWithoutBitmap()) {
      long log = sector * SectorRange.SECTOR_BYTES;
      ByteBuffer around = reader.read(log - SectorRange.SECTOR_BYTES, SectorRange.SECTOR_BYTES);
      if (PlainLook.isZero(around)
          && PlainLook.isFilledWith((byte) 0xFF, reader.read(log, SuperblockCodec.BLOCK_BYTES))) {
        return true;
      }
    }
    return false;
  }

  private static Optional<String> findArray(AlignedReader reader) throws IOException {
    for (SuperblockRead read : SuperblockSearch.everywhere(reader)) {
      Optional<String> array =
          switch (read) {
            case SuperblockRead.Valid(Superblock s) -> Optional.of(describe(s));
            case SuperblockRead.Unsupported(Superblock s, String _) -> Optional.of(describe(s));
            case SuperblockRead.Corrupt _ -> Optional.of("a damaged md superblock");
            case SuperblockRead.Absent _ -> Optional.empty();
          };
      if (array.isPresent()) {
        return array;
      }
    }
    return SuperblockSearch.findOld(reader).isPresent()
        ? Optional.of("a member of an md array, metadata version 0.90")
        : Optional.empty();
  }

  /** Names the array in a superblock, for messages. */
  public static String describe(Superblock s) {
    return "a member of md array %s \"%s\"".formatted(MdUuid.format(s.setUuid()), s.setName());
  }
}
