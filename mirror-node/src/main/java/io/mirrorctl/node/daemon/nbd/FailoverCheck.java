package io.mirrorctl.node.daemon.nbd;

import io.mirrorctl.core.env.Await;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.nbd.server.ConnectedClient;
import io.mirrorctl.net.Endpoint;
import java.io.IOException;
import java.net.InetSocketAddress;
import java.net.Socket;
import java.time.Duration;
import java.util.Collection;
import java.util.List;
import java.util.Map;
import java.util.concurrent.Callable;
import java.util.concurrent.FutureTask;
import java.util.concurrent.TimeoutException;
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
  private static final Duration ATTEMPT_TIMEOUT = Duration.ofMillis(1500);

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

  /** Returns whether a TCP connection to the address succeeds within about a second. */
  static boolean connects(Env env, Endpoint address) {
    if (!(address instanceof Endpoint.Tcp tcp)) {
      return true;
    }
    return succeedsInTime(
        env,
        () -> {
          try (var socket = new Socket()) {
            socket.connect(new InetSocketAddress(tcp.host(), tcp.port()), CONNECT_TIMEOUT_MILLIS);
            return true;
          }
        });
  }

  /**
   * Makes an attempt on another thread. An unresponsive name server would otherwise block the
   * caller for half a minute, and a node that keeps its peers waiting that long is ejected.
   */
  static boolean succeedsInTime(Env env, Callable<Boolean> attempt) {
    var result = new FutureTask<>(attempt);
    env.ioOrHere().execute(result);
    try {
      return Await.within(result, ATTEMPT_TIMEOUT, "connecting to another node");
    } catch (IOException | TimeoutException e) {
      return false;
    }
  }
}
