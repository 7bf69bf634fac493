package io.mirrorctl.node.daemon.nbd;

import io.mirrorctl.nbd.server.ConnectedClient;
import io.mirrorctl.net.Endpoint;
import java.io.IOException;
import java.net.InetSocketAddress;
import java.net.Socket;
import java.util.Collection;
import java.util.List;
import java.util.Map;
import java.util.function.Predicate;

/**
 * A check of whether NBD clients can fail over to another node. A client is presumed to be able to,
 * unless there is evidence that it cannot, because a wrong "no" costs the array a healthy copy.
 *
 * @param addresses the addresses that the nodes have published, by node name
 * @param accepts returns whether this host can connect to an address
 */
record FailoverCheck(Map<String, List<Endpoint>> addresses, Predicate<Endpoint> accepts) {
  private static final int CONNECT_TIMEOUT_MILLIS = 1000;

  /** Returns false if one of the clients is known to be unable to use the named node. */
  boolean canUse(List<ConnectedClient> clients, String node) {
    List<Endpoint> own = addresses.getOrDefault(node, List.of());
    if (clients.stream()
        .flatMap(client -> client.otherNodes().stream())
        .anyMatch(known -> known.stream().allMatch(address -> isOfAnotherNode(address, own)))) {
      return false;
    }
    // A client on this host shares this node's view of the network.
    return own.isEmpty()
        || clients.stream().noneMatch(ConnectedClient::isOnThisHost)
        || own.stream().anyMatch(accepts);
  }

  /** An address that no node has published may be an alias of any node. */
  private boolean isOfAnotherNode(String address, List<Endpoint> own) {
    return addresses.values().stream()
        .flatMap(Collection::stream)
        .anyMatch(published -> published.toString().equals(address) && !own.contains(published));
  }

  /** Returns whether a TCP connection to the address succeeds within a second. */
  static boolean connects(Endpoint address) {
    if (!(address instanceof Endpoint.Tcp tcp)) {
      return true;
    }
    try (var socket = new Socket()) {
      socket.connect(new InetSocketAddress(tcp.host(), tcp.port()), CONNECT_TIMEOUT_MILLIS);
      return true;
    } catch (IOException e) {
      return false;
    }
  }
}
