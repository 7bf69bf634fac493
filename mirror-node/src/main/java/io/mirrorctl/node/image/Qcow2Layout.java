package io.mirrorctl.node.image;

import static java.lang.Integer.toUnsignedLong;
import static java.nio.charset.StandardCharsets.UTF_8;

import io.mirrorctl.core.format.BlankDiskScanner;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.util.HashMap;
import java.util.Map;
import java.util.Optional;
import java.util.zip.DataFormatException;
import java.util.zip.Inflater;

/**
 * Reads which files a qcow2 image names, and checks that its clusters exist. {@code qemu-img check}
 * overlooks a last cluster that is cut short.
 */
final class Qcow2Layout {
  /** The header extension in which an export records the name of its file. QEMU ignores it. */
  static final int BACKUP_NAME = 0x6d63746c; // "mctl"

  static final int BACKING_FORMAT = 0xe2792aca;
  static final long READS_AS_ZEROES = 1;

  private static final int DATA_FILE = 0x44415441;
  private static final long FEATURE_CORRUPT = 2;
  private static final long FEATURE_DATA_FILE = 4;
  private static final long FEATURE_ZSTD = 8;
  private static final long FEATURE_SUBCLUSTERS = 16;
  private static final long OFFSET_MASK = 0x00fffffffffffe00L;
  private static final long COMPRESSED = 1L << 62;

  private final RawFile file;
  private final ByteBuffer header;
  private final int clusterBits;
  private final long clusterBytes;
  private final long features;
  private final Map<Integer, String> extensions = new HashMap<>();

  Qcow2Layout(RawFile file) throws IOException {
    this.file = file;
    header = file.bytes(0, 104);
    int version = header.getInt(4);
    if (version != 2 && version != 3) {
      throw file.unsupported("has version %d of the qcow format".formatted(version));
    }
    int encryption = header.getInt(32);
    if (encryption != 0) {
      throw file.unsupported("is encrypted");
    }
    clusterBits = header.getInt(20);
    clusterBytes = 1L << clusterBits;
    features = version == 2 ? 0 : header.getLong(72);
    if (clusterBits < 9 || clusterBits > 21 || (features & FEATURE_CORRUPT) != 0) {
      throw file.damaged("its header is invalid or marks it as corrupt");
    }
    readExtensions(version == 2 ? 72 : toUnsignedLong(header.getInt(100)));
  }

  private void readExtensions(long start) throws IOException {
    long end =
        backingNameOffset() == 0 ? clusterBytes : Math.min(clusterBytes, backingNameOffset());
    for (long at = start; at < end; ) {
      ByteBuffer extension = file.bytes(at, 8);
      int type = extension.getInt();
      long length = toUnsignedLong(extension.getInt());
      if (type == 0) {
        return;
      }
      if (type == BACKING_FORMAT || type == DATA_FILE || type == BACKUP_NAME) {
        extensions.put(type, text(at + 8, length));
      }
      at += 8 + Math.ceilDiv(length, 8) * 8;
    }
  }

  private long backingNameOffset() {
    return header.getLong(8);
  }

  private String text(long offset, long length) throws IOException {
    if (length > 4096) {
      throw file.damaged("it contains an invalid file name");
    }
    return UTF_8.decode(file.bytes(offset, length)).toString();
  }

  Optional<String> backingFile() throws IOException {
    int length = header.getInt(16);
    return backingNameOffset() == 0 || length == 0
        ? Optional.empty()
        : Optional.of(text(backingNameOffset(), length));
  }

  /** Returns QEMU's name for the format of the backing file, or "" if the image records none. */
  String backingFormat() {
    return extensions.getOrDefault(BACKING_FORMAT, "");
  }

  Optional<BackupName> backupName() {
    return BackupName.tryParse(extensions.getOrDefault(BACKUP_NAME, ""));
  }

  Optional<String> dataFile() {
    return (features & FEATURE_DATA_FILE) == 0
        ? Optional.empty()
        : Optional.of(extensions.getOrDefault(DATA_FILE, ""));
  }

  /** Checks that the table of reference counts is complete. It is the last part of a backup. */
  void checkEndOfBackup() throws IOException {
    file.require(header.getLong(48), header.getInt(56) * clusterBytes);
  }

  /** Checks the tables, and the clusters in {@code data}, which is the image or its data file. */
  void checkComplete(RawFile data) throws IOException {
    ByteBuffer refcounts = file.bytes(header.getLong(48), header.getInt(56) * clusterBytes);
    while (refcounts.hasRemaining()) {
      file.require(refcounts.getLong() & OFFSET_MASK, clusterBytes);
    }
    boolean subclusters = (features & FEATURE_SUBCLUSTERS) != 0;
    long bytesPerTable = clusterBytes / (subclusters ? 16 : 8) * clusterBytes;
    long diskBytes = header.getLong(24);
    ByteBuffer directory = file.bytes(header.getLong(40), toUnsignedLong(header.getInt(36)) * 8);
    long readBytes = 0;
    for (long start = 0; start < diskBytes && directory.hasRemaining(); start += bytesPerTable) {
      long tableOffset = directory.getLong() & OFFSET_MASK;
      if (tableOffset == 0) {
        continue;
      }
      // Tables do not overlap, so this limits the work for a malformed image.
      readBytes += clusterBytes;
      file.require(0, readBytes);
      ByteBuffer table = file.bytes(tableOffset, clusterBytes);
      for (long at = start; at < diskBytes && table.hasRemaining(); at += clusterBytes) {
        long entry = table.getLong();
        long used =
            subclusters
                ? (32 - Integer.numberOfLeadingZeros((int) table.getLong())) * (clusterBytes / 32)
                : clusterBytes;
        checkCluster(data, entry, Math.min(used, diskBytes - at));
      }
    }
  }

  /** Returns whether the end of the file cuts neither a compressed cluster nor its padding. */
  private boolean endsWithWholeCluster(RawFile data, long offset) throws IOException {
    long length = data.sizeBytes() - offset;
    if (length <= 0) {
      return false;
    }
    ByteBuffer rest = data.bytes(offset, length);
    boolean whole = (features & FEATURE_ZSTD) == 0 ? skipDeflated(rest) : ZstdFrame.skip(rest);
    // Bytes other than zeroes belong to another cluster in the same sector.
    return whole && (!rest.hasRemaining() || !BlankDiskScanner.isZero(rest.slice()));
  }

  private boolean skipDeflated(ByteBuffer input) {
    try (var inflater = new Inflater(/* nowrap= */ true)) {
      inflater.setInput(input);
      return inflater.inflate(new byte[(int) clusterBytes + 1]) == clusterBytes
          && inflater.finished();
    } catch (DataFormatException _) {
      return false;
    }
  }

  private void checkCluster(RawFile data, long entry, long usedBytes) throws IOException {
    if ((entry & COMPRESSED) != 0) {
      int offsetBits = 62 - (clusterBits - 8);
      long offset = entry & ((1L << offsetBits) - 1);
      long sectors = ((entry & (COMPRESSED - 1)) >>> offsetBits) + 1;
      long end = (offset / 512 + sectors) * 512;
      // QEMU pads the last sector when it converts an image, but not after other compressed writes.
      if (end > data.sizeBytes() && !endsWithWholeCluster(data, offset)) {
        data.require(0, end);
      }
    } else if (entry != 0 && (entry & READS_AS_ZEROES) == 0 && usedBytes > 0) {
      data.require(entry & OFFSET_MASK, usedBytes);
    }
  }
}
