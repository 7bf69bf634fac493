package io.mirrorctl.node.daemon.commands;

import io.mirrorctl.nbd.NbdUri;
import io.mirrorctl.net.Endpoint;
import java.io.IOException;
import java.net.InetAddress;
import java.net.NetworkInterface;
import java.util.Collections;
import java.util.List;
import java.util.Map;
import java.util.function.Predicate;

/**
 * Determines which disks and servers would remain if this host stopped.
 *
 * <p>A server is on this host if it has one of the host's addresses. If no server of a group has
 * one, a container or address translation may hide it, so any one host of the group is assumed to
 * stop.
 *
 * @param isLocal whether a host name or address belongs to this host
 */
record HostLoss(Predicate<String> isLocal) {
  static final HostLoss OF_THIS_HOST = new HostLoss(HostLoss::hasAddress);

  /** Returns whether a current copy remains. Disks without a server are on shared storage. */
  boolean leavesCopy(List<String> disks, List<String> current) {
    return current.stream().anyMatch(disk -> !NbdUri.hasNbdScheme(disk))
        || remaining(diskHosts(disks), diskHosts(current)) > 0;
  }

  /** Returns whether a majority remains, given whether each {@code host:port} is serving. */
  boolean leavesMajority(Map<String, Boolean> servers) {
    List<String> all = servers.keySet().stream().map(HostLoss::serverHost).toList();
    List<String> serving =
        servers.keySet().stream().filter(servers::get).map(HostLoss::serverHost).toList();
    return remaining(all, serving) > all.size() / 2;
  }

  private long remaining(List<String> all, List<String> working) {
    if (all.stream().anyMatch(isLocal)) {
      return working.stream().filter(isLocal.negate()).count();
    }
    return working.size()
        - working.stream().mapToLong(host -> Collections.frequency(working, host)).max().orElse(0);
  }

  private static String serverHost(String server) {
    return server.substring(0, server.lastIndexOf(':'));
  }

  private static List<String> diskHosts(List<String> disks) {
    return disks.stream()
        .filter(NbdUri::hasNbdScheme)
        .map(disk ->
            NbdUri.parse(disk).address() instanceof Endpoint.Tcp tcp ? tcp.host() : "localhost")
        .toList();
  }

  private static boolean hasAddress(String host) {
    try {
      for (InetAddress address : InetAddress.getAllByName(host)) {
        if (address.isLoopbackAddress()
            || address.isAnyLocalAddress()
            || NetworkInterface.getByInetAddress(address) != null) {
          return true;
        }
      }
      return false;
    } catch (IOException e) {
      return false; // The name of a stopped container does not resolve.
    }
  }
}
