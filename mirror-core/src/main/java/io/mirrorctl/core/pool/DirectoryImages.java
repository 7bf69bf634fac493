package io.mirrorctl.core.pool;

import static io.mirrorctl.core.format.ChecksumArea.BLOCK_BYTES;
import static io.mirrorctl.core.pool.PieceScheduler.PIECE_BYTES;

import com.google.common.io.Closer;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.DeviceAccess;
import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.DirectoryFile;
import io.mirrorctl.core.block.FileDevice;
import io.mirrorctl.core.block.Holes;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.block.OpenDirectory;
import io.mirrorctl.core.env.Await;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.pool.ImageFileName.Kind;
import io.mirrorctl.core.pool.PoolException.Reason;
import java.io.IOException;
import java.lang.System.Logger.Level;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.time.Instant;
import java.util.ArrayList;
import java.util.HashSet;
import java.util.List;
import java.util.Optional;
import java.util.OptionalLong;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.atomic.AtomicBoolean;

/**
 * The images of a {@link DirectoryPool}. The manifest gets its final name before the image and is
 * removed before it, so an interruption never leaves a file that the pool neither lists nor
 * discards.
 */
final class DirectoryImages implements PoolImages {
  private static final System.Logger LOG = System.getLogger(DirectoryImages.class.getName());

  /** How long one call of {@link #cloneInto} keeps other changes of its member waiting. */
  private static final Duration CLONE_STEP = Duration.ofMillis(500);

  /** How long a listing waits for the removal of leftovers, which continues in the background. */
  private static final Duration DISCARD_WAIT = Duration.ofSeconds(1);

  private final DirectoryPool pool;
  private final Env env;
  private final DirectoryBuilds builds;
  private final AtomicBoolean discarding = new AtomicBoolean();

  DirectoryImages(DirectoryPool pool, Env env) {
    this.pool = pool;
    this.env = env;
    this.builds = new DirectoryBuilds(pool, this, env);
  }

  /**
   * Starts to remove the temporary files that a stopped process has left, and waits briefly. A
   * failure is only logged.
   */
  void discardLeftovers(OpenDirectory directory) throws IOException {
    Set<SnapshotId> left = new HashSet<>();
    leftovers(directory).forEach(name -> left.add(name.snapshot()));
    for (ImageFileName name : OpenMembers.of(directory).imageNames()) {
      if (name.isPartial() && builds.hasExpired(directory, name.snapshot())) {
        left.add(name.snapshot());
      }
    }
    if (left.isEmpty() || !discarding.compareAndSet(false, true)) {
      return;
    }
    Runnable task =
        () -> {
          try {
            left.forEach(this::discardUnlessBusy);
          } finally {
            discarding.set(false);
          }
        };
    Await.atMost(CompletableFuture.runAsync(task, env::ioWhenPossible), DISCARD_WAIT, env);
  }

  private void discardUnlessBusy(SnapshotId id) {
    try {
      boolean _ =
          pool.run(
              Reason.FAILED,
              (directory, _) -> {
                if (directory.tryLock(id.imageFileName())) {
                  removeLeftovers(directory, id);
                  if (builds.hasExpired(directory, id)) {
                    builds.removePartialFiles(directory, id);
                  }
                  directory.flush();
                }
                return true;
              });
    } catch (PoolException e) {
      LOG.log(Level.DEBUG, "cannot remove an unfinished snapshot: {0}", e.getMessage());
    }
  }

  private static List<ImageFileName> leftovers(OpenDirectory directory) throws IOException {
    ImageBuilder running = OpenMembers.of(directory).slot().running();
    return directory.entries().stream()
        .filter(entry -> entry.endsWith(ImageFileName.TEMPORARY_SUFFIX))
        .flatMap(entry -> ImageFileName.tryParse(entry).stream())
        .filter(name -> running == null || !running.id().equals(name.snapshot()))
        .toList();
  }

  private void removeLeftovers(OpenDirectory directory, SnapshotId id) throws IOException {
    for (ImageFileName name : leftovers(directory)) {
      if (!name.snapshot().equals(id) || !exists(directory, name)) {
        continue;
      }
      try (DirectoryFile file = directory.openFile(name.toString())) {
        file.excludeWriters();
        ImageFileName manifest = ImageFileName.manifest(name.snapshot());
        if (name.kind() == Kind.IMAGE
            && !exists(directory, ImageFileName.image(name.snapshot()))
            && exists(directory, manifest)) {
          Files.delete(directory.resolve(manifest.toString()));
        }
        Files.deleteIfExists(directory.resolve(name.toString()));
      } catch (DeviceException e) {
        // A file that is busy belongs to a snapshot that another process is taking.
        if (e.failure() != IoFailure.BUSY && !e.isNoSuchFile()) {
          throw e;
        }
      }
    }
  }

  @Override
  public void prepare(SnapshotId id, MemberFileName member, long sizeBytes, int sectorBytes)
      throws PoolException {
    pool.change(
        id.imageFileName(),
        (directory, _) -> {
          checkReflinks(directory);
          if (exists(directory, ImageFileName.image(id))) {
            throw new PoolException(
                Reason.EXISTS, "pool %s already has %s".formatted(pool.path(), id.imageFileName()));
          }
          removeLeftovers(directory, id);
          discardLeftovers(directory);
          OpenMembers open = OpenMembers.of(directory);
          PreservingDevice device =
              open.find(member)
                  .orElseThrow(() ->
                      new PoolException(
                          Reason.NO_SUCH_FILE,
                          "no array is using %s; start its volume, and try again"
                              .formatted(pool.location(member))));
          ImageStorage.Factory files =
              () -> {
                SpaceLedger.checkNotFull(pool.storage());
                return new FileImageStorage(
                    pool, directory.reopen(), id, (FileDevice) device.file(), sizeBytes);
              };
          open.slot().prepare(id, device, sizeBytes, sectorBytes, files, env);
        });
  }

  void checkReflinks(OpenDirectory directory) throws PoolException {
    if (!directory.supportsReflinks()) {
      throw new PoolException(
          Reason.NOT_SUPPORTED,
          ("pool %s cannot hold snapshots, because its file system is not XFS with reflinks; give"
                  + " mirrorctl setup --pool a blank disk, and move the volume there with mirrorctl"
                  + " replace")
              .formatted(pool.path()));
    }
    Optional<String> defect = ReflinkDefect.ofRunningKernel();
    if (defect.isPresent()) {
      throw new PoolException(
          Reason.NOT_SUPPORTED,
          "pool %s refuses snapshots, because %s on its host".formatted(pool.path(), defect.get()));
    }
  }

  private ImageSlot slot() throws PoolException {
    return pool.run(Reason.UNAVAILABLE, (directory, _) -> OpenMembers.of(directory).slot());
  }

  @Override
  public void activate(SnapshotId id, Instant time) throws PoolException {
    slot().activate(id, time);
  }

  @Override
  public ImageProgress progress(SnapshotId id) throws PoolException {
    return pool.run(
        Reason.UNAVAILABLE,
        (directory, _) -> {
          ImageSlot slot = OpenMembers.of(directory).slot();
          ImageProgress progress = slot.progress(id);
          if (!progress.isComplete()) {
            return progress;
          }
          directory.lock();
          return pool.ledger(directory).admitImage(pool.storage(), slot, id, env);
        });
  }

  @Override
  public void finish(SnapshotId id) throws PoolException {
    pool.change(
        id.imageFileName(),
        (directory, _) -> {
          if (exists(directory, ImageFileName.image(id))) {
            return;
          }
          release(directory, slot -> slot.keep(id));
          for (ImageFileName name : finishedFiles(id)) {
            if (!exists(directory, name)) {
              ImageFileName temporary = ImageFileName.temporary(id, name.kind());
              if (!exists(directory, temporary)) {
                throw pool.noSuchFile(temporary.toString());
              }
              DirectoryPool.move(directory, temporary.toString(), name.toString());
              directory.flush();
            }
          }
        });
  }

  private interface Release {
    void run(ImageSlot slot) throws PoolException;
  }

  /** Repeats a step that waits for a snapshot's files, for as long as the pool is working. */
  private void release(OpenDirectory directory, Release step) throws IOException {
    long deadline = env.millis() + PoolActivity.LONGEST_OPERATION.toMillis();
    while (true) {
      try {
        step.run(OpenMembers.of(directory).slot());
        return;
      } catch (PoolException e) {
        if (e.reason() != Reason.UNAVAILABLE
            || Thread.currentThread().isInterrupted()
            || env.millis() >= deadline) {
          throw e;
        }
        pool.checkWorking();
      }
    }
  }

  private static List<ImageFileName> finishedFiles(SnapshotId id) {
    return List.of(ImageFileName.manifest(id), ImageFileName.image(id));
  }

  @Override
  public void abandon(SnapshotId id) throws PoolException {
    pool.change(
        id.imageFileName(),
        (directory, _) -> {
          release(directory, slot -> slot.abandon(id));
          removeLeftovers(directory, id);
        });
  }

  @Override
  public void remove(SnapshotId id) throws PoolException {
    remove(id, OptionalLong.empty());
  }

  void remove(SnapshotId id, OptionalLong ticket) throws PoolException {
    abandon(id);
    pool.change(
        id.imageFileName(),
        (directory, _) -> {
          try (Closer open = Closer.create()) {
            List<ImageFileName> files = excludeReaders(directory, id, open);
            if (ticket.isPresent()) {
              pool.checkTicket(ticket.getAsLong(), id.imageFileName());
            }
            builds.removePartialFiles(directory, id);
            Files.deleteIfExists(directory.resolve(ImageFileName.damageMark(id).toString()));
            for (ImageFileName name : files) {
              Files.deleteIfExists(directory.resolve(name.toString()));
            }
          }
        });
  }

  /**
   * Returns the finished files that exist, which no other program can open until they are closed.
   */
  List<ImageFileName> excludeReaders(OpenDirectory directory, SnapshotId id, Closer open)
      throws IOException {
    open.register(OpenMembers.of(directory).lockMapping(id.imageFileName()));
    List<ImageFileName> found = new ArrayList<>();
    for (ImageFileName name : finishedFiles(id)) {
      if (exists(directory, name)) {
        open.register(directory.openFile(name.toString())).excludeAll(env);
        found.add(name);
      }
    }
    return found;
  }

  @Override
  public boolean isInUse(SnapshotId id) throws PoolException {
    try {
      pool.change(
          id.imageFileName(),
          (directory, _) -> {
            try (Closer open = Closer.create()) {
              var _ = excludeReaders(directory, id, open);
            }
          });
      return false;
    } catch (PoolException e) {
      if (e.reason() == Reason.IN_USE) {
        return true;
      }
      throw e;
    }
  }

  @Override
  public BlockDevice openImage(SnapshotId id) throws IOException {
    return open(ImageFileName.image(id));
  }

  @Override
  public BlockDevice openManifest(SnapshotId id) throws IOException {
    return open(ImageFileName.manifest(id));
  }

  private BlockDevice open(ImageFileName name) throws IOException {
    try (OpenDirectory directory = pool.openDirectory()) {
      var _ = pool.checkMarker(directory);
      return open(directory, name);
    }
  }

  private BlockDevice open(OpenDirectory directory, ImageFileName name) throws IOException {
    if (!exists(directory, name)) {
      throw pool.noSuchFile(name.toString());
    }
    return pool.open(directory, name.toString(), new DeviceAccess.ReadOnly());
  }

  @Override
  public ImageChanges changes(SnapshotId a, SnapshotId b, long offset) throws PoolException {
    return ImageChanges.find(pool.storage(), a, b, offset);
  }

  @Override
  public void setDamaged(SnapshotId id, boolean damaged) throws PoolException {
    pool.change(
        id.imageFileName(),
        (directory, _) -> {
          if (!exists(directory, ImageFileName.image(id))) {
            throw pool.noSuchFile(id.imageFileName());
          }
          if (damaged) {
            markDamaged(directory, id);
          } else {
            Files.deleteIfExists(directory.resolve(ImageFileName.damageMark(id).toString()));
          }
        });
  }

  void markDamaged(OpenDirectory directory, SnapshotId id) throws IOException {
    ImageFileName mark = ImageFileName.damageMark(id);
    if (!exists(directory, mark)) {
      Path _ = DirectoryPool.createFile(directory, mark.toString());
    }
  }

  @Override
  public ImageBuilds builds() {
    return builds;
  }

  @Override
  public long cloneInto(SnapshotId id, MemberFileName member, long dataOffset, long from)
      throws PoolException {
    return pool.run(
        Reason.FAILED,
        (directory, _) -> {
          pool.lock(directory, member.toString());
          checkReflinks(directory);
          String name = member.toString();
          long memberBytes =
              directory.sizeOf(name).orElseThrow(() -> pool.noSuchFile(name)).bytes();
          try (var image = (FileDevice) open(directory, ImageFileName.image(id))) {
            if (!member.temporary()
                || (dataOffset | from) < 0
                || (dataOffset | from) % BLOCK_BYTES != 0
                || from > image.sizeBytes()
                || dataOffset > memberBytes - image.sizeBytes()) {
              throw new PoolException(
                  Reason.INVALID,
                  "%s cannot be cloned to byte %d of %s, which must be a new member that is large enough"
                      .formatted(image.name(), dataOffset, name));
            }
            try (DirectoryFile target = directory.openFile(name)) {
              return cloneStep(image, target, dataOffset, from);
            } catch (DeviceException e) {
              if (e.failure() != IoFailure.NO_SPACE || !directory.hasReverseMap()) {
                throw e;
              }
              throw new PoolException(
                  Reason.NOT_SUPPORTED,
                  "pool %s cannot share more blocks, because a part of its file system is full"
                      .formatted(pool.path()),
                  e);
            }
          }
        });
  }

  private long cloneStep(FileDevice image, DirectoryFile target, long dataOffset, long from)
      throws IOException {
    long deadline = env.millis() + CLONE_STEP.toMillis();
    long at = Holes.nextData(image, from);
    while (at < image.sizeBytes()) {
      long start = Math.max(from, at - at % PIECE_BYTES);
      long end = Math.min(image.sizeBytes(), at - at % PIECE_BYTES + PIECE_BYTES);
      image.cloneTo(target, start, dataOffset + start, end - start);
      at = Holes.nextData(image, end);
      if (env.millis() >= deadline) {
        break;
      }
    }
    target.flush();
    return at == image.sizeBytes() ? at : at - at % BLOCK_BYTES;
  }

  private static boolean exists(OpenDirectory directory, ImageFileName file) throws IOException {
    return directory.sizeOf(file.toString()).isPresent();
  }
}
