package io.mirrorctl.nbd.client;

import static io.mirrorctl.core.pool.PoolContract.assertRefused;
import static io.mirrorctl.nbd.FencedServer.node;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatExceptionOfType;

import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.FenceableDevice.FenceResult;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.block.WriteOption;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.env.StallTolerantClock;
import io.mirrorctl.core.pool.DirectoryPool;
import io.mirrorctl.core.pool.MemberFileName;
import io.mirrorctl.core.pool.MemberFileSize;
import io.mirrorctl.core.pool.PoolException.Reason;
import io.mirrorctl.core.pool.PoolMarker;
import io.mirrorctl.core.simulation.SimDisk;
import io.mirrorctl.nbd.Certificates;
import io.mirrorctl.nbd.NbdClientTls;
import io.mirrorctl.nbd.NbdTls;
import io.mirrorctl.nbd.NbdUri;
import io.mirrorctl.nbd.server.DiskFencingEnforcer;
import io.mirrorctl.nbd.server.NbdExports;
import io.mirrorctl.nbd.server.NbdServer;
import io.mirrorctl.nbd.server.NbdServerConfig;
import io.mirrorctl.nbd.server.ServedPool;
import io.mirrorctl.net.Endpoint;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.nio.file.Files;
import java.nio.file.Path;
import java.nio.file.attribute.PosixFilePermissions;
import java.time.Duration;
import java.util.Map;
import java.util.Optional;
import java.util.OptionalDouble;
import java.util.OptionalInt;
import java.util.UUID;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.api.io.TempDir;

/** Tests how a node reaches a disk server that runs on its own host and requires TLS. */
@Timeout(TestTimeout.SECONDS)
class LocalDiskServerTest {
  @TempDir static Path shared;
  private static Certificates certificates;
  private static NbdClientTls trusted;

  private final Env env = StallTolerantClock.env();
  private final SimDisk disk = new SimDisk("disk", 1 << 20);
  @TempDir Path directory;
  private NbdServer server;
  private NbdUri uri;

  @BeforeAll
  static void createCertificates() throws Exception {
    certificates = new Certificates(shared.resolve("pki"), "localhost");
    trusted =
        certificates
            .trusting()
            .presenting(certificates.file("client-cert.pem"), certificates.file("client-key.pem"));
  }

  private static NbdServerConfig config() {
    NbdTls tls =
        NbdTls.of(
                NbdTls.Mode.REQUIRE,
                certificates.file("server-cert.pem"),
                certificates.file("server-key.pem"))
            .withClientAuthority(certificates.file("ca-cert.pem"));
    return NbdServerConfig.on(new Endpoint.Tcp("127.0.0.1", 0)).withTls(tls);
  }

  private void start() throws IOException {
    var exports = new NbdExports();
    exports.add("disk", disk, "");
    var fences =
        DiskFencingEnforcer.load(
            directory.resolve("fences"), new UUID(1, 1), false, env.ticker(), TestTimeout.AFTER);
    server =
        NbdServer.start(
            config(), exports, Optional.of(fences), Optional.of(socket().getParent()), env);
    uri = new NbdUri(true, server.addresses().getFirst(), "disk", Optional.of("localhost"));
  }

  @AfterEach
  void stop() throws IOException {
    server.close();
  }

  private Path socket() {
    return directory
        .resolve("sockets")
        .resolve(server == null ? "none" : server.addresses().getFirst().toString());
  }

  /** Returns the number of connections that the server has accepted at its local socket. */
  private long localConnections() throws IOException {
    String connected = " 03 ";
    return Files.readAllLines(Path.of("/proc/self/net/unix")).stream()
        .filter(line -> line.endsWith(" " + socket()) && line.contains(connected))
        .count();
  }

  private NbdDevice connect(int number, NbdClientTls tls) throws IOException {
    return NbdDevice.connect(
        uri,
        NbdClientConfig.DEFAULT
            .withTls(tls)
            .withNode(node(number, 5 + number))
            .withRetryLimit(Duration.ZERO),
        env);
  }

  private static void write(NbdDevice device, int value) throws IOException {
    device.write(0, ByteBuffer.allocate(512).put(0, (byte) value), WriteOption.NONE);
  }

  @Test
  void aNodeUsesTheSocketAndIsFencedThere() throws Exception {
    start();
    try (NbdDevice victim = connect(2, trusted);
        NbdDevice survivor = connect(1, trusted)) {
      write(victim, 1);
      assertThat(localConnections()).isEqualTo(2);

      assertThat(survivor.fence(Map.of(2, 7L))).isEqualTo(FenceResult.DONE);

      assertThatExceptionOfType(DeviceException.class).isThrownBy(() -> write(victim, 2));
      assertThat(disk.peek(0, 1)).containsExactly(1);
      assertThatExceptionOfType(DeviceException.class)
          .isThrownBy(() -> connect(2, trusted))
          .withCauseInstanceOf(ClientHandshake.NodeRefusedException.class);
    }
    assertThat(Files.getPosixFilePermissions(socket().getParent()))
        .isEqualTo(PosixFilePermissions.fromString("rwx------"));
    server.close();
    assertThat(socket()).doesNotExist();
  }

  @Tag("slow")
  @Test
  void aPoolIsChangedOverTlsAndItsFilesUseTheSocket() throws Exception {
    Path files = Files.createDirectory(directory.resolve("pool"));
    UUID uuid = PoolMarker.adopt(files, Optional.of("c"), OptionalDouble.empty(), env).uuid();
    var file = new MemberFileName("db", new UUID(1, 1), 1, false);
    try (var pool = new ServedPool(DirectoryPool.served(files, uuid, env), "", one -> one, env)) {
      server = NbdServer.start(config(), pool, Optional.of(socket().getParent()), env);
      uri = new NbdUri(true, server.addresses().getFirst(), "" + file, Optional.of("localhost"));
      var remote = new RemotePool(uri, uuid, trusted, Optional.of(node(1, 6)), env);
      remote.claim("c");
      remote.create(file, MemberFileSize.sparse(4096));
      var stranger = new RemotePool(uri, uuid, certificates.trusting(), remote.node(), env);
      assertRefused(Reason.UNAVAILABLE, () -> stranger.remove(file));

      try (NbdDevice victim = connect(2, trusted);
          NbdDevice survivor = connect(1, trusted)) {
        write(victim, 1);
        assertThat(localConnections()).isEqualTo(2);
        remote.extend(file, MemberFileSize.sparse(8192));
        assertThat(survivor.remeasure()).isEqualTo(8192);

        assertThat(survivor.fence(Map.of(2, 7L))).isEqualTo(FenceResult.DONE);

        assertThatExceptionOfType(DeviceException.class).isThrownBy(() -> write(victim, 2));
      }
      assertThat(Files.readAllBytes(files.resolve("" + file))).startsWith(1);
      server.close();
    }
  }

  @Test
  void aNodeStillNeedsItsCertificate() throws Exception {
    start();

    assertThatExceptionOfType(DeviceException.class)
        .isThrownBy(() -> connect(1, certificates.trusting()))
        .matches(e -> e.failure() == IoFailure.GONE);
  }

  @Test
  void aNodeThatCannotSeeTheSocketUsesTls() throws Exception {
    start();
    Files.delete(socket());

    try (NbdDevice device = connect(1, trusted)) {
      write(device, 3);
      assertThat(localConnections()).isZero();
    }
  }

  @Test
  void aDirectoryThatOthersCanEnterGetsNoSocket() throws Exception {
    Path open = Files.createDirectory(socket().getParent());
    Files.setPosixFilePermissions(open, PosixFilePermissions.fromString("rwxr-xr-x"));
    start();

    try (NbdDevice device = connect(1, trusted)) {
      write(device, 4);
      assertThat(open).isEmptyDirectory();
    }
  }

  @Test
  void aClientBehindAProxyIsNotReferredToTheSocket() throws Exception {
    start();
    Deadline deadline = Deadline.in(TestTimeout.AFTER, env.ticker());
    try (ClientSocket socket = ClientSocket.connect(uri, deadline)) {
      var handshake = new ClientHandshake(socket, uri, trusted, deadline);
      OptionalInt port = socket.portIfEncryptedWithinHost();

      assertThat(handshake.localSocket(port.orElseThrow() ^ 1)).isEmpty();
      assertThat(handshake.localSocket(port.orElseThrow())).hasValue(socket());
    }
  }
}
