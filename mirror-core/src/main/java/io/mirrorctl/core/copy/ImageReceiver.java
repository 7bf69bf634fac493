package io.mirrorctl.core.copy;

import static io.mirrorctl.core.format.ChecksumArea.BLOCK_BYTES;

import io.mirrorctl.core.block.AlignedBuffers;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.LostWriteReporter;
import io.mirrorctl.core.block.WriteOption;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.format.BlankDiskScanner;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.util.Optional;

/**
 * Writes the batches of one turn of an {@link ImageSender} to a partial image, and reads each
 * change back.
 *
 * <p>Threading: one thread.
 */
public final class ImageReceiver implements TransferBatch.Sink, AutoCloseable {
  /** The limit for the zeroes of one turn, which cost the link nothing, but are read back. */
  static final long MAX_ZERO_BYTES = 1L << 30;

  private final BlockDevice image;
  private final long size;
  private final LostWriteReporter losses;
  private final TaskWindow<Long> writes;
  private final Env env;
  private long remainingBytes;
  private long zeroBytes;
  private long end;
  private long received;

  /** The end of the last change that has been read back, before any that has failed. */
  private long stored;

  private boolean hasFailedWrite;

  /**
   * Creates a receiver.
   *
   * @param from the position up to which the image is correct
   * @param limitBytes the most data that the source may send
   */
  public ImageReceiver(BlockDevice image, long size, long from, long limitBytes, Env env) {
    this.image = image;
    this.size = size;
    this.losses = new LostWriteReporter(image);
    this.writes = new TaskWindow<>(env);
    this.env = env;
    this.remainingBytes = limitBytes;
    this.end = size;
    this.received = from;
    this.stored = from;
  }

  /**
   * Returns the hashes of the next part of the image, to which the turn is then limited.
   *
   * @param earlier the result of the previous turn, if that has ended normally
   */
  public PieceHashes hashes(Optional<PieceHashes> earlier) throws IOException {
    PieceHashes hashes;
    if (earlier.isPresent() && earlier.get().end() > received) {
      hashes = earlier.get().from(received);
    } else {
      // What an interrupted turn has written counts only if it cannot be lost any more.
      losses.flush();
      hashes = PieceHashes.of(image, received, size, env);
    }
    end = hashes.end();
    return hashes;
  }

  @Override
  public void accept(byte[] batch) throws IOException {
    for (TransferBatch.Entry entry : TransferBatch.decode(batch, received, end)) {
      remainingBytes -= entry instanceof TransferBatch.Data ? entry.length() : 0;
      zeroBytes += entry instanceof TransferBatch.Zeroes ? entry.length() : 0;
      if (remainingBytes < 0
          || zeroBytes > MAX_ZERO_BYTES
          || entry instanceof TransferBatch.Checksums) {
        throw TransferBatch.malformed("it has more than was requested");
      }
      if (writes.isFull()) {
        awaitWrite();
      }
      writes.start(() -> store(entry));
      received = entry.offset() + entry.length();
    }
  }

  private long store(TransferBatch.Entry entry) throws IOException {
    ByteBuffer buffer = AlignedBuffers.shared().acquire(entry.length());
    try {
      if (entry instanceof TransferBatch.Data(long offset, ByteBuffer data)) {
        image.write(offset, buffer.duplicate().put(data.duplicate()).flip());
      } else {
        image.writeZeroes(entry.offset(), entry.length(), WriteOption.NONE);
      }
      image.read(entry.offset(), buffer.duplicate());
      boolean isStored =
          entry instanceof TransferBatch.Data(long _, ByteBuffer data)
              ? buffer.equals(data)
              : BlankDiskScanner.isZero(buffer);
      if (!isStored) {
        throw ImageFiller.notStored(image);
      }
      return entry.offset() + entry.length();
    } finally {
      AlignedBuffers.shared().release(buffer);
    }
  }

  private void awaitWrite() throws IOException {
    hasFailedWrite = true;
    stored = writes.take();
    hasFailedWrite = false;
  }

  /**
   * Makes the changes durable. This is also useful after the link has failed.
   *
   * @return the position up to which the image is correct
   */
  public long flush() throws IOException {
    while (!writes.isEmpty() && !hasFailedWrite) {
      awaitWrite();
    }
    losses.flush();
    return stored;
  }

  /** Checks the position up to which the source claims to have sent all changes. */
  public void checkEnd(long from, long position) throws IOException {
    if (position <= from || position < received || position > end || position % BLOCK_BYTES != 0) {
      throw new IOException("the source has ended a turn at the invalid position " + position);
    }
  }

  @Override
  public void close() {
    writes.close();
  }
}
