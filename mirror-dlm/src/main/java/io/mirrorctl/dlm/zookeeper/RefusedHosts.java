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
      var trust =
          new Trust(
              (X509ExtendedTrustManager) keys.buildServerTrustManager(config),
              (X509ExtendedTrustManager) keys.buildTrustManager(config),
              subjects());
      SSLContext context = SSLContext.getInstance(TlsSettings.NEWEST_PROTOCOL);
      context.init(
          new KeyManager[] {keys.buildKeyManager(config)}, new TrustManager[] {trust}, null);
      return context;
    } catch (GeneralSecurityException | X509Exception e) {
      throw new IllegalStateException("the TLS files of ZooKeeper cannot be used: " + e, e);
    }
  }

  private static final class Trust extends X509ExtendedTrustManager {
    private final X509ExtendedTrustManager clients;
    private final X509ExtendedTrustManager servers;
    private final List<X500Principal> refused;

    Trust(
        X509ExtendedTrustManager clients,
        X509ExtendedTrustManager servers,
        List<X500Principal> refused) {
      this.clients = clients;
      this.servers = servers;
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
      return clients.getAcceptedIssuers();
    }

    @Override
    public void checkClientTrusted(X509Certificate[] chain, String type, SSLEngine engine)
        throws CertificateException {
      clients.checkClientTrusted(admitted(chain), type, engine);
    }

    @Override
    public void checkClientTrusted(X509Certificate[] chain, String type, Socket socket)
        throws CertificateException {
      clients.checkClientTrusted(admitted(chain), type, socket);
    }

    @Override
    public void checkClientTrusted(X509Certificate[] chain, String type)
        throws CertificateException {
      clients.checkClientTrusted(admitted(chain), type);
    }

    @Override
    public void checkServerTrusted(X509Certificate[] chain, String type, SSLEngine engine)
        throws CertificateException {
      servers.checkServerTrusted(admitted(chain), type, engine);
    }

    @Override
    public void checkServerTrusted(X509Certificate[] chain, String type, Socket socket)
        throws CertificateException {
      servers.checkServerTrusted(admitted(chain), type, socket);
    }

    @Override
    public void checkServerTrusted(X509Certificate[] chain, String type)
        throws CertificateException {
      servers.checkServerTrusted(admitted(chain), type);
    }
  }
}
