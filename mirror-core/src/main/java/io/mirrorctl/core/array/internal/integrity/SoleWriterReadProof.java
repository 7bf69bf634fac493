package io.mirrorctl.core.array.internal.integrity;

import io.mirrorctl.core.array.internal.io.IdenticalCopyProof;
import io.mirrorctl.core.block.SectorRange;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.util.Optional;

/** The proof of identical copies that {@link SoleWriterChecksums} provides. */
record SoleWriterReadProof(ArrayChecksumManager checksums) implements IdenticalCopyProof {
  @Override
  public boolean isAvailable() {
    return checksums.subsystem().filter(active -> active.soleWriter().isInPeriod()).isPresent();
  }

  @Override
  public boolean needsPreparation(SectorRange blocks) {
    return covering(blocks)
        .filter(active -> active.clusteredVerifier().needsPages(blocks))
        .isPresent();
  }

  @Override
  public void prepare(SectorRange blocks) throws IOException {
    Optional<ChecksumSubsystem> active = covering(blocks);
    if (active.isPresent()) {
      var _ = active.get().clusteredVerifier().expected(blocks);
    }
  }

  @Override
  public boolean covers(SectorRange blocks) {
    return covering(blocks)
        .flatMap(active -> active.soleWriter().provenChecksums(blocks))
        .isPresent();
  }

  @Override
  public boolean proves(long offset, ByteBuffer data) {
    SectorRange blocks = SectorRange.coveringBytes(offset, data.remaining());
    return covering(blocks)
        .flatMap(active -> active.soleWriter().provenChecksums(blocks))
        .filter(values -> !values.contradicts(offset, data))
        .isPresent();
  }

  /** Returns the checksums, unless the range includes a partial block at the end of the array. */
  private Optional<ChecksumSubsystem> covering(SectorRange blocks) {
    return checksums
        .subsystem()
        .filter(active -> blocks.startBytes() + blocks.lengthBytes() <= active.area().arrayBytes());
  }
}
