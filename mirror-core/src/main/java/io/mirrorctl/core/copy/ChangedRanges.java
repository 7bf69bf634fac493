package io.mirrorctl.core.copy;

import static io.mirrorctl.core.format.ChecksumArea.BLOCK_BYTES;

import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.pool.ImageChanges;
import io.mirrorctl.core.pool.Manifest;
import io.mirrorctl.core.pool.SnapshotId;
import java.io.IOException;
import java.lang.System.Logger.Level;
import java.util.ArrayList;
import java.util.List;

/**
 * Finds the ranges in which two snapshots may differ: those that any common pool reports, and those
 * whose checksums differ. Neither source suffices, because different data can have the same
 * checksum, and a member that dropped a write still shares the old block.
 */
final class ChangedRanges implements RangeFinder {
  private static final System.Logger LOG = System.getLogger(ChangedRanges.class.getName());

  private final RangeFinder changes;
  private final RangeFinder allData;
  private boolean hasFailed;

  private ChangedRanges(RangeFinder changes, RangeFinder allData) {
    this.changes = changes;
    this.allData = allData;
  }

  /**
   * Returns the finder for two snapshots.
   *
   * @param allData takes over wherever the changes cannot be determined
   */
  static RangeFinder between(SnapshotReader base, SnapshotReader target, RangeFinder allData) {
    List<RangeFinder> sources = new ArrayList<>();
    for (SnapshotCopy copy : target.readableCopies()) {
      if (base.readableCopies().stream().anyMatch(copy::isInPoolOf)) {
        sources.add(new PoolChanges(copy, base.description().id(), target.env()));
      }
    }
    // With CRC-32C, a copy in another pool can be the only evidence of a dropped write.
    boolean lacksEvidence =
        !target.isCombined()
            && sources.size()
                < Math.max(base.readableCopies().size(), target.readableCopies().size());
    if (sources.isEmpty() || lacksEvidence || base.isCombined() != target.isCombined()) {
      return allData;
    }
    sources.add(offset -> nextDifferentChecksum(base, target, offset));
    return new ChangedRanges(RangeFinder.union(sources), allData);
  }

  @Override
  public Run next(long offset) throws IOException {
    if (!hasFailed) {
      try {
        return changes.next(offset);
      } catch (IOException e) {
        if (Thread.currentThread().isInterrupted()) {
          throw e;
        }
        LOG.log(
            Level.INFO,
            "reading all data of two snapshots, because their changes are unknown: {0}",
            e.getMessage());
        hasFailed = true;
      }
    }
    return allData.next(offset);
  }

  private static Run nextDifferentChecksum(SnapshotReader base, SnapshotReader target, long offset)
      throws IOException {
    IOException failure = null;
    for (Manifest one : base.manifests()) {
      for (Manifest other : target.manifests()) {
        try {
          long start = one.nextDifference(other, offset);
          return new Run(start, start + BLOCK_BYTES);
        } catch (IOException e) {
          // Either manifest can be at fault. The read that needs the page reports which.
          failure = e;
        }
      }
    }
    throw new IOException("their manifests cannot be compared", failure);
  }

  /** The changes that one pool reports, with one page of them in memory. */
  private static final class PoolChanges implements RangeFinder {
    private final SnapshotCopy copy;
    private final SnapshotId base;
    private final Env env;
    private ImageChanges page = new ImageChanges(List.of(), 0);
    private int index;

    PoolChanges(SnapshotCopy copy, SnapshotId base, Env env) {
      this.copy = copy;
      this.base = base;
      this.env = env;
    }

    @Override
    public Run next(long offset) throws IOException {
      if (page.end() <= offset) {
        page = copy.changesSince(base, offset, env);
        index = 0;
        if (page.end() <= offset) {
          throw new IOException("a pool has returned an empty page of changes");
        }
      }
      for (; index < page.ranges().size(); index++) {
        SectorRange range = page.ranges().get(index);
        var run = new Run(range.startBytes(), range.startBytes() + range.lengthBytes());
        if (run.end() > offset) {
          return run.from(offset);
        }
      }
      return Run.noneBefore(page.end());
    }
  }
}
