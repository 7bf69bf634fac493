package io.mirrorctl.nbd.server;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;
import static org.awaitility.Awaitility.await;

import ch.qos.logback.classic.Logger;
import ch.qos.logback.classic.spi.ILoggingEvent;
import ch.qos.logback.core.read.ListAppender;
import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.env.StallTolerantClock;
import io.mirrorctl.core.simulation.SimDisk;
import io.mirrorctl.nbd.NbdProtocolConstants;
import io.mirrorctl.nbd.NbdTls;
import io.mirrorctl.nbd.RawClient;
import io.mirrorctl.nbd.TestTls;
import io.mirrorctl.net.Endpoint;
import java.io.IOException;
import java.net.StandardProtocolFamily;
import java.net.UnixDomainSocketAddress;
import java.nio.channels.ServerSocketChannel;
import java.nio.charset.StandardCharsets;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.List;
import java.util.concurrent.SynchronousQueue;
import java.util.concurrent.ThreadPoolExecutor;
import java.util.concurrent.TimeUnit;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.api.io.TempDir;
import org.slf4j.LoggerFactory;

@Timeout(TestTimeout.SECONDS)
class NbdServerTest {
  @TempDir Path directory;

  private final NbdExports exports = new NbdExports();

  /** Starts a server without TLS, which {@link RawClient} can use over TCP too. */
  private NbdServer start(String... addresses) throws IOException {
    return NbdServer.start(
        NbdServerConfig.on(
                java.util.Arrays.stream(addresses).map(Endpoint::parse).toArray(Endpoint[]::new))
            .withInsecure(true),
        exports);
  }

  private static void serves(Endpoint address) throws IOException {
    try (RawClient client = RawClient.onExport(address, "vol", true)) {
      assertThat(client.structuredRead(0, 512)).containsOnly(0);
    }
  }

  @Test
  void listensOnSeveralAddressesAndReportsTheAssignedPorts() throws IOException {
    exports.add("vol", new SimDisk("disk", 1 << 20), "");
    try (NbdServer server =
        start("127.0.0.1:0", "[::1]:0", ":0", "unix:" + directory.resolve("s"))) {
      List<Endpoint> addresses = server.addresses();
      assertThat(addresses.get(0).toString()).matches("127\\.0\\.0\\.1:[1-9][0-9]*");
      assertThat(addresses.get(1).toString()).matches("\\[::1]:[1-9][0-9]*");
      assertThat(addresses.get(2).toString()).matches(":[1-9][0-9]*");
      assertThat(addresses.get(3)).isEqualTo(new Endpoint.Unix(directory.resolve("s")));
      serves(addresses.get(0));
      serves(addresses.get(1));
      int port = ((Endpoint.Tcp) addresses.get(2)).port();
      serves(new Endpoint.Tcp("127.0.0.1", port));
      serves(new Endpoint.Tcp("::1", port));
      serves(addresses.get(3));
    }
    assertThat(directory).isEmptyDirectory();
  }

  @Test
  void aPortWithoutClientCertificatesIsRefusedAndNothingStaysOpen() throws IOException {
    NbdTls mutual = TestTls.server();
    Path certificate = mutual.certificates().orElseThrow();
    Path key = mutual.key().orElseThrow();
    var config =
        NbdServerConfig.on(
            new Endpoint.Unix(directory.resolve("s")), Endpoint.parse("127.0.0.1:0"));
    for (NbdTls tls :
        List.of(
            NbdTls.OFF,
            NbdTls.of(NbdTls.Mode.ALLOW, certificate, key),
            NbdTls.of(NbdTls.Mode.REQUIRE, certificate, key))) {
      assertThatThrownBy(() -> NbdServer.start(config.withTls(tls), exports).close())
          .isInstanceOf(IOException.class)
          .hasMessageContaining("127.0.0.1:0 would let clients without a certificate");
      assertThat(directory).isEmptyDirectory();
    }
    NbdServer.start(config.withTls(mutual), exports).close();
  }

  @Test
  void aTakenPortIsAnErrorThatNamesItAndNothingStaysOpen() throws IOException {
    try (NbdServer first = start("127.0.0.1:0")) {
      String taken = first.addresses().getFirst().toString();
      Path socket = directory.resolve("s");
      assertThatThrownBy(() -> start("unix:" + socket, taken))
          .isInstanceOf(IOException.class)
          .hasMessageContaining(taken);
      assertThat(socket).doesNotExist();
    }
  }

  @Test
  void aStaleSocketIsReplaced() throws IOException {
    exports.add("vol", new SimDisk("disk", 1 << 20), "");
    Path path = directory.resolve("s");
    try (var dead = ServerSocketChannel.open(StandardProtocolFamily.UNIX)) {
      dead.bind(UnixDomainSocketAddress.of(path));
    }
    assertThat(path).exists();
    try (NbdServer server = start("unix:" + path)) {
      serves(server.addresses().getFirst());
    }
    assertThat(path).doesNotExist();
  }

  @Test
  void aSocketInUseIsNotReplaced() throws IOException {
    exports.add("vol", new SimDisk("disk", 1 << 20), "");
    Path path = directory.resolve("s");
    try (NbdServer first = start("unix:" + path)) {
      assertThatThrownBy(() -> start("unix:" + path))
          .isInstanceOf(IOException.class)
          .hasMessageContainingAll(path.toString(), "another process listens");
      serves(first.addresses().getFirst());
    }
  }

  @Test
  void aFileThatIsNotASocketIsNotReplaced() throws IOException {
    Path path = directory.resolve("data");
    Files.writeString(path, "precious");
    assertThatThrownBy(() -> start("unix:" + path))
        .isInstanceOf(IOException.class)
        .hasMessageContainingAll(path.toString(), "not a socket");
    assertThat(path).hasContent("precious");
    assertThatThrownBy(() -> start("unix:" + directory.resolve("no/such/directory")))
        .isInstanceOf(IOException.class)
        .hasMessageContaining("no/such/directory");
  }

  @Test
  void closingRemovesItsOwnSocketOnly() throws IOException {
    Path path = directory.resolve("s");
    try (NbdServer server = start("unix:" + path)) {
      assertThat(server.connections()).isZero();
      Files.delete(path);
      Files.writeString(path, "somebody else's");
    }
    assertThat(path).hasContent("somebody else's");
  }

  @Test
  void garbageIsLoggedOnceWithThePeerAndAffectsNoOtherClient() throws IOException {
    exports.add("vol", new SimDisk("disk", 1 << 20), "");
    Logger logger = (Logger) LoggerFactory.getLogger("io.mirrorctl.nbd");
    var lines = new ListAppender<ILoggingEvent>();
    lines.start();
    logger.addAppender(lines);
    try (NbdServer server = start("127.0.0.1:0");
        RawClient good = RawClient.onExport(server.addresses().getFirst(), "vol", true)) {
      try (RawClient bad = RawClient.connect(server.addresses().getFirst())) {
        bad.greeting();
        bad.send("GET /\n\0 HTTP/1.1\r\n\r\n".getBytes(StandardCharsets.US_ASCII));
        bad.receiveAll();
      }
      await().until(() -> server.connections() == 1);
      assertThat(good.structuredRead(0, 512)).containsOnly(0);
      assertThat(lines.list)
          .filteredOn(event -> event.getLevel().isGreaterOrEqual(ch.qos.logback.classic.Level.INFO))
          .singleElement()
          .satisfies(event -> assertThat(event.getFormattedMessage()).contains("nbd 127.0.0.1:"));
    } finally {
      logger.detachAppender(lines);
    }
  }

  @Tag("slow")
  @Test
  void closedConnectionsLeakNoFileDescriptors() throws Exception {
    var disk = new SimDisk("disk", 4 << 20);
    exports.add("vol", disk, "");
    try (NbdServer server = start("unix:" + directory.resolve("s"))) {
      Endpoint address = server.addresses().getFirst();
      long before = 0;
      for (int i = 0; i < 120; i++) {
        if (i == 20) {
          before = openFiles();
        }
        try (RawClient client = RawClient.onExport(address, "vol", false)) {
          // Request more data than the socket buffer holds, so that the server has to wait for its
          // client.
          client.sendRequest(0, NbdProtocolConstants.CMD_READ, 1, 0, 4 << 20);
          if (i % 2 == 0) {
            assertThat(client.simpleReply(1)).isZero();
            client.receive(4 << 20);
          }
        }
        await().pollInterval(1, TimeUnit.MILLISECONDS).until(() -> server.connections() == 0);
      }
      assertThat(openFiles()).isLessThan(before + 50);
    }
  }

  private static long openFiles() throws IOException {
    try (var files = Files.list(Path.of("/proc/self/fd"))) {
      return files.count();
    }
  }

  @Test
  void noThreadIsBusyAfterEverythingIsClosed() throws Exception {
    exports.add("vol", new SimDisk("disk", 8 << 20), "");
    Env system = StallTolerantClock.env();
    var threads = new ThreadPoolExecutor(0, 1000, 1, TimeUnit.SECONDS, new SynchronousQueue<>());
    var env =
        new Env(system.ticker(), system.wallClock(), system.random(), threads, system.timer());
    try (threads) {
      NbdServer server =
          NbdServer.start(
              NbdServerConfig.on(new Endpoint.Unix(directory.resolve("s"))), exports, env);
      Endpoint address = server.addresses().getFirst();
      try (RawClient lone = RawClient.onExport(address, "vol", true);
          RawClient many = RawClient.onExport(address, "vol", true);
          RawClient greeted = RawClient.greeted(address)) {
        assertThat(greeted.option(NbdProtocolConstants.OPT_STRUCTURED_REPLY))
            .isEqualTo(NbdProtocolConstants.REP_ACK);
        lone.structuredRead(0, 512);
        for (int i = 0; i < 100; i++) {
          many.sendWrite(0, i, 4096L * i, new byte[4096]);
        }
        for (int i = 0; i < 100; i++) {
          assertThat(many.chunk().error()).isZero();
        }
        server.close();
      }
      await().until(() -> threads.getActiveCount() == 0);
      assertThat(server.connections()).isZero();
      assertThat(server.bytesInFlight()).isZero();
    }
  }

  @Test
  void anExportBecomesReadOnlyWhenNoWriterIsConnected() throws IOException {
    var disk = new SimDisk("disk", 1 << 20);
    try (var server = TestServer.start().with("vol", disk)) {
      try (RawClient writer = server.client("vol", true)) {
        assertThat(server.exports.allowWrites("vol", false)).hasSize(1);
        writer.sendWrite(0, 1, 0, new byte[512]);
        assertThat(writer.error(1)).as("a connected client can still write").isZero();
      }
      await().until(() -> server.exports.allowWrites("vol", false).isEmpty());
      try (RawClient reader = server.client("vol", true)) {
        reader.sendWrite(0, 2, 0, new byte[512]);
        assertThat(reader.error(2)).isEqualTo(NbdProtocolConstants.EPERM);
        assertThat(reader.structuredRead(0, 512)).hasSize(512);
        assertThat(server.exports.allowWrites("vol", false)).as("readers do not count").isEmpty();

        assertThat(server.exports.allowWrites("vol", true)).isEmpty();
        try (RawClient writer = server.client("vol", true)) {
          writer.sendWrite(0, 3, 0, new byte[512]);
          assertThat(writer.error(3)).isZero();
        }
      }
    }
  }
}
