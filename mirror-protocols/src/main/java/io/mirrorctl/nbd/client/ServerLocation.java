package io.mirrorctl.nbd.client;

import io.mirrorctl.net.Endpoint;
import io.mirrorctl.net.MovedHosts;
import java.io.IOException;
import java.net.InetAddress;
import java.net.NetworkInterface;

/** A test of whether a server runs on this host. The result affects only performance. */
final class ServerLocation {
  /** The address to which Debian's {@code /etc/hosts} maps the host's own name. */
  private static final InetAddress OWN_NAME = InetAddress.ofLiteral("127.0.1.1");

  private ServerLocation() {}

  /** Returns whether the server has an address of this host. This method may resolve a name. */
  static boolean isThisHost(Endpoint server) {
    if (!(server instanceof Endpoint.Tcp tcp)) {
      return true;
    }
    try {
      for (InetAddress address : MovedHosts.resolve(tcp.host())) {
        if (address.equals(OWN_NAME) || NetworkInterface.getByInetAddress(address) != null) {
          return true;
        }
      }
      return false;
    } catch (IOException e) {
      return false;
    }
  }
}
