package io.mirrorctl.cli.setup;

import static java.nio.charset.StandardCharsets.UTF_8;

import com.google.common.hash.Hashing;
import io.mirrorctl.cli.host.HostSystem;
import java.io.ByteArrayInputStream;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.security.GeneralSecurityException;
import java.security.KeyStore;
import java.util.ArrayList;
import java.util.Base64;
import java.util.Collections;
import java.util.List;

/**
 * The private certificate authority (CA) of a cluster, implemented with the JDK's {@code keytool}.
 * The CA's key is the cluster's secret, and each host uses that key to issue its own certificate.
 *
 * @param keyStore a PKCS#12 key store with the CA's key and certificate, in Base64
 */
record CertificateAuthority(String keyStore) {
  /**
   * The fixed key store password, which the PKCS#12 format requires. File permissions provide the
   * actual protection.
   */
  private static final String PASSWORD = "mirrorctl";

  private static final String CA = "ca";
  private static final String HOST = "host";

  CertificateAuthority {
    var _ = Base64.getDecoder().decode(keyStore);
  }

  static CertificateAuthority create() throws IOException {
    return new CertificateAuthority(
        generate(
            "",
            "-alias",
            CA,
            "-dname",
            "CN=mirrorctl-ca",
            "-ext",
            "bc:c",
            "-ext",
            "ku:c=keyCertSign"));
  }

  /** Returns the CA's certificate in PEM format. */
  String certificate() throws IOException {
    return certificate(entry(keyStore, CA));
  }

  private static String certificate(KeyStore.PrivateKeyEntry entry) throws IOException {
    try {
      return pem("CERTIFICATE", entry.getCertificate().getEncoded());
    } catch (GeneralSecurityException e) {
      throw new IOException("cannot encode a certificate", e);
    }
  }

  /** Returns a new private key and its certificate in PEM format. */
  String issue(ClusterHost host) throws IOException {
    String store =
        generate(
            keyStore,
            "-alias",
            HOST,
            "-signer",
            CA,
            "-dname",
            "CN=" + host.name(),
            "-ext",
            "san=dns:%s,ip:%s".formatted(host.name(), host.address()));
    KeyStore.PrivateKeyEntry entry = entry(store, HOST);
    return pem("PRIVATE KEY", entry.getPrivateKey().getEncoded()) + certificate(entry);
  }

  /**
   * Derives a hexadecimal string from the CA's key for the given purpose. The result is the same on
   * all hosts and reveals nothing about the key.
   */
  String derive(String purpose) {
    return Hashing.hmacSha256(keyStore.getBytes(UTF_8)).hashString(purpose, UTF_8).toString();
  }

  /**
   * Adds a key pair to a key store. The certificate is valid for 200 years from 1970, so that it is
   * accepted even if a host's clock is wrong, and never expires in practice.
   */
  private static String generate(String store, String... options) throws IOException {
    Path directory = Files.createTempDirectory("mirrorctl-ca");
    Path file = directory.resolve("store.p12");
    try {
      if (!store.isEmpty()) {
        Files.write(file, Base64.getDecoder().decode(store));
      }
      List<String> command = new ArrayList<>();
      Collections.addAll(
          command,
          Path.of(System.getProperty("java.home"), "bin", "keytool").toString(),
          "-J-XX:TieredStopAtLevel=1");
      Collections.addAll(command, "-genkeypair", "-keyalg", "EC", "-groupname", "secp256r1");
      Collections.addAll(command, "-startdate", "1970/01/02", "-validity", "73000");
      Collections.addAll(command, "-keystore", file.toString(), "-storepass", PASSWORD);
      Collections.addAll(command, options);
      HostSystem.local().programs().run(command);
      return Base64.getEncoder().encodeToString(Files.readAllBytes(file));
    } finally {
      Files.deleteIfExists(file);
      Files.delete(directory);
    }
  }

  private static KeyStore.PrivateKeyEntry entry(String store, String alias) throws IOException {
    try {
      KeyStore keys = KeyStore.getInstance("PKCS12");
      keys.load(
          new ByteArrayInputStream(Base64.getDecoder().decode(store)), PASSWORD.toCharArray());
      if (keys.getEntry(alias, new KeyStore.PasswordProtection(PASSWORD.toCharArray()))
          instanceof KeyStore.PrivateKeyEntry entry) {
        return entry;
      }
    } catch (GeneralSecurityException | IOException e) {
      throw new IOException("the cluster's key is damaged", e);
    }
    throw new IOException("the cluster's key is missing");
  }

  private static String pem(String label, byte[] bytes) {
    return "-----BEGIN %1$s-----\n%2$s\n-----END %1$s-----\n"
        .formatted(label, Base64.getMimeEncoder(64, new byte[] {'\n'}).encodeToString(bytes));
  }

  @Override
  public String toString() {
    return "CertificateAuthority[secret]";
  }
}
