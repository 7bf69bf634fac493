package io.mirrorctl.net;

import java.security.Security;

/**
 * A setting that makes TLS 1.3 keys last as long as their connection, as TLS 1.2 keys do.
 *
 * <p>By default, Java requests a key update from the peer after 128 GiB, and repeats the request
 * with every record until the update arrives. Other NBD servers and clients use GnuTLS, which
 * closes a connection that carries more than eight key update requests per second. GnuTLS can also
 * corrupt the data that is being transferred at that moment.
 */
public final class TlsKeys {
  private static final String NEVER = "KeyUpdate 2^62";

  private TlsKeys() {}

  /**
   * Disables key updates. Must be called before this process uses TLS at all, because Java reads
   * the setting only once. A node calls this method when it starts, which is too late in a program
   * that has already used TLS.
   */
  public static void keep() {
    Security.setProperty(
        "jdk.tls.keyLimits", "AES/GCM/NoPadding %s, ChaCha20-Poly1305 %s".formatted(NEVER, NEVER));
  }
}
