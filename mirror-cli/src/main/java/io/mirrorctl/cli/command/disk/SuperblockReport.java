package io.mirrorctl.cli.command.disk;

import static java.util.stream.Collectors.joining;

import io.mirrorctl.cli.output.CommandOutputReport;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.env.ByteSize;
import io.mirrorctl.core.format.BadBlockLogReadResult;
import io.mirrorctl.core.format.BitmapHeader;
import io.mirrorctl.core.format.BitmapHeaderReadResult;
import io.mirrorctl.core.format.MdUuid;
import io.mirrorctl.core.format.MemberMetadata;
import io.mirrorctl.core.format.Superblock;
import io.mirrorctl.core.format.SuperblockExtension;
import io.mirrorctl.core.format.SuperblockFeature;
import java.time.Instant;
import java.time.ZoneId;
import java.time.format.DateTimeFormatter;
import java.util.ArrayList;
import java.util.List;
import java.util.Locale;
import java.util.Optional;
import java.util.stream.IntStream;

/**
 * A formatter for superblocks. The human-readable output follows {@code mdadm --examine}. The
 * machine-readable output contains every field, with the names and units from md_p.h.
 */
final class SuperblockReport {
  private static final DateTimeFormatter TIME =
      DateTimeFormatter.ofPattern("EEE MMM ppd HH:mm:ss yyyy", Locale.ROOT);
  private static final int BAD_BLOCK_ENTRY_BYTES = 8;
  private static final String MAX = "max";
  private static final int MAX_ROLES_SHOWN = 64;

  private final MemberMetadata metadata;
  private final Superblock s;
  private final RawSuperblock raw;
  private final CommandOutputReport.Builder report;

  private SuperblockReport(
      MemberMetadata metadata,
      Superblock superblock,
      RawSuperblock raw,
      CommandOutputReport.Builder report) {
    this.metadata = metadata;
    this.s = superblock;
    this.raw = raw;
    this.report = report;
  }

  /**
   * Adds the fields of a superblock to a report.
   *
   * @param raw the bytes of the same superblock
   */
  static void add(
      MemberMetadata metadata,
      Superblock superblock,
      RawSuperblock raw,
      CommandOutputReport.Builder report) {
    var fields = new SuperblockReport(metadata, superblock, raw, report);
    fields.addArray();
    fields.addLayout();
    fields.addState();
    fields.addRaw();
  }

  private void addArray() {
    report
        .field("magic", "Magic", "a92b4efc")
        .field("version", "Version", version())
        .field("feature_map", "Feature Map", s.featureMap(), "0x%x".formatted(s.featureMap()))
        .field("set_uuid", "Array UUID", MdUuid.format(s.setUuid()))
        .field("set_name", "Name", s.setName());
    clusterName().ifPresent(name -> report.field("cluster_name", "Cluster Name", name));
    report
        .text("Creation Time", time(s.ctimeInstant()))
        .field("level", "Raid Level", s.level(), level())
        .field("raid_disks", "Raid Devices", s.raidDisks())
        .line("");
  }

  private void addLayout() {
    report
        .field("data_size", "Avail Dev Size", s.dataSize(), sectorsAndSize(s.dataSize()))
        .text(
            "Array Size",
            "%s KiB (%s)".formatted(Long.toUnsignedString(s.size() >>> 1), size(s.size())));
    if (s.size() != s.dataSize()) {
      report.text("Used Dev Size", sectorsAndSize(s.size()));
    }
    report
        .field("data_offset", "Data Offset", s.dataOffset(), sectors(s.dataOffset()))
        .field("super_offset", "Super Offset", s.superOffset(), sectors(s.superOffset()));
    if (s.has(SuperblockFeature.RECOVERY_OFFSET)) {
      report.text("Recovery Offset", sectors(s.recoveryOffset()));
    }
    if (s.resyncOffset() != 0 && !s.isClean()) {
      report.text("Resync Offset", sectors(s.resyncOffset()));
    }
    if (s.logicalBlockSize() != 0) {
      report.text("Logical Block", Integer.toUnsignedString(s.logicalBlockSize()) + " bytes");
    }
    SuperblockExtension.of(s)
        .filter(extension -> extension.sectorBytes() != 0 && s.logicalBlockSize() == 0)
        .ifPresent(extension -> report.text("Sector Size", extension.sectorBytes() + " bytes"));
    report
        .text("Unused Space", unusedSpace())
        .field("state", "State", s.isClean() ? "clean" : "active")
        .field("device_uuid", "Device UUID", MdUuid.format(s.deviceUuid()))
        .line("");
  }

  private void addState() {
    if (s.has(SuperblockFeature.INCOMPLETE)) {
      report.field(
          "incomplete", "Incomplete", true, "a rollback has not finished; see mirrorctl status");
    }
    if (s.has(SuperblockFeature.DEMOTED)) {
      report.field("demoted", "Demoted", true, "it serves no client; see mirrorctl status");
    }
    if (s.has(SuperblockFeature.BITMAP_OFFSET)) {
      report.text("Internal Bitmap", s.bitmapOffset() + " sectors from superblock");
    }
    report.text("Update Time", time(s.utimeInstant()));
    addBadBlocks();
    String stored = "%x".formatted(raw.storedChecksum());
    String expected = "%x".formatted(raw.expectedChecksum());
    report
        .field(
            "sb_csum",
            "Checksum",
            stored,
            stored + (stored.equals(expected) ? " - correct" : " - expected " + expected))
        .field("events", "Events", s.events(), Long.toUnsignedString(s.events()))
        .line("");
    if (s.devflags() != 0) {
      report.text("Flags", flags());
    }
    if (!s.isSettled()) {
      report.text(
          "Leaving",
          "device %s, once all nodes have acknowledged the change"
              .formatted(
                  IntStream.range(0, s.devRoles().length())
                      .filter(s::isLeaving)
                      .mapToObj(Integer::toString)
                      .collect(joining(", "))));
    }
    report
        .field("role", "Device Role", role())
        .field(
            "array_state",
            "Array State",
            arrayState(),
            arrayState() + " ('A' == active, '.' == missing, 'R' == replacing)");
  }

  private void addBadBlocks() {
    if (s.bblogSize() == 0) {
      return;
    }
    int entries = s.bblogSize() * SectorRange.SECTOR_BYTES / BAD_BLOCK_ENTRY_BYTES;
    String log = "%d entries available at offset %d sectors".formatted(entries, s.bblogOffset());
    report.text(
        "Bad Block Log",
        log + (s.has(SuperblockFeature.BAD_BLOCKS) ? " - bad blocks present." : ""));
    if (metadata.badBlockLog() instanceof BadBlockLogReadResult.Valid(var bad)) {
      List<List<Long>> ranges = new ArrayList<>();
      for (SectorRange range : bad.ranges()) {
        ranges.add(List.of(range.start(), range.end() - 1));
        report.text("Bad Sectors", range.toString());
      }
      report.data("bad_blocks", ranges);
    }
  }

  /** Adds the fields that the human-readable output omits or shows in a different form. */
  private void addRaw() {
    List<Integer> roles = s.devRoles().asList();
    report
        .data("major_version", 1)
        .data("ctime", s.ctime())
        .data("layout", s.layout())
        .data("size", s.size())
        .data("chunksize", s.chunksize())
        .data("bitmap_offset", s.bitmapOffset())
        .data("new_level", s.newLevel())
        .data("reshape_position", s.reshapePosition())
        .data("delta_disks", s.deltaDisks())
        .data("new_layout", s.newLayout())
        .data("new_chunk", s.newChunk())
        .data("new_offset", s.newOffset())
        .data("recovery_offset", sectorsOrMax(s.recoveryOffset()))
        .data("dev_number", s.devNumber())
        .data("cnt_corrected_read", s.cntCorrectedRead())
        .data("devflags", s.devflags())
        .data("bblog_shift", s.bblogShift())
        .data("bblog_size", s.bblogSize())
        .data("bblog_offset", s.bblogOffset())
        .data("utime", s.utime())
        .data("resync_offset", sectorsOrMax(s.resyncOffset()))
        .data("logical_block_size", s.logicalBlockSize())
        .data("max_dev", s.devRoles().length())
        .data("dev_roles", roles)
        .data("created", s.ctimeInstant().toString())
        .data("updated", s.utimeInstant().toString());
  }

  private static Object sectorsOrMax(long sectors) {
    return sectors == Superblock.MAX_SECTOR ? MAX : (Object) sectors;
  }

  private String version() {
    return s.superOffset() == Superblock.SUPER_OFFSET
        ? "1.2"
        : s.superOffset() == 0 ? "1.1" : "1.0";
  }

  private String level() {
    return switch (s.level()) {
      case -1 -> "linear";
      case 0, 1, 4, 5, 6, 10 -> "raid" + s.level();
      default -> Integer.toString(s.level());
    };
  }

  private Optional<String> clusterName() {
    return metadata.bitmapHeaders().stream()
        .findFirst()
        .flatMap(SuperblockReport::header)
        .map(BitmapHeader::clusterName)
        .filter(name -> !name.isEmpty());
  }

  /** Returns the header of a bitmap, if it can be displayed. */
  static Optional<BitmapHeader> header(BitmapHeaderReadResult read) {
    return switch (read) {
      case BitmapHeaderReadResult.Valid(BitmapHeader header) -> Optional.of(header);
      case BitmapHeaderReadResult.Unsupported(BitmapHeader header, String _) -> Optional.of(header);
      case BitmapHeaderReadResult.Absent _, BitmapHeaderReadResult.Corrupt _ -> Optional.empty();
    };
  }

  /**
   * Describes the unused space before and after the data area. The unused space in front of the
   * data area begins where the superblock area ends. As in mdadm, the first 36 KiB after the
   * superblock never count as free. Like mdadm, this method counts only one bitmap slot and
   * measures the bitmap's offset from the start of the disk.
   */
  private String unusedSpace() {
    long used = s.superOffset() + 72;
    if (s.has(SuperblockFeature.BITMAP_OFFSET)) {
      long slot = metadata.bitmapArea().map(area -> area.slotRange(0).length()).orElse(8L);
      used = Math.max(used, s.bitmapOffset() + slot);
    }
    if (s.bblogSize() != 0 && s.bblogOffset() > 0) {
      used = Math.max(used, s.superOffset() + s.bblogOffset() + s.bblogSize());
    }
    return "before=%d sectors, after=%d sectors"
        .formatted(Math.max(0, s.dataOffset() - used), s.dataSize() - s.size());
  }

  private String flags() {
    List<String> flags = new ArrayList<>();
    if (s.isWriteMostly()) {
      flags.add("write-mostly");
    }
    if (s.isFailfast()) {
      flags.add("failfast");
    }
    return flags.isEmpty() ? "0x%x".formatted(s.devflags()) : String.join(" ", flags);
  }

  private String role() {
    return switch (s.role()) {
      case Superblock.ROLE_SPARE -> "spare";
      case Superblock.ROLE_FAULTY -> "faulty";
      case Superblock.ROLE_JOURNAL -> "Journal";
      default ->
          (s.has(SuperblockFeature.REPLACEMENT) ? "Replacement device " : "Active device ")
              + s.role();
    };
  }

  private String arrayState() {
    int roles = Math.clamp(s.raidDisks(), 0, MAX_ROLES_SHOWN);
    var state = new StringBuilder();
    for (int role = 0; role < roles; role++) {
      int wanted = role;
      long holders = s.devRoles().stream().filter(r -> r == wanted).count();
      state.append(holders == 0 ? '.' : holders == 1 ? 'A' : 'R');
    }
    return state.toString();
  }

  private static String time(Instant instant) {
    return TIME.format(instant.atZone(ZoneId.systemDefault()));
  }

  private static String sectors(long sectors) {
    return Long.toUnsignedString(sectors) + " sectors";
  }

  private static String sectorsAndSize(long sectors) {
    return "%s (%s)".formatted(sectors(sectors), size(sectors));
  }

  private static String size(long sectors) {
    return sectors < 0 || sectors > Long.MAX_VALUE / SectorRange.SECTOR_BYTES
        ? "out of range"
        : ByteSize.format(sectors * SectorRange.SECTOR_BYTES);
  }
}
