package io.mirrorctl.volume.lifecycle;

import io.mirrorctl.core.array.ArrayException;
import io.mirrorctl.core.array.MirrorArray;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.env.ByteSize;
import io.mirrorctl.core.pool.MemberFileSize;
import io.mirrorctl.core.pool.PoolFile;
import io.mirrorctl.volume.Volumes;
import io.mirrorctl.volume.snapshot.Snapshots;
import io.mirrorctl.volume.space.Placement;
import io.mirrorctl.volume.state.MemberView;
import io.mirrorctl.volume.state.PoolListings;
import io.mirrorctl.volume.state.VolumeContext;
import io.mirrorctl.volume.state.VolumeFile;
import io.mirrorctl.volume.state.VolumeRecord;
import io.mirrorctl.volume.state.VolumeRecords;
import io.mirrorctl.volume.state.VolumeSizes;
import io.mirrorctl.volume.state.WorkState;
import java.io.IOException;
import java.util.List;
import java.util.Optional;

/**
 * Enlarges volumes: it extends the files, records the size, and resizes the array. Each step is
 * idempotent, so an interrupted grow is repeated from its beginning.
 */
public final class VolumeGrower {
  private final VolumeContext context;
  private final Snapshots snapshots;

  public VolumeGrower(VolumeContext context, Snapshots snapshots) {
    this.context = context;
    this.snapshots = snapshots;
  }

  /** Implements {@link Volumes#grow}. */
  public long grow(VolumeRecord record, long requestedBytes, boolean dryRun) throws IOException {
    long size = VolumeSizes.checked(requestedBytes);
    if (dryRun) {
      var _ = check(record, size);
      return size;
    }
    while (true) {
      snapshots.awaitIdle(record.uuid());
      try (var ownership = context.records().own(record, VolumeRecords.COMMAND_TIMEOUT)) {
        if (!snapshots.isBeingTaken(record.uuid())) {
          growNow(ownership, size);
          return size;
        }
      }
    }
  }

  /** Repeats an interrupted grow, unless a snapshot of the volume is being taken. */
  public void grow(VolumeRecords.Ownership ownership, long size) throws IOException {
    if (snapshots.isBeingTaken(ownership.record().uuid())) {
      throw ArrayException.failed("the grow waits for a snapshot of the volume");
    }
    growNow(ownership, size);
  }

  private void growNow(VolumeRecords.Ownership ownership, long size) throws IOException {
    MirrorArray array = context.running(ownership.record()).array();
    // An earlier command may have recorded this grow already.
    boolean isPending =
        size > MemberView.of(array).sizeBytes() && size <= ownership.record().sizeBytes();
    WorkState state = isPending ? WorkState.CONTINUES : WorkState.ENDED;
    try {
      List<VolumeFile> files = check(ownership.record(), size);
      MemberFileSize fileSize = VolumeSizes.ofFile(size, array.status().slots());
      for (VolumeFile file : files) {
        ownership.check();
        context.pools().run(file.pool(), pool -> pool.extend(file.fileName(), fileSize));
      }
      state = WorkState.UNKNOWN;
      ownership.change(now -> now.withSize(size));
      state = WorkState.CONTINUES;
      if (!files.isEmpty()) {
        array.members().growZeroed(size / SectorRange.SECTOR_BYTES);
      }
    } catch (IOException e) {
      throw state.mark(e);
    }
  }

  /** Refuses a grow that cannot succeed, and otherwise returns the files to extend. */
  private List<VolumeFile> check(VolumeRecord record, long size) throws IOException {
    MirrorArray array = context.running(record).array();
    MemberView members = MemberView.of(array);
    if (size < members.sizeBytes()) {
      throw ArrayException.refused(
          "%s has a size of %s, and a volume cannot shrink; create a smaller volume and copy the data to it"
              .formatted(record.name(), ByteSize.format(members.sizeBytes())));
    }
    if (size == members.sizeBytes()) {
      return List.of();
    }
    array.members().checkGrowZeroed(size / SectorRange.SECTOR_BYTES);
    PoolListings pools = context.pools().refresh();
    var placement =
        new Placement(pools, context.records().current(), context.host().cluster().isPresent());
    long fileBytes = VolumeSizes.ofFile(size, members.status().slots()).bytes();
    List<VolumeFile> files =
        record.memberFiles().stream()
            .filter(file -> members.isInUse(file) || members.isSpare(file))
            .toList();
    for (VolumeFile file : files) {
      var _ = context.pools().usable(file.pool());
      long added = fileBytes - pools.listed(file).map(PoolFile::sizeBytes).orElse(0L);
      Optional<String> lack =
          pools.find(file.pool()).flatMap(pool -> placement.lackOfSpace(pool, added));
      if (lack.isPresent()) {
        throw ArrayException.failed(
                "%s cannot grow to %s, because %s; choose a smaller --size, or free space in that pool"
                    .formatted(record.name(), ByteSize.format(size), lack.get()))
            .exceeding(ArrayException.Limit.CAPACITY);
      }
    }
    return files;
  }
}
