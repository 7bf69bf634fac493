package io.mirrorctl.nbd;

import io.mirrorctl.net.TlsContexts;
import java.io.IOException;
import java.nio.file.Path;
import java.util.Optional;

/**
 * Which servers a client trusts over TLS, and how it identifies itself. The files are PEM and are
 * read anew for each connection, so renewed certificates are taken up by the next one.
 *
 * @param authorities certificates of the authorities that may sign the server's; without it those
 *     of the Java runtime
 * @param certificate this client's certificate, followed by those between it and its authority
 * @param key the private key of that certificate, PKCS#8 without a password
 * @param verifyHostname whether the server's certificate must carry the name that was dialled. A
 *     Unix socket has no such name, so there it is checked only if the URI gives one
 */
public record NbdClientTls(
    Optional<Path> authorities,
    Optional<Path> certificate,
    Optional<Path> key,
    boolean verifyHostname) {

  /** The runtime's authorities, no client certificate, host name verified. */
  public static final NbdClientTls DEFAULT =
      new NbdClientTls(Optional.empty(), Optional.empty(), Optional.empty(), true);

  public NbdClientTls {
    if (certificate.isPresent() != key.isPresent()) {
      throw new IllegalArgumentException(
          "a client certificate and its private key must be given together");
    }
  }

  /** Trusts the authorities in the file, and nobody else. */
  public static NbdClientTls trusting(Path authorities) {
    return new NbdClientTls(Optional.of(authorities), Optional.empty(), Optional.empty(), true);
  }

  /** Shows this certificate to servers that ask for one. */
  public NbdClientTls presenting(Path newCertificate, Path newKey) {
    return new NbdClientTls(
        authorities, Optional.of(newCertificate), Optional.of(newKey), verifyHostname);
  }

  /** Takes any certificate that a trusted authority has signed, whatever name it carries. */
  public NbdClientTls withoutHostnameVerification() {
    return new NbdClientTls(authorities, certificate, key, false);
  }

  /**
   * Finds out early whether the files can be used.
   *
   * @throws IOException naming the file and what is wrong with it
   */
  public void check() throws IOException {
    TlsContexts.client(certificate, key, authorities);
  }
}
