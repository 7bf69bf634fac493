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
import io.mirrorctl.core.pool.PoolException.Reason;
import java.io.IOException;
import java.io.InterruptedIOException;
import java.nio.file.Files;
import java.nio.file.StandardCopyOption;
import java.nio.file.attribute.FileTime;
import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.OptionalLong;
import java.util.concurrent.ConcurrentHashMap;
import java.util.function.BooleanSupplier;

/**
 * The builds of a {@link DirectoryPool}. The partial manifest is created when the base has been
 * cloned, and no node can write before that. A late request therefore never clones over its data.
 */
final class DirectoryBuilds implements ImageBuilds {
  private static final Duration CLONE_STEP = Duration.ofMillis(500);

  /** A build that no node has continued for this long has lost its record. */
  private static final Duration EXPIRY = Duration.ofDays(7);

  /**
   * A clone in progress. After a restart, it begins again.
   *
   * @param hasGaps whether the image lacks some data of the base before the position
   */
  private record Clone(Base base, long baseStamp, long position, boolean hasGaps) {
    Clone advancedTo(long next, boolean hasSkipped) {
      return new Clone(base, baseStamp, next, hasGaps || hasSkipped);
    }
  }

  private final DirectoryPool pool;
  private final DirectoryImages images;
  private final Env env;
  private final Map<SnapshotId, Clone> clones = new ConcurrentHashMap<>();

  DirectoryBuilds(DirectoryPool pool, DirectoryImages images, Env env) {
    this.pool = pool;
    this.images = images;
    this.env = env;
  }

  @Override
  public boolean prepareBuild(SnapshotId id, long sizeBytes, Base base, long growthBytes)
      throws PoolException {
    if (!SnapshotDescription.isValidGeometry(sizeBytes, BLOCK_BYTES)
        || (base instanceof Base.Member member && member.dataOffset() % BLOCK_BYTES != 0)) {
      throw new PoolException(
          Reason.INVALID, "%s cannot have %d bytes from %s".formatted(id.label(), sizeBytes, base));
    }
    return pool.run(
        Reason.FAILED,
        (directory, _) -> {
          pool.lock(directory, id.imageFileName());
          images.checkReflinks(directory);
          if (isIntact(directory, id)) {
            throw new PoolException(
                Reason.EXISTS, "pool %s already has %s".formatted(pool.path(), id.imageFileName()));
          }
          if (isPrepared(directory, id) && !hasDamagedBase(directory, id)) {
            admit(directory, 0, growthBytes);
            return true;
          }
          Clone clone = clones.remove(id);
          if (clone == null || !clone.base().equals(base)) {
            begin(directory, id, sizeBytes, base, growthBytes);
            long stamp = base instanceof Base.Image(var other) ? stampOf(directory, other) : 0;
            clone = new Clone(base, stamp, 0, false);
          }
          clone = cloneStep(directory, id, sizeBytes, clone);
          if (clone.position() < sizeBytes) {
            clones.put(id, clone);
          } else {
            createManifest(directory, id, sizeBytes, clone);
          }
          return false;
        });
  }

  private static boolean isIntact(OpenDirectory directory, SnapshotId id) throws IOException {
    return DirectoryStorage.hasBlock(directory.sizeOf(id.imageFileName()))
        && DirectoryStorage.hasBlock(directory.sizeOf(id.manifestFileName()))
        && !exists(directory, ImageFileName.damageMark(id));
  }

  private static boolean isPrepared(OpenDirectory directory, SnapshotId id) throws IOException {
    return exists(directory, ImageFileName.partialImage(id))
        && directory
            .sizeOf(ImageFileName.partialManifest(id).toString())
            .filter(size -> size.bytes() > 0)
            .isPresent();
  }

  /** Returns whether the base of a partial image has been found damaged, or was repaired since. */
  private boolean hasDamagedBase(OpenDirectory directory, SnapshotId id) throws IOException {
    Optional<BuildCheckpoint> checkpoint;
    String name = ImageFileName.partialManifest(id).toString();
    try (BlockDevice manifest = pool.open(directory, name, new DeviceAccess.ReadOnly())) {
      checkpoint = BuildCheckpoint.read(manifest);
    }
    Optional<SnapshotId> base = checkpoint.flatMap(BuildCheckpoint::base);
    return base.isPresent()
        && exists(directory, ImageFileName.image(base.get()))
        && (!isIntact(directory, base.get())
            || stampOf(directory, base.get()) != checkpoint.orElseThrow().baseStamp());
  }

  private static long stampOf(OpenDirectory directory, SnapshotId id) throws IOException {
    return directory
        .sizeOf(id.manifestFileName())
        .map(file -> Math.abs(file.modifiedMillis()))
        .orElse(0L);
  }

  private void admit(OpenDirectory directory, long sharedBytes, long bytes) throws IOException {
    try (OpenDirectory promises = directory.reopen()) {
      promises.lock();
      pool.ledger(directory).admitBuild(pool.storage(), sharedBytes, bytes, env);
    }
  }

  private void begin(
      OpenDirectory directory, SnapshotId id, long sizeBytes, Base base, long growthBytes)
      throws IOException {
    removePartialFiles(directory, id);
    // The image keeps the member's blocks when they are overwritten.
    long sharedBytes =
        base instanceof Base.Member member
            ? directory
                .sizeOf(member.file().toString())
                .map(OpenDirectory.FileSize::allocatedBytes)
                .orElse(0L)
            : 0;
    admit(directory, Math.min(sharedBytes, sizeBytes), growthBytes);
    create(directory, ImageFileName.partialImage(id), sizeBytes);
  }

  private static void create(OpenDirectory directory, ImageFileName name, long bytes)
      throws IOException {
    var _ = DirectoryPool.createFile(directory, name.toString());
    try (DirectoryFile file = directory.openFile(name.toString())) {
      file.growTo(bytes);
      file.flush();
    }
    directory.flush();
  }

  /** Clones the next part of the base. */
  private Clone cloneStep(OpenDirectory directory, SnapshotId id, long sizeBytes, Clone clone)
      throws IOException {
    String name;
    long shift = 0;
    switch (clone.base()) {
      case Base.None _ -> {
        return clone.advancedTo(sizeBytes, false);
      }
      case Base.Image image -> name = image.id().imageFileName();
      case Base.Member member -> {
        name = member.file().toString();
        shift = member.dataOffset();
      }
    }
    Optional<OpenDirectory.FileSize> size = directory.sizeOf(name);
    if (size.isEmpty()) {
      throw pool.noSuchFile(name);
    }
    if (!DirectoryStorage.hasBlock(size)) {
      return clone.advancedTo(sizeBytes, true);
    }
    try (var base = (FileDevice) pool.open(directory, name, new DeviceAccess.ReadOnly());
        DirectoryFile image = directory.openFile(ImageFileName.partialImage(id).toString())) {
      long end = Math.min(sizeBytes, (base.sizeBytes() - shift) / BLOCK_BYTES * BLOCK_BYTES);
      long deadline = env.millis() + CLONE_STEP.toMillis();
      long at = clone.position();
      boolean hasSkipped = false;
      while (at < end && env.millis() <= deadline) {
        at = (Holes.nextData(base, shift + at) - shift) / BLOCK_BYTES * BLOCK_BYTES;
        if (at < end) {
          long limit = Math.min(end - at, (long) ImageBuilder.MAX_CLONED_PIECES * PIECE_BYTES);
          long quick = FileImageStorage.quickToClone(base, shift + at, limit);
          long length = Math.max(BLOCK_BYTES, quick - quick % BLOCK_BYTES);
          long start = env.ticker().read();
          try {
            base.cloneTo(image, shift + at, at, length);
          } catch (DeviceException e) {
            if (e.failure() != IoFailure.NO_SPACE || !directory.hasReverseMap()) {
              throw e;
            }
            // A full allocation group shares no blocks, so the node has to write these.
            hasSkipped = true;
          }
          at += length;
          if (clone.base() instanceof Base.Member) {
            yieldToClients(Duration.ofNanos(env.ticker().read() - start));
          }
        }
      }
      image.flush();
      return clone.advancedTo(at < end ? at : sizeBytes, hasSkipped);
    }
  }

  /** A clone blocks all I/O to a member. */
  private void yieldToClients(Duration time) throws IOException {
    try {
      env.sleep(time);
    } catch (InterruptedException e) {
      Thread.currentThread().interrupt();
      throw new InterruptedIOException("interrupted while cloning a member");
    }
  }

  private void createManifest(OpenDirectory directory, SnapshotId id, long sizeBytes, Clone clone)
      throws IOException {
    Optional<SnapshotId> trusted =
        clone.base() instanceof Base.Image(SnapshotId other)
                && !clone.hasGaps()
                && isIntact(directory, other)
            ? Optional.of(other)
            : Optional.empty();
    ImageFileName name = ImageFileName.partialManifest(id);
    create(directory, name, Manifest.fileBytes(sizeBytes));
    try (BlockDevice manifest =
        pool.open(directory, name.toString(), new DeviceAccess.Exclusive())) {
      new BuildCheckpoint(env.randomUuid(), trusted, clone.baseStamp(), 0, Optional.empty())
          .write(manifest);
    }
  }

  @Override
  public BlockDevice openPartialImage(SnapshotId id) throws IOException {
    return open(ImageFileName.partialImage(id));
  }

  @Override
  public BlockDevice openPartialManifest(SnapshotId id) throws IOException {
    return open(ImageFileName.partialManifest(id));
  }

  private BlockDevice open(ImageFileName name) throws IOException {
    return pool.run(
        Reason.FAILED,
        (directory, _) -> {
          pool.lock(directory, name.snapshot().imageFileName());
          if (!isPrepared(directory, name.snapshot())) {
            throw pool.noSuchFile(name.toString());
          }
          return pool.open(directory, name.toString(), new DeviceAccess.Exclusive());
        });
  }

  @Override
  public void finishBuild(SnapshotId id) throws PoolException {
    pool.change(
        id.imageFileName(),
        (directory, _) -> {
          if (isIntact(directory, id)) {
            removePartialFiles(directory, id);
            return;
          }
          if (!isPrepared(directory, id)) {
            throw pool.noSuchFile(ImageFileName.partialImage(id).toString());
          }
          SnapshotDescription snapshot = describePartial(directory, id);
          try (Closer open = Closer.create()) {
            var _ = images.excludeReaders(directory, id, open);
            for (ImageFileName name : partialFiles(id)) {
              open.register(directory.openFile(name.toString())).excludeWriters();
            }
            if (exists(directory, ImageFileName.image(id))) {
              // A missing manifest may be the only sign that the old image is damaged.
              images.markDamaged(directory, id);
              directory.flush();
            }
            // The charges of the images depend on their order.
            Files.setLastModifiedTime(
                directory.resolve(ImageFileName.partialImage(id).toString()),
                FileTime.from(snapshot.time()));
            rename(directory, ImageFileName.partialManifest(id), ImageFileName.manifest(id));
            rename(directory, ImageFileName.partialImage(id), ImageFileName.image(id));
            Files.deleteIfExists(directory.resolve(ImageFileName.damageMark(id).toString()));
            pool.ledger(directory).onReplaced(id);
          }
        });
  }

  private SnapshotDescription describePartial(OpenDirectory directory, SnapshotId id)
      throws IOException {
    String name = ImageFileName.partialManifest(id).toString();
    try (BlockDevice manifest = pool.open(directory, name, new DeviceAccess.ReadOnly())) {
      SnapshotDescription snapshot = Manifest.read(manifest).description();
      if (snapshot.id().equals(id)) {
        return snapshot;
      }
    } catch (DeviceException e) {
      if (e.failure() != IoFailure.MEDIUM) {
        throw e;
      }
    }
    throw new PoolException(
        Reason.INVALID,
        "the copy of %s in pool %s is not complete".formatted(id.label(), pool.path()));
  }

  private static void rename(OpenDirectory directory, ImageFileName from, ImageFileName to)
      throws IOException {
    Files.move(
        directory.resolve(from.toString()),
        directory.resolve(to.toString()),
        StandardCopyOption.ATOMIC_MOVE);
    directory.flush();
  }

  @Override
  public void discardBuild(SnapshotId id) throws PoolException {
    pool.change(id.imageFileName(), (directory, _) -> removePartialFiles(directory, id));
  }

  private static List<ImageFileName> partialFiles(SnapshotId id) {
    return List.of(ImageFileName.partialManifest(id), ImageFileName.partialImage(id));
  }

  /** The caller holds the lock of the snapshot. */
  void removePartialFiles(OpenDirectory directory, SnapshotId id) throws IOException {
    clones.remove(id);
    try (Closer open = Closer.create()) {
      for (ImageFileName name : partialFiles(id)) {
        if (exists(directory, name)) {
          open.register(directory.openFile(name.toString())).excludeWriters();
        }
      }
      if (exists(directory, ImageFileName.partialImage(id))
          && !exists(directory, ImageFileName.image(id))) {
        // This manifest is left from a crash between the two renames.
        Files.deleteIfExists(directory.resolve(id.manifestFileName()));
      }
      for (ImageFileName name : partialFiles(id)) {
        Files.deleteIfExists(directory.resolve(name.toString()));
      }
    }
  }

  /** Returns whether no node has worked on the partial files of a snapshot for a long time. */
  boolean hasExpired(OpenDirectory directory, SnapshotId id) throws IOException {
    long oldest = env.wallClock().millis() - EXPIRY.toMillis();
    for (ImageFileName name : partialFiles(id)) {
      if (directory
          .sizeOf(name.toString())
          .filter(one -> one.modifiedMillis() > oldest)
          .isPresent()) {
        return false;
      }
    }
    return true;
  }

  @Override
  public boolean removeCopyIf(SnapshotId id, BooleanSupplier isNeedless) throws PoolException {
    long ticket = pool.removalTicket();
    if (!isNeedless.getAsBoolean()) {
      return false;
    }
    images.remove(id, OptionalLong.of(ticket));
    return true;
  }

  private static boolean exists(OpenDirectory directory, ImageFileName file) throws IOException {
    return directory.sizeOf(file.toString()).isPresent();
  }
}
