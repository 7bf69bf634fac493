package io.mirrorctl.net;

import java.security.Security;

/**
 * Has the keys of TLS 1.3 last as long as their connection, as those of TLS 1.2 do.
 *
 * <p>Else Java asks the peer for new ones after 128 GiB, with every record until they come. GnuTLS,
 * which NBD servers and clients use, ends a connection on which it is asked more than eight times a
 * second, and can garble the data that it is sending or receiving at that moment.
 */
public final class TlsKeys {
  private static final String NEVER = "KeyUpdate 2^62";

  private TlsKeys() {}

  /**
   * To be called before this process uses TLS at all, as Java reads the setting once. A node calls
   * it when it starts, which is too late in a program that has used TLS before.
   */
  public static void keep() {
    Security.setProperty(
        "jdk.tls.keyLimits", "AES/GCM/NoPadding %s, ChaCha20-Poly1305 %s".formatted(NEVER, NEVER));
  }
}
