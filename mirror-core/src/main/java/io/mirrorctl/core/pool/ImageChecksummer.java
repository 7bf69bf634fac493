package io.mirrorctl.core.pool;

import static io.mirrorctl.core.format.ChecksumArea.BLOCK_BYTES;

import io.mirrorctl.core.block.AlignedBuffers;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.FileDevice;
import io.mirrorctl.core.block.Holes;
import io.mirrorctl.core.block.MappedExtent;
import io.mirrorctl.core.checksum.BlockChecksums;
import io.mirrorctl.core.format.ChecksumKind;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.util.List;

/**
 * Computes from an image the checksums that its member did not have. A block with a valid checksum
 * keeps it even if its data differs, so that earlier corruption is found when the image is read. If
 * the volume is converting, the checksums that match their data are converted.
 *
 * <p>Threading: one thread at a time.
 */
final class ImageChecksummer {
  private static final int BLOCKS_PER_READ = 256;

  /** Limits the seeks that a client's request can find ahead of it in the disk's queue. */
  private static final int EXTENTS_PER_READ = 16;

  private final BlockDevice image;
  private final ChecksumKind kind;

  /** The end of the last hole that was found. */
  private long nextData;

  ImageChecksummer(BlockDevice image, ChecksumKind kind) {
    this.kind = kind;
    this.image = image;
  }

  /** Adds the missing checksums. The ranges of successive calls must ascend. */
  void complete(BlockChecksums checksums) throws IOException {
    for (long block = checksums.firstBlock(); block < checksums.endBlock(); ) {
      long end = block;
      long limit = Math.min(checksums.endBlock(), block + BLOCKS_PER_READ);
      while (end < limit
          && (kind == ChecksumKind.CONVERTING || checksums.get(end) == BlockChecksums.NONE)) {
        end++;
      }
      if (end > block) {
        compute(checksums, block, end);
      }
      block = Math.max(end, block + 1);
    }
  }

  /** Returns whether a range is a hole. It must not begin before that of an earlier call. */
  boolean isHole(long offset, long length) throws IOException {
    if (nextData <= offset) {
      nextData = Holes.nextData(image, offset);
    }
    return nextData >= offset + length;
  }

  private void compute(BlockChecksums into, long first, long end) throws IOException {
    long offset = first * BLOCK_BYTES;
    if (isHole(offset, (end - first) * BLOCK_BYTES)) {
      for (long block = first; block < end; block++) {
        if (into.get(block) == BlockChecksums.NONE) {
          into.set(block, ManifestLayout.ZERO_BLOCK);
        }
      }
      return;
    }
    ByteBuffer data = AlignedBuffers.shared().acquire((int) (end - first) * BLOCK_BYTES);
    try {
      read(offset, data);
      BlockChecksums computed = BlockChecksums.of(kind, offset, data);
      into.mismatches(offset, data).forEach(block -> computed.set(block, into.get(block)));
      for (long block = first; block < end; block++) {
        into.set(block, computed.get(block));
      }
    } finally {
      AlignedBuffers.shared().release(data);
    }
  }

  private void read(long offset, ByteBuffer data) throws IOException {
    for (int at = 0, length; at < data.limit(); at += length) {
      length = data.limit() - at;
      if (image instanceof FileDevice file) {
        List<MappedExtent> extents = file.map(offset + at, length, EXTENTS_PER_READ + 1);
        if (extents.size() > EXTENTS_PER_READ) {
          length = (int) (extents.getLast().offset() - offset - at) / BLOCK_BYTES * BLOCK_BYTES;
        }
      }
      image.read(offset + at, data.slice(at, length));
    }
  }
}
