package io.mirrorctl.nbd.client;

import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.TransferContract;
import io.mirrorctl.core.env.StallTolerantClock;
import io.mirrorctl.core.simulation.SimDisk;
import io.mirrorctl.nbd.Certificates;
import io.mirrorctl.nbd.NbdProtocolConstants;
import io.mirrorctl.nbd.NbdUri;
import io.mirrorctl.nbd.server.TestServer;
import java.io.RandomAccessFile;
import java.nio.file.Path;
import org.junit.jupiter.api.Nested;
import org.junit.jupiter.api.Tag;

/** Tests the contract of transfers against every available NBD server. */
class NbdTransferContractTest {
  private static final NbdClientConfig DEFAULT = NbdClientConfig.DEFAULT;

  private static BlockDevice connect(NbdUri uri, NbdClientConfig config) throws Exception {
    return NbdDevice.connect(uri, config, StallTolerantClock.env());
  }

  @Nested
  class OverOurOwnServer extends TransferContract {
    @Override
    protected BlockDevice open() throws Exception {
      TestServer server = closeAfterTest(TestServer.start());
      server.with("disk", new SimDisk("disk", BLOCK * BLOCKS));
      return connect(NbdUri.parse(server.uri("disk")), DEFAULT);
    }
  }

  @Nested
  @Tag("slow")
  class OverThreeConnectionsToOurOwnServer extends TransferContract {
    @Override
    protected BlockDevice open() throws Exception {
      TestServer server = closeAfterTest(TestServer.start());
      server.with("disk", new SimDisk("disk", BLOCK * BLOCKS));
      return connect(NbdUri.parse(server.uri("disk")), DEFAULT.withConnections(3));
    }
  }

  @Nested
  class OverNbdkit extends TransferContract {
    @Override
    protected BlockDevice open() throws Exception {
      ForeignServer server = closeAfterTest(ForeignServer.nbdkit(directory, "memory", "1M"));
      return connect(server.uri(), DEFAULT);
    }
  }

  @Nested
  @Tag("slow")
  class OverNbdkitWithTls extends TransferContract {
    @Override
    protected BlockDevice open() throws Exception {
      var certificates = new Certificates(directory.resolve("certificates"), "localhost");
      ForeignServer server =
          closeAfterTest(
              ForeignServer.nbdkitOverTls(directory, certificates.dir(), "memory", "1M"));
      return connect(server.uri(), DEFAULT.withTls(certificates.trusting()));
    }
  }

  @Nested
  @Tag("slow")
  class OverQemuNbdByTcp extends TransferContract {
    @Override
    protected BlockDevice open() throws Exception {
      Path file = directory.resolve("disk");
      try (var disk = new RandomAccessFile(file.toFile(), "rw")) {
        disk.setLength(BLOCK * BLOCKS);
      }
      ForeignServer server =
          closeAfterTest(
              ForeignServer.qemuNbd(directory, "nbd", "--cache=unsafe", file.toString()));
      return connect(server.uri(), DEFAULT);
    }
  }

  /** With this server, each durable write is followed by a flush. */
  @Nested
  @Tag("slow")
  class OverAServerWithSimpleRepliesOnly extends TransferContract {
    @Override
    protected BlockDevice open() throws Exception {
      var fake = closeAfterTest(new FakeServer(directory, new SimDisk("disk", BLOCK * BLOCKS)));
      fake.structured = false;
      fake.flags = NbdProtocolConstants.FLAG_HAS_FLAGS | NbdProtocolConstants.FLAG_SEND_FLUSH;
      return connect(fake.uri(), DEFAULT);
    }
  }
}
