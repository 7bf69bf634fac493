package io.mirrorctl.cli.setup;

import static com.google.common.base.Preconditions.checkArgument;

import com.google.common.net.InetAddresses;
import io.mirrorctl.net.Endpoint;
import java.net.InetAddress;

/**
 * A host of a cluster.
 *
 * @param name the name of the host and its node
 * @param address the numeric address on which the host's services listen. The address is numeric so
 *     that booting does not depend on DNS
 * @param serverId the ID of the host's ZooKeeper server, or 0 if the host runs no ZooKeeper server
 */
record ClusterHost(String name, String address, int serverId) {
  static final int NODE_PORT = 10809;
  static final int FIRST_DISK_PORT = 10810;
  static final int ZOOKEEPER_PORT = 2281;
  static final int QUORUM_PORT = 2888;
  static final int ELECTION_PORT = 3888;

  private static final String LABEL = "[A-Za-z0-9]([A-Za-z0-9-]*[A-Za-z0-9])?";

  ClusterHost {
    checkName(name);
    checkArgument(
        InetAddresses.isInetAddress(address),
        "%s=%s: the address must be an IP address",
        name,
        address);
    InetAddress parsed = InetAddresses.forString(address);
    checkArgument(
        !parsed.isLoopbackAddress() && !parsed.isAnyLocalAddress() && !parsed.isMulticastAddress(),
        "%s=%s: other hosts cannot connect to this address",
        name,
        address);
    address = InetAddresses.toAddrString(parsed);
  }

  static void checkName(String name) {
    checkArgument(
        name.length() <= 63
            && name.matches(LABEL + "(\\." + LABEL + ")*")
            && !InetAddresses.isInetAddress(name),
        "\"%s\" is not a host name of up to 63 letters, digits, dots and hyphens; list each host as NAME or NAME=ADDRESS",
        name);
  }

  boolean votes() {
    return serverId > 0;
  }

  String endpoint(int port) {
    return new Endpoint.Tcp(address, port).toString();
  }

  /** Returns whether an address names this host. */
  boolean runs(Endpoint server) {
    return server instanceof Endpoint.Tcp(String host, int _)
        && (InetAddresses.isInetAddress(host)
            ? InetAddresses.forString(host).equals(InetAddresses.forString(address))
            : host.equalsIgnoreCase(name));
  }

  boolean isSameMachine(ClusterHost other) {
    return name.equals(other.name) && address.equals(other.address);
  }
}
