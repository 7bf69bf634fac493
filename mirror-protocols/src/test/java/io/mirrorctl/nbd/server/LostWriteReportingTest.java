package io.mirrorctl.nbd.server;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.block.WriteOption;
import io.mirrorctl.core.env.StallTolerantClock;
import io.mirrorctl.core.simulation.SimDisk;
import io.mirrorctl.core.simulation.SimFault;
import io.mirrorctl.nbd.ExclusiveClientAttachLock;
import io.mirrorctl.nbd.NbdProtocolConstants;
import io.mirrorctl.nbd.NbdUri;
import io.mirrorctl.nbd.RawClient;
import io.mirrorctl.nbd.client.NbdClientConfig;
import io.mirrorctl.nbd.client.NbdDevice;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.util.UUID;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;

/**
 * Tests which connections are notified of lost writes. Each connection that existed when the writes
 * were lost is notified once.
 */
@Timeout(TestTimeout.SECONDS)
class LostWriteReportingTest {
  private final SimDisk disk = new SimDisk("disk", 1 << 20);
  private final TestServer server = TestServer.start().with("vol", disk);

  @AfterEach
  void stop() {
    server.close();
  }

  private RawClient writer() throws IOException {
    RawClient client = server.client("vol", true);
    client.sendWrite(0, 1, 0, new byte[4096]);
    assertThat(client.error(1)).isZero();
    return client;
  }

  private static int flush(RawClient client) throws IOException {
    client.sendRequest(0, NbdProtocolConstants.CMD_FLUSH, 7, 0, 0);
    return client.error(7);
  }

  /**
   * Behaves like nbdcopy, which flushes once and closes the connection without a disconnect
   * request.
   */
  private int copy() throws IOException {
    try (RawClient client = writer()) {
      return flush(client);
    }
  }

  @Test
  void eachConnectionIsNotifiedOnce() throws IOException {
    try (RawClient one = writer();
        RawClient two = writer()) {
      disk.inject(SimFault.flushes(IoFailure.OTHER).once());
      for (RawClient client : new RawClient[] {one, two}) {
        assertThat(flush(client)).isEqualTo(NbdProtocolConstants.EIO);
        assertThat(flush(client)).isZero();
      }
    }
  }

  @Test
  void aConnectionOpenedAfterALossIsNotNotified() throws IOException {
    assertThat(copy()).isZero();
    disk.inject(SimFault.flushes(IoFailure.OTHER).once());
    assertThat(copy()).isEqualTo(NbdProtocolConstants.EIO);
    assertThat(copy()).isZero();
  }

  /**
   * The host replays all writes over a new connection, and an error on that connection would shut
   * down its file system.
   */
  @Test
  void anAttachedHostIsNotNotifiedAgainOnItsNextConnection() throws IOException {
    try (RawClient one = writer();
        RawClient two = writer()) {
      assertThat(flush(one)).isZero();
      assertThat(flush(two)).isZero();
    }
    try (NbdDevice host = attach(false)) {
      host.write(0, ByteBuffer.allocate(4096), WriteOption.NONE);
      disk.inject(SimFault.flushes(IoFailure.OTHER).once());
      assertThatThrownBy(host::flush).isInstanceOf(IOException.class);
    }
    try (NbdDevice host = attach(true)) {
      host.write(0, ByteBuffer.allocate(4096), WriteOption.NONE);
      host.flush();
    }
  }

  private NbdDevice attach(boolean returns) throws IOException {
    return NbdDevice.attach(
        NbdUri.parse(server.uri("vol")),
        NbdClientConfig.DEFAULT,
        new ExclusiveClientAttachLock.Client(new UUID(1, 1), "h1"),
        returns,
        StallTolerantClock.env());
  }
}
