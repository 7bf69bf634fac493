package io.mirrorctl.dlm.zookeeper;

import static org.assertj.core.api.Assertions.assertThat;

import java.io.IOException;
import java.io.OutputStream;
import java.nio.charset.StandardCharsets;
import java.nio.file.Files;
import java.nio.file.Path;
import java.security.KeyStore;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;
import java.util.Optional;

/** Keys that are generated with the JDK's keytool, and trust stores for them. */
final class TlsFiles {
  private static final String PASSWORD = "changeit-7";

  private final Path directory;
  private final Path password;

  TlsFiles(Path directory) throws IOException {
    this.directory = directory;
    this.password = Files.writeString(directory.resolve("password"), PASSWORD);
  }

  /** Creates a key with a self-signed certificate for the name. */
  Path key(String name, String alternatives) throws Exception {
    Path store = directory.resolve(name + ".p12");
    keytool(
        "-genkeypair",
        "-alias",
        name,
        "-keyalg",
        "EC",
        "-dname",
        "CN=" + name,
        "-ext",
        "san=" + alternatives,
        "-validity",
        "30",
        "-keystore",
        store.toString());
    return store;
  }

  /**
   * Creates a trust store that trusts only the key of that name. The key's certificate is in
   * NAME.cer.
   */
  Path trustIn(String name) throws Exception {
    char[] secret = PASSWORD.toCharArray();
    KeyStore own = KeyStore.getInstance(directory.resolve(name + ".p12").toFile(), secret);
    Files.write(directory.resolve(name + ".cer"), own.getCertificate(name).getEncoded());
    KeyStore trust = KeyStore.getInstance("PKCS12");
    trust.load(null, null);
    trust.setCertificateEntry(name, own.getCertificate(name));
    Path store = directory.resolve("trust-" + name + ".p12");
    try (OutputStream out = Files.newOutputStream(store)) {
      trust.store(out, secret);
    }
    return store;
  }

  /**
   * Returns the settings of a client that trusts {@code trust} and presents {@code key}, if there
   * is one.
   */
  ZooKeeperOptions.Tls client(Path trust, Optional<Path> key) {
    return new ZooKeeperOptions.Tls(trust, Optional.of(password), key, key.map(_ -> password));
  }

  /** Returns the TLS settings for a server's configuration. */
  List<String> server(Path key, Path trust, String clientAuth) {
    return List.of(
        "serverCnxnFactory=org.apache.zookeeper.server.NettyServerCnxnFactory",
        "ssl.keyStore.location=" + key,
        "ssl.keyStore.passwordPath=" + password,
        "ssl.trustStore.location=" + trust,
        "ssl.trustStore.passwordPath=" + password,
        "ssl.clientAuth=" + clientAuth);
  }

  private static void keytool(String... arguments) throws Exception {
    List<String> command = new ArrayList<>();
    command.add(Path.of(System.getProperty("java.home"), "bin", "keytool").toString());
    command.add("-J-XX:TieredStopAtLevel=1");
    command.addAll(Arrays.asList(arguments));
    command.addAll(List.of("-storepass", PASSWORD, "-storetype", "PKCS12"));
    Process process = new ProcessBuilder(command).redirectErrorStream(true).start();
    String output = new String(process.getInputStream().readAllBytes(), StandardCharsets.UTF_8);
    assertThat(process.waitFor()).as(output).isZero();
  }
}
