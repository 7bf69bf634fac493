package io.mirrorctl.net;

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
import java.util.List;
import java.util.Optional;
import javax.net.ssl.KeyManager;
import javax.net.ssl.KeyManagerFactory;
import javax.net.ssl.SSLContext;
import javax.net.ssl.SSLEngine;
import javax.net.ssl.TrustManager;
import javax.net.ssl.TrustManagerFactory;
import javax.net.ssl.X509ExtendedTrustManager;
import org.jspecify.annotations.Nullable;

/** Makes TLS contexts from PEM files. */
public final class TlsContexts {
  /** Key stores want a password even where they live in memory for a moment. */
  private static final char[] NO_PASSWORD = new char[0];

  private TlsContexts() {}

  /**
   * For the side that is connected to; for the other one, too, if both need a certificate.
   *
   * @param clientAuthority the authority that vouches for clients; empty if they need no
   *     certificate
   * @throws IOException naming the file and what is wrong with it
   */
  public static SSLContext server(Path certificates, Path key, Optional<Path> clientAuthority)
      throws IOException {
    try {
      KeyManager[] identity = identity(certificates, key);
      TrustManager[] trust =
          clientAuthority.isPresent()
              ? ClientTrust.by(authorities(clientAuthority.get()))
              : new TrustManager[0];
      return of(identity, trust);
    } catch (GeneralSecurityException e) {
      throw new IOException("TLS with %s and %s: %s".formatted(certificates, key, e), e);
    }
  }

  /**
   * For the side that connects.
   *
   * @param certificates empty if it shows none; then the key is empty too
   * @param authorities that vouch for servers; empty for those of the Java runtime
   * @throws IOException naming the file and what is wrong with it
   */
  public static SSLContext client(
      Optional<Path> certificates, Optional<Path> key, Optional<Path> authorities)
      throws IOException {
    try {
      return of(
          certificates.isPresent()
              ? identity(certificates.get(), key.orElseThrow())
              : new KeyManager[0],
          authorities.isPresent() ? authorities(authorities.get()) : null);
    } catch (GeneralSecurityException e) {
      throw new IOException("TLS cannot be set up: " + e.getMessage(), e);
    }
  }

  /**
   * For any side.
   *
   * @param trust null for the authorities of the Java runtime
   */
  public static SSLContext of(KeyManager[] identity, TrustManager @Nullable [] trust)
      throws GeneralSecurityException {
    TlsKeys.keep();
    SSLContext context = SSLContext.getInstance("TLSv1.3");
    context.init(identity, trust, null);
    TlsWarmUp.once(context);
    return context;
  }

  /**
   * The first certificate of a file, which is its owner's.
   *
   * @throws IOException naming the file and what is wrong with it
   */
  public static X509Certificate certificate(Path file) throws IOException {
    return Pem.certificates(file).getFirst();
  }

  /**
   * Returns when a file stops being usable. A chain expires with its first certificate to expire. A
   * list of authorities may keep retired ones, so it expires with its last.
   */
  public static Instant expiry(Path file) throws IOException {
    List<X509Certificate> all = Pem.certificates(file);
    List<Instant> ends = all.stream().map(one -> one.getNotAfter().toInstant()).sorted().toList();
    return all.getFirst().getBasicConstraints() < 0 ? ends.getFirst() : ends.getLast();
  }

  /** Shows this certificate chain to the peer. */
  public static KeyManager[] identity(Path certificates, Path key)
      throws IOException, GeneralSecurityException {
    List<X509Certificate> chain = Pem.certificates(certificates);
    PrivateKey privateKey = Pem.privateKey(key);
    Pem.checkPair(certificates, chain.getFirst(), key, privateKey);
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

  /** Trusts peers whose certificates these authorities have signed. */
  public static TrustManager[] authorities(Path file) throws IOException, GeneralSecurityException {
    KeyStore store = KeyStore.getInstance("PKCS12");
    store.load(null, null);
    int index = 0;
    for (X509Certificate authority : Pem.certificates(file)) {
      store.setCertificateEntry("authority" + index++, authority);
    }
    TrustManagerFactory factory =
        TrustManagerFactory.getInstance(TrustManagerFactory.getDefaultAlgorithm());
    factory.init(store);
    return factory.getTrustManagers();
  }

  /**
   * Checks clients' certificates, without sending clients the list of accepted authorities.
   *
   * <p>The list is a hint that TLS does not demand, and it does harm: a client with GnuTLS (libnbd,
   * QEMU) that gets one looks for a certificate whose key suits the signature schemes offered
   * beside it, does not count RSA-PSS as a scheme for its RSA key, and sends no certificate at all.
   */
  private static final class ClientTrust extends X509ExtendedTrustManager {
    private final X509ExtendedTrustManager rules;

    private ClientTrust(X509ExtendedTrustManager rules) {
      this.rules = rules;
    }

    /** Checks as these do. */
    static TrustManager[] by(TrustManager[] rules) {
      return Arrays.stream(rules)
          .map(one -> new ClientTrust((X509ExtendedTrustManager) one))
          .toArray(TrustManager[]::new);
    }

    @Override
    public X509Certificate[] getAcceptedIssuers() {
      return new X509Certificate[0];
    }

    @Override
    public void checkClientTrusted(X509Certificate[] chain, String authType, SSLEngine engine)
        throws CertificateException {
      rules.checkClientTrusted(chain, authType, engine);
    }

    @Override
    public void checkClientTrusted(X509Certificate[] chain, String authType, Socket socket)
        throws CertificateException {
      rules.checkClientTrusted(chain, authType, socket);
    }

    @Override
    public void checkClientTrusted(X509Certificate[] chain, String authType)
        throws CertificateException {
      rules.checkClientTrusted(chain, authType);
    }

    @Override
    public void checkServerTrusted(X509Certificate[] chain, String authType, SSLEngine engine)
        throws CertificateException {
      rules.checkServerTrusted(chain, authType, engine);
    }

    @Override
    public void checkServerTrusted(X509Certificate[] chain, String authType, Socket socket)
        throws CertificateException {
      rules.checkServerTrusted(chain, authType, socket);
    }

    @Override
    public void checkServerTrusted(X509Certificate[] chain, String authType)
        throws CertificateException {
      rules.checkServerTrusted(chain, authType);
    }
  }
}
