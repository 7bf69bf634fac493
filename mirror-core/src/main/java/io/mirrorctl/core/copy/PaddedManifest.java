package io.mirrorctl.core.copy;

import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.checksum.BlockChecksums;
import java.io.IOException;
import java.util.Optional;

/**
 * The checksums of a snapshot, cut or extended with zeroes to another size, for a caller that moves
 * only forwards. Without a snapshot, all are those of zeroes.
 */
final class PaddedManifest {
  private final Optional<SnapshotReader> snapshot;
  private final long storedBytes;
  private final long size;
  private long nextData = -1;

  PaddedManifest(Optional<SnapshotReader> snapshot, long size) {
    this.snapshot = snapshot;
    this.storedBytes =
        Math.min(size, snapshot.map(one -> one.description().sizeBytes()).orElse(0L));
    this.size = size;
  }

  /** Returns the next position whose checksum is not that of zeroes, or else the size. */
  long nextData(long offset) throws IOException {
    if (nextData < offset) {
      long found =
          offset < storedBytes
              ? snapshot.orElseThrow().query(manifest -> manifest.nextNonZero(offset))
              : size;
      nextData = found < storedBytes ? found : size;
    }
    return nextData;
  }

  /** Returns checksums that the caller may change. */
  BlockChecksums checksums(long offset, int length) throws IOException {
    int stored = Math.clamp(storedBytes - offset, 0, length);
    if (stored == length) {
      return snapshot.orElseThrow().checksums(offset, length);
    }
    BlockChecksums all = BlockChecksums.ofZeroes(SectorRange.coveringBytes(offset, length));
    if (stored > 0) {
      BlockChecksums part = snapshot.orElseThrow().checksums(offset, stored);
      for (long block = part.firstBlock(); block < part.endBlock(); block++) {
        all.set(block, part.get(block));
      }
    }
    return all;
  }
}
