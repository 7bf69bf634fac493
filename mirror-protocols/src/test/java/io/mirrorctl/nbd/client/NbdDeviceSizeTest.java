package io.mirrorctl.nbd.client;

import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.core.block.DeviceAccess;
import io.mirrorctl.core.block.FileDevice;
import io.mirrorctl.core.env.StallTolerantClock;
import io.mirrorctl.nbd.ExclusiveClientAttachLock;
import io.mirrorctl.nbd.NbdUri;
import io.mirrorctl.nbd.server.TestServer;
import java.io.IOException;
import java.io.RandomAccessFile;
import java.nio.ByteBuffer;
import java.nio.file.Path;
import java.util.Optional;
import java.util.UUID;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.api.io.TempDir;

/** Tests exports whose size changes while a client has them open. */
@Timeout(TestTimeout.SECONDS)
class NbdDeviceSizeTest {
  private static final int BEFORE = 1 << 20;

  @TempDir Path directory;

  @BeforeEach
  void prepare() throws IOException {
    resize(BEFORE);
  }

  private void resize(long bytes) throws IOException {
    try (var file = new RandomAccessFile(directory.resolve("disk").toFile(), "rw")) {
      file.setLength(bytes);
    }
  }

  private static NbdUri uri(TestServer server) {
    return new NbdUri(false, server.address(), "vol", Optional.empty());
  }

  @Test
  void anAttachedArrayCanBeUsedToItsNewEnd() throws IOException {
    var host = new ExclusiveClientAttachLock.Client(new UUID(1, 1), "h1");
    try (var disk = FileDevice.open(directory.resolve("disk"), new DeviceAccess.Exclusive());
        TestServer server = TestServer.start().with("vol", disk);
        var device =
            NonBlockingNbdConnection.reattach(
                uri(server), NbdClientConfig.DEFAULT, host, StallTolerantClock.env())) {
      resize(2 * BEFORE);
      long _ = disk.remeasure();

      assertThat(device.sizeBytes()).isEqualTo(BEFORE);
      assertThat(
              NbdExportInfoQuery.sizeBytes(
                  uri(server), NbdClientConfig.DEFAULT, StallTolerantClock.env()))
          .isEqualTo(2 * BEFORE);
      device.write(
          2 * BEFORE - 4096, ByteBuffer.allocate(4096), error -> assertThat(error).isNull());
      device.drain(TestTimeout.AFTER);
    }
  }

  /**
   * A server that is not a node may reject requests to the added space on an existing connection.
   */
  @Test
  void anyOtherExportKeepsItsSize() throws IOException {
    try (var disk = FileDevice.open(directory.resolve("disk"), new DeviceAccess.Exclusive());
        TestServer server = TestServer.start().with("vol", disk);
        var device =
            NbdDevice.connect(uri(server), NbdClientConfig.DEFAULT, StallTolerantClock.env())) {
      resize(2 * BEFORE);
      long _ = disk.remeasure();

      assertThat(device.remeasure()).isEqualTo(BEFORE);
    }
  }
}
