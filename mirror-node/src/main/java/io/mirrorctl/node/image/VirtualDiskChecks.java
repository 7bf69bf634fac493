package io.mirrorctl.node.image;

import static java.lang.Integer.toUnsignedLong;

import java.io.IOException;
import java.nio.ByteBuffer;
import java.util.Optional;

/** Checks that a VHD, VHDX or VDI file is complete, and does not depend on a parent. */
final class VirtualDiskChecks {
  static final int VHD_FOOTER_BYTES = 512;

  private static final long VHD_MAGIC = 0x636f6e6563746978L; // "conectix"
  private static final int VHD_SIZE = 48;
  private static final int VHD_TYPE = 60;
  private static final int VHD_FIXED = 2;
  private static final int VHD_DYNAMIC = 3;
  private static final int VHDX_REGION_TABLE = 192 << 10;
  private static final int VHDX_REGION_BYTES = 32;
  private static final int VHDX_ITEM_BYTES = 32;
  private static final int VHDX_HAS_PARENT = 2;

  // These are the first halves of GUIDs.
  private static final long VHDX_METADATA = 0x4b9a47908b7ca206L;
  private static final long VHDX_FILE_PARAMETERS = 0x4d43fa36caa16737L;
  private static final long VHDX_LOGICAL_SECTOR_SIZE = 0x4709a96f8141bf1dL;

  private static final int VDI_STATIC = 2;
  private static final String DIFFERENCING = "holds only the differences from a parent disk";

  private VirtualDiskChecks() {}

  /** Returns the disk of a fixed VHD, which is a raw image followed by a footer. */
  static Optional<RawFile> fixedVhd(RawFile file) throws IOException {
    long size = file.sizeBytes() - VHD_FOOTER_BYTES;
    if (size <= 0) {
      return Optional.empty();
    }
    ByteBuffer footer = file.bytes(size, VHD_FOOTER_BYTES);
    return footer.getLong(0) == VHD_MAGIC
            && footer.getInt(VHD_TYPE) == VHD_FIXED
            && footer.getLong(VHD_SIZE) == size
        ? Optional.of(file.prefix(size))
        : Optional.empty();
  }

  static void checkDynamicVhd(RawFile file) throws IOException {
    // QEMU would read the blocks of the parent as zeroes.
    if (file.bytes(0, VHD_FOOTER_BYTES).getInt(VHD_TYPE) != VHD_DYNAMIC) {
      throw file.unsupported(DIFFERENCING);
    }
    if (file.bytes(file.sizeBytes() - VHD_FOOTER_BYTES, Long.BYTES).getLong() != VHD_MAGIC) {
      throw file.damaged("its footer is missing");
    }
  }

  /** Checks that the tables exist, and describe a supported disk. QEMU itself checks the blocks. */
  static void checkVhdx(RawFile file) throws IOException {
    // QEMU completes a partial last sector with zeroes.
    file.require(0, Math.ceilDiv(file.sizeBytes(), 512) * 512);
    long count = toUnsignedLong(file.littleEndian(VHDX_REGION_TABLE, 16).getInt(8));
    ByteBuffer regions = file.littleEndian(VHDX_REGION_TABLE + 16, count * VHDX_REGION_BYTES);
    for (int at = 0; at < regions.limit(); at += VHDX_REGION_BYTES) {
      file.require(regions.getLong(at + 16), toUnsignedLong(regions.getInt(at + 24)));
      if (regions.getLong(at) == VHDX_METADATA) {
        checkVhdxMetadata(file, regions.getLong(at + 16));
      }
    }
  }

  /** QEMU refuses the same disks, but its error does not distinguish them from damaged ones. */
  private static void checkVhdxMetadata(RawFile file, long start) throws IOException {
    long count = Short.toUnsignedLong(file.littleEndian(start, VHDX_ITEM_BYTES).getShort(10));
    ByteBuffer items = file.littleEndian(start + VHDX_ITEM_BYTES, count * VHDX_ITEM_BYTES);
    for (int at = 0; at < items.limit(); at += VHDX_ITEM_BYTES) {
      long offset = start + toUnsignedLong(items.getInt(at + 16));
      if (items.getLong(at) == VHDX_FILE_PARAMETERS
          && (file.littleEndian(offset, 8).getInt(4) & VHDX_HAS_PARENT) != 0) {
        throw file.unsupported(DIFFERENCING);
      }
      if (items.getLong(at) == VHDX_LOGICAL_SECTOR_SIZE
          && file.littleEndian(offset, 4).getInt() == 4096) {
        throw file.unsupported("is a VHDX image with sectors of 4096 bytes");
      }
    }
  }

  static void checkVdi(RawFile file) throws IOException {
    ByteBuffer header = file.littleEndian(0, 512);
    int type = header.getInt(0x4c);
    long mapOffset = toUnsignedLong(header.getInt(0x154));
    long dataOffset = toUnsignedLong(header.getInt(0x158));
    long blockBytes = toUnsignedLong(header.getInt(0x178));
    long blocks = toUnsignedLong(header.getInt(0x180));
    if (type > VDI_STATIC) {
      throw file.unsupported(DIFFERENCING);
    }
    for (ByteBuffer map = file.littleEndian(mapOffset, blocks * Integer.BYTES);
        map.hasRemaining(); ) {
      int block = map.getInt();
      if (block >= 0) {
        file.require(dataOffset + block * blockBytes, blockBytes);
      }
    }
  }
}
