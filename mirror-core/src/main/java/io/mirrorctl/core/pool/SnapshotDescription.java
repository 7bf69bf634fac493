package io.mirrorctl.core.pool;

import static com.google.common.base.Preconditions.checkArgument;

import io.mirrorctl.core.format.ChecksumArea;
import io.mirrorctl.core.format.Superblock;
import io.mirrorctl.core.format.VolumeLayout;
import java.time.Instant;
import java.time.format.DateTimeParseException;
import java.util.UUID;

/**
 * What a {@link Manifest} records about its snapshot, apart from the checksums.
 *
 * @param array the UUID of the volume's array
 * @param time the moment that the snapshot shows
 * @param sizeBytes the size of the volume and of the image
 * @param sectorBytes the sector size that the volume's clients saw
 */
public record SnapshotDescription(
    SnapshotId id, UUID array, Instant time, long sizeBytes, int sectorBytes) {
  public SnapshotDescription {
    checkArgument(
        isValidGeometry(sizeBytes, sectorBytes),
        "a volume cannot have %s bytes in sectors of %s bytes",
        sizeBytes,
        sectorBytes);
  }

  /**
   * Parses the text form of {@link #time}.
   *
   * @throws IllegalArgumentException if the text is not a time
   */
  public static Instant parseTime(String text) {
    try {
      return Instant.parse(text);
    } catch (DateTimeParseException e) {
      throw new IllegalArgumentException("\"%s\" is not a time".formatted(text), e);
    }
  }

  static boolean isValidGeometry(long sizeBytes, int sectorBytes) {
    return sizeBytes > 0
        && sizeBytes <= VolumeLayout.MAX_BYTES
        && sizeBytes % ChecksumArea.BLOCK_BYTES == 0
        && sectorBytes > 0
        && Superblock.isLogicalBlockSize(sectorBytes);
  }
}
