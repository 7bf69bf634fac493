package io.mirrorctl.nbd.client;

import static org.assertj.core.api.Assertions.assertThat;

import ch.qos.logback.classic.Level;
import ch.qos.logback.classic.Logger;
import com.google.common.base.Ticker;
import com.google.common.collect.HashMultiset;
import com.google.common.primitives.Bytes;
import io.mirrorctl.core.fuzz.FuzzTests;
import io.mirrorctl.nbd.DiskClientIdentity;
import io.mirrorctl.nbd.NbdClientTls;
import io.mirrorctl.nbd.NbdUri;
import io.mirrorctl.nbd.RawClient;
import io.mirrorctl.nbd.SessionId;
import io.mirrorctl.nbd.server.HostileStream;
import io.mirrorctl.nbd.server.NbdServer;
import io.mirrorctl.nbd.server.StrictDevice;
import io.mirrorctl.nbd.server.TestServer;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.Arrays;
import java.util.Map;
import java.util.UUID;
import java.util.stream.Stream;
import org.junit.jupiter.api.AfterAll;
import org.junit.jupiter.api.DynamicTest;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.TestFactory;
import org.slf4j.LoggerFactory;

/** Fuzz tests for the network input of the NBD server and the NBD client. */
@Tag("slow")
class NbdFuzzTest {
  /**
   * The peers of the fuzz targets. They are created on demand, because the targets also run without
   * JUnit.
   */
  private static final class Peers {
    private static final StrictDevice DEVICE = new StrictDevice();
    private static final TestServer SERVER = TestServer.start().with("", DEVICE);
    private static final RecordedServer RECORDED = recorded();

    static {
      ((Logger) LoggerFactory.getLogger("io.mirrorctl.nbd")).setLevel(Level.ERROR);
    }

    private static RecordedServer recorded() {
      try {
        return new RecordedServer(Files.createTempDirectory("recorded"));
      } catch (IOException e) {
        throw new AssertionError(e);
      }
    }
  }

  @AfterAll
  static void close() throws IOException {
    Peers.SERVER.close();
    Peers.RECORDED.close();
    Path socket = Peers.RECORDED.socket();
    Files.delete(socket);
    Files.delete(socket.getParent());
    ((Logger) LoggerFactory.getLogger("io.mirrorctl.nbd")).setLevel(null);
  }

  @TestFactory
  Stream<DynamicTest> whateverComesIsAnsweredOrClosed() {
    return FuzzTests.of(NbdFuzzTest.class);
  }

  /** Fuzzes the entire input that a client sends to a server. */
  static void nbdClientSays(byte[] input) throws IOException {
    send(input);
    Peers.DEVICE.takeChanges();
  }

  /**
   * Fuzzes the requests that follow a valid handshake. The device must change only as the requests
   * specify.
   */
  static void nbdRequests(byte[] input) throws IOException {
    send(Bytes.concat(HostileStream.beforeRequests(), input));
    var made = HashMultiset.create(Peers.DEVICE.takeChanges());
    var permitted = HashMultiset.create(HostileStream.changesIn(input));
    assertThat(permitted.containsAll(made)).as("%s in %s", made, permitted).isTrue();
  }

  /** Works like {@link #nbdRequests}, but with extended headers. */
  static void nbdExtendedRequests(byte[] input) throws IOException {
    send(Bytes.concat(HostileStream.beforeExtendedRequests(), input));
    var made = HashMultiset.create(Peers.DEVICE.takeChanges());
    var permitted = HashMultiset.create(HostileStream.changesIn(input, true));
    assertThat(permitted.containsAll(made)).as("%s in %s", made, permitted).isTrue();
  }

  /**
   * Sends the bytes, and returns when the server has closed the connection and released its
   * resources.
   */
  private static void send(byte[] words) throws IOException {
    NbdServer server = Peers.SERVER.server;
    try (RawClient client = RawClient.connect(Peers.SERVER.address())) {
      try {
        client.greeting();
        client.send(words);
        client.shutdownOutput();
      } catch (IOException e) {
        // The server may close the connection before all data is sent.
      }
      client.receiveAll();
    }
    while (server.connections() > 0) {
      Thread.onSpinWait();
    }
    assertThat(server.bytesInFlight()).isZero();
    assertThat(Peers.DEVICE.violations()).isEmpty();
  }

  /**
   * Fuzzes a server's replies to three requests. The first byte selects whether structured replies
   * were negotiated.
   */
  static void nbdReplies(byte[] input) {
    if (input.length > 0) {
      ReplyReaderTest.compareWithTheModel(
          Arrays.copyOfRange(input, 1, input.length), input[0] != 0);
    }
  }

  /** Fuzzes the data that a server sends during the handshake. */
  static void nbdServerSays(byte[] input) {
    Peers.RECORDED.setRecording(input);
    NbdUri uri = Peers.RECORDED.uri();
    Deadline deadline = Deadline.in(Duration.ofMinutes(1), Ticker.systemTicker());
    try {
      ClientSocket socket = ClientSocket.connect(uri.address(), deadline);
      try {
        NegotiatedExport export =
            new ClientHandshake(socket, uri, NbdClientTls.DEFAULT, deadline)
                .negotiate(
                    new DiskClientIdentity.Unknown(), new SessionId(new UUID(1, 2), 3), Map.of());
        export.checkUsable(true);
        assertThat(export.usableBytes()).isPositive();
        assertThat(export.blockSizes().minimum()).isBetween(512, 65_536);
      } finally {
        socket.abort();
      }
    } catch (IOException e) {
      assertThat(e.getMessage()).isNotBlank();
    }
  }
}
