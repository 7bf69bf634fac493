package io.mirrorctl.nbd.client;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatIOException;

import com.google.common.net.InetAddresses;
import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.core.block.WriteOption;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.env.StallTolerantClock;
import io.mirrorctl.core.simulation.SimDisk;
import io.mirrorctl.nbd.Certificates;
import io.mirrorctl.nbd.ClientTlsPolicy;
import io.mirrorctl.nbd.NbdClientTls;
import io.mirrorctl.nbd.NbdTls;
import io.mirrorctl.nbd.NbdUri;
import io.mirrorctl.nbd.client.PlainClientQuery.Report;
import io.mirrorctl.nbd.client.PlainClientQuery.Support;
import io.mirrorctl.nbd.server.NbdExports;
import io.mirrorctl.nbd.server.NbdServer;
import io.mirrorctl.nbd.server.NbdServerConfig;
import io.mirrorctl.net.Endpoint;
import java.io.IOException;
import java.net.BindException;
import java.net.InetAddress;
import java.nio.ByteBuffer;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.List;
import java.util.Optional;
import org.awaitility.Awaitility;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.api.io.TempDir;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;

@Timeout(TestTimeout.SECONDS)
class ClientTlsPolicyTest {
  @TempDir static Path shared;
  private static Certificates certificates;

  @TempDir Path directory;
  private final Env env = StallTolerantClock.env();
  private final SimDisk disk = new SimDisk("disk", 1 << 20);
  private Endpoint address = new Endpoint.Tcp("localhost", 0);
  private NbdServer server;

  @BeforeAll
  static void makeCertificates() throws Exception {
    certificates = new Certificates(shared, "localhost");
  }

  @AfterEach
  void stop() throws IOException {
    if (server != null) {
      server.close();
    }
  }

  /** Starts the server, or restarts it at the same address. */
  private void serve(NbdTls.Mode mode) throws IOException {
    NbdTls tls =
        NbdTls.of(mode, certificates.file("server-cert.pem"), certificates.file("server-key.pem"));
    if (mode == NbdTls.Mode.REQUIRE) {
      tls = tls.withClientAuthority(certificates.file("ca-cert.pem"));
    }
    serve(tls);
  }

  private void serve(NbdTls tls) throws IOException {
    stop();
    var exports = new NbdExports();
    exports.add("vol", disk, "");
    // The kernel frees the port only when the previous server's thread has returned from accept.
    server =
        Awaitility.await("the port")
            .atMost(TestTimeout.AFTER)
            .pollDelay(Duration.ZERO)
            .ignoreExceptionsMatching(e -> e.getCause() instanceof BindException)
            .until(
                () ->
                    NbdServer.start(
                        NbdServerConfig.on(address)
                            .withTls(tls)
                            .withInsecure(tls.clientAuthority().isEmpty()),
                        exports,
                        env),
                _ -> true);
    address = server.addresses().getFirst();
  }

  private static ClientTlsPolicy policy(boolean required, String... hosts) {
    return new ClientTlsPolicy(
        required,
        List.of(hosts),
        certificates.file("ca-cert.pem"),
        certificates.file("client-cert.pem"),
        certificates.file("client-key.pem"));
  }

  private Path file() {
    return directory.resolve("client-tls.conf");
  }

  private NbdUri uri() {
    return new NbdUri(false, address, "vol", Optional.empty());
  }

  private NbdDevice connect() throws IOException {
    return NbdDevice.connect(
        uri(), NbdClientConfig.DEFAULT.withTls(NbdClientTls.DEFAULT.withPolicy(file())), env);
  }

  private Report report() throws IOException {
    return PlainClientQuery.query(uri(), NbdClientConfig.DEFAULT.withTls(policy(true).tls()), env);
  }

  private static void increment(NbdDevice device, long expected) throws IOException {
    ByteBuffer block = ByteBuffer.allocate(4096);
    device.read(0, block);
    assertThat(block.getLong(0)).isEqualTo(expected);
    device.write(0, block.clear().putLong(0, expected + 1), WriteOption.NONE);
    device.flush();
  }

  @Test
  void anOpenDeviceFollowsItsServerFromPlainTextToRequiredTls() throws IOException {
    serve(NbdTls.Mode.OFF);
    try (NbdDevice device = connect()) {
      increment(device, 0);
      assertThat(report().support()).isEqualTo(Support.NONE);

      Files.writeString(file(), policy(false, "localhost").format());
      serve(NbdTls.Mode.OFF);
      increment(device, 1);

      serve(NbdTls.Mode.ALLOW);
      increment(device, 2);
      assertThat(report()).isEqualTo(new Report(Support.OPTIONAL, List.of()));

      serve(NbdTls.Mode.REQUIRE);
      increment(device, 3);
      assertThat(report()).isEqualTo(new Report(Support.REQUIRED, List.of()));
    }
  }

  @Test
  void aServerListsAPlainClientWhileItIsConnected() throws Exception {
    serve(NbdTls.Mode.ALLOW);
    Files.writeString(file(), policy(true, "another-host").format());
    try (var _ = connect()) {
      assertThat(report().plainClients()).singleElement().asString().contains("vol");
    }
    while (!report().plainClients().isEmpty()) {
      Thread.sleep(10);
    }
  }

  @Tag("slow")
  @Test
  void anotherNameOfAListedAddressIsCovered() throws Exception {
    String listed = InetAddresses.toAddrString(InetAddress.getByName("localhost"));
    var host = new Certificates(directory.resolve("pki"), "h1,IP:" + listed);
    Path certificate = host.file("server-cert.pem");
    Path key = host.file("server-key.pem");
    var policy =
        new ClientTlsPolicy(
            true, List.of("h1", listed), host.file("ca-cert.pem"), certificate, key);
    Files.writeString(file(), policy.format());

    serve(NbdTls.of(NbdTls.Mode.REQUIRE, certificate, key));
    try (NbdDevice device = connect()) {
      increment(device, 0);
    }

    serve(NbdTls.Mode.OFF);
    assertThatIOException().isThrownBy(this::connect).withMessageContaining(file().toString());
  }

  @Test
  void aPolicyThatRequiresTlsRefusesADowngrade() throws IOException {
    serve(NbdTls.Mode.OFF);
    Files.writeString(file(), policy(true, "LOCALHOST").format());

    assertThatIOException().isThrownBy(this::connect).withMessageContaining(file().toString());
  }

  @ParameterizedTest
  @ValueSource(strings = {"tls=", "hosts=", "ca=", "cert=", "key=", "require"})
  void aDamagedPolicyDoesNotPermitPlainText(String removed) throws IOException {
    serve(NbdTls.Mode.ALLOW);
    Files.writeString(file(), policy(true, "localhost").format().replace(removed, "x"));

    assertThatIOException().isThrownBy(this::connect).withMessageContaining(file().toString());
  }

  @Test
  void theDocumentedFormatIsRead() throws IOException {
    Files.writeString(
        file(), "# A comment\ntls=allow\nhosts=h1 2001:db8::1\nca=/a\ncert=/b\nkey=/c\nlater=1\n");

    ClientTlsPolicy policy = ClientTlsPolicy.read(file()).orElseThrow();

    assertThat(policy)
        .isEqualTo(
            new ClientTlsPolicy(
                false, List.of("h1", "2001:db8::1"), Path.of("/a"), Path.of("/b"), Path.of("/c")));
    assertThat(policy.covers(new Endpoint.Tcp("2001:DB8:0::1", 1))).isTrue();
    assertThat(policy.covers(new Endpoint.Tcp("h10", 1))).isFalse();
  }
}
