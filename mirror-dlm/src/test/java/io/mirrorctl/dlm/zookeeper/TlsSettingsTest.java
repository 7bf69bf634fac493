package io.mirrorctl.dlm.zookeeper;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatCode;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import io.mirrorctl.dlm.store.StoreException;
import io.mirrorctl.dlm.store.StoreException.Kind;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.Base64;
import java.util.Optional;
import org.apache.zookeeper.client.ZKClientConfig;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;

/** Tests that the error for an unusable file names the file, the problem and the remedy. */
class TlsSettingsTest {
  private static final Optional<Path> NONE = Optional.empty();

  @TempDir static Path directory;
  private static Path key;
  private static Path trust;
  private static Optional<Path> password;

  @BeforeAll
  static void makeFiles() throws Exception {
    var files = new TlsFiles(directory);
    key = files.key("server", "ip:127.0.0.1");
    trust = files.trustIn("server");
    password = files.client(trust, NONE).trustStorePassword();
  }

  private static Path file(String name, String content) throws Exception {
    return Files.writeString(directory.resolve(name), content);
  }

  private static void assertRefused(ZooKeeperOptions.Tls tls, Path file, String why) {
    assertThatThrownBy(() -> TlsSettings.configure(new ZKClientConfig(), tls))
        .isInstanceOf(StoreException.class)
        .hasMessageContaining("TLS file %s %s", file, why)
        .extracting(e -> ((StoreException) e).kind())
        .isEqualTo(Kind.FILE_UNUSABLE);
  }

  private static void assertUntrusted(Path file, Optional<Path> password, String why) {
    assertRefused(new ZooKeeperOptions.Tls(file, password, NONE, NONE), file, why);
  }

  @Test
  void unusableCertificateAuthoritiesAreRejected() throws Exception {
    assertUntrusted(directory.resolve("absent.p12"), NONE, "cannot be read: no such file");
    assertUntrusted(trust, NONE, "needs a password");
    Path wrong = file("wrong-password", "wrong");
    assertUntrusted(trust, Optional.of(wrong), "cannot be opened with the given password");
    assertUntrusted(key, password, "has no certificate that Java would trust");
    assertUntrusted(file("text.pem", "-----BEGIN -----"), NONE, "has no certificate that Java");
    assertUntrusted(
        file("ca.pfx", "0"), NONE, "has an unrecognized format; use a .pem, .p12 or .jks");
  }

  @Test
  void aByteOrderMarkDoesNotBecomePartOfAPassword() throws Exception {
    Path marked = file("marked", "\uFEFF" + Files.readString(password.orElseThrow()));

    var tls = new ZooKeeperOptions.Tls(trust, Optional.of(marked), NONE, NONE);

    assertThatCode(() -> TlsSettings.configure(new ZKClientConfig(), tls))
        .doesNotThrowAnyException();
  }

  @ParameterizedTest
  @CsvSource({
    "PRIVATE KEY,         PRIVATE KEY, has no certificate; put key and certificate into one file",
    "CERTIFICATE,         CERTIFICATE, has no private key; put key and certificate into one file",
    "RSA PRIVATE KEY,     CERTIFICATE, has a key that is not in PKCS#8 format",
    "ENCRYPTED PRIVATE KEY, CERTIFICATE, has a key that is not in PKCS#8 format",
    "PRIVATE KEY,         CERTIFICATE, cannot be used: ",
  })
  void unusableKeysAreRejected(String first, String second, String why) throws Exception {
    String block = "-----BEGIN %s-----\nAAAA\n-----END %1$s-----\n";
    Path file = file("node.key", block.formatted(first) + block.formatted(second));

    assertRefused(new ZooKeeperOptions.Tls(trust, password, Optional.of(file), NONE), file, why);
  }

  /** The certificates of certificate authorities are often distributed as .crt files. */
  @Test
  void pemFilesMayHaveAnyName() throws Exception {
    String certificate =
        Base64.getMimeEncoder().encodeToString(Files.readAllBytes(directory.resolve("server.cer")));
    Path file =
        file(
            "ca.crt",
            "-----BEGIN CERTIFICATE-----\n%s\n-----END CERTIFICATE-----\n".formatted(certificate));
    var config = new ZKClientConfig();

    TlsSettings.configure(config, new ZooKeeperOptions.Tls(file, NONE, Optional.of(key), password));

    assertThat(config.getProperty("zookeeper.ssl.trustStore.location")).isEqualTo(file.toString());
    assertThat(config.getProperty("zookeeper.ssl.enabledProtocols")).isEqualTo("TLSv1.3,TLSv1.2");
    assertThat(config.getProperty("zookeeper.ssl.protocol")).isEqualTo("TLSv1.3");
  }
}
