package io.mirrorctl.nbd.client;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatCode;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.core.block.HostPrerequisites;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.env.StallTolerantClock;
import io.mirrorctl.core.simulation.SimDisk;
import io.mirrorctl.core.simulation.SimFault;
import io.mirrorctl.nbd.ExclusiveClientAttachLock;
import io.mirrorctl.nbd.NbdTls;
import io.mirrorctl.nbd.NbdUri;
import io.mirrorctl.nbd.TestTls;
import io.mirrorctl.nbd.server.ConnectedClient;
import io.mirrorctl.nbd.server.NbdExports;
import io.mirrorctl.nbd.server.NbdServer;
import io.mirrorctl.nbd.server.NbdServerConfig;
import io.mirrorctl.net.Endpoint;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.nio.file.attribute.UserPrincipal;
import java.util.List;
import java.util.Optional;
import java.util.UUID;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.api.io.TempDir;

/** Tests how a client chooses between a server's local socket and its address. */
@Timeout(TestTimeout.SECONDS)
class LocalSocketTest {
  private static final int BYTES = 1 << 20;

  private final Env env = StallTolerantClock.env();
  private final NbdExports exports = new NbdExports();
  private Path socket;
  private NbdServer tcp;
  private NbdUri uri;

  @BeforeEach
  void start(@TempDir Path directory) throws IOException {
    exports.add("vol", new SimDisk("disk", BYTES), "");
    socket = Files.createDirectory(directory.resolve("a b&c.d")).resolve("nbd");
    tcp = listen(new Endpoint.Tcp("127.0.0.1", 0));
    uri =
        new NbdUri(true, tcp.addresses().getFirst(), "vol", Optional.empty())
            .withLocalSocket(socket);
  }

  @AfterEach
  void stop() throws IOException {
    tcp.close();
  }

  private NbdServer listen(Endpoint address) throws IOException {
    return NbdServer.start(
        NbdServerConfig.on(address)
            .withTls(address instanceof Endpoint.Tcp ? TestTls.server() : NbdTls.OFF),
        exports,
        env);
  }

  private NonBlockingNbdConnection attach(NbdUri node) throws IOException {
    return NonBlockingNbdConnection.reattach(
        node,
        List.of(NbdUri.parse("nbd://127.0.0.2/vol")),
        TestTls.clientConfig(),
        new ExclusiveClientAttachLock.Client(new UUID(1, 2), "host"),
        env);
  }

  @Test
  void theSocketIsUsedWithoutTlsAndTheClientCountsOnce() throws IOException {
    NbdUri encrypted = uri.withTls(true);
    try (var _ = listen(new Endpoint.Unix(socket));
        var connection = attach(encrypted);
        var poller = new NbdExportPoller(encrypted, TestTls.clientConfig(), env)) {
      assertThat(connection.isUnixSocket()).isTrue();
      assertThat(poller.sizeBytes()).isEqualTo(BYTES);
      poller.testRead();
      assertThat(tcp.connections()).isZero();
      assertThat(exports.clients("vol"))
          .containsExactly(new ConnectedClient(true, Optional.of(List.of("127.0.0.2:10809"))));
    }
  }

  @Test
  void aTestReadOfADamagedSectorCountsAsAResponse() throws IOException {
    var disk = new SimDisk("damaged", BYTES);
    exports.add("damaged", disk, "");
    var damaged = new NbdUri(true, tcp.addresses().getFirst(), "damaged", Optional.empty());
    try (var poller = new NbdExportPoller(damaged, TestTls.clientConfig(), env)) {
      disk.inject(SimFault.everything(IoFailure.MEDIUM));
      assertThatCode(poller::testRead).doesNotThrowAnyException();

      disk.heal();
      disk.inject(SimFault.everything(IoFailure.GONE));
      assertThatThrownBy(poller::testRead).isInstanceOf(IOException.class);
    }
  }

  @Test
  void theAddressIsUsedIfNothingListensAtTheSocket() throws IOException {
    try (var connection = attach(uri)) {
      assertThat(connection.isUnixSocket()).isFalse();
    }
    Files.createFile(socket);
    try (var connection = attach(uri)) {
      assertThat(connection.isUnixSocket()).isFalse();
    }
  }

  @Test
  void aDeviceUsesTheSocketButIsNamedAfterTheAddress() throws IOException {
    try (var _ = listen(new Endpoint.Unix(socket));
        NbdDevice device = NbdDevice.connect(uri, TestTls.clientConfig(), env)) {
      assertThat(tcp.connections()).isZero();
      assertThat(device.name()).isEqualTo("nbds://%s/vol".formatted(uri.address()));
    }
  }

  @Test
  void aLinkInThePlaceOfThePrivateDirectoryDoesNotMakeAUserTrusted(@TempDir Path shared)
      throws IOException {
    HostPrerequisites.requireRoot();
    Path home = shared.resolve("home");
    Path target = Files.createDirectories(home.resolve("node.sock.d"));
    Files.setAttribute(home, "unix:uid", 65534);
    UserPrincipal user = Files.getOwner(home);
    Path link = Files.createSymbolicLink(shared.resolve("node.sock.d"), target);

    assertThat(ClientSocket.mayServeAt(target.resolve("nbd"), user)).isTrue();
    assertThat(ClientSocket.mayServeAt(link.resolve("nbd"), user)).isFalse();
  }

  @Test
  void theSocketSurvivesTheTextFormOfTheUri() {
    NbdUri full = uri.withTls(true).withMultiConn();

    assertThat(NbdUri.parse(uri.toString())).isEqualTo(uri);
    assertThat(NbdUri.parse(full.toString())).isEqualTo(full);
    assertThat(full.localSocket()).hasValue(socket);
  }
}
