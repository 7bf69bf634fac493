package io.mirrorctl.node.daemon.volumes;

import static io.mirrorctl.core.copy.ImageSink.MAX_PIECE_BYTES;

import io.mirrorctl.core.copy.ImageSink;
import io.mirrorctl.core.copy.SnapshotDifference;
import java.io.IOException;
import java.nio.ByteBuffer;

/**
 * Sends the difference between two snapshots to the client of an incremental export.
 *
 * @param sizeBytes the size of the exported snapshot, beyond which a larger base is ignored
 */
record ChangeSender(ImageSink client, long sizeBytes) implements SnapshotDifference.Sink {
  private static final ByteBuffer ZEROES = ByteBuffer.allocate(MAX_PIECE_BYTES).asReadOnlyBuffer();

  @Override
  public void data(long offset, ByteBuffer data) throws IOException {
    if (offset < sizeBytes) {
      client.accept(
          offset,
          data.slice(data.position(), (int) Math.min(data.remaining(), sizeBytes - offset)));
    }
  }

  @Override
  public void zeroes(long offset, long length) throws IOException {
    data(offset, ZEROES.slice(0, Math.toIntExact(length)));
  }

  @Override
  public void progress(long offset) throws IOException {
    client.advanceTo(Math.min(offset, sizeBytes));
  }
}
