package io.mirrorctl.core.array.internal.integrity;

import io.mirrorctl.core.array.internal.io.MisreadCheck;
import io.mirrorctl.core.array.internal.io.ReadMemberSelector;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.checksum.BlockChecksums;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.util.List;
import java.util.Optional;
import java.util.function.Supplier;

/**
 * Detects reads that return corrupt data although the member stores the correct data, as happens
 * with a faulty cable or controller. Verification reads again and finds nothing to repair. If it
 * changes the client's data, and nothing was written or repaired meanwhile, the first read was
 * wrong.
 *
 * <p>Threading: any thread.
 *
 * @param checksums supplies nothing on a shared array, where another node may have written the
 *     block
 */
public record MisreadDetector(
    Supplier<Optional<ActiveChecksums>> checksums,
    ChecksumRequests requests,
    ChecksumVerifier.CorruptionReporter wrongData)
    implements MisreadCheck {
  /** Notes a completed write whose range is still held. */
  public void written(SectorRange range) {
    if (checksums.get().isPresent()) {
      wrongData.stamps().changed(range);
    }
  }

  /** Returns the stamp for {@link #verify}. It must be taken before the read starts. */
  @Override
  public long stamp(SectorRange range) {
    return checksums.get().isPresent() ? wrongData.stamps().of(range) : -1;
  }

  /** Calls {@link ChecksumRequests#verify}, and attributes misread blocks to their sources. */
  @Override
  public void verify(
      long offset,
      ByteBuffer data,
      boolean rangeHeld,
      List<ReadMemberSelector.Part> sources,
      long stamp)
      throws IOException {
    if (checksums.get().isEmpty()) {
      requests.verify(offset, data, rangeHeld);
      return;
    }
    if (!requests.waitsFor(offset, data.remaining()) && requests.passes(offset, data)) {
      return;
    }
    BlockChecksums first = BlockChecksums.of(offset, data);
    requests.verify(offset, data, rangeHeld);
    if (stamp(SectorRange.coveringBytes(offset, data.remaining())) != stamp) {
      return;
    }
    BlockChecksums verified = BlockChecksums.of(offset, data);
    for (ReadMemberSelector.Part part : sources) {
      ChecksumBlocks.where(
              SectorRange.coveringBytes(part.offset(), part.length()),
              block -> first.contradicts(verified, block))
          .ranges()
          .forEach(run -> wrongData.misread(part.leg().member(), run));
    }
  }
}
