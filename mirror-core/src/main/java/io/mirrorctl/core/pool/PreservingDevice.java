package io.mirrorctl.core.pool;

import io.mirrorctl.core.block.Batch;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.BlockSizes;
import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.DeviceFeature;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.block.LocalFile;
import io.mirrorctl.core.block.Transfer;
import io.mirrorctl.core.block.WriteOption;
import io.mirrorctl.core.pool.PoolException.Reason;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.util.List;
import java.util.Optional;
import java.util.Set;

/**
 * A member file whose old data is preserved for a running snapshot before a request changes it. All
 * changes of the file must pass through one instance. While the pool takes no snapshot, a request
 * is only counted.
 *
 * <p>An unfinished image keeps blocks allocated. If a change of any member of the pool fails for
 * lack of space, the image is therefore removed, and the change is tried again.
 */
public final class PreservingDevice implements BlockDevice, LocalFile.Source {
  private final BlockDevice file;
  private final ImageSlot slot;
  private volatile boolean closed;

  private interface Change {
    void run() throws IOException;
  }

  /**
   * Wraps a file, and takes ownership of it.
   *
   * @param slot the slot of the file's pool
   */
  public PreservingDevice(BlockDevice file, ImageSlot slot) {
    this.file = file;
    this.slot = slot;
  }

  BlockDevice file() {
    return file;
  }

  @Override
  public Optional<LocalFile> localFile() {
    return LocalFile.of(file);
  }

  boolean isClosed() {
    return closed;
  }

  @Override
  public void read(long offset, ByteBuffer into) throws IOException {
    ImageBuilder snapshot = slot.onRequest();
    if (snapshot != null) {
      snapshot.onClientRequest();
    }
    file.read(offset, into);
  }

  @Override
  public void write(long offset, ByteBuffer from, Set<WriteOption> options) throws IOException {
    ImageBuilder snapshot = slot.onRequest();
    if (snapshot == null) {
      file.write(offset, from, options);
    } else {
      change(
          snapshot, offset, from.remaining(), () -> file.write(offset, from.duplicate(), options));
      from.position(from.limit());
    }
  }

  @Override
  public void discard(long offset, long length, Set<WriteOption> options) throws IOException {
    ImageBuilder snapshot = slot.onRequest();
    if (snapshot == null) {
      file.discard(offset, length, options);
    } else {
      change(snapshot, offset, length, () -> file.discard(offset, length, options));
    }
  }

  @Override
  public void writeZeroes(long offset, long length, Set<WriteOption> options) throws IOException {
    ImageBuilder snapshot = slot.onRequest();
    if (snapshot == null) {
      file.writeZeroes(offset, length, options);
    } else {
      change(snapshot, offset, length, () -> file.writeZeroes(offset, length, options));
    }
  }

  private void change(ImageBuilder snapshot, long offset, long length, Change change)
      throws IOException {
    snapshot.onClientRequest();
    if (snapshot.isOf(this)) {
      snapshot.beforeChange(offset, length);
    }
    try {
      change.run();
    } catch (DeviceException e) {
      if (e.failure() != IoFailure.NO_SPACE) {
        throw e;
      }
      abandonForSpace(snapshot);
      var _ = snapshot.awaitReleased();
      ImageBuilder next = slot.running();
      if (next == null || next == snapshot) {
        change.run();
      } else {
        change(next, offset, length, change);
      }
    }
  }

  private static void abandonForSpace(ImageBuilder snapshot) {
    snapshot.abandon(Reason.NO_SPACE, "the pool is full; free space in it, and try again");
  }

  @Override
  public boolean start(Batch batch, long offset, ByteBuffer buffer, Transfer transfer) {
    ImageBuilder snapshot = slot.onRequest();
    if (snapshot == null) {
      return file.start(batch, offset, buffer, transfer);
    }
    snapshot.onClientRequest();
    if (!transfer.isWrite()) {
      return file.start(batch, offset, buffer, transfer);
    }
    return (!snapshot.isOf(this) || snapshot.mayChange(offset, buffer.remaining()))
        && file.start(batch, offset, buffer, new RetriedIfFull(transfer));
  }

  /** A write that is repeated as a blocking one, which can wait for space, if the pool is full. */
  private static final class RetriedIfFull extends Transfer.Forwarded {
    RetriedIfFull(Transfer write) {
      super(write);
    }

    @Override
    public void ended(Outcome outcome) {
      boolean isFull =
          outcome instanceof Transfer.Failed(DeviceException cause)
              && cause.failure() == IoFailure.NO_SPACE;
      passed.ended(isFull ? Outcome.UNFINISHED : outcome);
    }
  }

  @Override
  public void flush() throws IOException {
    file.flush();
  }

  @Override
  public boolean startFlush(Batch batch, Transfer flush) {
    return file.startFlush(batch, flush);
  }

  @Override
  public String name() {
    return file.name();
  }

  @Override
  public long sizeBytes() {
    return file.sizeBytes();
  }

  @Override
  public long remeasure() throws IOException {
    return file.remeasure();
  }

  @Override
  public BlockSizes blockSizes() {
    return file.blockSizes();
  }

  @Override
  public Set<DeviceFeature> features() {
    return file.features();
  }

  @Override
  public List<Extent> extents(long offset, long length) throws IOException {
    return file.extents(offset, length);
  }

  @Override
  public Optional<String> trouble() {
    return file.trouble();
  }

  @Override
  public boolean isUnplugged() {
    return file.isUnplugged();
  }

  @Override
  public Optional<String> checkPath() throws IOException {
    return file.checkPath();
  }

  /** Closes the file, and abandons its snapshot without waiting for it. */
  @Override
  public void close() throws IOException {
    closed = true;
    slot.onClosed(this);
    file.close();
  }

  @Override
  public String toString() {
    return name();
  }
}
