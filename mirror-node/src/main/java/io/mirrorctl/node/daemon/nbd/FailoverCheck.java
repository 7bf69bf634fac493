package io.mirrorctl.node.daemon.nbd;

import io.mirrorctl.core.env.Await;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.nbd.server.ConnectedClient;
import io.mirrorctl.net.Endpoint;
import java.io.IOException;
import java.net.InetAddress;
import java.net.InetSocketAddress;
import java.net.Socket;
import java.time.Duration;
import java.util.Collection;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.concurrent.Callable;
import java.util.concurrent.FutureTask;
import java.util.concurrent.TimeoutException;
import java.util.function.Predicate;

/**
 * A check of whether NBD clients can fail over to another node. A client is presumed to be able to,
 * unless there is evidence that it cannot, because a wrong "no" costs the array a healthy copy.
 *
 * @param addresses the addresses that the nodes have published, by node name
 * @param mayAccept returns false if this host is known to be unable to connect to an address
 */
record FailoverCheck(Map<String, List<Endpoint>> addresses, Predicate<Endpoint> mayAccept) {
  private static final int CONNECT_TIMEOUT_MILLIS = 1000;
  private static final Duration LOOKUP_TIMEOUT = Duration.ofMillis(500);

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
        || own.stream().anyMatch(mayAccept);
  }

  /** An address that no node has published may be an alias of any node. */
  private boolean isOfAnotherNode(String address, List<Endpoint> own) {
    return addresses.values().stream()
        .flatMap(Collection::stream)
        .anyMatch(published -> published.toString().equals(address) && !own.contains(published));
  }

  /**
   * Returns false if a TCP connection to the address fails or takes more than a second. A failed
   * lookup is no evidence, because a client may know the node by another name or by its IP address.
   */
  static boolean mayConnect(Env env, Endpoint address) {
    return !(address instanceof Endpoint.Tcp tcp)
        || mayConnect(env, () -> InetAddress.getByName(tcp.host()), tcp.port());
  }

  /** Works like {@link #mayConnect(Env, Endpoint)}, with the given lookup of the host. */
  static boolean mayConnect(Env env, Callable<InetAddress> lookup, int port) {
    Optional<InetAddress> host = resolveInTime(env, lookup);
    if (host.isEmpty()) {
      return true;
    }
    try (var socket = new Socket()) {
      socket.connect(new InetSocketAddress(host.get(), port), CONNECT_TIMEOUT_MILLIS);
      return true;
    } catch (IOException e) {
      return false;
    }
  }

  /**
   * Performs a lookup on another thread. An unresponsive name server would otherwise block the
   * caller for half a minute, and a node that keeps its peers waiting that long is ejected.
   */
  private static Optional<InetAddress> resolveInTime(Env env, Callable<InetAddress> lookup) {
    var result = new FutureTask<>(lookup);
    env.ioOrHere().execute(result);
    try {
      return Optional.of(Await.within(result, LOOKUP_TIMEOUT, "resolving another node's name"));
    } catch (IOException | TimeoutException e) {
      return Optional.empty();
    }
  }
}
