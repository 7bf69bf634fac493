package io.mirrorctl.dlm.zookeeper;

import com.google.common.base.Throwables;
import io.mirrorctl.core.block.SizeLimitedFileIo;
import io.mirrorctl.dlm.store.StoreException;
import io.mirrorctl.dlm.store.StoreException.Kind;
import java.io.IOException;
import java.nio.charset.StandardCharsets;
import java.nio.file.Path;
import java.security.GeneralSecurityException;
import java.security.KeyStore;
import java.security.UnrecoverableKeyException;
import java.util.Collections;
import java.util.Optional;
import javax.crypto.BadPaddingException;
import org.apache.zookeeper.client.ZKClientConfig;
import org.apache.zookeeper.common.ClientX509Util;
import org.apache.zookeeper.common.KeyStoreFileType;
import org.apache.zookeeper.common.X509Util;

/**
 * The TLS configuration of the ZooKeeper client. This class validates each key and certificate
 * file, because the client's own errors do not say which file is wrong or how to fix it.
 */
final class TlsSettings {
  /**
   * The enabled TLS protocol versions. Both TLS 1.2 and TLS 1.3 are enabled because the defaults of
   * client and server do not overlap: ZooKeeper servers up to 3.8 accept only TLS 1.2, and the
   * client offers only TLS 1.3.
   */
  private static final String PROTOCOLS = "TLSv1.3,TLSv1.2";

  /** The newest version that a TLS context supports. ZooKeeper 3.9.6 lowered its default to 1.2. */
  static final String NEWEST_PROTOCOL = "TLSv1.3";

  private static final String CERTIFICATE = "CERTIFICATE-----";
  private static final String KEY = "PRIVATE KEY-----";
  private static final String PKCS8_HEADER = "-----BEGIN PRIVATE KEY-----";

  private final ZKClientConfig config;

  private TlsSettings(ZKClientConfig config) {
    this.config = config;
  }

  /** A file that contains keys or certificates. */
  private record TlsFile(Path path, String type, String password, String text) {
    boolean isPem() {
      return type.equals(KeyStoreFileType.PEM.getPropertyValue());
    }

    StoreException unusable(String reason) {
      return new StoreException(Kind.FILE_UNUSABLE, "TLS file %s %s".formatted(path, reason));
    }

    StoreException unusable(Exception e) {
      boolean locked =
          Throwables.getCausalChain(e).stream()
              .anyMatch(cause ->
                  cause instanceof BadPaddingException
                      || cause instanceof UnrecoverableKeyException);
      return unusable(
          locked
              ? password.isEmpty() ? "needs a password" : "cannot be opened with the given password"
              : "cannot be used: " + EnsembleDiagnosis.rootCauseMessage(e));
    }
  }

  /** Validates the TLS files and configures the client to use them. */
  static void configure(ZKClientConfig config, ZooKeeperOptions.Tls tls) throws StoreException {
    config.setProperty(
        ZKClientConfig.ZOOKEEPER_CLIENT_CNXN_SOCKET, "org.apache.zookeeper.ClientCnxnSocketNetty");
    try (var x509Util = new ClientX509Util()) {
      var settings = new TlsSettings(config);
      settings.configureTrustStore(x509Util, loadFile(tls.trustStore(), tls.trustStorePassword()));
      if (tls.keyStore().isPresent()) {
        settings.configureKeyStore(
            x509Util, loadFile(tls.keyStore().get(), tls.keyStorePassword()));
      }
      config.setProperty(x509Util.getSslHostnameVerificationEnabledProperty(), "true");
      if (config.getProperty(x509Util.getSslProtocolProperty()) == null) {
        config.setProperty(x509Util.getSslProtocolProperty(), NEWEST_PROTOCOL);
      }
      if (config.getProperty(x509Util.getSslEnabledProtocolsProperty()) == null) {
        config.setProperty(x509Util.getSslEnabledProtocolsProperty(), PROTOCOLS);
      }
    }
  }

  private void configureTrustStore(X509Util x509Util, TlsFile file) throws StoreException {
    boolean hasTrustedCertificate;
    try {
      KeyStore store = X509Util.loadTrustStore(file.path.toString(), file.password, file.type);
      hasTrustedCertificate = false;
      for (String alias : Collections.list(store.aliases())) {
        hasTrustedCertificate |= store.isCertificateEntry(alias);
      }
    } catch (IOException | GeneralSecurityException | RuntimeException e) {
      throw file.unusable(e);
    }
    // A trust store has no trusted certificate if, for example, it is a CA certificate that
    // "openssl pkcs12" has exported.
    if (!hasTrustedCertificate) {
      throw file.unusable(
          "has no certificate that Java would trust; use the authority's certificate as a .pem file");
    }
    config.setProperty(x509Util.getSslTruststoreLocationProperty(), file.path.toString());
    config.setProperty(x509Util.getSslTruststoreTypeProperty(), file.type);
    config.setProperty(x509Util.getSslTruststorePasswdProperty(), file.password);
  }

  private void configureKeyStore(X509Util x509Util, TlsFile file) throws StoreException {
    if (file.isPem()) {
      checkKey(file);
    }
    try {
      X509Util.createKeyManager(file.path.toString(), file.password, file.type);
    } catch (Exception e) {
      throw file.unusable(e);
    }
    config.setProperty(x509Util.getSslKeystoreLocationProperty(), file.path.toString());
    config.setProperty(x509Util.getSslKeystoreTypeProperty(), file.type);
    config.setProperty(x509Util.getSslKeystorePasswdProperty(), file.password);
  }

  private static void checkKey(TlsFile file) throws StoreException {
    boolean key = file.text.contains(KEY);
    if (!key || !file.text.contains(CERTIFICATE)) {
      throw file.unusable(
          "has no %s; put key and certificate into one file: cat KEY CERTIFICATE > NEW.pem"
              .formatted(key ? "certificate" : "private key"));
    }
    if (file.password.isEmpty() && !file.text.contains(PKCS8_HEADER)) {
      throw file.unusable(
          "has a key that is not in PKCS#8 format, or an encrypted key for which no password was given;"
              + " convert the key: openssl pkcs8 -topk8 -nocrypt -in KEY -out NEW");
    }
  }

  private static TlsFile loadFile(Path file, Optional<Path> password) throws StoreException {
    String text = new String(read(file), StandardCharsets.ISO_8859_1);
    String secret = password.isPresent() ? readPassword(password.get()) : "";
    return new TlsFile(file, type(file, text), secret, text);
  }

  /**
   * Returns the type of a key store file. PEM files are recognized by their content, because their
   * extensions vary (.crt, .cer or .key, for example).
   */
  private static String type(Path file, String text) throws StoreException {
    if (text.contains("-----BEGIN ")) {
      return KeyStoreFileType.PEM.getPropertyValue();
    }
    try {
      return KeyStoreFileType.fromFilename(file.toString()).getPropertyValue();
    } catch (IllegalArgumentException e) {
      throw new StoreException(
          Kind.FILE_UNUSABLE,
          "TLS file %s has an unrecognized format; use a .pem, .p12 or .jks file".formatted(file),
          e);
    }
  }

  private static byte[] read(Path file) throws StoreException {
    try {
      return SizeLimitedFileIo.read(file);
    } catch (IOException e) {
      throw unreadable(file, e);
    }
  }

  private static String readPassword(Path file) throws StoreException {
    try {
      return SizeLimitedFileIo.stripLine(SizeLimitedFileIo.readPlainText(file));
    } catch (IOException e) {
      throw unreadable(file, e);
    }
  }

  private static StoreException unreadable(Path file, IOException e) {
    return new StoreException(
        Kind.FILE_UNUSABLE,
        "TLS file %s cannot be read: %s".formatted(file, ZooKeeperConnector.describeReadError(e)),
        e);
  }
}
