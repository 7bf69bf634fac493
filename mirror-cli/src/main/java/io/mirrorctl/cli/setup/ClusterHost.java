package io.mirrorctl.cli.setup;

import static com.google.common.base.Preconditions.checkArgument;

import com.fasterxml.jackson.annotation.JsonInclude;
import com.google.common.net.InetAddresses;
import io.mirrorctl.net.Endpoint;
import io.mirrorctl.net.MovedHosts;
import io.mirrorctl.node.host.CertificateAuthority;
import java.io.IOException;
import java.net.InetAddress;
import java.util.ArrayList;
import java.util.List;
import java.util.stream.Stream;
import org.jspecify.annotations.Nullable;

/**
 * A host of a cluster.
 *
 * @param name the name of the host and its node
 * @param address the numeric address on which the host's services listen. The address is numeric so
 *     that booting does not depend on DNS
 * @param serverId the ID of the host's ZooKeeper server, or 0 if the host runs no ZooKeeper server
 * @param earlierAddresses the addresses from which the host has moved, oldest first; see {@link
 *     MovedHosts}. Earlier releases could not reach the disks of such a host, so it is intended
 *     that they reject a file with this key
 */
record ClusterHost(
    String name,
    String address,
    int serverId,
    @JsonInclude(JsonInclude.Include.NON_EMPTY) List<String> earlierAddresses) {
  static final int NODE_PORT = 10809;
  static final int FIRST_DISK_PORT = 10810;
  static final int ZOOKEEPER_PORT = 2281;
  static final int QUORUM_PORT = 2888;
  static final int ELECTION_PORT = 3888;

  private static final String LABEL = "[A-Za-z0-9]([A-Za-z0-9-]*[A-Za-z0-9])?";

  ClusterHost(String name, String address, int serverId, @Nullable List<String> earlierAddresses) {
    checkName(name);
    this.name = name;
    this.address = normalize(name, address);
    this.serverId = serverId;
    this.earlierAddresses =
        earlierAddresses == null
            ? List.of()
            : earlierAddresses.stream().map(one -> normalize(name, one)).distinct().toList();
  }

  ClusterHost(String name, String address, int serverId) {
    this(name, address, serverId, List.of());
  }

  private static String normalize(String name, String address) {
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
    return InetAddresses.toAddrString(parsed);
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

  /** Returns the port that opens first when the host's services start. */
  int firstPort() {
    return votes() ? ZOOKEEPER_PORT : NODE_PORT;
  }

  String endpoint(int port) {
    return new Endpoint.Tcp(address, port).toString();
  }

  /** Returns whether an address names this host. */
  boolean runs(Endpoint server) {
    return server instanceof Endpoint.Tcp(String host, int _)
        && (InetAddresses.isInetAddress(host)
            ? allAddresses().contains(InetAddresses.toAddrString(InetAddresses.forString(host)))
            : host.equalsIgnoreCase(name));
  }

  /** Returns the address in the URLs of the host's disks and pools, which never changes. */
  String firstAddress() {
    return allAddresses().getFirst();
  }

  /** Returns the earlier addresses, followed by the current one. */
  List<String> allAddresses() {
    return Stream.concat(earlierAddresses.stream(), Stream.of(address)).distinct().toList();
  }

  /** Returns this host at the given address, which may be its current one. */
  ClusterHost movedTo(String next) {
    return next.equals(address) ? this : new ClusterHost(name, next, serverId, allAddresses());
  }

  /** Returns this host without the earlier addresses that other hosts have taken over. */
  ClusterHost yielding(List<ClusterHost> hosts) {
    List<String> kept = new ArrayList<>(earlierAddresses);
    for (ClusterHost other : hosts) {
      if (!other.name.equals(name) && !other.address.equals(address)) {
        checkArgument(
            !other.address.equals(firstAddress()),
            "%s cannot use %s, because that was the first address of %s and still identifies its disks; choose another address",
            other.name,
            other.address,
            name);
        kept.remove(other.address);
      }
    }
    return new ClusterHost(name, address, serverId, kept);
  }

  /**
   * Returns a new private key and its certificate in PEM format. The certificate includes the
   * host's earlier addresses, because clients verify it against the address in their URL.
   */
  String newIdentity(CertificateAuthority authority) throws IOException {
    return authority.issue(name(), List.of(name()), allAddresses());
  }
}
