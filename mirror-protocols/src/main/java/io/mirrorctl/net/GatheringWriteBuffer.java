package io.mirrorctl.net;

import io.mirrorctl.core.block.AlignedBuffers;
import java.io.Closeable;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.util.Arrays;

/**
 * A buffer that collects outgoing messages so that a single gathering write sends them all. Short
 * messages are encoded into one staging buffer, and data is sent directly from the buffer that a
 * device filled.
 *
 * <p>Threading: used by one thread at a time.
 */
public final class GatheringWriteBuffer implements Closeable {
  private static final int STAGING_BYTES = 32 << 10;

  /** The maximum number of buffers in one write. It is below Linux's limit of 1024 (IOV_MAX). */
  private static final int MAX_PARTS = 192;

  /**
   * The number of data bytes at which the buffer stops accepting messages. The limit bounds the
   * latency that batching adds to a message.
   */
  private static final long TARGET_DATA_BYTES = 1 << 20;

  private final AlignedBuffers buffers;
  private final ByteBuffer staging;
  private final ByteBuffer[] parts = new ByteBuffer[MAX_PARTS];
  private int count;
  private int stagedUpTo;
  private long dataBytes;

  public GatheringWriteBuffer(AlignedBuffers buffers) {
    this.buffers = buffers;
    this.staging = buffers.acquireSparse(STAGING_BYTES);
  }

  /**
   * Returns whether there is room for another message of the given size.
   *
   * @param bytes the maximum number of bytes that the message encodes
   * @param dataBuffers the maximum number of data buffers in the message
   */
  public boolean hasRoom(int bytes, int dataBuffers) {
    return staging.remaining() >= bytes
        && count + 2 * dataBuffers < MAX_PARTS
        && dataBytes < TARGET_DATA_BYTES;
  }

  /**
   * Returns the staging buffer, into which short messages are encoded. Staged bytes and data
   * buffers are sent in the order in which they were added.
   */
  public ByteBuffer staging() {
    return staging;
  }

  /** Adds the remaining bytes of a buffer, which must not change until it has been sent. */
  public void addData(ByteBuffer part) {
    appendStagedBytes();
    parts[count++] = part;
    dataBytes += part.remaining();
  }

  /** Returns the number of bytes to be sent. */
  public long bytes() {
    return dataBytes + staging.position();
  }

  /**
   * Sends all messages, or resumes sending them.
   *
   * @return whether everything was sent; always true if {@code mayWait} is set
   */
  public boolean writeTo(BlockingByteStream transport, boolean mayWait) throws IOException {
    appendStagedBytes();
    if (!mayWait) {
      return transport.writeNow(parts, count);
    }
    if (count == 1) {
      transport.write(parts[0]);
    } else {
      transport.write(parts, count);
    }
    return true;
  }

  /** Discards all messages. */
  public void clear() {
    Arrays.fill(parts, 0, count, null);
    count = 0;
    dataBytes = 0;
    staging.clear();
    stagedUpTo = 0;
  }

  /**
   * Adds the bytes staged since the previous call to the next gathering write, as a single buffer.
   */
  private void appendStagedBytes() {
    int end = staging.position();
    if (end > stagedUpTo) {
      parts[count++] = staging.duplicate().position(stagedUpTo).limit(end);
      stagedUpTo = end;
    }
  }

  @Override
  public void close() {
    buffers.release(staging);
  }
}
