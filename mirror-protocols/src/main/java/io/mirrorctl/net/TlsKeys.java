package io.mirrorctl.net;

import io.mirrorctl.core.env.Api;
import java.security.Security;

/**
 * A setting that disables TLS 1.3 key updates. Without key updates, a connection keeps the same
 * keys for its lifetime, as in TLS 1.2.
 *
 * <p>By default, Java requests a key update from the peer after 128 GiB, and repeats the request
 * with every record until the update arrives. Other NBD servers and clients use GnuTLS, which
 * closes the connection if it receives more than eight key update requests per second. GnuTLS can
 * also corrupt data in transit when it receives repeated key update requests.
 */
@Api
public final class TlsKeys {
  private static final String NEVER = "KeyUpdate 2^62";

  private TlsKeys() {}

  /**
   * Disables TLS key updates. This method must be called before the process first uses TLS, because
   * Java reads the setting only once. A node calls it at startup. In an embedded node, the call has
   * no effect if the application has already used TLS.
   */
  public static void keep() {
    Security.setProperty(
        "jdk.tls.keyLimits", "AES/GCM/NoPadding %s, ChaCha20-Poly1305 %s".formatted(NEVER, NEVER));
  }
}
