package io.mirrorctl.core.array;

import io.mirrorctl.core.format.Superblock;
import io.mirrorctl.core.readd.FailureRecording;
import java.io.IOException;
import java.util.List;
import java.util.Optional;
import java.util.Set;
import java.util.UUID;
import java.util.function.Function;

/**
 * The {@link ClusterPort} of a standalone node, which has no other nodes to consult or wait for.
 */
final class SingleNodeCoordinator implements ClusterPort {
  private final CurrentDiskRecord record;
  private final Function<UUID, Optional<FailureRecording>> failures;

  SingleNodeCoordinator(
      CurrentDiskRecord record, Function<UUID, Optional<FailureRecording>> failures) {
    this.record = record;
    this.failures = failures;
  }

  @Override
  public Optional<FailureRecording> failureRecording(UUID array) {
    return failures.apply(array);
  }

  @Override
  public void refuseStale(AvailableDisks disks) throws IOException {
    record.checkStart(disks);
  }

  @Override
  public void beforeActivation(List<Superblock> inSync) throws IOException {
    record.update(inSync);
  }

  @Override
  public int slot() {
    return 0;
  }

  @Override
  public boolean isShared() {
    return false;
  }

  @Override
  public Set<Integer> otherSlots() {
    return Set.of();
  }

  @Override
  public long deaths() {
    return 0;
  }

  @Override
  public void transact(SetChange change) throws IOException {
    var _ = change.incoming();
    if (change.isDone()) {
      return;
    }
    change.hold();
    try {
      var _ = change.commit();
    } finally {
      change.resume();
    }
  }

  @Override
  public void exclusively(Work work) throws IOException {
    work.run();
  }

  @Override
  public Permit beginRepair() {
    return beginResync(); // The range lock prevents a repair and a resync from overlapping.
  }

  @Override
  public Permit beginResync() {
    return new Permit() {
      @Override
      public void announce(List<Window> windows) {}

      @Override
      public long windowSectors() {
        return Long.MAX_VALUE;
      }

      @Override
      public boolean isWanted() {
        return false;
      }

      @Override
      public void close() {}
    };
  }
}
