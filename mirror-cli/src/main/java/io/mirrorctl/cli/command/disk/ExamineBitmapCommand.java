package io.mirrorctl.cli.command.disk;

import io.mirrorctl.cli.output.CommandOutputReport;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.env.ByteSize;
import io.mirrorctl.core.format.BitmapHeader;
import io.mirrorctl.core.format.BitmapHeaderReadResult;
import io.mirrorctl.core.format.BitmapKind;
import io.mirrorctl.core.format.BitmapSlotImage;
import io.mirrorctl.core.format.MdUuid;
import io.mirrorctl.core.format.MemberMetadata;
import io.mirrorctl.core.format.SuperblockReadResult;
import java.io.IOException;
import java.util.ArrayList;
import java.util.List;
import java.util.Locale;
import java.util.Optional;
import picocli.CommandLine.Command;

/** The {@code examine-bitmap} command, which prints each disk's write-intent bitmap. */
@Command(
    name = "examine-bitmap",
    description = {
      "Print each disk's write-intent bitmap, like mdadm -X.",
      "The exit status is 1 if a bitmap is missing or damaged."
    })
public final class ExamineBitmapCommand extends ExamineSubcommand {

  @Override
  Optional<String> examine(
      BlockDevice device, MemberMetadata metadata, CommandOutputReport.Builder report)
      throws IOException {
    report.field("path", "Disk", device.name());
    Optional<String> problem = problem(metadata.superblock());
    if (problem.isEmpty() && metadata.bitmapKind() == BitmapKind.NONE) {
      problem = Optional.of("the array has no bitmap");
    }
    if (!metadata.bitmapHeaders().isEmpty()) {
      Optional<String> inSlots = addSlots(device, metadata, report);
      problem = problem.or(() -> inSlots);
    }
    return problem;
  }

  private static Optional<String> problem(SuperblockReadResult read) {
    return switch (read) {
      case SuperblockReadResult.Valid _ -> Optional.empty();
      case SuperblockReadResult.Unsupported(var _, String reason) ->
          Optional.of("cannot be assembled: " + reason);
      case SuperblockReadResult.Corrupt corrupt ->
          Optional.of(corrupt + "; the location of its bitmap is unknown");
      case SuperblockReadResult.Absent(String reason) ->
          Optional.of("not a member of an array: " + reason);
    };
  }

  /** Adds all bitmap slots to the report, and returns the first problem found in a slot. */
  private static Optional<String> addSlots(
      BlockDevice device, MemberMetadata metadata, CommandOutputReport.Builder report)
      throws IOException {
    boolean clustered = metadata.bitmapKind() == BitmapKind.CLUSTERED;
    report.field("kind", "Kind", clustered ? "clustered" : "internal");
    Optional<String> problem = Optional.empty();
    List<CommandOutputReport> slots = new ArrayList<>();
    for (int slot = 0; slot < metadata.bitmapHeaders().size(); slot++) {
      BitmapHeaderReadResult read = metadata.bitmapHeaders().get(slot);
      if (slot == 0) {
        SuperblockReport.header(read).ifPresent(header -> addArray(header, report));
      }
      var slotReport =
          CommandOutputReport.builder().field("slot", clustered ? "Node Slot" : "", slot);
      Optional<String> slotProblem = addSlot(device, metadata, slot, read, slotReport);
      slotReport.data("problem", slotProblem);
      slots.add(slotReport.build());
      if (problem.isEmpty() && slotProblem.isPresent()) {
        problem = Optional.of("slot %d: %s".formatted(slot, slotProblem.get()));
      }
    }
    report.items("slots", slots);
    return problem;
  }

  /** Adds the header fields that are the same in every slot. */
  private static void addArray(BitmapHeader header, CommandOutputReport.Builder report) {
    long syncBytes = Math.max(0, header.syncSize()) * SectorRange.SECTOR_BYTES;
    report
        .field("magic", "Magic", "6d746962")
        .field("version", "Version", header.version())
        .field("uuid", "UUID", MdUuid.format(header.uuid()))
        .field("chunkBytes", "Chunksize", header.chunksize(), ByteSize.format(header.chunksize()))
        .field(
            "daemonSleepSeconds",
            "Daemon",
            header.daemonSleep(),
            header.daemonSleep() + "s flush period")
        .field(
            "writeBehind",
            "Write Mode",
            header.writeBehind(),
            header.writeBehind() == 0
                ? "Normal"
                : "Allow write behind, max " + header.writeBehind())
        .field(
            "syncSizeBytes",
            "Sync Size",
            syncBytes,
            "%s KiB (%s)"
                .formatted(
                    Long.toUnsignedString(header.syncSize() >>> 1), ByteSize.format(syncBytes)));
    if (header.version() == BitmapHeader.VERSION_CLUSTERED) {
      report
          .field("nodes", "Cluster nodes", header.nodes())
          .field("clusterName", "Cluster name", header.clusterName());
    }
    report.line("");
  }

  private static Optional<String> addSlot(
      BlockDevice device,
      MemberMetadata metadata,
      int slot,
      BitmapHeaderReadResult read,
      CommandOutputReport.Builder report)
      throws IOException {
    return switch (read) {
      case BitmapHeaderReadResult.Valid(BitmapHeader header) -> {
        addHeader(header, report);
        addBits(metadata.readSlot(device, slot), report);
        yield header.isStale()
            ? Optional.of("the bitmap is flagged as out of date, so its bits are not valid")
            : Optional.empty();
      }
      case BitmapHeaderReadResult.Unsupported(BitmapHeader header, String reason) -> {
        addHeader(header, report);
        yield Optional.of("not supported: " + reason);
      }
      case BitmapHeaderReadResult.Corrupt corrupt -> {
        report.text("State", "corrupt");
        yield Optional.of(corrupt.toString());
      }
      case BitmapHeaderReadResult.Absent _ -> {
        report.text("State", "absent");
        yield Optional.of("there is no bitmap, only zeroes");
      }
    };
  }

  private static void addHeader(BitmapHeader header, CommandOutputReport.Builder report) {
    report
        .field("events", "Events", header.events(), Long.toUnsignedString(header.events()))
        .field(
            "eventsCleared",
            "Events Cleared",
            header.eventsCleared(),
            Long.toUnsignedString(header.eventsCleared()))
        .field(
            "state",
            "State",
            header.state(),
            header.state() == 0 ? "OK" : header.isStale() ? "Out of date" : "Unknown")
        .data("chunkBytes", header.chunksize());
  }

  private static void addBits(BitmapSlotImage bits, CommandOutputReport.Builder report) {
    long chunks = bits.geometry().chunks();
    long dirty = bits.dirtyChunks();
    report
        .text(
            "Bitmap",
            String.format(
                Locale.ROOT,
                "%d bits (chunks), %d dirty (%.1f%%)",
                chunks,
                dirty,
                100.0 * dirty / chunks))
        .data("chunks", chunks)
        .data("dirtyChunks", dirty)
        .data(
            "dirtyRanges",
            bits.dirtyRanges().stream().map(r -> List.of(r.first(), r.last())).toList());
  }
}
