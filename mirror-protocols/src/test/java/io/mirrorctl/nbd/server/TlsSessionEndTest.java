package io.mirrorctl.nbd.server;

import static org.assertj.core.api.Assertions.assertThat;
import static org.awaitility.Awaitility.await;

import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.core.simulation.SimDisk;
import io.mirrorctl.nbd.Certificates;
import io.mirrorctl.nbd.DiskOperationGate;
import io.mirrorctl.nbd.NbdProtocolConstants;
import io.mirrorctl.nbd.NbdTls;
import io.mirrorctl.nbd.RawClient;
import io.mirrorctl.net.TlsContexts;
import java.nio.file.Path;
import javax.net.ssl.SSLContext;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.api.io.TempDir;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;

/**
 * Tests clients that shut down or renegotiate TLS while their disk requests are in flight. Other
 * clients must not be blocked.
 */
@Timeout(TestTimeout.SECONDS)
class TlsSessionEndTest {
  private static final int BLOCK = 4096;
  private static final int HELD = 5;

  @TempDir static Path shared;
  private static Certificates certificates;

  private final SimDisk disk = new SimDisk("disk", 1 << 20);
  private final BatchedDisk batched = new BatchedDisk(disk);
  private final DiskOperationGate hold =
      DiskOperationGate.uninterruptible(disk, operation -> operation.offset() == BLOCK);
  private TestServer server;

  @BeforeAll
  static void makeCertificates() throws Exception {
    certificates = new Certificates(shared, "localhost");
  }

  @BeforeEach
  void start() {
    NbdTls tls =
        NbdTls.of(
            NbdTls.Mode.REQUIRE,
            certificates.file("server-cert.pem"),
            certificates.file("server-key.pem"));
    server = TestServer.start(config -> config.withTls(tls)).with("vol", batched);
  }

  @AfterEach
  void stop() {
    hold.release();
    server.close();
    batched.stop();
  }

  private RawClient client(String version) throws Exception {
    SSLContext context = SSLContext.getInstance(version);
    context.init(null, TlsContexts.trustManagers(certificates.file("ca-cert.pem")), null);
    RawClient client = RawClient.greeted(server.address());
    assertThat(client.option(NbdProtocolConstants.OPT_STARTTLS))
        .isEqualTo(NbdProtocolConstants.REP_ACK);
    client.startTls(context);
    assertThat(client.go("vol").getLast().type()).isEqualTo(NbdProtocolConstants.REP_ACK);
    return client;
  }

  private void holdReads(RawClient client) throws Exception {
    for (int i = 0; i < HELD; i++) {
      client.sendRequest(0, NbdProtocolConstants.CMD_READ, i, BLOCK, BLOCK);
    }
    hold.awaitHeld(HELD);
  }

  /**
   * Asserts that another client is served while the blocked reads complete and their connection
   * closes.
   */
  private void assertBlocksNoOtherClient() throws Exception {
    hold.release();
    try (RawClient other = client("TLSv1.3")) {
      for (int i = 0; i < 2 * HELD; i++) {
        assertThat(other.simpleRead(0, BLOCK)).containsOnly(0);
      }
    }
    await().until(() -> server.server.connections() == 0);
    assertThat(server.server.bytesInFlight()).isZero();
  }

  @ParameterizedTest
  @ValueSource(strings = {"TLSv1.2", "TLSv1.3"})
  void aClientThatShutsDownTlsAfterItsRequestsBlocksNoOther(String version) throws Exception {
    try (RawClient client = client(version)) {
      holdReads(client);
      client.endTls();
      client.receiveAll();
      assertBlocksNoOtherClient();
    }
  }

  @Test
  void aClientThatRenegotiatesIsDisconnected() throws Exception {
    try (RawClient client = client("TLSv1.2")) {
      holdReads(client);
      client.renegotiateTls();
      client.assertClosed();
      assertBlocksNoOtherClient();
    }
  }
}
