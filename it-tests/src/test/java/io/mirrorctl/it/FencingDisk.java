package io.mirrorctl.it;

import com.google.common.base.Ticker;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.DeviceAccess;
import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.FileDevice;
import io.mirrorctl.core.block.ForwardingDevice;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.block.WriteOption;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.nbd.server.DiskFencingEnforcer;
import io.mirrorctl.nbd.server.NbdExports;
import io.mirrorctl.nbd.server.NbdServer;
import io.mirrorctl.nbd.server.NbdServerConfig;
import io.mirrorctl.net.Endpoint;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.nio.file.Path;
import java.time.Duration;
import java.util.Optional;
import java.util.Set;
import java.util.UUID;

/**
 * A file that is exported by an in-process disk server, which rejects fenced nodes. A test can make
 * the disk fail. The port has no TLS, because nodes of earlier releases use it too.
 */
final class FencingDisk implements AutoCloseable {
  private static final Duration LAST_REQUESTS = Duration.ofSeconds(5);

  private final BlockDevice disk;
  private final NbdServer server;
  private volatile boolean failing;

  FencingDisk(Path file) throws IOException {
    disk = FileDevice.open(file, new DeviceAccess.Exclusive());
    var exports = new NbdExports();
    exports.add("disk", new Faulty(disk), "");
    DiskFencingEnforcer fences =
        DiskFencingEnforcer.load(
            Path.of(file + ".fences"), new UUID(1, 2), false, Ticker.systemTicker(), LAST_REQUESTS);
    server =
        NbdServer.start(
            NbdServerConfig.on(new Endpoint.Tcp("127.0.0.1", 0)).withInsecure(true),
            exports,
            Optional.of(fences),
            Env.system());
  }

  /** Returns the host and port of the server. */
  String address() {
    return server.addresses().getFirst().toString();
  }

  /**
   * Returns the URI by which nodes refer to the disk.
   *
   * @param address the address at which the nodes reach the server
   */
  static String uri(String address) {
    return "nbd://%s/disk".formatted(address);
  }

  /** Makes every subsequent request fail. */
  void fail() {
    failing = true;
  }

  void heal() {
    failing = false;
  }

  @Override
  public void close() throws IOException {
    server.close();
    disk.close();
  }

  private final class Faulty extends ForwardingDevice {
    Faulty(BlockDevice disk) {
      super(disk);
    }

    private void throwIfFailing() throws DeviceException {
      if (failing) {
        throw new DeviceException(IoFailure.OTHER, name() + " is broken");
      }
    }

    @Override
    public void read(long offset, ByteBuffer into) throws IOException {
      throwIfFailing();
      super.read(offset, into);
    }

    @Override
    public void write(long offset, ByteBuffer from, Set<WriteOption> options) throws IOException {
      throwIfFailing();
      super.write(offset, from, options);
    }

    @Override
    public void writeZeroes(long offset, long length, Set<WriteOption> options) throws IOException {
      throwIfFailing();
      super.writeZeroes(offset, length, options);
    }

    @Override
    public void flush() throws IOException {
      throwIfFailing();
      super.flush();
    }
  }
}
