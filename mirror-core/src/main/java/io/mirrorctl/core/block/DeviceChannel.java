package io.mirrorctl.core.block;

import static com.google.common.base.Preconditions.checkArgument;

import io.mirrorctl.core.env.Api;
import io.mirrorctl.core.env.Await;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.nio.channels.ClosedChannelException;
import java.nio.channels.SeekableByteChannel;

/**
 * A {@link SeekableByteChannel} view of an array or any other {@link BlockDevice}. Use {@link
 * java.nio.channels.Channels} to obtain streams, readers and writers.
 *
 * <p>Positions and lengths need no alignment. To write part of a block, the channel reads the
 * block, modifies it and writes it back. Different nodes must therefore not write to the same block
 * concurrently unless the array is coherent.
 *
 * <p>The channel cannot change the size of the device. Closing the channel flushes its writes, even
 * on an interrupted thread, and leaves the device open. The channel is thread-safe, and an
 * interrupt does not close it.
 */
@Api
public final class DeviceChannel implements SeekableByteChannel {
  private final BlockDevice device;
  private long position;
  private boolean written;
  private volatile boolean open = true;

  private DeviceChannel(BlockDevice device) {
    this.device = device;
  }

  /** Returns a new channel at position 0. */
  public static DeviceChannel of(BlockDevice device) {
    return new DeviceChannel(device);
  }

  @Override
  public synchronized int read(ByteBuffer into) throws IOException {
    checkArgument(!into.isReadOnly(), "the buffer is read-only");
    long available = size() - position;
    if (!into.hasRemaining()) {
      return 0;
    }
    return available <= 0
        ? -1
        : transfer(into, (int) Math.min(available, into.remaining()), this::readPart);
  }

  /**
   * Writes all remaining bytes. If the bytes do not fit on the device, this method throws an
   * exception and writes nothing.
   */
  @Override
  public synchronized int write(ByteBuffer from) throws IOException {
    if (from.remaining() > Math.max(0, size() - position)) {
      throw new IOException(
          "cannot write %d bytes at position %d, because %s has only %d bytes"
              .formatted(from.remaining(), position, device.name(), size()));
    }
    written = true;
    return transfer(from, from.remaining(), this::writePart);
  }

  /** Transfers either whole blocks or a part of one block, at the current position. */
  private interface PartTransfer {
    void run(ByteBuffer part, int blockBytes) throws IOException;
  }

  private int transfer(ByteBuffer buffer, int total, PartTransfer transfer) throws IOException {
    BlockSizes sizes = device.blockSizes();
    int block = sizes.minimum();
    int remaining = total;
    while (remaining > 0) {
      int offset = (int) (position % block);
      int length =
          offset == 0 && remaining >= block
              ? Math.min(remaining, sizes.maximum()) / block * block
              : Math.min(remaining, block - offset);
      transfer.run(buffer.slice(buffer.position(), length), block);
      buffer.position(buffer.position() + length);
      position += length;
      remaining -= length;
    }
    return total;
  }

  private void readPart(ByteBuffer part, int blockBytes) throws IOException {
    if (part.remaining() >= blockBytes) {
      device.read(position, part);
    } else {
      part.put(readBlock(blockBytes).slice((int) (position % blockBytes), part.remaining()));
    }
  }

  private void writePart(ByteBuffer part, int blockBytes) throws IOException {
    if (part.remaining() >= blockBytes) {
      device.write(position, part);
      return;
    }
    int offset = (int) (position % blockBytes);
    try {
      device.update(
          position - offset,
          blockBytes,
          block -> {
            block.put(offset, part, 0, part.remaining());
            return true;
          },
          WriteOption.NONE);
    } catch (DeviceException e) {
      if (e.failure() != IoFailure.NOT_SUPPORTED) {
        throw e;
      }
      device.write(position - offset, readBlock(blockBytes).put(offset, part, 0, part.remaining()));
    }
  }

  private ByteBuffer readBlock(int blockBytes) throws IOException {
    ByteBuffer block = ByteBuffer.allocate(blockBytes);
    device.read(position - position % blockBytes, block);
    return block.flip();
  }

  @Override
  public synchronized long position() throws IOException {
    checkOpen();
    return position;
  }

  @Override
  public synchronized DeviceChannel position(long newPosition) throws IOException {
    checkOpen();
    checkArgument(newPosition >= 0, "the position must not be negative, but is %s", newPosition);
    position = newPosition;
    return this;
  }

  @Override
  public long size() throws IOException {
    checkOpen();
    return device.sizeBytes();
  }

  /**
   * Throws an {@link IOException} if the requested size is smaller than the size of the device,
   * because a device cannot be truncated.
   */
  @Override
  public synchronized DeviceChannel truncate(long size) throws IOException {
    checkArgument(size >= 0, "the size must not be negative, but is %s", size);
    if (size < size()) {
      throw new IOException(device.name() + " has a fixed size and cannot be truncated");
    }
    return position(Math.min(position, size));
  }

  /** Returns when all completed writes are on stable storage. */
  public void force() throws IOException {
    checkOpen();
    device.flush();
  }

  @Override
  public boolean isOpen() {
    return open;
  }

  @Override
  public synchronized void close() throws IOException {
    boolean flush = open && written;
    open = false;
    if (flush) {
      Await.despiteInterrupts(() -> {
        device.flush();
        return null;
      });
    }
  }

  private void checkOpen() throws ClosedChannelException {
    if (!open) {
      throw new ClosedChannelException();
    }
  }
}
