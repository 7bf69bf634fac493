package io.mirrorctl.nbd.server;

import com.google.common.collect.ImmutableList;
import io.mirrorctl.nbd.NbdProtocolConstants;
import io.mirrorctl.nbd.NbdTls;
import io.mirrorctl.net.BlockingByteStream;
import io.mirrorctl.net.PeerSocket;
import io.mirrorctl.net.ProtocolViolation;
import io.mirrorctl.net.TlsContexts;
import io.mirrorctl.net.TlsStream;
import java.io.IOException;
import java.lang.System.Logger.Level;
import java.nio.file.Files;
import java.nio.file.Path;
import java.nio.file.attribute.BasicFileAttributes;
import java.security.GeneralSecurityException;
import java.security.cert.Certificate;
import java.security.cert.CertificateException;
import java.security.cert.X509Certificate;
import java.util.Arrays;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.concurrent.ConcurrentHashMap;
import java.util.stream.Stream;
import javax.net.ssl.SSLContext;
import javax.net.ssl.SSLEngine;
import javax.net.ssl.SSLException;
import javax.net.ssl.X509TrustManager;

/**
 * The server side of TLS. The certificate files are reloaded when they change, so that certificates
 * can be renewed while the server runs. If a changed file is unusable, the server logs the problem
 * and keeps the last valid certificates.
 *
 * <p>Threading: thread-safe.
 */
final class ServerTls {
  private static final System.Logger LOG = System.getLogger(ServerTls.class.getName());

  /**
   * The contents of the files at one time.
   *
   * @param hosts verifies certificates with the client authority alone, if there is one
   */
  private record Loaded(SSLContext context, Optional<X509TrustManager> hosts) {}

  private final NbdTls settings;
  private final OutsideClients clients;

  /** The descriptions of the admitted connections that do not use TLS. */
  private final Map<NbdServerConnection, String> plainClients = new ConcurrentHashMap<>();

  private List<String> stamps;
  private Loaded loaded;

  /** Works like {@link #ServerTls(NbdTls, OutsideClients)} for a server without such clients. */
  ServerTls(NbdTls settings) throws IOException {
    this(settings, new OutsideClients());
  }

  /**
   * Reads the certificate and key files if the server offers TLS.
   *
   * @throws IOException if a file is unusable; the message names the file and the problem
   */
  ServerTls(NbdTls settings, OutsideClients clients) throws IOException {
    this.settings = settings;
    this.clients = clients;
    if (isOffered()) {
      stamps = currentStamps();
      loaded = load();
    }
  }

  boolean isOffered() {
    return settings.mode() != NbdTls.Mode.OFF;
  }

  /** Returns whether clients must use TLS. */
  boolean isRequired() {
    return settings.mode() == NbdTls.Mode.REQUIRE;
  }

  boolean needsCertificate() {
    return isRequired() && settings.clientAuthority().isPresent();
  }

  /** Records that a client uses an export without TLS, until {@link #onClosed} is called. */
  void onPlainSession(NbdServerConnection connection, String description) {
    plainClients.put(connection, description);
  }

  void onClosed(NbdServerConnection connection) {
    plainClients.remove(connection);
  }

  /** Answers {@link NbdProtocolConstants#OPT_PLAIN_CLIENTS}. */
  void reportPlainClients(OptionDataReader data, NbdOptionReplyWriter replies)
      throws OptionDataReader.MalformedOptionException {
    data.requireEnd();
    if (isRequired()) {
      replies.tlsOnly();
    }
    plainClients.values().stream().distinct().sorted().forEach(replies::plainClient);
    replies.ack();
  }

  /**
   * Performs the TLS handshake on a connection. The client must already have been told to start
   * TLS.
   *
   * @throws ProtocolViolation if the handshake fails
   */
  BlockingByteStream accept(PeerSocket socket, PeerAccess access) throws IOException {
    Loaded current = current();
    SSLContext sslContext = current.context();
    SSLEngine engine = sslContext.createSSLEngine();
    engine.setUseClientMode(false);
    engine.setEnabledProtocols(new String[] {"TLSv1.3", "TLSv1.2"});
    engine.setNeedClientAuth(settings.clientAuthority().isPresent());
    try {
      TlsStream stream = TlsStream.accept(socket, sslContext, engine);
      if (current.hosts().isPresent()) {
        // A resumed session has not passed the trust manager again, and its client may be revoked.
        Certificate[] chain = engine.getSession().getPeerCertificates();
        access.authenticate(chain[0], () -> trusts(current.hosts().get(), chain));
      }
      return stream;
    } catch (SSLException e) {
      throw new ProtocolViolation("TLS: " + e.getMessage());
    }
  }

  private static boolean trusts(X509TrustManager authority, Certificate[] chain) {
    try {
      authority.checkClientTrusted(
          Arrays.copyOf(chain, chain.length, X509Certificate[].class),
          chain[0].getPublicKey().getAlgorithm());
      return true;
    } catch (CertificateException _) {
      return false;
    }
  }

  /** Returns the context for a new connection, after reloading the files if they have changed. */
  private synchronized Loaded current() {
    List<String> now = currentStamps();
    if (!now.equals(stamps)) {
      stamps = now;
      try {
        loaded = load();
        LOG.log(
            Level.INFO,
            "{0} and its key have changed and were reloaded",
            settings.certificates().orElseThrow());
      } catch (IOException e) {
        LOG.log(
            Level.WARNING,
            "{0}; the previous certificate remains in use for NBD clients",
            e.getMessage());
      }
    }
    return loaded;
  }

  private Loaded load() throws IOException {
    Optional<Path> authority = settings.clientAuthority();
    SSLContext context =
        TlsContexts.server(
            settings.certificates().orElseThrow(),
            settings.key().orElseThrow(),
            authority,
            clients::lists);
    try {
      return new Loaded(
          context,
          authority.isEmpty()
              ? Optional.empty()
              : Optional.of((X509TrustManager) TlsContexts.trustManagers(authority.get())[0]));
    } catch (GeneralSecurityException e) {
      throw new IOException("cannot use %s: %s".formatted(authority.orElseThrow(), e), e);
    }
  }

  /**
   * Returns a version stamp for each certificate or key file. A file's stamp changes when the file
   * is written or replaced.
   */
  private List<String> currentStamps() {
    return Stream.of(settings.certificates(), settings.key(), settings.clientAuthority())
        .flatMap(Optional::stream)
        .map(ServerTls::stamp)
        .collect(ImmutableList.toImmutableList());
  }

  private static String stamp(Path file) {
    try {
      var attributes = Files.readAttributes(file, BasicFileAttributes.class);
      return attributes.lastModifiedTime() + " " + attributes.size() + " " + attributes.fileKey();
    } catch (IOException e) {
      return "cannot be read";
    }
  }
}
