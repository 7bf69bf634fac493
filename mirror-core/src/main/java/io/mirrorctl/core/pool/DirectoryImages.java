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
import java.util.List;
import java.util.Optional;

/**
 * The images of a {@link DirectoryPool}. The manifest gets its final name before the image and is
 * removed before it, so an interruption never leaves a file that the pool neither lists nor
 * discards.
 */
final class DirectoryImages implements PoolImages {
  private static final System.Logger LOG = System.getLogger(DirectoryImages.class.getName());

  /** How long one call of {@link #cloneInto} keeps other changes of the pool waiting. */
  private static final Duration CLONE_STEP = Duration.ofMillis(500);

  private final DirectoryPool pool;
  private final Env env;

  DirectoryImages(DirectoryPool pool, Env env) {
    this.pool = pool;
    this.env = env;
  }

  /** Removes the temporary files that a stopped process has left. A failure is only logged. */
  void discardLeftovers(OpenDirectory directory) {
    try {
      if (!leftovers(directory).isEmpty()) {
        pool.change((locked, _) -> removeLeftovers(locked));
      }
    } catch (IOException e) {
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

  private void removeLeftovers(OpenDirectory directory) throws IOException {
    for (ImageFileName name : leftovers(directory)) {
      if (!exists(directory, name)) {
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
    pool.change((directory, _) -> {
      checkReflinks(directory);
      if (exists(directory, ImageFileName.image(id))) {
        throw new PoolException(
            Reason.EXISTS, "pool %s already has %s".formatted(pool.path(), id.imageFileName()));
      }
      removeLeftovers(directory);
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

  private void checkReflinks(OpenDirectory directory) throws PoolException {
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
    pool.change((directory, _) -> {
      if (exists(directory, ImageFileName.image(id))) {
        return;
      }
      OpenMembers.of(directory).slot().keep(id);
      for (ImageFileName name : finishedFiles(id)) {
        if (!exists(directory, name)) {
          ImageFileName temporary = ImageFileName.temporary(id, name.kind());
          if (!exists(directory, temporary)) {
            throw pool.noSuchFile(temporary.toString());
          }
          Files.move(directory.resolve(temporary.toString()), directory.resolve(name.toString()));
          directory.flush();
        }
      }
    });
  }

  private static List<ImageFileName> finishedFiles(SnapshotId id) {
    return List.of(ImageFileName.manifest(id), ImageFileName.image(id));
  }

  @Override
  public void abandon(SnapshotId id) throws PoolException {
    pool.change((directory, _) -> {
      OpenMembers.of(directory).slot().abandon(id);
      removeLeftovers(directory);
    });
  }

  @Override
  public void remove(SnapshotId id) throws PoolException {
    abandon(id);
    pool.change((directory, _) -> {
      try (Closer open = Closer.create()) {
        List<ImageFileName> files = excludeReaders(directory, id, open);
        Files.deleteIfExists(directory.resolve(ImageFileName.damageMark(id).toString()));
        for (ImageFileName name : files) {
          Files.delete(directory.resolve(name.toString()));
        }
      }
    });
  }

  /**
   * Returns the finished files that exist, which no other program can open until they are closed.
   */
  private List<ImageFileName> excludeReaders(OpenDirectory directory, SnapshotId id, Closer open)
      throws IOException {
    open.register(OpenMembers.of(directory).lockMapping());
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
      pool.change((directory, _) -> {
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
    pool.change((directory, _) -> {
      if (!exists(directory, ImageFileName.image(id))) {
        throw pool.noSuchFile(id.imageFileName());
      }
      ImageFileName mark = ImageFileName.damageMark(id);
      if (!damaged) {
        Files.deleteIfExists(directory.resolve(mark.toString()));
      } else if (!exists(directory, mark)) {
        Path _ = DirectoryPool.createFile(directory, mark.toString());
      }
    });
  }

  @Override
  public long cloneInto(SnapshotId id, MemberFileName member, long dataOffset, long from)
      throws PoolException {
    return pool.run(
        Reason.FAILED,
        (directory, _) -> {
          directory.lock();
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
