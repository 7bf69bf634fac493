package io.mirrorctl.nbd;

import io.mirrorctl.net.Line;
import io.mirrorctl.net.ProtocolViolation;
import io.mirrorctl.net.TlsLines;
import io.mirrorctl.net.Transport;
import java.io.IOException;
import java.util.Optional;
import javax.net.ssl.SSLContext;
import javax.net.ssl.SSLEngine;
import javax.net.ssl.SSLException;

/**
 * The server's side of the upgrade to TLS.
 *
 * @param files empty if TLS is not offered
 * @param required whether nothing else is served
 * @param clientCertificate whether clients must show one
 */
record StartTls(Optional<TlsFiles> files, boolean required, boolean clientCertificate) {
  static final StartTls OFF = new StartTls(Optional.empty(), false, false);

  boolean offered() {
    return files.isPresent();
  }

  /**
   * Shakes hands on a line on which the client has been asked to begin.
   *
   * @throws ProtocolViolation if it does not come to an agreement
   */
  Transport accept(Line line) throws IOException {
    SSLContext from = files.orElseThrow().context();
    try {
      return TlsLines.accept(line, from, engine(from));
    } catch (SSLException e) {
      throw new ProtocolViolation("TLS: " + e.getMessage());
    }
  }

  private SSLEngine engine(SSLContext from) {
    SSLEngine engine = from.createSSLEngine();
    engine.setUseClientMode(false);
    engine.setEnabledProtocols(new String[] {"TLSv1.3", "TLSv1.2"});
    engine.setNeedClientAuth(clientCertificate);
    return engine;
  }
}
