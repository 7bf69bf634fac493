package io.mirrorctl.node.daemon.process;

import io.mirrorctl.core.block.Batch;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.DelegatingBlockDevice;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.block.Transfer;
import io.mirrorctl.core.block.WriteOption;
import io.mirrorctl.core.format.MemberMetadata;
import io.mirrorctl.core.format.Superblock;
import io.mirrorctl.core.format.SuperblockReadResult;
import java.io.IOException;
import java.lang.System.Logger.Level;
import java.nio.ByteBuffer;
import java.util.List;
import java.util.Optional;
import java.util.Set;
import java.util.function.Consumer;

/**
 * A wrapper around an exported disk that reports the disk's superblock whenever a client has
 * overwritten it. The listener runs before the client's request completes.
 *
 * <p>Threading: any thread. Calls to the listener do not overlap.
 */
final class SuperblockWatcher extends DelegatingBlockDevice {
  private static final System.Logger LOG = System.getLogger(SuperblockWatcher.class.getName());
  private static final long SUPERBLOCK_START = Superblock.SUPER_OFFSET * SectorRange.SECTOR_BYTES;

  private final Consumer<Optional<Superblock>> listener;

  /**
   * Creates a watcher.
   *
   * @param listener receives the superblock, or empty if the disk has none. A damaged or unreadable
   *     superblock is not reported
   */
  SuperblockWatcher(BlockDevice device, Consumer<Optional<Superblock>> listener) {
    super(device);
    this.listener = listener;
  }

  /** Reads the superblock and passes it to the listener. */
  synchronized void report() {
    try {
      SuperblockReadResult read = MemberMetadata.readSuperblock(device);
      if (read instanceof SuperblockReadResult.Valid(Superblock superblock)) {
        listener.accept(Optional.of(superblock));
      } else if (read instanceof SuperblockReadResult.Absent) {
        listener.accept(Optional.empty());
      }
    } catch (IOException e) {
      LOG.log(Level.WARNING, "the superblock of {0} cannot be read: {1}", name(), e.getMessage());
    }
  }

  private static boolean coversSuperblock(long offset, long length) {
    return offset <= SUPERBLOCK_START && SUPERBLOCK_START < offset + length;
  }

  private void afterChange(long offset, long length) {
    if (coversSuperblock(offset, length)) {
      report();
    }
  }

  @Override
  public boolean start(Batch batch, long offset, ByteBuffer buffer, Transfer transfer) {
    // The listener may block, so the caller must repeat a superblock write as a blocking request.
    return !(transfer.isWrite() && coversSuperblock(offset, buffer.remaining()))
        && device.start(batch, offset, buffer, transfer);
  }

  @Override
  public void write(long offset, ByteBuffer from, Set<WriteOption> options) throws IOException {
    int length = from.remaining();
    device.write(offset, from, options);
    afterChange(offset, length);
  }

  @Override
  public void discard(long offset, long length, Set<WriteOption> options) throws IOException {
    device.discard(offset, length, options);
    afterChange(offset, length);
  }

  @Override
  public void writeZeroes(long offset, long length, Set<WriteOption> options) throws IOException {
    device.writeZeroes(offset, length, options);
    afterChange(offset, length);
  }

  @Override
  public void read(long offset, ByteBuffer into) throws IOException {
    device.read(offset, into);
  }

  @Override
  public void flush() throws IOException {
    device.flush();
  }

  @Override
  public boolean startFlush(Batch batch, Transfer flush) {
    return device.startFlush(batch, flush);
  }

  @Override
  public long losses() {
    return device.losses();
  }

  @Override
  public List<Extent> extents(long offset, long length) throws IOException {
    return device.extents(offset, length);
  }

  @Override
  public Optional<String> checkPath() throws IOException {
    return device.checkPath();
  }

  @Override
  public void close() throws IOException {
    device.close();
  }
}
