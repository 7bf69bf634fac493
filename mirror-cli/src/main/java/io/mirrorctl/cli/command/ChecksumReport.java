package io.mirrorctl.cli.command;

import io.mirrorctl.cli.output.Report;
import io.mirrorctl.core.block.AlignedBuffers;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.format.BitmapHeaderRead;
import io.mirrorctl.core.format.ChecksumArea;
import io.mirrorctl.core.format.ChecksumCodec;
import io.mirrorctl.core.format.MemberMetadata;
import io.mirrorctl.core.format.Superblock;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.util.Optional;

/** What a member says about the checksums of its array's data; mdadm knows nothing of them. */
final class ChecksumReport {
  private ChecksumReport() {}

  static void add(
      BlockDevice device, MemberMetadata metadata, Superblock superblock, Report.Builder report) {
    Optional<ChecksumCodec.Label> label = label(device, metadata, superblock);
    boolean kept = superblock.keepsChecksums();
    if (!kept && label.isEmpty()) {
      report.data("checksums", null);
      return;
    }
    String text =
        !kept
            ? "void: another program, or an earlier release, has used the array"
            : label.isPresent() ? "kept" : "kept, but this disk has no readable label of them";
    report
        .text("Data Checksums", text)
        .group(
            "checksums",
            "",
            Report.builder()
                .data("kept", kept)
                .data("label", label.isPresent())
                .data("verify_all", label.map(ChecksumCodec.Label::verifiesAll).orElse(null))
                .build());
  }

  /** Empty also if it cannot be read: the superblock is shown all the same. */
  private static Optional<ChecksumCodec.Label> label(
      BlockDevice device, MemberMetadata metadata, Superblock superblock) {
    long sectors = metadata.deviceSectors();
    if (metadata.bitmapHeaders().isEmpty()
        || !(metadata.bitmapHeaders().getFirst() instanceof BitmapHeaderRead.Valid bitmap)
        || Long.compareUnsigned(superblock.size(), sectors) > 0
        || Long.compareUnsigned(superblock.dataOffset(), sectors) > 0) {
      return Optional.empty();
    }
    long bytes = superblock.size() * SectorRange.SECTOR_BYTES;
    long at = superblock.dataOffset() * SectorRange.SECTOR_BYTES + ChecksumArea.labelAt(bytes);
    if (at + ChecksumArea.BLOCK_BYTES > device.sizeBytes()
        || at % device.blockSizes().minimum() != 0) {
      return Optional.empty();
    }
    ByteBuffer block = AlignedBuffers.shared().acquire(ChecksumArea.BLOCK_BYTES);
    try {
      device.read(at, block.duplicate());
      return ChecksumCodec.label(block, superblock.setUuid(), bytes, bitmap.header().slots());
    } catch (IOException e) {
      return Optional.empty();
    } finally {
      AlignedBuffers.shared().release(block);
    }
  }
}
