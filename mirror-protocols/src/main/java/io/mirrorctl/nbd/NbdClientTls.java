package io.mirrorctl.nbd;

import io.mirrorctl.core.env.Api;
import io.mirrorctl.core.env.Internal;
import io.mirrorctl.net.TlsContexts;
import java.io.IOException;
import java.nio.file.Path;
import java.util.Optional;

/**
 * The TLS settings of an NBD client: which servers it trusts, and how it identifies itself. The
 * files are in PEM format and are read again for each connection, so a renewed certificate takes
 * effect with the next connection.
 *
 * @param authorities the certificates of the authorities that may sign the server's certificate; if
 *     empty, the Java runtime's trusted authorities are used
 * @param certificate the client's certificate, followed by any intermediate certificates
 * @param key the private key of the client's certificate, in unencrypted PKCS#8 format
 * @param verifyHostname whether the server's certificate must contain the host name that the client
 *     connected to. A Unix socket has no host name, so the check then applies only if the URI
 *     specifies a name
 * @param policy a file that may list hosts with which the client uses TLS even at {@code nbd://}
 *     URLs, and the certificates for them. It is read for each connection, and need not exist
 */
@Api
public record NbdClientTls(
    Optional<Path> authorities,
    Optional<Path> certificate,
    Optional<Path> key,
    boolean verifyHostname,
    Optional<Path> policy) {

  /**
   * The default settings, which trust the Java runtime's certificate authorities, present no client
   * certificate, and verify the host name.
   */
  public static final NbdClientTls DEFAULT =
      new NbdClientTls(Optional.empty(), Optional.empty(), Optional.empty(), true);

  public NbdClientTls {
    if (certificate.isPresent() != key.isPresent()) {
      throw new IllegalArgumentException(
          "a client certificate and its private key must be given together");
    }
  }

  /** Creates settings without a policy file, so that only {@code nbds://} URLs use TLS. */
  public NbdClientTls(
      Optional<Path> authorities,
      Optional<Path> certificate,
      Optional<Path> key,
      boolean verifyHostname) {
    this(authorities, certificate, key, verifyHostname, Optional.empty());
  }

  /** Returns a copy that follows the policy in the given file. */
  public NbdClientTls withPolicy(Path file) {
    return new NbdClientTls(authorities, certificate, key, verifyHostname, Optional.of(file));
  }

  /**
   * Returns a copy that follows the policy of this host, which {@code mirrorctl setup --tls} writes
   * when a running cluster turns TLS on. {@code $MIRRORCTL_CLIENT_TLS} names another file.
   */
  public NbdClientTls withHostPolicy() {
    return withPolicy(
        Path.of(System.getenv().getOrDefault("MIRRORCTL_CLIENT_TLS", ClientTlsPolicy.HOST_FILE)));
  }

  /** Returns the settings for a directory in the layout of QEMU and libnbd. */
  public static NbdClientTls inDirectory(Path directory) {
    return trusting(directory.resolve("ca-cert.pem"))
        .presenting(directory.resolve("client-cert.pem"), directory.resolve("client-key.pem"));
  }

  /** Returns settings that trust only the certificate authorities in the given file. */
  public static NbdClientTls trusting(Path authorities) {
    return new NbdClientTls(Optional.of(authorities), Optional.empty(), Optional.empty(), true);
  }

  /**
   * Returns a copy that presents the given certificate to servers that request a client
   * certificate.
   */
  public NbdClientTls presenting(Path newCertificate, Path newKey) {
    return new NbdClientTls(
        authorities, Optional.of(newCertificate), Optional.of(newKey), verifyHostname, policy);
  }

  /**
   * Returns a copy that accepts any certificate signed by a trusted authority, regardless of the
   * host name in the certificate.
   */
  public NbdClientTls withoutHostnameVerification() {
    return new NbdClientTls(authorities, certificate, key, false, policy);
  }

  /**
   * Checks that the files are usable, so that errors are detected before connecting.
   *
   * @throws IOException if a file is unusable; the message names the file and the problem
   */
  @Internal
  public void check() throws IOException {
    TlsContexts.client(certificate, key, authorities);
  }
}
