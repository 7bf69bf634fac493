package io.mirrorctl.nbd.client;

import com.google.common.base.Throwables;
import io.mirrorctl.nbd.Nbd;
import io.mirrorctl.nbd.NbdClientTls;
import io.mirrorctl.nbd.NbdUri;
import io.mirrorctl.net.Endpoint;
import io.mirrorctl.net.TlsContexts;
import java.io.IOException;
import java.nio.file.Path;
import java.security.cert.CertPathBuilderException;
import java.security.cert.CertPathValidatorException;
import java.security.cert.CertificateException;
import java.security.cert.CertificateExpiredException;
import java.security.cert.CertificateNotYetValidException;
import java.util.Optional;
import javax.net.ssl.SSLContext;
import javax.net.ssl.SSLEngine;
import javax.net.ssl.SSLException;

/** The client's side of TLS. */
final class ClientTls {
  private ClientTls() {}

  /** What the failure of a handshake means, for people. */
  static String explain(SSLException e, NbdClientTls tls) {
    Throwable cause = Throwables.getRootCause(e);
    String said = String.valueOf(e.getMessage());
    if (cause instanceof CertPathBuilderException || cause instanceof CertPathValidatorException) {
      return "its certificate is not trusted: none of the authorities in %s has signed it (%s)"
              .formatted(
                  tls.authorities().map(Path::toString).orElse("the Java runtime"),
                  cause.getMessage())
          + "; name the PEM file of its authority with --disk-tls-ca";
    }
    if (cause instanceof CertificateExpiredException
        || cause instanceof CertificateNotYetValidException) {
      return "its certificate is not valid today (%s); renew it, or look at the clocks"
          .formatted(cause.getMessage());
    }
    if (cause instanceof CertificateException
        && (said.contains("name matching") || said.contains("ubject alternative"))) {
      return "its certificate is for another name (%s); if that is right, give the name in the URL as tls-hostname=NAME"
          .formatted(cause.getMessage());
    }
    if (said.contains("Received fatal alert")) {
      return "it ends TLS (%s); see what it logged".formatted(said);
    }
    return "TLS fails: " + said;
  }

  /** A fresh client engine for a connection to this URI. */
  static SSLEngine engine(NbdClientTls tls, NbdUri uri) throws IOException {
    SSLContext context = TlsContexts.client(tls.certificate(), tls.key(), tls.authorities());
    Optional<String> dialled =
        switch (uri.address()) {
          case Endpoint.Tcp(String host, int _) -> Optional.of(host);
          case Endpoint.Unix _ -> Optional.empty();
        };
    Optional<String> expected = uri.tlsHostname().or(() -> dialled);
    SSLEngine engine =
        expected.isPresent()
            ? context.createSSLEngine(expected.get(), Nbd.PORT)
            : context.createSSLEngine();
    engine.setUseClientMode(true);
    var parameters = engine.getSSLParameters();
    parameters.setProtocols(new String[] {"TLSv1.3", "TLSv1.2"});
    if (tls.verifyHostname() && expected.isPresent()) {
      parameters.setEndpointIdentificationAlgorithm("HTTPS");
    }
    engine.setSSLParameters(parameters);
    return engine;
  }
}
