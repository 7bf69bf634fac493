package io.mirrorctl.node.image;

import static io.mirrorctl.core.block.SectorRange.SECTOR_BYTES;

import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.format.ChecksumArea;
import io.mirrorctl.core.format.VolumeLayout;
import io.mirrorctl.core.format.content.ImageContents;
import io.mirrorctl.node.daemon.VolumeCopy;
import java.io.IOException;
import java.util.Optional;
import java.util.OptionalInt;
import java.util.regex.Pattern;

/**
 * Judges whether the bytes that a volume would receive are a complete disk, and finds its geometry.
 */
final class DiskCheck {
  private static final Pattern TEXT = Pattern.compile("[\\s\\x20-\\xff]*");

  private final BlockDevice disk;
  private final String name;
  private final ImageContents contents;
  private final OptionalInt sectorBytes;
  private final boolean hasGpt;

  /**
   * Reads the geometry. The sector size that a backup has recorded takes precedence over that of
   * the contents, and that over the device's.
   */
  DiskCheck(
      BlockDevice disk, String name, Optional<BackupName> backup, OptionalInt deviceSectorBytes)
      throws IOException {
    this.disk = disk;
    this.name = name;
    contents = new ImageContents(disk);
    OptionalInt shown =
        backup.isPresent() ? OptionalInt.of(backup.get().sectorBytes()) : contents.sectorBytes();
    sectorBytes = shown.isPresent() ? shown : deviceSectorBytes;
    hasGpt = contents.gptSectorBytes().isPresent();
  }

  /** Returns why the bytes should not be imported, with advice. */
  Optional<String> objection() throws IOException {
    if (disk.sizeBytes() == 0) {
      return Optional.of(name + " is empty; download or copy it again");
    }
    Optional<String> other = otherContents();
    if (other.isPresent()) {
      return Optional.of("%s is not a raw disk, but %s".formatted(name, other.get()));
    }
    long declared = contents.declaredBytes(sectorBytes.orElse(SECTOR_BYTES));
    return declared <= disk.sizeBytes()
        ? Optional.empty()
        : Optional.of(
            "%s is truncated: it has %d bytes, but its partition table or file system declares %d; download or copy it again"
                .formatted(name, disk.sizeBytes(), declared));
  }

  private Optional<String> otherContents() throws IOException {
    Optional<FileFormat> format = FileFormat.of(disk);
    if (format.isPresent()) {
      return format.map(one -> one.description + "; " + one.kind.advice);
    }
    Optional<String> container = contents.container();
    if (container.isPresent()) {
      return container.map(one -> one + "; " + FileFormat.Kind.CONTAINER.advice);
    }
    if (contents.isArrayMember()) {
      return Optional.of(
          "a member of an md array, which includes RAID metadata; assemble the array, and import the array's device");
    }
    // Whole sectors of text may be a test pattern on a disk.
    if (disk.sizeBytes() % SECTOR_BYTES != 0 && TEXT.matcher(FileFormat.head(disk)).matches()) {
      return Optional.of("a text file; " + FileFormat.Kind.OTHER.advice);
    }
    return disk.sizeBytes() < SECTOR_BYTES
        ? Optional.of("shorter than one sector; download or copy it again")
        : Optional.empty();
  }

  boolean isRecognized() throws IOException {
    return contents.isRecognized();
  }

  /** Gives a volume the geometry of the disk, and reports where the two differ nevertheless. */
  VolumeCopy.Target fit(VolumeCopy.Target volume, ImportListener listener) {
    long size = volume.sizeBytes();
    if (size == 0) {
      size =
          Math.max(
              VolumeLayout.MIN_BYTES,
              Math.ceilDiv(disk.sizeBytes(), ChecksumArea.BLOCK_BYTES) * ChecksumArea.BLOCK_BYTES);
      if (size > disk.sizeBytes()) {
        listener.note(
            "the size is rounded up from %d to %d bytes, because the size of a volume is a multiple of 4 KiB and at least 64 KiB"
                .formatted(disk.sizeBytes(), size));
      }
    }
    if (hasGpt && size > disk.sizeBytes()) {
      listener.note(
          "the volume is larger than the image, so the backup GPT is not at its end; to move it there, attach the volume and run sfdisk --relocate gpt-bak-std DEVICE");
    }
    int shown = sectorBytes.orElse(volume.sectorBytes());
    if (volume.sectorBytes() == 0 && (shown == SECTOR_BYTES || shown == ChecksumArea.BLOCK_BYTES)) {
      return volume.withSectorSize(shown);
    }
    if (shown != volume.sectorBytes()) {
      listener.note(
          "%s has sectors of %d bytes, unlike the volume, so Linux may not find its partitions or file system"
              .formatted(name, shown));
    }
    return volume;
  }
}
