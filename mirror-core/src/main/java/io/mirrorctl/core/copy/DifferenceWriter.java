package io.mirrorctl.core.copy;

import io.mirrorctl.core.block.AlignedBuffers;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.LostWriteReporter;
import io.mirrorctl.core.block.WriteOption;
import io.mirrorctl.core.env.Env;
import java.io.IOException;
import java.nio.ByteBuffer;

/**
 * Writes changed blocks to a device, with several requests in flight.
 *
 * <p>Threading: one thread at a time.
 */
public final class DifferenceWriter implements SnapshotDifference.Sink, AutoCloseable {

  private final BlockDevice device;
  private final LostWriteReporter losses;
  private final TaskWindow<Boolean> writes;

  public DifferenceWriter(BlockDevice device, Env env) {
    this.device = device;
    this.losses = new LostWriteReporter(device);
    this.writes = new TaskWindow<>(env);
  }

  @Override
  public void data(long offset, ByteBuffer data) throws IOException {
    awaitRoom();
    ByteBuffer copy = AlignedBuffers.shared().acquire(data.remaining());
    copy.put(data.duplicate()).flip();
    writes.start(() -> {
      try {
        device.write(offset, copy);
        return true;
      } finally {
        AlignedBuffers.shared().release(copy);
      }
    });
  }

  @Override
  public void zeroes(long offset, long length) throws IOException {

    awaitRoom();
    writes.start(() -> {
      // Unlike a discard, this guarantees zeroes. It still frees the space.
      device.writeZeroes(offset, length, WriteOption.NONE);
      return true;
    });
  }

  private void awaitRoom() throws IOException {
    if (writes.isFull()) {
      boolean _ = writes.take();
    }
  }

  /** Makes all writes durable, and fails if any of them may have been lost. */
  public void finish() throws IOException {
    while (!writes.isEmpty()) {
      boolean _ = writes.take();
    }
    losses.flush();
  }

  /** Waits for the requests in flight. */
  @Override
  public void close() {
    writes.close();
  }
}
