package io.mirrorctl.node.simulation;

import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.pool.BuildCheckpoint;
import io.mirrorctl.core.pool.ImageBuilds.Base;
import io.mirrorctl.core.pool.ImageFileName;
import io.mirrorctl.core.pool.Manifest;
import io.mirrorctl.core.pool.PoolException;
import io.mirrorctl.core.pool.PoolException.Reason;
import io.mirrorctl.core.pool.SnapshotId;
import java.io.IOException;
import java.util.Comparator;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.function.Consumer;

/** The partial images of one {@link SimulatedPool}, which outlast the restarts of its server. */
final class SimulatedBuilds {
  private final SimulatedPool pool;
  private final Map<ImageFileName, SimulatedPoolFile> files = new LinkedHashMap<>();
  private final Map<SnapshotId, Map.Entry<SnapshotId, SimulatedImages.Files>> bases =
      new LinkedHashMap<>();
  private Consumer<SimulatedPoolFile> imageListener = _ -> {};

  SimulatedBuilds(SimulatedPool pool) {
    this.pool = pool;
  }

  Map<ImageFileName, SimulatedPoolFile> files() {
    return files;
  }

  /** Sets the listener that receives each new partial image. */
  void setImageListener(Consumer<SimulatedPoolFile> listener) {
    imageListener = listener;
  }

  SimulatedPoolFile file(ImageFileName name) throws PoolException {
    return Optional.ofNullable(files.get(name))
        .orElseThrow(() -> pool.failure(Reason.NO_SUCH_FILE));
  }

  private boolean isIntact(SnapshotId id) {
    return Optional.ofNullable(pool.disk().images().get(id))
        .filter(finished -> !finished.damaged().get())
        .isPresent();
  }

  private boolean hasDamagedBase(SnapshotId id) {
    return Optional.ofNullable(bases.get(id))
        .filter(base -> pool.disk().images().containsKey(base.getKey()))
        .filter(base -> base.getValue().damaged().get())
        .isPresent();
  }

  void prepare(SnapshotId id, long sizeBytes, Base base, long growthBytes, Env env)
      throws PoolException {
    if (isIntact(id)) {
      throw pool.failure(Reason.EXISTS);
    }
    checkClosed(id);
    if (hasDamagedBase(id)) {
      discard(id);
    }
    if (files.containsKey(ImageFileName.partialImage(id))) {
      pool.images().ledger().admitBuild(pool.storage(), 0, growthBytes, env);
      return;
    }
    Optional<SimulatedPoolFile> source =
        switch (base) {
          case Base.None _ -> Optional.of(new SimulatedPoolFile());
          case Base.Image other ->
              Optional.ofNullable(pool.disk().images().get(other.id()))
                  .map(SimulatedImages.Files::image);
          case Base.Member member -> Optional.ofNullable(pool.disk().files().get(member.file()));
        };
    SimulatedPoolFile origin = source.orElseThrow(() -> pool.failure(Reason.NO_SUCH_FILE));
    long shared = base instanceof Base.Member ? Math.min(sizeBytes, origin.allocated()) : 0;
    pool.images().ledger().admitBuild(pool.storage(), shared, growthBytes, env);
    SimulatedPoolFile image = create(ImageFileName.partialImage(id), sizeBytes);
    image.cloneFrom(
        origin, base instanceof Base.Member member ? member.dataOffset() : 0, 0, sizeBytes);
    Optional<SnapshotId> trusted =
        base instanceof Base.Image(SnapshotId other) && isIntact(other)
            ? Optional.of(other)
            : Optional.empty();
    trusted.ifPresent(other -> bases.put(id, Map.entry(other, pool.disk().images().get(other))));
    try {
      new BuildCheckpoint(env.randomUuid(), trusted, 0, 0, Optional.empty())
          .write(create(ImageFileName.partialManifest(id), Manifest.fileBytes(sizeBytes)).local());
    } catch (IOException e) {
      throw new AssertionError(e);
    }
    imageListener.accept(image);
  }

  private SimulatedPoolFile create(ImageFileName name, long bytes) {
    var file = new SimulatedPoolFile();
    file.setPartial();
    file.extend(bytes);
    files.put(name, file);
    return file;
  }

  void finish(SnapshotId id) throws PoolException {
    if (isIntact(id)) {
      discard(id);
      return;
    }
    var built =
        new SimulatedImages.Files(
            file(ImageFileName.partialImage(id)), file(ImageFileName.partialManifest(id)));
    Map<SnapshotId, SimulatedImages.Files> images = pool.disk().images();
    if (images.containsKey(id) && images.get(id).isOpen()) {
      throw pool.failure(Reason.IN_USE);
    }
    if (timeOf(built) < 0) {
      throw pool.failure(Reason.INVALID);
    }
    discard(id);
    images.put(id, built);
    pool.images().ledger().onReplaced(id);
    // The order of the images is that of their ages.
    for (var entry :
        List.copyOf(new LinkedHashMap<>(images).entrySet()).stream()
            .sorted(Comparator.comparingLong(one -> timeOf(one.getValue())))
            .toList()) {
      images.remove(entry.getKey());
      images.put(entry.getKey(), entry.getValue());
    }
  }

  private static long timeOf(SimulatedImages.Files image) {
    try {
      return Manifest.read(image.manifest().local()).description().time().toEpochMilli();
    } catch (IOException _) {
      return -1;
    }
  }

  void discard(SnapshotId id) throws PoolException {
    checkClosed(id);
    bases.remove(id);
    files.keySet().removeIf(name -> name.snapshot().equals(id));
  }

  private void checkClosed(SnapshotId id) throws PoolException {
    for (var file : files.entrySet()) {
      if (file.getKey().snapshot().equals(id) && file.getValue().isOpen(true)) {
        throw pool.failure(Reason.IN_USE);
      }
    }
  }
}
