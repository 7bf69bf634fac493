package io.mirrorctl.ha.link;

import io.mirrorctl.net.Endpoint;
import java.io.IOException;
import java.nio.file.Path;

/**
 * Where a head's interlink listens, and by what the heads know each other. The files are PEM, and
 * read anew for each connection.
 *
 * @param certificate with the node's name among its names (subjectAltName=DNS:NAME), followed by
 *     those between it and its authority
 * @param key the private key of that certificate, PKCS#8 without a password
 * @param authorities certificates of the authorities that may sign those of heads
 */
public record LinkConfig(Endpoint.Tcp address, Path certificate, Path key, Path authorities) {

  /**
   * Finds out early whether a node can use the files.
   *
   * @throws IOException naming the file, and what is wrong with it
   */
  public void check(String node) throws IOException {
    new LinkTls(this).check(node);
  }
}
