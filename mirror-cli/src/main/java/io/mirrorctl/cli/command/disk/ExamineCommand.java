package io.mirrorctl.cli.command.disk;

import io.mirrorctl.cli.output.CommandOutputReport;
import io.mirrorctl.core.block.AlignedBuffers;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.format.BadBlockLogReadResult;
import io.mirrorctl.core.format.BitmapHeaderReadResult;
import io.mirrorctl.core.format.ChecksumArea;
import io.mirrorctl.core.format.ChecksumCodec;
import io.mirrorctl.core.format.MemberMetadata;
import io.mirrorctl.core.format.OwnershipClaimArea;
import io.mirrorctl.core.format.OwnershipClaimReadResult;
import io.mirrorctl.core.format.OwnershipRecord;
import io.mirrorctl.core.format.Superblock;
import io.mirrorctl.core.format.SuperblockReadResult;
import io.mirrorctl.core.format.content.DiskReuseDetector;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.time.Instant;
import java.util.ArrayList;
import java.util.List;
import java.util.Locale;
import java.util.Optional;
import java.util.UUID;
import picocli.CommandLine.Command;

/** The {@code examine} command, which prints each disk's superblock. */
@Command(
    name = "examine",
    description = {
      "Print each disk's superblock, like mdadm --examine.",
      "The exit status is 1 if a superblock is missing, damaged or unsupported."
    })
public final class ExamineCommand extends ExamineSubcommand {

  @Override
  Optional<String> examine(
      BlockDevice device, MemberMetadata metadata, CommandOutputReport.Builder report)
      throws IOException {
    report.line(device.name() + ":").data("path", device.name());
    return switch (metadata.superblock()) {
      case SuperblockReadResult.Valid(Superblock superblock) -> {
        addFields(device, metadata, superblock, report);
        Optional<String> owner = DiskReuseDetector.find(device, metadata);
        yield owner.isPresent()
            ? Optional.of(
                "it has %s, which may be newer than this superblock".formatted(owner.get()))
            : metadataProblem(metadata);
      }
      case SuperblockReadResult.Unsupported(Superblock superblock, String reason) -> {
        addFields(device, metadata, superblock, report);
        yield Optional.of("cannot be assembled: " + reason);
      }
      case SuperblockReadResult.Corrupt corrupt -> {
        var raw = RawSuperblock.read(device, Superblock.SUPER_OFFSET);
        raw.flatMap(RawSuperblock::decodeIgnoringChecksum)
            .ifPresent(s -> SuperblockReport.add(metadata, s, raw.get(), report));
        yield Optional.of(corrupt + "; the values shown are unreliable");
      }
      case SuperblockReadResult.Absent(String reason) ->
          Optional.of("not a member of an array: " + reason);
    };
  }

  private static void addFields(
      BlockDevice device,
      MemberMetadata metadata,
      Superblock superblock,
      CommandOutputReport.Builder report)
      throws IOException {
    var raw = RawSuperblock.read(device, superblock.superOffset());
    if (raw.isPresent()) {
      SuperblockReport.add(metadata, superblock, raw.get(), report);
      addChecksums(device, metadata, superblock, report);
      addClaims(device, metadata, superblock.setUuid(), report);
    }
  }

  /**
   * Returns any problem with the bitmap or the bad-block log of a member whose superblock is valid.
   */
  private static Optional<String> metadataProblem(MemberMetadata metadata) {
    for (int slot = 0; slot < metadata.bitmapHeaders().size(); slot++) {
      if (metadata.bitmapHeaders().get(slot) instanceof BitmapHeaderReadResult.Corrupt corrupt) {
        return Optional.of("slot %d: %s".formatted(slot, corrupt));
      }
    }
    return metadata.badBlockLog() instanceof BadBlockLogReadResult.Corrupt corrupt
        ? Optional.of(corrupt.toString())
        : Optional.empty();
  }

  /**
   * Reports the state of the array's data checksums, as recorded on this member. mdadm does not
   * show checksums.
   */
  private static void addChecksums(
      BlockDevice device,
      MemberMetadata metadata,
      Superblock superblock,
      CommandOutputReport.Builder report) {
    Optional<ChecksumCodec.Label> label = label(device, metadata, superblock);
    boolean enabled = superblock.keepsChecksums();
    if (!enabled && label.isEmpty()) {
      report.data("checksums", null);
      return;
    }
    String text =
        !enabled
            ? "invalid: another program, or an earlier release, has used the array"
            : label.isPresent() ? "kept" : "kept, but this disk has no readable checksum label";
    report
        .text("Data Checksums", text)
        .group(
            "checksums",
            CommandOutputReport.builder()
                .data("kept", enabled)
                .data("label", label.isPresent())
                .data("kind", label.map(one -> one.kind().name().toLowerCase(Locale.ROOT)))
                .data("verify_all", label.map(ChecksumCodec.Label::verifiesAll))
                .build());
  }

  /**
   * Reads the checksum label. The result is empty if the label is missing or unreadable, so that
   * the command can still show the superblock.
   */
  private static Optional<ChecksumCodec.Label> label(
      BlockDevice device, MemberMetadata metadata, Superblock superblock) {
    long sectors = metadata.deviceSectors();
    if (metadata.bitmapHeaders().isEmpty()
        || !(metadata.bitmapHeaders().getFirst() instanceof BitmapHeaderReadResult.Valid bitmap)
        || Long.compareUnsigned(superblock.size(), sectors) > 0
        || Long.compareUnsigned(superblock.dataOffset(), sectors) > 0) {
      return Optional.empty();
    }
    long bytes = superblock.size() * SectorRange.SECTOR_BYTES;
    long at = superblock.dataOffset() * SectorRange.SECTOR_BYTES + ChecksumArea.labelOffset(bytes);
    if (at + ChecksumArea.BLOCK_BYTES > device.sizeBytes()
        || at % device.blockSizes().minimum() != 0) {
      return Optional.empty();
    }
    ByteBuffer block = AlignedBuffers.shared().acquire(ChecksumArea.BLOCK_BYTES);
    try {
      device.read(at, block.duplicate());
      return ChecksumCodec.decodeLabel(block, superblock.setUuid(), bytes, bitmap.header().slots());
    } catch (IOException e) {
      return Optional.empty();
    } finally {
      AlignedBuffers.shared().release(block);
    }
  }

  /**
   * Adds the ownership records (claims) to the report. The records name the nodes that use or have
   * used the array. mdadm does not show ownership records.
   */
  private static void addClaims(
      BlockDevice device, MemberMetadata metadata, UUID array, CommandOutputReport.Builder report)
      throws IOException {
    Optional<OwnershipClaimArea> area = metadata.claimArea();
    if (area.isEmpty()) {
      return;
    }
    List<CommandOutputReport> claims = new ArrayList<>();
    List<OwnershipClaimReadResult> reads = area.get().read(device);
    for (int slot = 0; slot < reads.size(); slot++) {
      switch (reads.get(slot)) {
        case OwnershipClaimReadResult.Valid(OwnershipRecord block)
            when block.array().equals(array) -> {
          report.text("Claim of Slot " + slot, text(block));
          claims.add(data(block));
        }
        case OwnershipClaimReadResult.Valid _, OwnershipClaimReadResult.Absent _ -> {}
        case OwnershipClaimReadResult.Corrupt corrupt ->
            report.text("Claim of Slot " + slot, corrupt.toString());
        case OwnershipClaimReadResult.Unsupported(int version, int _) ->
            report.text("Claim of Slot " + slot, "unsupported version %d".formatted(version));
      }
    }
    report.items("claims", claims);
  }

  private static String text(OwnershipRecord block) {
    return "%s by %s, last written %s"
        .formatted(
            block.isHeld() ? "held" : "released",
            block.owner(),
            Instant.ofEpochMilli(block.writtenMillis()));
  }

  private static CommandOutputReport data(OwnershipRecord block) {
    return CommandOutputReport.builder()
        .data("slot", block.slot())
        .data("state", block.isHeld() ? "held" : "released")
        .data("cluster", block.owner().cluster())
        .data("node", block.owner().node())
        .data("incarnation", block.owner().incarnation())
        .data("ensemble", block.owner().ensemble().toString())
        .data("epoch", block.epoch())
        .data("interval_ms", block.intervalMillis())
        .data("counter", block.counter())
        .data("written", Instant.ofEpochMilli(block.writtenMillis()).toString())
        .build();
  }
}
