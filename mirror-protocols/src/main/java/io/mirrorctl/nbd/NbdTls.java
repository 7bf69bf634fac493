package io.mirrorctl.nbd;

import io.mirrorctl.core.env.Api;
import java.nio.file.Path;
import java.util.Optional;

/**
 * The TLS settings of an NBD server.
 *
 * @param mode whether clients may or must use TLS
 * @param certificates a PEM file with the server's certificate, followed by any intermediate
 *     certificates
 * @param key a PEM file with the private key of the first certificate, in unencrypted PKCS#8 format
 * @param clientAuthority a PEM file with certificate authorities, one of which must have signed
 *     each client's certificate; empty if clients need no certificate
 */
@Api
public record NbdTls(
    Mode mode, Optional<Path> certificates, Optional<Path> key, Optional<Path> clientAuthority) {

  /** Settings that disable TLS. */
  public static final NbdTls OFF =
      new NbdTls(Mode.OFF, Optional.empty(), Optional.empty(), Optional.empty());

  /** The server's TLS policy: disabled, optional or required. */
  public enum Mode {
    /** Clients must use plain text. */
    OFF,
    /**
     * Clients may use TLS or plain text. An attacker between client and server can force a
     * downgrade to plain text.
     */
    ALLOW,
    /** Clients must use TLS. The server discloses nothing to a client before TLS starts. */
    REQUIRE
  }

  public NbdTls {
    if (mode != Mode.OFF && (certificates.isEmpty() || key.isEmpty())) {
      throw new IllegalArgumentException(
          "TLS needs a certificate and its private key; specify both --tls-cert and --tls-key");
    }
    if (mode == Mode.ALLOW && clientAuthority.isPresent()) {
      throw new IllegalArgumentException(
          "client certificates give no protection while unencrypted connections are"
              + " allowed; require TLS");
    }
  }

  /**
   * Returns the settings that a TCP port needs: clients must use TLS, and present a certificate.
   *
   * @param identity a PEM file with the server's private key and certificate, such as one from
   *     {@code mirrorctl certificates}
   * @param authority a PEM file with the authorities that may sign the clients' certificates
   */
  public static NbdTls mutual(Path identity, Path authority) {
    return of(Mode.REQUIRE, identity, identity).withClientAuthority(authority);
  }

  /** Returns settings that use the certificate and private key in the given files. */
  public static NbdTls of(Mode mode, Path certificates, Path key) {
    return new NbdTls(mode, Optional.of(certificates), Optional.of(key), Optional.empty());
  }

  /**
   * Returns a copy that accepts only clients whose certificate is signed by an authority in the
   * given file.
   */
  public NbdTls withClientAuthority(Path file) {
    return new NbdTls(mode, certificates, key, Optional.of(file));
  }
}
