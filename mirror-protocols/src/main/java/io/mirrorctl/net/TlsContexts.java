package io.mirrorctl.net;

import io.mirrorctl.net.PemFileReader.Pem;
import java.io.IOException;
import java.net.Socket;
import java.nio.file.Path;
import java.security.GeneralSecurityException;
import java.security.KeyStore;
import java.security.PrivateKey;
import java.security.cert.CertificateException;
import java.security.cert.X509Certificate;
import java.time.Instant;
import java.util.Arrays;
import java.util.Base64;
import java.util.List;
import java.util.Optional;
import java.util.function.Predicate;
import javax.net.ssl.KeyManager;
import javax.net.ssl.KeyManagerFactory;
import javax.net.ssl.SSLContext;
import javax.net.ssl.SSLEngine;
import javax.net.ssl.TrustManager;
import javax.net.ssl.TrustManagerFactory;
import javax.net.ssl.X509ExtendedTrustManager;
import org.jspecify.annotations.Nullable;

/** Factory methods that create TLS contexts from PEM files. */
public final class TlsContexts {
  /** Key stores require a password even if they exist only briefly in memory. */
  private static final char[] NO_PASSWORD = new char[0];

  private TlsContexts() {}

  /**
   * Creates a TLS context for a server. A client can use the same context if both sides need a
   * certificate.
   *
   * @param clientAuthority the authority that signs client certificates; empty if clients need no
   *     certificate
   * @throws IOException if a file is unusable; the message names the file and the problem
   */
  public static SSLContext server(Path certificates, Path key, Optional<Path> clientAuthority)
      throws IOException {
    return server(certificates, key, clientAuthority, _ -> false);
  }

  /**
   * Creates a context like {@link #server(Path, Path, Optional)}, which also accepts single client
   * certificates.
   *
   * @param isListed returns whether a certificate is valid regardless of its authority
   */
  public static SSLContext server(
      Path certificates,
      Path key,
      Optional<Path> clientAuthority,
      Predicate<X509Certificate> isListed)
      throws IOException {
    try {
      KeyManager[] identity = keyManagers(certificates, key);
      TrustManager[] trust =
          clientAuthority.isPresent()
              ? ClientTrust.wrap(trustManagers(clientAuthority.get()), isListed)
              : new TrustManager[0];
      return of(identity, trust);
    } catch (GeneralSecurityException e) {
      throw new IOException(
          "cannot set up TLS with %s and %s: %s".formatted(certificates, key, e), e);
    }
  }

  /**
   * Creates a context for a client.
   *
   * @param certificates the client's certificate chain; empty if the client presents none, in which
   *     case the key is empty too
   * @param authorities the authorities that sign server certificates; if empty, the Java runtime's
   *     trusted authorities are used
   * @throws IOException if a file is unusable; the message names the file and the problem
   */
  public static SSLContext client(
      Optional<Path> certificates, Optional<Path> key, Optional<Path> authorities)
      throws IOException {
    try {
      return of(
          certificates.isPresent()
              ? keyManagers(certificates.get(), key.orElseThrow())
              : new KeyManager[0],
          authorities.isPresent() ? trustManagers(authorities.get()) : null);
    } catch (GeneralSecurityException e) {
      throw new IOException("TLS cannot be set up: " + e.getMessage(), e);
    }
  }

  /**
   * Creates a context for a client from texts in PEM format.
   *
   * @param name how messages refer to the texts
   * @param identity the client's private key and certificate
   */
  public static SSLContext client(String name, String identity, String authorities)
      throws IOException {
    try {
      var own = new Pem(name, identity);
      return of(keyManagers(own, own), trustManagers(new Pem(name, authorities)));
    } catch (GeneralSecurityException e) {
      throw new IOException("TLS cannot be set up: " + e.getMessage(), e);
    }
  }

  /** Returns the certificates of a text in PEM format. */
  public static List<X509Certificate> certificatesIn(String text) throws IOException {
    return PemFileReader.certificates(new Pem("the certificates", text));
  }

  /**
   * Creates a TLS context for a client or a server.
   *
   * @param trust the trust managers, or null to use the Java runtime's trusted authorities
   */
  public static SSLContext of(KeyManager[] identity, TrustManager @Nullable [] trust)
      throws GeneralSecurityException {
    TlsKeys.keep();
    SSLContext context = SSLContext.getInstance("TLSv1.3");
    context.init(identity, trust, null);
    TlsWarmUp.runOnce(context);
    return context;
  }

  /**
   * Returns the first certificate in a file, which identifies the file's owner.
   *
   * @throws IOException if the file is unusable; the message names the file and the problem
   */
  public static X509Certificate certificate(Path file) throws IOException {
    return PemFileReader.certificates(Pem.read(file)).getFirst();
  }

  /** Returns all certificates in a file, and fails like {@link #certificate}. */
  public static List<X509Certificate> certificates(Path file) throws IOException {
    return PemFileReader.certificates(Pem.read(file));
  }

  /** Returns the certificates of a file in PEM format, without any private key in that file. */
  public static String certificatesAsPem(Path file) throws IOException {
    var text = new StringBuilder();
    try {
      for (X509Certificate certificate : certificates(file)) {
        text.append("-----BEGIN CERTIFICATE-----\n")
            .append(
                Base64.getMimeEncoder(64, new byte[] {'\n'})
                    .encodeToString(certificate.getEncoded()))
            .append("\n-----END CERTIFICATE-----\n");
      }
    } catch (CertificateException e) {
      throw new IOException("cannot encode a certificate of " + file, e);
    }
    return text.toString();
  }

  /**
   * Returns the time at which a certificate file expires. A certificate chain expires as soon as
   * any of its certificates expires. A list of certificate authorities expires only when all of its
   * certificates have expired, because the list can include authorities that are no longer in use.
   */
  public static Instant expiry(Path file) throws IOException {
    List<X509Certificate> all = PemFileReader.certificates(Pem.read(file));
    List<Instant> expiries =
        all.stream().map(one -> one.getNotAfter().toInstant()).sorted().toList();
    return all.getFirst().getBasicConstraints() < 0 ? expiries.getFirst() : expiries.getLast();
  }

  /** Returns key managers that present the given certificate chain to the peer. */
  public static KeyManager[] keyManagers(Path certificates, Path key)
      throws IOException, GeneralSecurityException {
    return keyManagers(Pem.read(certificates), Pem.read(key));
  }

  private static KeyManager[] keyManagers(Pem certificates, Pem key)
      throws IOException, GeneralSecurityException {
    List<X509Certificate> chain = PemFileReader.certificates(certificates);
    PrivateKey privateKey = PemFileReader.privateKey(key);
    PemFileReader.checkPair(certificates, chain.getFirst(), key, privateKey);
    // This store never leaves memory. PKCS12 would spend 0.1 s per connection on deriving a key
    // from the empty password.
    KeyStore store = KeyStore.getInstance("JKS");
    store.load(null, null);
    store.setKeyEntry("own", privateKey, NO_PASSWORD, chain.toArray(X509Certificate[]::new));
    KeyManagerFactory factory =
        KeyManagerFactory.getInstance(KeyManagerFactory.getDefaultAlgorithm());
    factory.init(store, NO_PASSWORD);
    return factory.getKeyManagers();
  }

  /**
   * Returns trust managers that accept peers whose certificates are signed by the authorities in
   * the file.
   */
  public static TrustManager[] trustManagers(Path file)
      throws IOException, GeneralSecurityException {
    return trustManagers(Pem.read(file));
  }

  private static TrustManager[] trustManagers(Pem file)
      throws IOException, GeneralSecurityException {
    KeyStore store = KeyStore.getInstance("PKCS12");
    store.load(null, null);
    int index = 0;
    for (X509Certificate authority : PemFileReader.certificates(file)) {
      store.setCertificateEntry("authority" + index++, authority);
    }
    TrustManagerFactory factory =
        TrustManagerFactory.getInstance(TrustManagerFactory.getDefaultAlgorithm());
    factory.init(store);
    return factory.getTrustManagers();
  }

  /**
   * A trust manager that verifies client certificates without sending clients the list of accepted
   * authorities.
   *
   * <p>The list of authorities is optional in TLS, and sending it makes some clients fail. A GnuTLS
   * client (libnbd, QEMU) that receives the list sends its certificate only if the certificate's
   * key matches one of the server's signature schemes. GnuTLS does not match an RSA key to the
   * RSA-PSS scheme, so a client with an RSA key sends no certificate at all.
   */
  private static final class ClientTrust extends X509ExtendedTrustManager {
    private final X509ExtendedTrustManager delegate;

    private final Predicate<X509Certificate> isListed;

    private ClientTrust(X509ExtendedTrustManager wrapped, Predicate<X509Certificate> isListed) {
      this.delegate = wrapped;
      this.isListed = isListed;
    }

    /** Wraps the given trust managers, which perform the actual checks. */
    static TrustManager[] wrap(TrustManager[] wrapped, Predicate<X509Certificate> isListed) {
      return Arrays.stream(wrapped)
          .map(one -> new ClientTrust((X509ExtendedTrustManager) one, isListed))
          .toArray(TrustManager[]::new);
    }

    @Override
    public X509Certificate[] getAcceptedIssuers() {
      return new X509Certificate[0];
    }

    @Override
    public void checkClientTrusted(X509Certificate[] chain, String authType, SSLEngine engine)
        throws CertificateException {
      if (!isListed.test(chain[0])) {
        delegate.checkClientTrusted(chain, authType, engine);
      }
    }

    @Override
    public void checkClientTrusted(X509Certificate[] chain, String authType, Socket socket)
        throws CertificateException {
      delegate.checkClientTrusted(chain, authType, socket);
    }

    @Override
    public void checkClientTrusted(X509Certificate[] chain, String authType)
        throws CertificateException {
      delegate.checkClientTrusted(chain, authType);
    }

    @Override
    public void checkServerTrusted(X509Certificate[] chain, String authType, SSLEngine engine)
        throws CertificateException {
      delegate.checkServerTrusted(chain, authType, engine);
    }

    @Override
    public void checkServerTrusted(X509Certificate[] chain, String authType, Socket socket)
        throws CertificateException {
      delegate.checkServerTrusted(chain, authType, socket);
    }

    @Override
    public void checkServerTrusted(X509Certificate[] chain, String authType)
        throws CertificateException {
      delegate.checkServerTrusted(chain, authType);
    }
  }
}
