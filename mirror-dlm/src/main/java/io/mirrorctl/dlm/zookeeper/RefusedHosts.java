package io.mirrorctl.dlm.zookeeper;

import com.google.common.base.Splitter;
import java.net.Socket;
import java.security.GeneralSecurityException;
import java.security.cert.CertificateException;
import java.security.cert.X509Certificate;
import java.util.List;
import java.util.function.Supplier;
import javax.net.ssl.KeyManager;
import javax.net.ssl.SSLContext;
import javax.net.ssl.SSLEngine;
import javax.net.ssl.TrustManager;
import javax.net.ssl.X509ExtendedTrustManager;
import javax.security.auth.x500.X500Principal;
import org.apache.zookeeper.common.ClientX509Util;
import org.apache.zookeeper.common.QuorumX509Util;
import org.apache.zookeeper.common.X509Exception;
import org.apache.zookeeper.common.X509Util;
import org.apache.zookeeper.common.ZKConfig;

/**
 * Makes all ports of a ZooKeeper server refuse the certificates of the hosts that the key {@code
 * refusedHosts} of its configuration names. An address list would not do, because a host joins or
 * moves before the other hosts list it.
 *
 * <p>ZooKeeper instantiates the nested classes by name. They are not API.
 */
final class RefusedHosts {
  /** ZooKeeper turns each key that it does not know into such a property. */
  private static final String PROPERTY = "zookeeper.refusedHosts";

  private RefusedHosts() {}

  /** Applies the list, if there is one, to the server whose configuration was last parsed. */
  static void install() {
    if (!subjects().isEmpty()) {
      System.setProperty("zookeeper.ssl.context.supplier.class", ClientPort.class.getName());
      System.setProperty("zookeeper.ssl.quorum.context.supplier.class", PeerPorts.class.getName());
    }
  }

  private static List<X500Principal> subjects() {
    return Splitter.on(',')
        .trimResults()
        .omitEmptyStrings()
        .splitToStream(System.getProperty(PROPERTY, ""))
        .map(name -> new X500Principal("CN=" + name))
        .toList();
  }

  /** The TLS context of the client port. */
  public static final class ClientPort implements Supplier<SSLContext> {
    @Override
    public SSLContext get() {
      return context(new ClientX509Util());
    }
  }

  /** The TLS context of the quorum and election ports. */
  public static final class PeerPorts implements Supplier<SSLContext> {
    @Override
    public SSLContext get() {
      return context(new QuorumX509Util());
    }
  }

  private static SSLContext context(X509Util keys) {
    var config = new ZKConfig();
    try (keys) {
      KeyManager identity =
          X509Util.createKeyManager(
              config.getProperty(keys.getSslKeystoreLocationProperty()),
              keys.getPasswordFromConfigPropertyOrFile(
                  config,
                  keys.getSslKeystorePasswdProperty(),
                  keys.getSslKeystorePasswdPathProperty()),
              config.getProperty(keys.getSslKeystoreTypeProperty()));
      TrustManager usual =
          X509Util.createTrustManager(
              config.getProperty(keys.getSslTruststoreLocationProperty()),
              keys.getPasswordFromConfigPropertyOrFile(
                  config,
                  keys.getSslTruststorePasswdProperty(),
                  keys.getSslTruststorePasswdPathProperty()),
              config.getProperty(keys.getSslTruststoreTypeProperty()),
              config.getBoolean(keys.getSslCrlEnabledProperty()),
              config.getBoolean(keys.getSslOcspEnabledProperty()),
              keys.isServerHostnameVerificationEnabled(config),
              keys.isClientHostnameVerificationEnabled(config),
              keys.allowReverseDnsLookup(config),
              X509Util.getFipsMode(config));
      SSLContext context = SSLContext.getInstance(TlsSettings.NEWEST_PROTOCOL);
      context.init(
          new KeyManager[] {identity},
          new TrustManager[] {new Trust((X509ExtendedTrustManager) usual, subjects())},
          null);
      return context;
    } catch (GeneralSecurityException | X509Exception e) {
      throw new IllegalStateException("the TLS files of ZooKeeper cannot be used: " + e, e);
    }
  }

  private static final class Trust extends X509ExtendedTrustManager {
    private final X509ExtendedTrustManager usual;
    private final List<X500Principal> refused;

    Trust(X509ExtendedTrustManager usual, List<X500Principal> refused) {
      this.usual = usual;
      this.refused = refused;
    }

    private X509Certificate[] admitted(X509Certificate[] chain) throws CertificateException {
      X500Principal subject = chain[0].getSubjectX500Principal();
      if (refused.contains(subject)) {
        throw new CertificateException(subject + " has been dropped from the cluster");
      }
      return chain;
    }

    @Override
    public X509Certificate[] getAcceptedIssuers() {
      return usual.getAcceptedIssuers();
    }

    @Override
    public void checkClientTrusted(X509Certificate[] chain, String type, SSLEngine engine)
        throws CertificateException {
      usual.checkClientTrusted(admitted(chain), type, engine);
    }

    @Override
    public void checkClientTrusted(X509Certificate[] chain, String type, Socket socket)
        throws CertificateException {
      usual.checkClientTrusted(admitted(chain), type, socket);
    }

    @Override
    public void checkClientTrusted(X509Certificate[] chain, String type)
        throws CertificateException {
      usual.checkClientTrusted(admitted(chain), type);
    }

    @Override
    public void checkServerTrusted(X509Certificate[] chain, String type, SSLEngine engine)
        throws CertificateException {
      usual.checkServerTrusted(admitted(chain), type, engine);
    }

    @Override
    public void checkServerTrusted(X509Certificate[] chain, String type, Socket socket)
        throws CertificateException {
      usual.checkServerTrusted(admitted(chain), type, socket);
    }

    @Override
    public void checkServerTrusted(X509Certificate[] chain, String type)
        throws CertificateException {
      usual.checkServerTrusted(admitted(chain), type);
    }
  }
}
