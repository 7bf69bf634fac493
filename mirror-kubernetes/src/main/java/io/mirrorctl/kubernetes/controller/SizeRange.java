package io.mirrorctl.kubernetes.controller;

import static io.mirrorctl.kubernetes.csi.CsiCalls.refusal;

import io.grpc.Status;
import io.mirrorctl.core.env.ByteSize;
import io.mirrorctl.core.format.ChecksumArea;
import io.mirrorctl.core.format.VolumeLayout;
import io.mirrorctl.kubernetes.csi.VolumeAccess;
import io.mirrorctl.kubernetes.proto.CapacityRange;
import java.util.List;

/**
 * The sizes that satisfy a request. Both bounds are inclusive, and are sizes that a volume can
 * have.
 */
record SizeRange(long minBytes, long maxBytes) {
  /** The size of an empty volume whose request requires none. */
  private static final long DEFAULT_BYTES = 1L << 30;

  /** The smallest size that mkfs.xfs accepts. */
  private static final long MIN_XFS_BYTES = 300L << 20;

  /** A size at which ext4 has both a journal and room for files. */
  private static final long MIN_EXT4_BYTES = 16L << 20;

  /**
   * Returns the sizes in a range that suit all given uses.
   *
   * @throws io.grpc.StatusRuntimeException {@code INVALID_ARGUMENT} if the range is invalid, and
   *     {@code OUT_OF_RANGE} if it contains no such size
   */
  static SizeRange of(CapacityRange range, List<VolumeAccess> uses) {
    long required = range.getRequiredBytes();
    long limit = range.getLimitBytes() == 0 ? Long.MAX_VALUE : range.getLimitBytes();
    if (required < 0 || limit < required) {
      throw refusal(
          Status.INVALID_ARGUMENT,
          "the capacity range from %d to %d bytes is invalid; specify no negative size, and no limit below the required size",
          required,
          range.getLimitBytes());
    }
    if (required > VolumeLayout.MAX_BYTES) {
      throw refusal(
          Status.OUT_OF_RANGE,
          "a volume cannot have %d bytes; request at most %s",
          required,
          ByteSize.format(VolumeLayout.MAX_BYTES));
    }
    long block = ChecksumArea.BLOCK_BYTES;
    long min =
        uses.stream()
            .mapToLong(SizeRange::smallestFor)
            .reduce(
                Math.max(VolumeLayout.MIN_BYTES, Math.ceilDiv(required, block) * block), Math::max);
    if (limit < min) {
      throw refusal(
          Status.OUT_OF_RANGE,
          "the volume needs %d bytes, which exceeds the limit of %d; raise or omit the limit",
          min,
          limit);
    }
    return new SizeRange(min, Math.min(VolumeLayout.MAX_BYTES, limit / block * block));
  }

  private static long smallestFor(VolumeAccess use) {
    return use.fileSystem()
        .map(type -> type.equals("xfs") ? MIN_XFS_BYTES : MIN_EXT4_BYTES)
        .orElse(0L);
  }

  long defaultBytes() {
    return Math.clamp(DEFAULT_BYTES, minBytes, maxBytes);
  }

  boolean contains(long bytes) {
    return bytes >= minBytes && bytes <= maxBytes;
  }
}
