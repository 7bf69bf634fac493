package io.mirrorctl.ha.link;

import io.mirrorctl.net.Endpoint;
import java.io.IOException;
import java.nio.file.Path;

/**
 * The listen address of a head's interlink, and the credentials with which the heads authenticate
 * each other. The credential files are in PEM format and are read again for each connection.
 *
 * @param certificate a certificate whose names include the node's name (subjectAltName=DNS:NAME),
 *     followed by any intermediate certificates
 * @param key the private key of that certificate, in PKCS#8 format without a password
 * @param authorities the certificates of the authorities that may sign the certificates of heads
 */
public record LinkConfig(Endpoint.Tcp address, Path certificate, Path key, Path authorities) {

  /**
   * Checks, before any connection is made, that the TLS files are usable and that the certificate
   * was issued for the given node.
   *
   * @throws IOException if a file is unusable; the message names the file and the problem
   */
  public void check(String node) throws IOException {
    new InterlinkTls(this).check(node);
  }
}
