package io.mirrorctl.node.host;

import static java.nio.charset.StandardCharsets.UTF_8;
import static java.util.stream.Collectors.joining;

import com.google.common.hash.Hashing;
import io.mirrorctl.core.env.Env;
import java.io.ByteArrayInputStream;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.security.GeneralSecurityException;
import java.security.KeyStore;
import java.security.cert.CertificateException;
import java.security.cert.CertificateFactory;
import java.security.cert.X509Certificate;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.Base64;
import java.util.Collections;
import java.util.HexFormat;
import java.util.List;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import java.util.stream.Stream;

/**
 * The private certificate authority (CA) of a cluster, implemented with the JDK's {@code keytool}.
 * The CA's key is the cluster's secret, and each host uses that key to issue its own certificate.
 *
 * @param keyStore a PKCS#12 key store with the CA's key and certificate, in Base64
 */
public record CertificateAuthority(String keyStore) {
  /**
   * The fixed key store password, which the PKCS#12 format requires. File permissions provide the
   * actual protection.
   */
  private static final String PASSWORD = "mirrorctl";

  private static final String CA = "ca";
  private static final String HOST = "host";

  /** The OID of the extension that lists a certificate's host names and addresses. */
  private static final String ALTERNATIVE_NAMES = "2.5.29.17";

  private static final Pattern IDENTITY =
      Pattern.compile("(?s)-----BEGIN PRIVATE KEY-----(.*?)-----END PRIVATE KEY-----\n(.*)");

  // These are the fixed parts of a P-256 key in PKCS#8 format (RFC 5915), as hexadecimal DER.
  private static final String P256 = "301306072a8648ce3d020106082a8648ce3d030107";
  private static final String BARE_KEY_HEADER = "3041020100" + P256 + "042730250201010420";
  private static final String COMPLETE_KEY_HEADER = "308187020100" + P256 + "046d306b0201010420";
  private static final String PUBLIC_KEY_HEADER = "a144034200";
  private static final int POINT_BYTES = 65;

  public CertificateAuthority {
    var _ = Base64.getDecoder().decode(keyStore);
  }

  /** Creates an authority with a new key. */
  public static CertificateAuthority create() throws IOException {
    return new CertificateAuthority(
        generate(
            "",
            "-alias",
            CA,
            "-dname",
            // ZooKeeper trusts only one of several authorities with the same name.
            "CN=mirrorctl-ca-" + Env.system().randomUuid(),
            "-ext",
            "bc:c",
            "-ext",
            "ku:c=keyCertSign"));
  }

  /** Returns the CA's certificate in PEM format. */
  public String certificate() throws IOException {
    return certificate(entry(keyStore, CA));
  }

  private static String certificate(KeyStore.PrivateKeyEntry entry) throws IOException {
    try {
      return pem("CERTIFICATE", entry.getCertificate().getEncoded());
    } catch (GeneralSecurityException e) {
      throw new IOException("cannot encode a certificate", e);
    }
  }

  /**
   * Returns a new private key, followed by its certificate, in PEM format.
   *
   * @param name the common name. Like the other arguments, it must have been validated
   * @param hostNames the DNS names by which clients reach the holder
   * @param addresses the IP addresses by which clients reach the holder
   */
  public String issue(String name, List<String> hostNames, List<String> addresses)
      throws IOException {
    String names =
        Stream.concat(hostNames.stream().map("dns:"::concat), addresses.stream().map("ip:"::concat))
            .collect(joining(","));
    List<String> options =
        new ArrayList<>(List.of("-alias", HOST, "-signer", CA, "-dname", "CN=" + name));
    if (!names.isEmpty()) {
      Collections.addAll(options, "-ext", "san=" + names);
    }
    String store = generate(keyStore, options.toArray(String[]::new));
    KeyStore.PrivateKeyEntry entry = entry(store, HOST);
    return withPublicKey(
        pem("PRIVATE KEY", entry.getPrivateKey().getEncoded()) + certificate(entry));
  }

  /** Returns whether this CA has issued {@code identity} for the same names as {@code model}. */
  public boolean hasIssuedEquivalent(String identity, String model) throws IOException {
    try {
      X509Certificate certificate = certificateIn(identity);
      certificate.verify(entry(keyStore, CA).getCertificate().getPublicKey());
      return Arrays.equals(
          certificate.getExtensionValue(ALTERNATIVE_NAMES),
          certificateIn(model).getExtensionValue(ALTERNATIVE_NAMES));
    } catch (GeneralSecurityException e) {
      return false;
    }
  }

  private static X509Certificate certificateIn(String identity) throws CertificateException {
    Matcher parts = IDENTITY.matcher(identity);
    if (!parts.matches()) {
      throw new CertificateException("the text does not begin with a private key");
    }
    return (X509Certificate)
        CertificateFactory.getInstance("X.509")
            .generateCertificate(new ByteArrayInputStream(parts.group(2).getBytes(UTF_8)));
  }

  /**
   * Copies the public key from a host's certificate into its private key. Java omits this optional
   * part, but GnuTLS, which QEMU and libnbd use, requires it. Any other key is returned unchanged.
   *
   * @param identity a private key and its certificate in PEM format
   */
  public static String withPublicKey(String identity) throws IOException {
    Matcher parts = IDENTITY.matcher(identity);
    if (!parts.matches()) {
      return identity;
    }
    String key = HexFormat.of().formatHex(Base64.getMimeDecoder().decode(parts.group(1)));
    if (!key.startsWith(BARE_KEY_HEADER)) {
      return identity;
    }
    String certificate = parts.group(2);
    byte[] publicKey;
    try {
      publicKey = certificateIn(identity).getPublicKey().getEncoded();
    } catch (GeneralSecurityException e) {
      throw new IOException("this host's certificate is damaged", e);
    }
    String complete =
        COMPLETE_KEY_HEADER
            + key.substring(BARE_KEY_HEADER.length())
            + PUBLIC_KEY_HEADER
            + HexFormat.of().formatHex(publicKey, publicKey.length - POINT_BYTES, publicKey.length);
    return pem("PRIVATE KEY", HexFormat.of().parseHex(complete)) + certificate;
  }

  /**
   * Derives a hexadecimal string from the CA's key for the given purpose. The result is the same on
   * all hosts and reveals nothing about the key.
   */
  public String derive(String purpose) {
    return Hashing.hmacSha256(keyStore.getBytes(UTF_8)).hashString(purpose, UTF_8).toString();
  }

  /**
   * Adds a key pair to a key store. The certificate is valid for 200 years from 1970, so that it is
   * accepted even if a host's clock is wrong, and never expires in practice.
   */
  private static String generate(String store, String... options) throws IOException {
    // In memory, the key reaches no disk, and a container needs no writable /tmp.
    Path memory = Path.of("/dev/shm");
    Path directory =
        Files.isWritable(memory)
            ? Files.createTempDirectory(memory, "mirrorctl-ca")
            : Files.createTempDirectory("mirrorctl-ca");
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
      // The password is public, so stretching it would only slow down every use of the store.
      for (String purpose : List.of("keyPbe", "certPbe", "mac")) {
        command.add("-J-Dkeystore.pkcs12.%sIterationCount=1".formatted(purpose));
      }
      Collections.addAll(command, "-genkeypair", "-keyalg", "EC", "-groupname", "secp256r1");
      Collections.addAll(command, "-startdate", "1970/01/02", "-validity", "73000");
      Collections.addAll(command, "-keystore", file.toString(), "-storepass", PASSWORD);
      Collections.addAll(command, options);
      HostPrograms.LOCAL.run(command);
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
