package io.mirrorctl.node.daemon;

import com.google.common.net.HostAndPort;
import io.mirrorctl.core.env.Api;
import java.net.InetAddress;
import java.net.UnknownHostException;

/**
 * The address at which a process serves its status over HTTP.
 *
 * @param host a host name or an IP address
 * @param port the port, or 0 to let the system choose a free one
 */
@Api
public record HttpAddress(String host, int port) {
  private static final String LOOPBACK = "127.0.0.1";

  /**
   * Parses {@code host:port}, {@code [ipv6]:port}, {@code :port} or {@code port}. An address
   * without a host part is reachable only from the local host.
   *
   * @throws IllegalArgumentException if the text is invalid; the message describes the problem
   */
  public static HttpAddress parse(String text) {
    try {
      HostAndPort parsed =
          HostAndPort.fromString(text.matches("[0-9]+") ? ":" + text : text)
              .requireBracketsForIPv6();
      if (parsed.hasPort()) {
        String host = parsed.getHost();
        return new HttpAddress(host.isEmpty() ? LOOPBACK : host, parsed.getPort());
      }
    } catch (IllegalArgumentException | IllegalStateException e) {
      throw new IllegalArgumentException(invalidAddressMessage(text), e);
    }
    throw new IllegalArgumentException(invalidAddressMessage(text));
  }

  private static String invalidAddressMessage(String text) {
    return "HTTP address \"%s\" must be host:port, [ipv6]:port, or :port (reachable from this host only)"
        .formatted(text);
  }

  /** Returns whether clients on other hosts can connect to this address. */
  public boolean isOpenToOthers() {
    try {
      return !InetAddress.getByName(host).isLoopbackAddress();
    } catch (UnknownHostException e) {
      return false; // Listening on the address will fail with a clearer message.
    }
  }

  @Override
  public String toString() {
    return HostAndPort.fromParts(host, port).toString();
  }
}
