package io.mirrorctl.core.array.internal.integrity;

import io.mirrorctl.core.array.internal.io.ReadDataVerifier;
import io.mirrorctl.core.array.internal.io.ReadMemberSelector;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.checksum.BlockChecksums;
import io.mirrorctl.core.format.BadBlockLog;
import io.mirrorctl.core.format.ChecksumKind;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.util.List;
import java.util.Optional;
import java.util.function.Supplier;

/**
 * A detector for reads that return corrupt data although the member stores the correct data. A
 * faulty cable or controller can corrupt data in transit. After a corrupt transfer, verification
 * reads the block again and finds nothing to repair. If the second read returns different data
 * although the block has not changed, the first read must have been corrupted in transit. A block
 * counts as unchanged if it was neither written nor repaired between the two reads.
 *
 * <p>Threading: any thread.
 *
 * @param checksums supplies the active checksums, or empty on a shared array, where another node
 *     may have written the block
 */
public record TransientCorruptionDetector(
    Supplier<Optional<ChecksumSubsystem>> checksums,
    ChecksumReadVerifier verifier,
    ChecksumVerifier.CorruptionReporter corruptionReporter)
    implements ReadDataVerifier {
  /** Records a completed write. The caller must still hold the write's range lock. */
  public void recordWrite(SectorRange range) {
    if (checksums.get().isPresent()) {
      corruptionReporter.changeCounters().recordChange(range);
    }
  }

  /**
   * Returns the current change count (stamp) of a range. {@link #verify} uses the stamp to detect
   * concurrent writes. The caller must obtain the stamp before the read starts.
   */
  @Override
  public long stamp(SectorRange range) {
    return checksums.get().isPresent() ? corruptionReporter.changeCounters().stampOf(range) : -1;
  }

  /**
   * Calls {@link ChecksumReadVerifier#verify}, and reports each block that was corrupted in
   * transit. The report names the member that served the read.
   */
  @Override
  public BadBlockLog verify(
      long offset,
      ByteBuffer data,
      boolean rangeHeld,
      List<ReadMemberSelector.Part> sources,
      long stamp)
      throws IOException {
    if (checksums.get().isEmpty()) {
      return verifier.verify(offset, data, rangeHeld);
    }
    if (verifier.passesQuickCheck(offset, data)) {
      return BadBlockLog.EMPTY;
    }
    BlockChecksums first = BlockChecksums.of(ChecksumKind.COMBINED, offset, data);
    BadBlockLog damaged = verifier.verify(offset, data, rangeHeld);
    if (stamp(SectorRange.coveringBytes(offset, data.remaining())) != stamp) {
      return damaged;
    }
    BlockChecksums verified = BlockChecksums.of(ChecksumKind.COMBINED, offset, data);
    for (ReadMemberSelector.Part part : sources) {
      ChecksumBlockSectorConverter.sectorsWhere(
              SectorRange.coveringBytes(part.offset(), part.length()),
              block -> first.contradicts(verified, block))
          .ranges()
          .forEach(run -> corruptionReporter.recordMisread(part.leg().member(), run));
    }
    return damaged;
  }
}
