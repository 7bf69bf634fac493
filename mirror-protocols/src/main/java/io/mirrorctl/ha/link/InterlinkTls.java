package io.mirrorctl.ha.link;

import com.google.common.base.Throwables;
import com.google.common.collect.ImmutableSet;
import io.mirrorctl.net.PeerSocket;
import io.mirrorctl.net.TlsContexts;
import io.mirrorctl.net.TlsStream;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.security.cert.CertPathBuilderException;
import java.security.cert.CertPathValidatorException;
import java.security.cert.Certificate;
import java.security.cert.CertificateExpiredException;
import java.security.cert.CertificateNotYetValidException;
import java.security.cert.CertificateParsingException;
import java.security.cert.X509Certificate;
import java.util.Collection;
import java.util.List;
import java.util.Optional;
import java.util.Set;
import javax.net.ssl.SSLContext;
import javax.net.ssl.SSLEngine;
import javax.net.ssl.SSLException;

/**
 * The TLS 1.3 layer between two heads. The heads authenticate each other with certificates that
 * contain their node names.
 *
 * @param files the certificate and key files
 */
record InterlinkTls(LinkConfig files) {
  private static final int DNS_NAME = 2;

  /**
   * Checks, before any connection is made, that the TLS files are usable and that the certificate
   * was issued for the given node.
   *
   * @throws IOException if a file is unusable; the message names the file and the problem
   */
  void check(String node) throws IOException {
    SSLContext _ = context();
    Set<String> names = dnsNames(TlsContexts.certificate(files.certificate()));
    if (!names.contains(node)) {
      throw new IOException(
          "certificate %s was issued for %s, not for the node %s; create one with subjectAltName=DNS:%s"
              .formatted(files.certificate(), names, node, node));
    }
  }

  private SSLContext context() throws IOException {
    return TlsContexts.server(files.certificate(), files.key(), Optional.of(files.authorities()));
  }

  /**
   * Performs the TLS handshake.
   *
   * @param outgoing whether this head initiated the connection
   * @param node the name of the node that is expected at the other end
   * @throws IOException if the peer or its certificate is not acceptable; the message gives the
   *     reason
   */
  TlsStream handshake(PeerSocket socket, boolean outgoing, String node) throws IOException {
    SSLContext context = context();
    SSLEngine engine = context.createSSLEngine();
    engine.setUseClientMode(outgoing);
    engine.setEnabledProtocols(new String[] {"TLSv1.3"});
    if (!outgoing) {
      engine.setNeedClientAuth(true);
    }
    TlsStream transport;
    Certificate certificate;
    try {
      transport =
          outgoing ? TlsStream.connect(socket, engine) : TlsStream.accept(socket, context, engine);
      certificate = engine.getSession().getPeerCertificates()[0];
    } catch (SSLException e) {
      if (!isPeerAlert(e)) {
        drainUntilClosed(socket);
      }
      throw new IOException(explain(e), e);
    }
    Set<String> names = dnsNames((X509Certificate) certificate);
    if (!names.contains(node)) {
      throw new IOException(
          "the peer's certificate was issued for %s, but the other head is %s"
              .formatted(names, node));
    }
    return transport;
  }

  /** Returns whether the given exception was caused by a TLS alert from the other head. */
  private static boolean isPeerAlert(SSLException e) {
    return String.valueOf(e.getMessage()).contains("Received fatal alert");
  }

  /**
   * Reads until the other head closes the connection. Closing the connection earlier could make the
   * other head miss the TLS alert that explains the failure.
   */
  private static void drainUntilClosed(PeerSocket socket) {
    ByteBuffer rest = ByteBuffer.allocate(1 << 12);
    try {
      while (socket.read(rest.clear()) >= 0) {}
    } catch (IOException e) {
      // The connection was closed, or the time limit has passed.
    }
  }

  private static Set<String> dnsNames(X509Certificate certificate) throws IOException {
    try {
      Collection<List<?>> all = certificate.getSubjectAlternativeNames();
      return all == null
          ? ImmutableSet.of()
          : all.stream()
              .filter(name -> name.get(0).equals(DNS_NAME))
              .map(name -> (String) name.get(1))
              .collect(ImmutableSet.toImmutableSet());
    } catch (CertificateParsingException e) {
      throw new IOException("cannot read the names in a certificate: " + e.getMessage(), e);
    }
  }

  /** Returns a human-readable explanation of a TLS failure. */
  String explain(SSLException e) {
    Throwable cause = Throwables.getRootCause(e);
    if (cause instanceof CertificateExpiredException
        || cause instanceof CertificateNotYetValidException) {
      return "the peer's certificate is not valid today (%s); renew it, or check the system clocks"
          .formatted(cause.getMessage());
    }
    if (cause instanceof CertPathBuilderException || cause instanceof CertPathValidatorException) {
      return "no authority in %s has signed the peer's certificate (%s)"
          .formatted(files.authorities(), cause.getMessage());
    }
    if (String.valueOf(e.getMessage()).contains("protocol_version")) {
      return "the peer does not support TLS 1.3 (%s)".formatted(e.getMessage());
    }
    return isPeerAlert(e)
        ? "the peer does not accept this head's certificate (%s); see the peer's log"
            .formatted(e.getMessage())
        : "TLS failed: " + e.getMessage();
  }
}
