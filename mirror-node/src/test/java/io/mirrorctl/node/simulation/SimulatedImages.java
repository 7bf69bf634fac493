package io.mirrorctl.node.simulation;

import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.env.Await;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.pool.ImageProgress;
import io.mirrorctl.core.pool.ImageSlot;
import io.mirrorctl.core.pool.ImageStorage;
import io.mirrorctl.core.pool.Manifest;
import io.mirrorctl.core.pool.PoolException;
import io.mirrorctl.core.pool.PoolImage;
import io.mirrorctl.core.pool.PreservingDevice;
import io.mirrorctl.core.pool.SnapshotId;
import io.mirrorctl.core.pool.SpaceLedger;
import java.io.IOException;
import java.io.InterruptedIOException;
import java.time.Duration;
import java.time.Instant;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.concurrent.atomic.AtomicBoolean;
import org.jspecify.annotations.Nullable;

/**
 * The snapshots of one {@link SimulatedPool}. The code that preserves the data and writes the
 * manifests is that of the product. It runs in a process of its own, so that a node that is killed
 * holds none of its locks.
 */
final class SimulatedImages {
  /** The files of a snapshot. */
  record Files(SimulatedPoolFile image, SimulatedPoolFile manifest, AtomicBoolean damaged) {
    Files(SimulatedPoolFile image, SimulatedPoolFile manifest) {
      this(image, manifest, new AtomicBoolean());
    }

    boolean isOpen() {
      return image.isOpen(false) || manifest.isOpen(false);
    }
  }

  /** A request to a file. */
  @FunctionalInterface
  interface Request {
    void run(BlockDevice file) throws IOException;
  }

  private final SimulatedVolumes world;
  private final SimulatedPool pool;
  private ImageSlot slot = new ImageSlot();
  private SpaceLedger ledger = new SpaceLedger();
  private Optional<Temporary> temporary = Optional.empty();
  private Duration cloneTime = Duration.ofMillis(3);
  private @Nullable Env server;

  SimulatedImages(SimulatedVolumes world, SimulatedPool pool) {
    this.world = world;
    this.pool = pool;
  }

  void setCloneTime(Duration perPiece) {
    cloneTime = perPiece;
  }

  private Env server() {
    if (server == null) {
      server = world.simulation().node(pool.label()).threadedEnv();
    }
    return server;
  }

  private <T> T onServer(Await.Task<T> task) throws IOException {
    return Await.join(Await.start(server().io(), task));
  }

  private <T> T command(Await.Task<T> task) throws PoolException {
    try {
      return onServer(task);
    } catch (PoolException e) {
      throw e;
    } catch (IOException e) {
      throw new PoolException(PoolException.Reason.FAILED, e.toString(), e);
    }
  }

  /** Changes a member file, after a running snapshot has preserved the old data. */
  void change(SimulatedPoolFile file, Request request) throws IOException {
    Optional<Temporary> running = temporary.filter(one -> one.source == file);
    if (running.isEmpty()) {
      request.run(file.local());
      return;
    }
    boolean _ =
        onServer(() -> {
          request.run(running.get().member);
          return true;
        });
  }

  /** Loses the state in memory and the temporary files, as a restart of the pool's server does. */
  void restart() {
    temporary.ifPresent(lost -> {
      var _ =
          Await.start(
              server().io(),
              () -> {
                lost.member.close();
                return true;
              });
    });
    temporary = Optional.empty();
    slot = new ImageSlot();
    ledger = new SpaceLedger();
  }

  SpaceLedger ledger() {
    return ledger;
  }

  /** Returns an environment in which a measurement takes no time, so that admissions are atomic. */
  Env ledgerEnv() {
    Env env = server();
    return new Env(env.ticker(), env.wallClock(), env.random(), Runnable::run, env.timer());
  }

  List<PoolImage> list() {
    return List.copyOf(files().keySet());
  }

  /** Returns the files of all images, the oldest first. */
  Map<PoolImage, Files> files() {
    Map<PoolImage, Files> images = new LinkedHashMap<>();
    pool.disk().images().forEach((id, files) -> images.put(listed(id, false, files), files));
    temporary.ifPresent(one -> images.put(listed(one.id, true, one.files), one.files));
    return images;
  }

  private static PoolImage listed(SnapshotId id, boolean isTemporary, Files files) {
    return new PoolImage(id, isTemporary, files.image().size(), "/pool/" + id.imageFileName())
        .withDamaged(files.damaged().get());
  }

  void prepare(SnapshotId id, SimulatedPoolFile source, long sizeBytes, int sectorBytes)
      throws PoolException {
    boolean _ =
        command(() -> {
          var member = new PreservingDevice(source.local(), slot);
          slot.prepare(
              id,
              member,
              sizeBytes,
              sectorBytes,
              () -> {
                temporary = Optional.of(new Temporary(id, source, member, sizeBytes));
                return temporary.get();
              },
              server());
          return true;
        });
  }

  void activate(SnapshotId id, Instant time) throws PoolException {
    boolean _ =
        command(() -> {
          slot.activate(id, time);
          return true;
        });
  }

  ImageProgress progress(SnapshotId id) throws PoolException {
    return command(() -> ledger.admitImage(pool.storage(), slot, id, ledgerEnv()));
  }

  void finish(SnapshotId id) throws PoolException {
    boolean _ =
        command(() -> {
          if (!pool.disk().images().containsKey(id)) {
            slot.keep(id);
          }
          return true;
        });
  }

  void abandon(SnapshotId id) throws PoolException {
    boolean _ =
        command(() -> {
          slot.abandon(id);
          return true;
        });
  }

  private final class Temporary implements ImageStorage {
    private final SnapshotId id;
    private final SimulatedPoolFile source;
    private final PreservingDevice member;
    private final Files files = new Files(new SimulatedPoolFile(), new SimulatedPoolFile());
    private final SimulatedPoolFile scratch = new SimulatedPoolFile();

    Temporary(SnapshotId id, SimulatedPoolFile source, PreservingDevice member, long sizeBytes) {
      this.id = id;
      this.source = source;
      this.member = member;
      files.image().extend(sizeBytes);
      files.manifest().extend(Manifest.fileBytes(sizeBytes));
      scratch.extend(source.size());
    }

    @Override
    public BlockDevice image() {
      return files.image().local();
    }

    @Override
    public BlockDevice manifest() {
      return files.manifest().local();
    }

    @Override
    public BlockDevice scratch() {
      return scratch.local();
    }

    @Override
    public void cloneRange(long memberOffset, long imageOffset, long length) throws IOException {
      try {
        server().sleep(cloneTime);
      } catch (InterruptedException _) {
        throw new InterruptedIOException();
      }
      if (pool.isFull()) {
        throw new DeviceException(IoFailure.NO_SPACE, "no space left");
      }
      files.image().cloneFrom(source, memberOffset, imageOffset, length);
    }

    @Override
    public void close() {
      pool.disk().images().put(id, files);
      discard();
    }

    @Override
    public void discard() {
      temporary = temporary.filter(one -> one != this);
    }
  }
}
