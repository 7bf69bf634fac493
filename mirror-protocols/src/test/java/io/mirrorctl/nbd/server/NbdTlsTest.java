package io.mirrorctl.nbd.server;

import static java.nio.file.StandardCopyOption.REPLACE_EXISTING;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.core.simulation.SimDisk;
import io.mirrorctl.nbd.Certificates;
import io.mirrorctl.nbd.HostProgram;
import io.mirrorctl.nbd.HostProgram.Result;
import io.mirrorctl.nbd.NbdProtocolConstants;
import io.mirrorctl.nbd.NbdTls;
import io.mirrorctl.nbd.NbdTls.Mode;
import io.mirrorctl.nbd.RawClient;
import io.mirrorctl.net.Endpoint;
import io.mirrorctl.net.TlsContexts;
import java.io.IOException;
import java.nio.charset.StandardCharsets;
import java.nio.file.Files;
import java.nio.file.Path;
import java.security.Security;
import java.time.Duration;
import java.util.Arrays;
import java.util.Optional;
import java.util.Random;
import javax.net.ssl.SSLContext;
import javax.net.ssl.SSLException;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.api.io.TempDir;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;

@Timeout(TestTimeout.SECONDS)
class NbdTlsTest {
  private static final int SIZE = 8 << 20;

  @TempDir static Path shared;
  private static Certificates certificates;

  @TempDir Path directory;
  private final SimDisk disk = new SimDisk("disk", SIZE);

  @BeforeAll
  static void makeCertificates() throws Exception {
    certificates = new Certificates(shared.resolve("pki"), "localhost");
    Security.setProperty("jdk.tls.keyLimits", "AES/GCM/NoPadding KeyUpdate 2^20");
    // This call disables TLS key updates, which overrides the limit set above.
    var _ = new ServerTls(tls(Mode.REQUIRE));
  }

  private static NbdTls tls(Mode mode) {
    return NbdTls.of(
        mode, certificates.file("server-cert.pem"), certificates.file("server-key.pem"));
  }

  /**
   * Returns the directory with the files that a client without a certificate needs to verify the
   * server.
   */
  private Path anonymous() throws IOException {
    Path pki = Files.createDirectory(directory.resolve("anonymous"));
    Files.copy(certificates.file("ca-cert.pem"), pki.resolve("ca-cert.pem"));
    return pki;
  }

  private TestServer server(NbdTls tls) {
    return TestServer.start(c -> c.withTls(tls)).with("vol", disk);
  }

  // ---- what the server reveals without TLS

  @Test
  void aServerThatRequiresTlsRevealsNothingBeforeTheHandshake() throws IOException {
    try (var server = server(tls(Mode.REQUIRE))) {
      try (RawClient client = RawClient.greeted(server.address())) {
        for (int option :
            new int[] {
              NbdProtocolConstants.OPT_LIST,
              NbdProtocolConstants.OPT_INFO,
              NbdProtocolConstants.OPT_GO,
              NbdProtocolConstants.OPT_STRUCTURED_REPLY,
              NbdProtocolConstants.OPT_SET_META_CONTEXT,
              NbdProtocolConstants.OPT_LIST_META_CONTEXT,
              NbdProtocolConstants.OPT_EXTENDED_HEADERS,
              4711
            }) {
          assertThat(client.option(option)).isEqualTo(NbdProtocolConstants.REP_ERR_TLS_REQD);
        }
        assertThat(client.go("vol").getLast().type())
            .isEqualTo(NbdProtocolConstants.REP_ERR_TLS_REQD);
        assertThat(client.option(NbdProtocolConstants.OPT_ABORT))
            .isEqualTo(NbdProtocolConstants.REP_ACK);
      }
      try (RawClient client = RawClient.greeted(server.address())) {
        client.sendOption(
            NbdProtocolConstants.OPT_EXPORT_NAME, "vol".getBytes(StandardCharsets.UTF_8));
        client.assertClosed();
      }
      assertThat(disk.log()).isEmpty();
    }
  }

  @Test
  void aServerThatAllowsTlsServesPlainTextToo() throws IOException {
    try (var server = server(tls(Mode.ALLOW));
        RawClient client = server.client("vol", true)) {
      assertThat(client.structuredRead(0, 4096)).containsOnly(0);
    }
  }

  @Test
  void plainTextSentAfterStartTlsIsRejected() throws IOException {
    for (Mode mode : new Mode[] {Mode.ALLOW, Mode.REQUIRE}) {
      try (var server = server(tls(mode));
          RawClient client = RawClient.greeted(server.address())) {
        client.send(
            RawClient.bytes(out -> {
              out.writeLong(NbdProtocolConstants.OPTION_MAGIC);
              out.writeInt(NbdProtocolConstants.OPT_STARTTLS);
              out.writeInt(0);
              out.writeLong(NbdProtocolConstants.OPTION_MAGIC);
              out.writeInt(NbdProtocolConstants.OPT_STRUCTURED_REPLY);
              out.writeInt(0);
            }));
        client.assertClosed();
      }
    }
  }

  @Test
  void optionsNegotiatedInPlainTextAreResetByTls() throws Exception {
    SSLContext context = SSLContext.getInstance("TLSv1.3");
    context.init(null, TlsContexts.trustManagers(certificates.file("ca-cert.pem")), null);
    try (var server = server(tls(Mode.ALLOW));
        RawClient client = RawClient.greeted(server.address())) {
      assertThat(client.option(NbdProtocolConstants.OPT_STRUCTURED_REPLY))
          .isEqualTo(NbdProtocolConstants.REP_ACK);
      client.meta(
          NbdProtocolConstants.OPT_SET_META_CONTEXT,
          "vol",
          NbdProtocolConstants.CONTEXT_BASE_ALLOCATION);
      assertThat(client.option(NbdProtocolConstants.OPT_STARTTLS))
          .isEqualTo(NbdProtocolConstants.REP_ACK);
      client.startTls(context);
      assertThat(client.option(NbdProtocolConstants.OPT_STARTTLS))
          .isEqualTo(NbdProtocolConstants.REP_ERR_INVALID);
      assertThat(client.go("vol").getLast().type()).isEqualTo(NbdProtocolConstants.REP_ACK);
      assertThat(client.simpleRead(0, 512)).containsOnly(0);
      client.sendRequest(0, NbdProtocolConstants.CMD_BLOCK_STATUS, 1, 0, 512);
      assertThat(client.simpleReply(1)).isEqualTo(NbdProtocolConstants.EINVAL);
    }
  }

  @Test
  void nonTlsDataAfterTheAcknowledgementClosesTheConnection() throws IOException {
    try (var server = server(tls(Mode.REQUIRE));
        RawClient client = RawClient.greeted(server.address())) {
      assertThat(client.option(NbdProtocolConstants.OPT_STARTTLS, new byte[1]).getLast().type())
          .isEqualTo(NbdProtocolConstants.REP_ERR_INVALID);
      assertThat(client.option(NbdProtocolConstants.OPT_STARTTLS))
          .isEqualTo(NbdProtocolConstants.REP_ACK);
      client.send(new byte[100]);
      // The server may send at most a TLS alert.
      assertThat(client.receiveAll()).hasSizeLessThan(64);
    }
  }

  @Test
  void aTlsHandshakeThatStopsIsTimedOut() throws Exception {
    NbdTls tls = tls(Mode.REQUIRE);
    try (var server =
            TestServer.start(c ->
                c.withTls(tls)
                    .withTimeouts(
                        Duration.ofMillis(300), Duration.ofMinutes(1), Duration.ofSeconds(1)));
        RawClient client = RawClient.retryHandshake(() -> afterStartTls(server))) {
      client.assertClosed();
    }
  }

  private static RawClient afterStartTls(TestServer server) throws IOException {
    RawClient client = RawClient.greeted(server.address());
    assertThat(client.option(NbdProtocolConstants.OPT_STARTTLS))
        .isEqualTo(NbdProtocolConstants.REP_ACK);
    return client;
  }

  @ParameterizedTest
  @ValueSource(strings = {"TLSv1.2", "TLSv1.3"})
  void bothTlsVersionsAreSupported(String version) throws Exception {
    SSLContext context = SSLContext.getInstance(version);
    context.init(null, TlsContexts.trustManagers(certificates.file("ca-cert.pem")), null);
    try (var server = server(tls(Mode.REQUIRE));
        RawClient client = afterStartTls(server)) {
      client.startTls(context);
      assertThat(client.go("vol").getLast().type()).isEqualTo(NbdProtocolConstants.REP_ACK);
      assertThat(client.simpleRead(0, 4096)).containsOnly(0);
    }
  }

  @Test
  void renewedCertificatesAreUsedAsSoonAsTheyAreComplete() throws Exception {
    var renewed = new Certificates(directory.resolve("renewed"), "localhost");
    Path certificate = directory.resolve("cert");
    Path key = directory.resolve("key");
    Files.copy(certificates.file("server-cert.pem"), certificate);
    Files.copy(certificates.file("server-key.pem"), key);
    try (var server = server(NbdTls.of(Mode.REQUIRE, certificate, key))) {
      assertThat(trusts(server, certificates)).isTrue();

      Files.copy(renewed.file("server-cert.pem"), certificate, REPLACE_EXISTING);
      assertThat(trusts(server, certificates)).as("with the key from before").isTrue();

      Files.copy(renewed.file("server-key.pem"), key, REPLACE_EXISTING);
      assertThat(trusts(server, renewed)).isTrue();
      assertThat(trusts(server, certificates)).isFalse();
    }
  }

  private static boolean trusts(TestServer server, Certificates by) throws Exception {
    SSLContext context = SSLContext.getInstance("TLSv1.3");
    context.init(null, TlsContexts.trustManagers(by.file("ca-cert.pem")), null);
    try (RawClient client = afterStartTls(server)) {
      client.startTls(context);
      return client.go("vol").getLast().type() == NbdProtocolConstants.REP_ACK;
    } catch (SSLException e) {
      return false;
    }
  }

  // ---- real clients

  private String tlsUri(TestServer server, Path pki) {
    return server.uri("vol").replace("nbd+unix:///", "nbds+unix://localhost/")
        + "&tls-certificates="
        + pki;
  }

  @Tag("slow")
  @Test
  void libnbdTalksThroughTls() throws Exception {
    try (var server = server(tls(Mode.REQUIRE))) {
      Path pki = anonymous();
      String info = HostProgram.run("nbdinfo", tlsUri(server, pki));
      assertThat(info).contains("newstyle-fixed with TLS", "structured packets", "8388608");

      byte[] data = new byte[SIZE];
      new Random(1).nextBytes(data);
      Path file = Files.write(directory.resolve("in"), data);
      HostProgram.run("nbdcopy", file, tlsUri(server, pki));
      assertThat(disk.peek(0, SIZE)).isEqualTo(data);
      Path back = directory.resolve("out");
      HostProgram.run("nbdcopy", tlsUri(server, pki), back);
      assertThat(Files.readAllBytes(back)).isEqualTo(data);

      Result plain = HostProgram.runUnchecked("nbdinfo", server.uri("vol"));
      assertThat(plain.status()).isNotZero();
      assertThat(plain.out()).doesNotContain("8388608");
    }
  }

  @Tag("slow")
  @Test
  void qemuTalksThroughTlsOverTcp() throws Exception {
    byte[] data = new byte[SIZE];
    new Random(2).nextBytes(data);
    Path file = Files.write(directory.resolve("in"), data);
    NbdTls tls = tls(Mode.REQUIRE).withClientAuthority(certificates.file("ca-cert.pem"));
    var config = NbdServerConfig.on(Endpoint.parse("127.0.0.1:0")).withTls(tls);
    var exports = new NbdExports();
    exports.add("vol", disk, "");
    try (NbdServer server = NbdServer.start(config, exports)) {
      int port = ((Endpoint.Tcp) server.addresses().getFirst()).port();
      String creds = "tls-creds-x509,id=tls0,endpoint=client,dir=" + certificates.dir();
      String target = "driver=nbd,host=localhost,port=%d,export=vol,tls-creds=tls0".formatted(port);
      HostProgram.run(
          "qemu-img",
          "convert",
          "-n",
          "--object",
          creds,
          "-f",
          "raw",
          "--target-image-opts",
          file,
          target);
      assertThat(disk.peek(0, SIZE)).isEqualTo(data);
      Result compared =
          HostProgram.runUnchecked(
              "qemu-img",
              "compare",
              "--object",
              creds,
              "--image-opts",
              "driver=raw,file.driver=file,file.filename=" + file,
              target);
      assertThat(compared.mustSucceed().out()).contains("identical");
    }
  }

  @Tag("slow")
  @Test
  void clientsWithoutAValidCertificateAreRejectedIfOneIsRequired() throws Exception {
    NbdTls tls = tls(Mode.REQUIRE).withClientAuthority(certificates.file("ca-cert.pem"));
    try (var server = server(tls)) {
      assertThat(HostProgram.run("nbdinfo", "--size", tlsUri(server, certificates.dir())))
          .isEqualTo("" + SIZE);
      Result refused = HostProgram.runUnchecked("nbdinfo", "--size", tlsUri(server, anonymous()));
      assertThat(refused.status()).isNotZero();
      assertThat(refused.out()).isEmpty();

      Path strangers = directory.resolve("strangers");
      new Certificates(strangers, "localhost");
      Files.copy(
          certificates.file("ca-cert.pem"), strangers.resolve("ca-cert.pem"), REPLACE_EXISTING);
      Result stranger = HostProgram.runUnchecked("nbdinfo", "--size", tlsUri(server, strangers));
      assertThat(stranger.status()).isNotZero();
      assertThat(stranger.out()).isEmpty();
    }
  }

  // ---- files

  private Path write(String name, String content) throws IOException {
    return Files.writeString(directory.resolve(name), content);
  }

  private void assertRefused(Path certificate, Path key, String... words) {
    assertThatThrownBy(() -> new ServerTls(NbdTls.of(Mode.ALLOW, certificate, key)))
        .isInstanceOf(IOException.class)
        .hasMessageContainingAll(words);
  }

  @Test
  void invalidFilesAreReportedWithTheReason() throws Exception {
    Path certificate = certificates.file("server-cert.pem");
    Path key = certificates.file("server-key.pem");
    assertRefused(directory.resolve("none"), key, "none", "no such file");
    assertRefused(certificate, directory.resolve("none"), "none", "no such file");
    Path text = write("text", "hello");
    assertRefused(text, key, "text", "BEGIN CERTIFICATE");
    assertRefused(certificate, text, "text", "BEGIN PRIVATE KEY", "openssl pkcs8");
    assertRefused(key, key, "server-key.pem", "BEGIN CERTIFICATE");
    assertRefused(
        certificate, certificates.file("client-key.pem"), "client-key.pem", "server-cert.pem");
    Path damaged =
        write("damaged", "-----BEGIN CERTIFICATE-----\nAAAABBBB\n-----END CERTIFICATE-----\n");
    assertRefused(damaged, key, "damaged", "certificate 1");
    Path noBase64 = write("broken", "-----BEGIN PRIVATE KEY-----\nA\n-----END PRIVATE KEY-----\n");
    assertRefused(certificate, noBase64, "broken", "base64");
    Path noKey = write("nokey", "-----BEGIN PRIVATE KEY-----\nAAAA\n-----END PRIVATE KEY-----\n");
    assertRefused(certificate, noKey, "nokey", "damaged");
  }

  @Test
  void keysInOtherFormatsAreRejectedWithAConversionCommand() throws Exception {
    Path old = directory.resolve("old");
    HostProgram.run(
        "openssl", "rsa", "-traditional", "-in", certificates.file("client-key.pem"), "-out", old);
    assertRefused(
        certificates.file("client-cert.pem"), old, "BEGIN RSA PRIVATE KEY", "openssl pkcs8 -topk8");
    Path encrypted = directory.resolve("encrypted");
    HostProgram.run(
        "openssl",
        "pkcs8",
        "-topk8",
        "-passout",
        "pass:secret",
        "-in",
        certificates.file("server-key.pem"),
        "-out",
        encrypted);
    assertRefused(certificates.file("server-cert.pem"), encrypted, "BEGIN ENCRYPTED PRIVATE KEY");
  }

  @Test
  void keysOfEveryCommonTypeAreAccepted() throws Exception {
    for (String kind : Arrays.asList("ec -pkeyopt ec_paramgen_curve:P-256", "ed25519")) {
      Path key = directory.resolve("key");
      Path certificate = directory.resolve("cert");
      HostProgram.run(
          "sh",
          "-c",
          "openssl req -x509 -newkey %s -nodes -days 2 -subj /CN=localhost -keyout %s -out %s"
              .formatted(kind, key, certificate));
      assertThat(new ServerTls(NbdTls.of(Mode.ALLOW, certificate, key)).isOffered()).isTrue();
    }
  }

  @Test
  void settingsThatProtectNothingAreRefused() {
    Path file = Path.of("x");
    assertThatThrownBy(
            () -> new NbdTls(Mode.ALLOW, Optional.empty(), Optional.empty(), Optional.empty()))
        .isInstanceOf(IllegalArgumentException.class);
    assertThatThrownBy(() -> NbdTls.of(Mode.ALLOW, file, file).withClientAuthority(file))
        .isInstanceOf(IllegalArgumentException.class)
        .hasMessageContaining("require");
  }
}
