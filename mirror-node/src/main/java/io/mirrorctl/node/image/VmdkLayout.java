package io.mirrorctl.node.image;

import static io.mirrorctl.core.block.SectorRange.SECTOR_BYTES;
import static java.lang.Integer.toUnsignedLong;
import static java.nio.charset.StandardCharsets.UTF_8;

import com.google.common.base.Ascii;
import io.mirrorctl.core.array.ArrayException;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.nio.file.Files;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Locale;
import java.util.Map;
import java.util.Objects;
import java.util.Optional;
import java.util.regex.Matcher;
import java.util.regex.Pattern;

/** Reads which files a VMDK image names, and checks that its extents are complete. */
final class VmdkLayout {
  private static final int MAX_DESCRIPTOR_BYTES = 1 << 20;
  private static final int MAGIC = 0x564d444b; // "KDMV"
  private static final int FLAG_MARKERS = 1 << 17;
  private static final int MARKER_BYTES = 12;
  private static final int DIRECTORY_SECTOR = 56;
  private static final long DIRECTORY_IN_FOOTER = -1;
  private static final String NO_PARENT = "ffffffff";
  private static final Pattern EXTENT =
      Pattern.compile(
          "(?:RW|RDONLY)\\s+(\\d{1,15})\\s+(FLAT|VMFS|SPARSE)\\s+\"([^\"]+)\"(?:\\s+(\\d{1,15}))?");
  private static final Pattern SETTING = Pattern.compile("([\\w.-]+)\\s*=\\s*+\"?([^\"]*).*");

  private final RawFile file;
  private final boolean sparse;
  private final Map<String, String> settings = new HashMap<>();
  private final List<String> extents = new ArrayList<>();

  /** Reads a descriptor file, or the descriptor in a sparse file. */
  VmdkLayout(RawFile file) throws IOException {
    this.file = file;
    sparse = file.littleEndian(0, Integer.BYTES).getInt() == MAGIC;
    long offset = 0;
    long length = file.sizeBytes();
    if (sparse) {
      ByteBuffer header = header(file, 0);
      offset = header.getLong(28) * SECTOR_BYTES;
      length = header.getLong(36) * SECTOR_BYTES;
    }
    if (length > MAX_DESCRIPTOR_BYTES) {
      throw file.damaged("its descriptor exceeds the limit of 1 MiB");
    }
    String text =
        UTF_8
            .decode(file.bytes(offset, length))
            .toString()
            .replaceAll("(?s)^\\x{feff}|\\x00.*", "");
    for (String line : text.lines().map(String::strip).toList()) {
      Matcher setting = SETTING.matcher(line);
      if (setting.matches()) {
        settings.put(setting.group(1), setting.group(2));
      } else if (!line.isEmpty() && !line.startsWith("#")) {
        extents.add(line);
      }
    }
    if (sparse && extents.size() != 1) {
      throw ArrayException.failed(
          "%s is only one extent of a VMDK image; import the small .vmdk file that lists the extents"
              .formatted(file.name()));
    }
    if (!sparse && (extents.isEmpty() || !text.toLowerCase(Locale.ROOT).contains("ddb"))) {
      throw file.damaged("it lacks the extents, or the disk database that follows them");
    }
  }

  /** Returns the name of the disk to which this image holds the differences. */
  Optional<String> parent() throws IOException {
    String name = settings.getOrDefault("parentFileNameHint", "");
    if (name.isEmpty() && contentId("parentCID") != Long.parseLong(NO_PARENT, 16)) {
      throw file.unsupported("does not name its parent disk");
    }
    return name.isEmpty() ? Optional.empty() : Optional.of(name);
  }

  void checkParent(VmdkLayout parent) throws IOException {
    if (contentId("parentCID") != parent.contentId("CID")) {
      throw ArrayException.failed(
          "%s has changed since %s was created from it; restore the original parent disk"
              .formatted(parent.file.name(), file.name()));
    }
  }

  private long contentId(String key) throws IOException {
    String digits = settings.getOrDefault(key, NO_PARENT);
    if (!digits.matches("\\p{XDigit}{1,8}")) {
      throw file.damaged("its %s is invalid".formatted(key));
    }
    return Long.parseLong(digits, 16);
  }

  /**
   * Checks the extents, and returns the file for QEMU. A descriptor file is rewritten, so that QEMU
   * cannot find a name in it that was not checked.
   */
  RawFile checkedFile(SourceFiles files) throws IOException {
    if (sparse) {
      checkSparse(file);
      return file;
    }
    var text =
        new StringBuilder(
            "version=1\nCID=%x\nparentCID=%x\ncreateType=\"monolithicFlat\"\n"
                .formatted(contentId("CID"), contentId("parentCID")));
    for (String line : extents) {
      Matcher fields = EXTENT.matcher(line);
      if (!fields.matches()) {
        throw file.unsupported("has the unsupported extent " + Ascii.truncate(line, 200, "..."));
      }
      long sectors = Long.parseLong(fields.group(1));
      RawFile extent = files.openNamed(file, fields.group(3));
      if (fields.group(2).equals("SPARSE")) {
        checkSparse(extent);
        text.append("RW %s SPARSE \"%s\"\n".formatted(sectors, extent.path()));
      } else {
        long start = Long.parseLong(Objects.requireNonNullElse(fields.group(4), "0"));
        extent.require(start * SECTOR_BYTES, sectors * SECTOR_BYTES);
        text.append("RW %s FLAT \"%s\" %s\n".formatted(sectors, extent.path(), start));
      }
    }
    RawFile descriptor = files.createTemporary(file.name());
    Files.writeString(descriptor.path(), text);
    return descriptor;
  }

  private static ByteBuffer header(RawFile extent, long offset) throws IOException {
    ByteBuffer header = extent.littleEndian(offset, SECTOR_BYTES);
    // Without a capacity, QEMU would open the files that the embedded descriptor names.
    if (header.getInt(0) != MAGIC || header.getLong(12) <= 0) {
      throw extent.damaged("its header or footer is missing or invalid");
    }
    return header;
  }

  private static void checkSparse(RawFile extent) throws IOException {
    ByteBuffer header = header(extent, 0);
    if (header.getLong(DIRECTORY_SECTOR) == DIRECTORY_IN_FOOTER) {
      header = header(extent, extent.sizeBytes() - 2L * SECTOR_BYTES);
    }
    boolean markers = (header.getInt(8) & FLAG_MARKERS) != 0;
    long capacity = header.getLong(12);
    long grainSectors = header.getLong(20);
    long tableEntries = header.getInt(44);
    if (grainSectors < 1 || grainSectors > (1 << 21) || tableEntries < 1 || tableEntries > 512) {
      throw extent.damaged("its header is invalid");
    }
    long tableSectors = grainSectors * tableEntries;
    ByteBuffer directory =
        extent.littleEndian(
            header.getLong(DIRECTORY_SECTOR) * SECTOR_BYTES,
            Math.ceilDiv(capacity, tableSectors) * Integer.BYTES);
    long lastGrain = 0;
    for (long start = 0; directory.hasRemaining(); start += tableSectors) {
      long tableOffset = toUnsignedLong(directory.getInt()) * SECTOR_BYTES;
      ByteBuffer table =
          extent.littleEndian(tableOffset, tableOffset == 0 ? 0 : tableEntries * Integer.BYTES);
      for (long at = start; at < capacity && table.hasRemaining(); at += grainSectors) {
        long grain = toUnsignedLong(table.getInt()) * SECTOR_BYTES;
        // Sectors 0 and 1 stand for grains that are not stored.
        if (grain > SECTOR_BYTES) {
          lastGrain = Math.max(lastGrain, grain);
          extent.require(
              grain, markers ? MARKER_BYTES : Math.min(grainSectors, capacity - at) * SECTOR_BYTES);
        }
      }
    }
    if (markers && lastGrain > 0) {
      extent.require(
          lastGrain + MARKER_BYTES, extent.littleEndian(lastGrain, MARKER_BYTES).getInt(8));
    }
  }
}
