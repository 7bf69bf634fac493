package io.mirrorctl.node;

import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.ForwardingDevice;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.block.WriteOption;
import io.mirrorctl.nbd.server.NbdExports;
import io.mirrorctl.nbd.server.NbdServer;
import io.mirrorctl.nbd.server.NbdServerConfig;
import io.mirrorctl.net.Endpoint;
import java.io.Closeable;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.Set;
import java.util.concurrent.CompletableFuture;

/**
 * One node's path to a disk that other nodes reach through their own paths. The path can be made to
 * fail immediately.
 */
final class FaultyDiskPath implements Closeable {
  private final Path directory = Files.createTempDirectory("disk-path");
  private final Path socket = directory.resolve("nbd");
  private final NbdServer server;
  private volatile boolean cut;

  /** A future that is complete while the path responds to requests. */
  private volatile CompletableFuture<Void> responsive = CompletableFuture.completedFuture(null);

  FaultyDiskPath(BlockDevice disk) throws IOException {
    var exports = new NbdExports();
    exports.add("disk", new GatedDevice(disk), "");
    server = NbdServer.start(NbdServerConfig.on(new Endpoint.Unix(socket)), exports);
  }

  /** Returns the URI under which the node opens the disk. */
  String uri() {
    return "nbd+unix:///disk?socket=" + socket;
  }

  void cut() {
    cut = true;
  }

  void restore() {
    cut = false;
  }

  /** Blocks all further requests until {@link #resume} is called. */
  void hang() {
    responsive = new CompletableFuture<>();
  }

  void resume() {
    responsive.complete(null);
  }

  @Override
  public void close() throws IOException {
    resume();
    server.close();
    Files.deleteIfExists(directory);
  }

  private final class GatedDevice extends ForwardingDevice {
    GatedDevice(BlockDevice disk) {
      super(disk);
    }

    private void applyPathFault() throws DeviceException {
      if (cut) {
        throw new DeviceException(IoFailure.OTHER, name() + " is not reached");
      }
      responsive.join();
    }

    @Override
    public void read(long offset, ByteBuffer into) throws IOException {
      applyPathFault();
      super.read(offset, into);
    }

    @Override
    public void write(long offset, ByteBuffer from, Set<WriteOption> options) throws IOException {
      applyPathFault();
      super.write(offset, from, options);
    }

    @Override
    public void flush() throws IOException {
      applyPathFault();
      super.flush();
    }
  }
}
