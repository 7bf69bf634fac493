package io.mirrorctl.node.daemon.pools;

import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.DeviceAccess;
import io.mirrorctl.core.pool.ImageBuilds;
import io.mirrorctl.core.pool.ImageChanges;
import io.mirrorctl.core.pool.ImageProgress;
import io.mirrorctl.core.pool.MemberFileName;
import io.mirrorctl.core.pool.MemberFileSize;
import io.mirrorctl.core.pool.Pool;
import io.mirrorctl.core.pool.PoolException;
import io.mirrorctl.core.pool.PoolImages;
import io.mirrorctl.core.pool.PoolStatus;
import io.mirrorctl.core.pool.SnapshotId;
import java.io.IOException;
import java.time.Instant;
import java.util.Map;
import java.util.Optional;
import java.util.UUID;
import java.util.function.BooleanSupplier;
import java.util.function.Supplier;

/**
 * A pool that refuses all changes while another pool shows its UUID. Records identify a file by the
 * UUID of its pool, so a change could otherwise reach the wrong copy.
 *
 * @param twin queries the other pools with this UUID, and names one that is available
 */
record UniquePool(Pool pool, PoolProbe probe, String label, Supplier<Optional<String>> twin)
    implements Pool {
  private Pool unique() throws PoolException {
    Optional<String> other = twin.get();
    if (other.isPresent()) {
      throw new PoolException(
          PoolException.Reason.DUPLICATE,
          ("pools %s and %s have the same UUID, because one is a copy of the other; remove the copy"
                  + " with mirrorctl setup --remove-pool NAME")
              .formatted(label, other.get()));
    }
    return pool;
  }

  @Override
  public UUID uuid() {
    return pool.uuid();
  }

  @Override
  public String location(MemberFileName file) {
    return pool.location(file);
  }

  @Override
  public PoolStatus status() throws PoolException {
    return probe.status(pool);
  }

  @Override
  public void create(MemberFileName file, MemberFileSize size) throws PoolException {
    unique().create(file, size);
  }

  @Override
  public void extend(MemberFileName file, MemberFileSize size) throws PoolException {
    unique().extend(file, size);
  }

  @Override
  public void rename(MemberFileName from, MemberFileName to) throws PoolException {
    unique().rename(from, to);
  }

  @Override
  public void remove(MemberFileName file) throws PoolException {
    unique().remove(file);
  }

  @Override
  public boolean removeIf(MemberFileName file, BooleanSupplier isNeedless) throws PoolException {
    return unique().removeIf(file, isNeedless);
  }

  @Override
  public BlockDevice open(MemberFileName file, DeviceAccess access) throws IOException {
    return pool.open(file, access);
  }

  @Override
  public void preload(MemberFileName file) throws IOException {
    pool.preload(file);
  }

  @Override
  public void fence(Map<Integer, Long> departed) throws PoolException {
    pool.fence(departed);
  }

  @Override
  public PoolImages images() {
    return new PoolImages() {
      @Override
      public void prepare(SnapshotId id, MemberFileName member, long sizeBytes, int sectorBytes)
          throws PoolException {
        unique().images().prepare(id, member, sizeBytes, sectorBytes);
      }

      @Override
      public void activate(SnapshotId id, Instant time) throws PoolException {
        pool.images().activate(id, time);
      }

      @Override
      public ImageProgress progress(SnapshotId id) throws PoolException {
        return pool.images().progress(id);
      }

      @Override
      public void finish(SnapshotId id) throws PoolException {
        unique().images().finish(id);
      }

      @Override
      public void abandon(SnapshotId id) throws PoolException {
        pool.images().abandon(id); // Temporary files are worthless in both pools.
      }

      @Override
      public void remove(SnapshotId id) throws PoolException {
        unique().images().remove(id);
      }

      @Override
      public boolean isInUse(SnapshotId id) throws PoolException {
        return pool.images().isInUse(id);
      }

      @Override
      public BlockDevice openImage(SnapshotId id) throws IOException {
        return pool.images().openImage(id);
      }

      @Override
      public BlockDevice openManifest(SnapshotId id) throws IOException {
        return pool.images().openManifest(id);
      }

      @Override
      public ImageChanges changes(SnapshotId a, SnapshotId b, long offset) throws PoolException {
        return pool.images().changes(a, b, offset);
      }

      @Override
      public void setDamaged(SnapshotId id, boolean damaged) throws PoolException {
        unique().images().setDamaged(id, damaged);
      }

      @Override
      public long cloneInto(SnapshotId id, MemberFileName member, long dataOffset, long from)
          throws PoolException {
        return unique().images().cloneInto(id, member, dataOffset, from);
      }

      @Override
      public ImageBuilds builds() throws PoolException {
        return unique().images().builds();
      }
    };
  }
}
