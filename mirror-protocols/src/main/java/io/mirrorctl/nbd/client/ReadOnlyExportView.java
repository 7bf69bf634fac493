package io.mirrorctl.nbd.client;

import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.BlockSizes;
import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.DeviceFeature;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.block.WriteOption;
import java.io.IOException;
import java.io.InterruptedIOException;
import java.nio.ByteBuffer;
import java.util.Set;

/**
 * A read-only view of the disk behind one connection, used to verify the disk before the device
 * uses the connection.
 *
 * <p>Threading: confined to one thread.
 */
final class ReadOnlyExportView implements BlockDevice {
  private final String name;
  private final NegotiatedExport export;
  private final NbdClientConnection connection;

  ReadOnlyExportView(String name, NegotiatedExport export, NbdClientConnection connection) {
    this.name = name;
    this.export = export;
    this.connection = connection;
  }

  @Override
  public String name() {
    return name;
  }

  @Override
  public long sizeBytes() {
    return export.usableBytes();
  }

  @Override
  public BlockSizes blockSizes() {
    return export.blockSizes();
  }

  @Override
  public Set<DeviceFeature> features() {
    return Set.of(DeviceFeature.READ_ONLY);
  }

  @Override
  public void read(long offset, ByteBuffer into) throws IOException {
    if (!into.hasRemaining()) {
      return;
    }
    NbdRequest request = NbdRequest.read(offset, into);
    if (!connection.submit(request)) {
      throw new DeviceException(
          IoFailure.GONE, "the connection was lost immediately after it was opened");
    }
    request.await(this::abandon, name);
    into.position(into.limit());
  }

  /**
   * Aborts the connection after the waiting thread was interrupted, which happens when the device
   * is being closed.
   */
  private boolean abandon(NbdRequest request) {
    connection.abort(new InterruptedIOException(name + ": interrupted during a " + request));
    return true;
  }

  private DeviceException readOnly() {
    return new DeviceException(IoFailure.READ_ONLY, name + " is open only for probing");
  }

  @Override
  public void write(long offset, ByteBuffer from, Set<WriteOption> options) throws IOException {
    throw readOnly();
  }

  @Override
  public void discard(long offset, long length, Set<WriteOption> options) throws IOException {
    throw readOnly();
  }

  @Override
  public void writeZeroes(long offset, long length, Set<WriteOption> options) throws IOException {
    throw readOnly();
  }

  @Override
  public void flush() {}

  /** Does nothing, because the session owns the connection. */
  @Override
  public void close() {}
}
