package io.mirrorctl.core.array.internal.peer;

import io.mirrorctl.core.array.ClusterPort;
import io.mirrorctl.core.array.SoleWriterControl;
import io.mirrorctl.core.array.internal.integrity.ArrayChecksumManager;
import io.mirrorctl.core.array.internal.integrity.ChecksumSubsystem;
import io.mirrorctl.core.array.internal.integrity.SoleWriterChecksums;
import io.mirrorctl.core.array.internal.io.SuspendedWriteRanges;
import io.mirrorctl.core.array.internal.membership.MemberSetManager;
import java.io.IOException;
import java.util.Optional;

/** The implementation of {@link SoleWriterControl}. */
record SoleWriterRequestHandler(
    MemberSetManager members, ArrayChecksumManager checksums, SuspendedWriteRanges suspended)
    implements SoleWriterControl {
  private Optional<SoleWriterChecksums> state() {
    return checksums.subsystem().map(ChecksumSubsystem::soleWriter);
  }

  @Override
  public boolean isSupported() {
    return checksums.isEnabled();
  }

  @Override
  public void beginPeriod() {
    state().ifPresent(SoleWriterChecksums::beginPeriod);
  }

  @Override
  public void readOtherSlots() throws IOException {
    Optional<SoleWriterChecksums> state = state();
    if (state.isPresent()) {
      state.get().findPeerPages();
    }
  }

  @Override
  public void endPeriod() {
    state().ifPresent(SoleWriterChecksums::endPeriod);
  }

  @Override
  public boolean isInPeriod() {
    return state().filter(SoleWriterChecksums::isInPeriod).isPresent();
  }

  @Override
  public boolean hasNotes() {
    return state().filter(SoleWriterChecksums::hasNotes).isPresent();
  }

  @Override
  public boolean tryYield(ClusterPort.Work reclaim) {
    return suspended.tryYield(reclaim::run);
  }

  @Override
  public boolean hasWritesInDoubt() {
    return members.current().writable().stream()
        .map(leg -> leg.member().device())
        .anyMatch(disk -> disk.isAbandoned() || disk.hasWritesInDoubt());
  }

  @Override
  public void endYield() {
    suspended.endYield();
  }
}
