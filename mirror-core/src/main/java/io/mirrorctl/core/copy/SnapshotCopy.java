package io.mirrorctl.core.copy;

import static io.mirrorctl.core.format.ChecksumArea.BLOCK_BYTES;

import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.env.Await;
import io.mirrorctl.core.pool.Manifest;
import io.mirrorctl.core.pool.SnapshotId;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.util.ArrayList;
import java.util.List;
import java.util.Optional;
import java.util.concurrent.atomic.AtomicReference;
import org.jspecify.annotations.Nullable;

/**
 * One copy of a snapshot, and the faults that a {@link SnapshotReader} has found in it. The image
 * and the manifest are used independently, so either can serve while the other is damaged.
 *
 * <p>Threading: any thread may read the image and report damage; the rest belongs to the reader's
 * thread.
 */
public final class SnapshotCopy {
  private final String location;
  private final Await.Task<BlockDevice> imageOpener;
  private final Await.Task<BlockDevice> manifestOpener;
  private final List<BlockDevice> open = new ArrayList<>();
  private final DamagedSectors damage = new DamagedSectors();
  private final AtomicReference<@Nullable String> error = new AtomicReference<>();
  private Optional<BlockDevice> image = Optional.empty();
  private Optional<Manifest> manifest = Optional.empty();
  private Optional<DataFinder> finder = Optional.empty();

  /** Whether the host has stopped responding, so that every further request would time out. */
  private volatile boolean lost;

  /**
   * Describes a copy, without opening it.
   *
   * @param location how messages name the image
   */
  public SnapshotCopy(
      String location, Await.Task<BlockDevice> image, Await.Task<BlockDevice> manifest) {
    this.location = location;
    this.imageOpener = image;
    this.manifestOpener = manifest;
  }

  /** Records that sectors of the image do not match the manifest. */
  public void reportDamage(SectorRange sectors) {
    damage.add(sectors);
  }

  void open(SnapshotId id) {
    try {
      open.add(imageOpener.run());
      image = Optional.of(open.getLast());
      finder =
          image.map(
              device -> new DataFinder(device, device.sizeBytes() / BLOCK_BYTES * BLOCK_BYTES));
    } catch (IOException e) {
      note(e);
    }
    try {
      open.add(manifestOpener.run());
      Manifest found = Manifest.read(open.getLast());
      if (!found.description().id().equals(id)) {
        throw new IOException("its manifest belongs to another snapshot");
      }
      manifest = Optional.of(found);
    } catch (IOException e) {
      note(e);
    }
  }

  Optional<Manifest> manifest() {
    return manifest.filter(_ -> !lost);
  }

  /** Returns the end of the hole that the image has at an offset, or empty if it cannot tell. */
  Optional<Long> skipHole(long offset) {
    try {
      return finder.isEmpty() || lost
          ? Optional.empty()
          : Optional.of(finder.get().skipHole(offset));
    } catch (IOException e) {
      report(e);
      finder = Optional.empty();
      return Optional.empty();
    }
  }

  Optional<Long> dataBytes() {
    try {
      return image.isEmpty() || lost
          ? Optional.empty()
          : Optional.of(DataFinder.countData(image.get()));
    } catch (IOException e) {
      report(e);
      return Optional.empty();
    }
  }

  /** Reads unverified data, and returns whether that succeeded. */
  boolean read(long offset, ByteBuffer into) {
    try {
      if (image.isPresent() && !lost) {
        image.get().read(offset, into.duplicate());
        return true;
      }
    } catch (IOException e) {
      report(e);
    }
    return false;
  }

  /** Records the failure of a request. */
  void report(IOException failure) {
    note(failure);
    switch (DeviceException.kindOf(failure)) {
      case GONE, TIMEOUT, CLOSED -> lost = true;
      default -> {}
    }
  }

  private void note(IOException failure) {
    error.compareAndSet(null, String.valueOf(failure.getMessage()));
  }

  boolean isReadable() {
    return image.isPresent() && !lost;
  }

  boolean hasFault() {
    return !damage.isEmpty() || error.get() != null;
  }

  Optional<CopyFault> fault() {
    return hasFault()
        ? Optional.of(new CopyFault(location, damage.ranges(), Optional.ofNullable(error.get())))
        : Optional.empty();
  }

  void close() {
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
