package io.mirrorctl.core.copy;

import static io.mirrorctl.core.format.ChecksumArea.BLOCK_BYTES;

import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.env.Await;
import io.mirrorctl.core.env.Backoff;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.pool.ImageChanges;
import io.mirrorctl.core.pool.Manifest;
import io.mirrorctl.core.pool.PoolException;
import io.mirrorctl.core.pool.SnapshotId;
import java.io.IOException;
import java.io.InterruptedIOException;
import java.nio.ByteBuffer;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Optional;
import java.util.UUID;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.concurrent.atomic.AtomicReference;
import java.util.concurrent.locks.ReentrantLock;
import org.jspecify.annotations.Nullable;

/**
 * One copy of a snapshot, and the faults that a {@link SnapshotReader} has found in it. The image
 * and the manifest are used independently, so either can serve while the other is damaged.
 *
 * <p>Threading: thread-safe.
 */
public final class SnapshotCopy {
  /** The pause after an attempt to reopen a copy, so that not every read waits for a dead host. */
  private static final long REOPEN_PAUSE_MILLIS = 1000;

  static final int QUERY_ATTEMPTS = 6;
  private static final Backoff QUERY_BACKOFF =
      new Backoff(Duration.ofMillis(500), Duration.ofSeconds(8));

  /** The pool that stores a copy. */
  public interface Origin {
    UUID pool();

    /** Returns a page of the ranges in which the copy may differ from another image of its pool. */
    ImageChanges changesSince(SnapshotId base, long offset) throws IOException;

    /** Is called once, when the copy turns out to be damaged. It must not block. */
    void onDamage();
  }

  private final String location;
  private final Await.Task<BlockDevice> imageOpener;
  private final Await.Task<BlockDevice> manifestOpener;
  private final Optional<Origin> origin;
  private final DamagedSectors damage = new DamagedSectors();
  private final AtomicReference<@Nullable String> error = new AtomicReference<>();
  private final AtomicBoolean damaged = new AtomicBoolean();
  private volatile Optional<BlockDevice> image = Optional.empty();
  private volatile Optional<Manifest> manifest = Optional.empty();

  /** Whether the host has stopped responding, so that every further request would time out. */
  private volatile boolean lost;

  private volatile boolean everLost;

  /** Guards the following fields, and is held while the files are reopened. */
  private final ReentrantLock openLock = new ReentrantLock();

  private final List<BlockDevice> open = new ArrayList<>();
  private long reopenMillis = Long.MIN_VALUE;

  /**
   * Describes a copy whose files are read directly, without opening it.
   *
   * @param location how messages name the image
   */
  public SnapshotCopy(
      String location, Await.Task<BlockDevice> image, Await.Task<BlockDevice> manifest) {
    this(location, image, manifest, Optional.empty());
  }

  /** Describes a copy together with its pool, without opening it. */
  public SnapshotCopy(
      String location,
      Await.Task<BlockDevice> image,
      Await.Task<BlockDevice> manifest,
      Optional<Origin> origin) {
    this.location = location;
    this.imageOpener = image;
    this.manifestOpener = manifest;
    this.origin = origin;
  }

  /** Records that sectors of the image do not match the manifest. */
  public void reportDamage(SectorRange sectors) {
    damage.add(sectors);
    setDamaged();
  }

  /** Returns whether the files were found to be wrong or unreadable, and not merely unreachable. */
  public boolean isDamaged() {
    return damaged.get();
  }

  private void setDamaged() {
    if (!damaged.getAndSet(true)) {
      origin.ifPresent(Origin::onDamage);
    }
  }

  /** Returns a failure that counts as damage. */
  static IOException defect(String message) {
    return new DeviceException(IoFailure.MEDIUM, message).selfExplanatory();
  }

  /** Opens the files. The caller holds the lock, or has not shared this object yet. */
  void open(SnapshotId id) {
    image = Optional.empty();
    manifest = Optional.empty();
    try {
      open.add(imageOpener.run());
      image = Optional.of(open.getLast());
    } catch (IOException e) {
      everLost = true;
      note(e);
    }
    try {
      open.add(manifestOpener.run());
      Manifest found = Manifest.read(open.getLast());
      if (!found.description().id().equals(id)) {
        throw defect("its manifest belongs to another snapshot");
      }
      manifest = Optional.of(found);
    } catch (IOException e) {
      note(e);
    }
    lost = false;
  }

  void checkSize(long sizeBytes) {
    if (image.filter(device -> device.sizeBytes() < sizeBytes).isPresent()) {
      note(defect("the image is truncated"));
    }
  }

  boolean wasEverLost() {
    return everLost;
  }

  void reopenIfLost(SnapshotId id, Env env) {
    openLock.lock();
    try {
      boolean lacksManifest = manifest.isEmpty() && !isDamaged();
      if ((!isReadable() || lacksManifest) && env.millis() >= reopenMillis) {
        closeFiles();
        open(id);
        reopenMillis = env.millis() + REOPEN_PAUSE_MILLIS;
      }
    } finally {
      openLock.unlock();
    }
  }

  boolean isInPoolOf(SnapshotCopy other) {
    return origin.isPresent() && origin.map(Origin::pool).equals(other.origin.map(Origin::pool));
  }

  /**
   * Returns a page of changes. A busy or unreachable pool is queried up to {@link #QUERY_ATTEMPTS}
   * times, because the caller's alternative is to read all data.
   */
  ImageChanges changesSince(SnapshotId base, long offset, Env env) throws IOException {
    Duration delay = Duration.ZERO;
    for (int attempt = 1; ; attempt++) {
      try {
        return origin.orElseThrow().changesSince(base, offset);
      } catch (IOException e) {
        if (attempt == QUERY_ATTEMPTS || !isTransient(e)) {
          throw e;
        }
      }
      delay = QUERY_BACKOFF.after(delay);
      try {
        env.sleep(delay);
      } catch (InterruptedException e) {
        Thread.currentThread().interrupt();
        throw new InterruptedIOException("interrupted while listing the changes of " + location);
      }
    }
  }

  private static boolean isTransient(IOException failure) {
    return switch (DeviceException.kindOf(failure)) {
      case TIMEOUT, BUSY -> true;
      case GONE -> !PoolException.hasReason(failure, PoolException.Reason.NO_SUCH_FILE);
      default -> false;
    };
  }

  Optional<Manifest> manifest() {
    return manifest.filter(_ -> !lost);
  }

  Optional<DataFinder> newFinder() {
    return image.map(
        device -> new DataFinder(device, device.sizeBytes() / BLOCK_BYTES * BLOCK_BYTES));
  }

  Optional<Long> dataBytes() {
    Optional<BlockDevice> device = image;
    try {
      return device.isEmpty() || lost
          ? Optional.empty()
          : Optional.of(DataFinder.countData(device.get()));
    } catch (IOException e) {
      report(e);
      return Optional.empty();
    }
  }

  /** Reads unverified data, and returns whether that succeeded. */
  boolean read(long offset, ByteBuffer into) {
    Optional<BlockDevice> device = image;
    try {
      if (device.isPresent() && !lost) {
        device.get().read(offset, into.duplicate());
        return true;
      }
    } catch (IOException e) {
      // A request can fail after another thread has reopened the copy.
      if (device.equals(image)) {
        report(e);
      }
    }
    return false;
  }

  /** Records the failure of a query, unless the copy has been reopened since it began. */
  void reportQuery(Manifest queried, IOException failure) {
    if (manifest.equals(Optional.of(queried))) {
      report(failure);
    }
  }

  /** Records the failure of a request. */
  void report(IOException failure) {
    note(failure);
    switch (DeviceException.kindOf(failure)) {
      case GONE, TIMEOUT, CLOSED, VOLATILE_LOSS -> {
        everLost = true;
        lost = true;
      }
      default -> {}
    }
  }

  private void note(IOException failure) {
    error.compareAndSet(null, String.valueOf(failure.getMessage()));
    if (DeviceException.kindOf(failure) == IoFailure.MEDIUM) {
      setDamaged();
    }
  }

  boolean isReadable() {
    return image.isPresent() && !lost;
  }

  boolean hasFault() {
    return !damage.isEmpty() || error.get() != null;
  }

  /** Returns what has been found to be wrong so far. */
  public Optional<CopyFault> fault() {
    return hasFault()
        ? Optional.of(new CopyFault(location, damage.ranges(), Optional.ofNullable(error.get())))
        : Optional.empty();
  }

  void close() {
    openLock.lock();
    try {
      reopenMillis = Long.MAX_VALUE;
      closeFiles();
    } finally {
      openLock.unlock();
    }
  }

  private void closeFiles() {
    for (BlockDevice device : open) {
      try {
        device.close();
      } catch (IOException _) {
        // Nothing was written, and everything that was read has been verified.
      }
    }
    open.clear();
  }
}
