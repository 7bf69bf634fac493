package io.mirrorctl.nbd.client;

import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.DeviceAccess;
import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.pool.ImageBuilds;
import io.mirrorctl.core.pool.ImageChanges;
import io.mirrorctl.core.pool.ImageFileName;
import io.mirrorctl.core.pool.ImageProgress;
import io.mirrorctl.core.pool.MemberFileName;
import io.mirrorctl.core.pool.PoolException;
import io.mirrorctl.core.pool.PoolImages;
import io.mirrorctl.core.pool.SnapshotId;
import io.mirrorctl.nbd.PoolReply;
import io.mirrorctl.nbd.PoolRequest;
import java.io.IOException;
import java.time.Instant;
import java.util.OptionalLong;
import java.util.function.BooleanSupplier;

/** The images of a {@link RemotePool}, whose server exports each finished file under its name. */
record RemoteImages(RemotePool pool) implements PoolImages, ImageBuilds {
  @Override
  public void prepare(SnapshotId id, MemberFileName member, long sizeBytes, int sectorBytes)
      throws PoolException {
    var _ = pool.call(new PoolRequest.PrepareImage(id, member, sizeBytes, sectorBytes));
  }

  @Override
  public void activate(SnapshotId id, Instant time) throws PoolException {
    var _ = pool.call(new PoolRequest.ActivateImage(id, time));
  }

  @Override
  public ImageProgress progress(SnapshotId id) throws PoolException {
    return pool.require(pool.call(new PoolRequest.QueryProgress(id)), PoolReply.Progress.class)
        .progress();
  }

  @Override
  public void finish(SnapshotId id) throws PoolException {
    var _ = pool.call(new PoolRequest.FinishImage(id));
  }

  @Override
  public void abandon(SnapshotId id) throws PoolException {
    var _ = pool.call(new PoolRequest.AbandonImage(id));
  }

  @Override
  public void remove(SnapshotId id) throws PoolException {
    var _ = pool.call(new PoolRequest.RemoveImage(id));
  }

  @Override
  public boolean isInUse(SnapshotId id) throws PoolException {
    return pool.require(pool.call(new PoolRequest.QueryUse(id)), PoolReply.Use.class).isInUse();
  }

  @Override
  public BlockDevice openImage(SnapshotId id) throws IOException {
    return open(id, id.imageFileName());
  }

  @Override
  public BlockDevice openManifest(SnapshotId id) throws IOException {
    return open(id, id.manifestFileName());
  }

  private BlockDevice open(SnapshotId id, String file) throws IOException {
    try {
      return pool.connect(file, new DeviceAccess.ReadOnly());
    } catch (IOException e) {
      // The refusal of an export does not say whether the file or the whole pool is missing.
      if (DeviceException.kindOf(e) != IoFailure.TIMEOUT && pool.status().image(id).isEmpty()) {
        throw pool.noSuchFile(file);
      }
      throw e;
    }
  }

  @Override
  public ImageChanges changes(SnapshotId a, SnapshotId b, long offset) throws PoolException {
    return pool.require(
            pool.call(new PoolRequest.QueryChanges(a, b, offset)), PoolReply.Changes.class)
        .changes();
  }

  @Override
  public void setDamaged(SnapshotId id, boolean damaged) throws PoolException {
    var _ = pool.call(new PoolRequest.MarkImage(id, damaged));
  }

  @Override
  public long cloneInto(SnapshotId id, MemberFileName member, long dataOffset, long from)
      throws PoolException {
    var request = new PoolRequest.CloneImage(id, member, dataOffset, from);
    return pool.require(pool.call(request), PoolReply.Cloned.class).position();
  }

  @Override
  public ImageBuilds builds() {
    return this;
  }

  @Override
  public boolean prepareBuild(SnapshotId id, long sizeBytes, Base base, long growthBytes)
      throws PoolException {
    var request = new PoolRequest.PrepareBuild(id, sizeBytes, base, growthBytes);
    return pool.require(pool.promise(request), PoolReply.Prepared.class).isReady();
  }

  @Override
  public BlockDevice openPartialImage(SnapshotId id) throws IOException {
    return pool.connect(ImageFileName.partialImage(id).toString(), new DeviceAccess.Exclusive());
  }

  @Override
  public BlockDevice openPartialManifest(SnapshotId id) throws IOException {
    return pool.connect(ImageFileName.partialManifest(id).toString(), new DeviceAccess.Exclusive());
  }

  @Override
  public void finishBuild(SnapshotId id) throws PoolException {
    var _ = pool.call(new PoolRequest.FinishBuild(id));
  }

  @Override
  public void discardBuild(SnapshotId id) throws PoolException {
    var _ = pool.call(new PoolRequest.DiscardBuild(id));
  }

  @Override
  public boolean removeCopyIf(SnapshotId id, BooleanSupplier isNeedless) throws PoolException {
    long ticket = pool.removalTicket();
    if (!isNeedless.getAsBoolean()) {
      return false;
    }
    var _ = pool.call(new PoolRequest.RemoveImage(id, OptionalLong.of(ticket)));
    return true;
  }
}
