package io.mirrorctl.net;

import io.mirrorctl.core.block.AlignedBuffers;
import java.io.Closeable;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.util.Arrays;

/**
 * Messages on their way out, put together so that one write carries them all: what is short is
 * encoded into one buffer, data leaves from where a device put it.
 *
 * <p>Threading: used by one thread at a time.
 */
public final class Gathered implements Closeable {
  private static final int STAGING_BYTES = 32 << 10;

  /** As many as the kernel takes at once, about. */
  private static final int MOST_PARTS = 192;

  /** Data beyond which nothing further is added, so that no message waits long for others. */
  private static final long ENOUGH = 1 << 20;

  private final AlignedBuffers memory;
  private final ByteBuffer staging;
  private final ByteBuffer[] parts = new ByteBuffer[MOST_PARTS];
  private int count;
  private int stagedUpTo;
  private long dataBytes;

  public Gathered(AlignedBuffers memory) {
    this.memory = memory;
    this.staging = memory.acquire(STAGING_BYTES);
  }

  /**
   * Whether another message should be added.
   *
   * @param bytes that it encodes at most
   * @param data pieces of data that it has at most
   */
  public boolean hasRoom(int bytes, int data) {
    return staging.remaining() >= bytes && count + 2 * data < MOST_PARTS && dataBytes < ENOUGH;
  }

  /** Where short things are encoded, in their order with the data. */
  public ByteBuffer staging() {
    return staging;
  }

  /** Adds what remains of a buffer, which must stay as it is until it has been sent. */
  public void addData(ByteBuffer part) {
    closeStaged();
    parts[count++] = part;
    dataBytes += part.remaining();
  }

  /** Bytes to be sent. */
  public long bytes() {
    return dataBytes + staging.position();
  }

  /**
   * Sends everything, or goes on with that.
   *
   * @return whether all is sent; always if it may wait
   */
  public boolean writeTo(Transport transport, boolean mayWait) throws IOException {
    closeStaged();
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

  /** Forgets everything. */
  public void clear() {
    Arrays.fill(parts, 0, count, null);
    count = 0;
    dataBytes = 0;
    staging.clear();
    stagedUpTo = 0;
  }

  /** Makes what was encoded since the last time a part of its own. */
  private void closeStaged() {
    int end = staging.position();
    if (end > stagedUpTo) {
      parts[count++] = staging.duplicate().position(stagedUpTo).limit(end);
      stagedUpTo = end;
    }
  }

  @Override
  public void close() {
    memory.release(staging);
  }
}
