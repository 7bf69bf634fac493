package io.mirrorctl.nbd.client;

import io.mirrorctl.core.block.AsyncIoDevice;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.BlockDeviceContract;
import io.mirrorctl.core.env.StallTolerantClock;
import io.mirrorctl.core.simulation.SimDisk;
import io.mirrorctl.nbd.NbdProtocolConstants;
import io.mirrorctl.nbd.NbdUri;
import io.mirrorctl.nbd.server.TestServer;
import java.io.Closeable;
import java.io.RandomAccessFile;
import java.nio.file.Path;
import org.junit.jupiter.api.Nested;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.extension.AfterEachCallback;
import org.junit.jupiter.api.extension.RegisterExtension;
import org.junit.jupiter.api.io.TempDir;

/** Verifies that the NBD device fulfills the block device contract with every available server. */
class NbdDeviceContractTest {
  /** The base class of the suites, with a server that is stopped after each test. */
  abstract static class OverAServer extends BlockDeviceContract {
    @TempDir Path dir;
    private Closeable server;

    /** Stops the server after the suite has closed the device. */
    @RegisterExtension
    final AfterEachCallback stopTheServer =
        _ -> {
          if (server != null) {
            server.close();
          }
        };

    BlockDevice connect(ForeignServer process, NbdClientConfig config) throws Exception {
      server = process;
      return NbdDevice.connect(process.uri(), config, StallTolerantClock.env());
    }

    BlockDevice connect(FakeServer fake) throws Exception {
      server = fake;
      return NbdDevice.connect(fake.uri(), NbdClientConfig.DEFAULT, StallTolerantClock.env());
    }

    BlockDevice connect(TestServer own, int connections) throws Exception {
      server = own;
      return NbdDevice.connect(
          NbdUri.parse(own.uri("disk")),
          NbdClientConfig.DEFAULT.withConnections(connections),
          StallTolerantClock.env());
    }

    Path file() throws Exception {
      Path file = dir.resolve("disk");
      try (var disk = new RandomAccessFile(file.toFile(), "rw")) {
        disk.setLength(BYTES + 512);
      }
      return file;
    }
  }

  @Nested
  class OverNbdkitInMemory extends OverAServer {
    @Override
    protected BlockDevice open() throws Exception {
      return connect(ForeignServer.nbdkit(dir, "memory", "64M"), NbdClientConfig.DEFAULT);
    }
  }

  @Nested
  @Tag("slow")
  class OverFourConnectionsToNbdkit extends OverAServer {
    @Override
    protected BlockDevice open() throws Exception {
      return connect(
          ForeignServer.nbdkit(dir, "memory", "64M"), NbdClientConfig.DEFAULT.withConnections(4));
    }
  }

  @Nested
  @Tag("slow")
  class OverQemuNbdByTcp extends OverAServer {
    @Override
    protected BlockDevice open() throws Exception {
      return connect(
          ForeignServer.qemuNbd(dir, "nbd", "--discard=unmap", file().toString()),
          NbdClientConfig.DEFAULT);
    }
  }

  @Nested
  @Tag("slow")
  class OverTheQemuStorageDaemon extends OverAServer {
    @Override
    protected BlockDevice open() throws Exception {
      return connect(ForeignServer.storageDaemon(dir, file()), NbdClientConfig.DEFAULT);
    }
  }

  @Nested
  @Tag("slow")
  class OverAServerWithSimpleRepliesOnly extends OverAServer {
    @Override
    protected BlockDevice open() throws Exception {
      var fake = new FakeServer(dir, new SimDisk("disk", BYTES));
      fake.structured = false;
      fake.supportsGo = false;
      fake.handshakeFlags = NbdProtocolConstants.FLAG_FIXED_NEWSTYLE;
      fake.flags = NbdProtocolConstants.FLAG_HAS_FLAGS | NbdProtocolConstants.FLAG_SEND_FLUSH;
      return connect(fake);
    }
  }

  @Nested
  @Tag("slow")
  class OverAServerThatSendsChunksOutOfOrder extends OverAServer {
    @Override
    protected BlockDevice open() throws Exception {
      return connect(new FakeServer(dir, new SimDisk("disk", BYTES)));
    }
  }

  @Nested
  class OverOurOwnServer extends OverAServer {
    @Override
    protected BlockDevice open() throws Exception {
      return connect(TestServer.start().with("disk", new SimDisk("disk", BYTES)), 1);
    }
  }

  /** Runs the suite with asynchronous transfers, so that no thread waits in the device. */
  @Nested
  class ByTransfersToOurOwnServer extends OverAServer {
    @Override
    protected BlockDevice open() throws Exception {
      return new AsyncIoDevice(
          connect(TestServer.start().with("disk", new SimDisk("disk", BYTES)), 1));
    }
  }

  @Nested
  @Tag("slow")
  class ByTransfersToNbdkit extends OverAServer {
    @Override
    protected BlockDevice open() throws Exception {
      return new AsyncIoDevice(
          connect(ForeignServer.nbdkit(dir, "memory", "64M"), NbdClientConfig.DEFAULT));
    }
  }

  @Nested
  @Tag("slow")
  class OverThreeConnectionsToOurOwnServer extends OverAServer {
    @Override
    protected BlockDevice open() throws Exception {
      return connect(TestServer.start().with("disk", new SimDisk("disk", BYTES, 4096)), 3);
    }
  }
}
