package io.mirrorctl.volume.state;

import io.mirrorctl.core.array.ArrayException;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.env.ByteSize;
import io.mirrorctl.core.format.ChecksumArea;
import io.mirrorctl.core.format.VolumeLayout;
import io.mirrorctl.core.pool.MemberFileSize;
import java.util.List;

/** Conversions between the size of a volume and the size of its files. */
public final class VolumeSizes {

  private VolumeSizes() {}

  /** Rounds a requested size up to whole blocks, and refuses a size that no volume can have. */
  public static long checked(long bytes) throws ArrayException {
    if (bytes < VolumeLayout.MIN_BYTES || bytes > VolumeLayout.MAX_BYTES) {
      throw ArrayException.failed(
              "a volume cannot have a size of %s; choose a --size from %s to %s"
                  .formatted(
                      ByteSize.format(bytes),
                      ByteSize.format(VolumeLayout.MIN_BYTES),
                      ByteSize.format(VolumeLayout.MAX_BYTES)))
          .offering(ArrayException.Option.SIZE);
    }
    return Math.ceilDiv(bytes, ChecksumArea.BLOCK_BYTES) * ChecksumArea.BLOCK_BYTES;
  }

  /** Returns the size of each file of a volume. */
  public static MemberFileSize ofFile(long volumeBytes, int slots) throws ArrayException {
    var layout = new VolumeLayout(checked(volumeBytes), Math.max(1, slots));
    List<SectorRange> allocated = layout.preallocatedRanges();
    return new MemberFileSize(
        layout.fileBytes(), allocated.getFirst().lengthBytes(), allocated.getLast().lengthBytes());
  }
}
