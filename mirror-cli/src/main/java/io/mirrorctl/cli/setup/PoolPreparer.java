package io.mirrorctl.cli.setup;

import io.mirrorctl.cli.host.HostSystem;
import io.mirrorctl.cli.setup.HostConfigInstaller.Step;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.pool.PoolMarker;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.Optional;
import java.util.OptionalDouble;
import java.util.function.Consumer;

/**
 * The steps of {@code setup} that write to pools. A marker is created only for a pool that the
 * operator has just named, so an unmounted pool never turns into an empty one.
 */
record PoolPreparer(HostSystem host, boolean dryRun, Consumer<Step> steps) {
  /** Formats the disk or marks the directory of a new pool, unless it already holds a pool. */
  void create(HostPools.Entry pool, HostSetupSettings settings) throws IOException {
    var marker =
        new PoolMarker(
            pool.uuid(), owner(settings), settings.pools().overcommit().orElse(1.0), false);
    if (pool.disk().isPresent()) {
      var disk = new PoolDisk(host, Path.of(pool.disk().get().path()));
      if (disk.findPool().isEmpty()) {
        steps.accept(new Step("format", disk.device().toString()));
        if (!dryRun) {
          disk.format(marker);
        }
      }
    } else if (PoolMarker.read(Path.of(pool.directory())).isEmpty()) {
      steps.accept(new Step("mark", pool.directory()));
      if (!dryRun) {
        Path directory = Path.of(pool.directory());
        marker.write(directory);
        Files.setOwner(directory, Files.getOwner(directory.resolve(PoolMarker.FILE_NAME)));
      }
    }
  }

  /** Updates the owner and the overcommit factor of a pool, if it is available. */
  void adopt(HostPools.Entry pool, HostSetupSettings settings) throws IOException {
    Optional<PoolMarker> found = markerOf(pool);
    if (found.isEmpty()) {
      if (!dryRun && (host.runsSystemd() || pool.disk().isEmpty())) {
        steps.accept(new Step(Step.MISSING, pool.directory()));
      }
      return;
    }
    double overcommit = settings.pools().overcommit().orElse(found.get().overcommit());
    if (!found.get().equals(new PoolMarker(pool.uuid(), owner(settings), overcommit, false))) {
      steps.accept(new Step("mark", pool.directory()));
    }
    if (!dryRun) {
      var _ =
          PoolMarker.adopt(
              Path.of(pool.directory()),
              owner(settings),
              OptionalDouble.of(overcommit),
              Env.system());
    }
  }

  /** Marks a removed pool as retired, if it is available. Its files are kept. */
  void retire(HostPools.Entry pool) {
    if (markerOf(pool).isPresent()) {
      steps.accept(new Step("retire", pool.directory()));
      try {
        if (!dryRun) {
          PoolMarker.retire(Path.of(pool.directory()));
        }
      } catch (IOException _) {
        // The operator must be able to remove a pool that is full or broken.
      }
    }
  }

  /** Returns whether the disk that a pool is mounted from is connected. */
  static boolean hasDisk(HostPools.Entry pool) {
    return pool.mountSource().map(Path::of).filter(Files::exists).isPresent();
  }

  private static Optional<PoolMarker> markerOf(HostPools.Entry pool) {
    try {
      return PoolMarker.read(Path.of(pool.directory()))
          .filter(marker -> marker.uuid().equals(pool.uuid()));
    } catch (IOException _) {
      return Optional.empty(); // The status of the node reports the error.
    }
  }

  private static Optional<String> owner(HostSetupSettings settings) {
    return settings.cluster().map(ClusterDefinition::name);
  }
}
