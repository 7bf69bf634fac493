package io.mirrorctl.cli.setup;

import com.google.common.net.InetAddresses;
import io.mirrorctl.core.env.Loop;
import io.mirrorctl.dlm.zookeeper.ZooKeeperOptions;
import io.mirrorctl.dlm.zookeeper.ZooKeeperStore;
import java.io.IOException;
import java.net.DatagramSocket;
import java.net.InetAddress;
import java.net.InetSocketAddress;
import java.net.NetworkInterface;
import java.net.ServerSocket;
import java.net.Socket;
import java.net.UnknownHostException;
import java.util.List;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;

/** The network as seen from this host. All addresses are numeric IP addresses. */
interface HostNetwork {
  /** Returns all addresses of a host, or an empty list if the name is unknown. */
  List<InetAddress> lookUp(String name);

  /**
   * Returns the addresses of the local interface that leads to another host, or an empty list if
   * there is no route.
   */
  List<InetAddress> addressesTowards(InetAddress other);

  /**
   * Returns an address of a host that other hosts can reach. Debian maps a host's own name to
   * 127.0.1.1. Such a name stands for the address from which this host reaches the others, if there
   * is exactly one.
   */
  default Optional<String> resolve(String name, List<String> others) {
    List<InetAddress> found = lookUp(name);
    if (found.stream().noneMatch(HostNetwork::isReachable)
        && found.stream().anyMatch(InetAddress::isLoopbackAddress)
        && !name.equals("localhost")) {
      return ownAddressTowards(others);
    }
    return found.stream().filter(HostNetwork::isReachable).map(HostNetwork::format).findFirst();
  }

  /** Returns the address from which this host reaches the others, if there is exactly one. */
  default Optional<String> ownAddressTowards(List<String> others) {
    List<InetAddress> own =
        others.stream()
            .map(InetAddresses::forString)
            .flatMap(other ->
                addressesTowards(other).stream().filter(one -> one.getClass() == other.getClass()))
            .filter(HostNetwork::isReachable)
            .distinct()
            .toList();
    return own.size() == 1 ? Optional.of(format(own.getFirst())) : Optional.empty();
  }

  private static boolean isReachable(InetAddress address) {
    return !address.isLoopbackAddress() && !address.isLinkLocalAddress();
  }

  /** Formats an address without its IPv6 scope, which names an interface of this host. */
  private static String format(InetAddress address) {
    return InetAddresses.toAddrString(address).replaceFirst("%.*", "");
  }

  boolean isLocal(String address) throws IOException;

  /** Returns whether a server could listen on a local port. */
  boolean isPortFree(String address, int port);

  /** Returns whether a port accepts connections. */
  boolean acceptsConnections(String address, int port);

  /** Opens a session with the cluster's ZooKeeper servers. */
  CompletableFuture<ZooKeeperStore> connect(ZooKeeperOptions options, Loop loop);

  /** The real network. */
  final class Sockets implements HostNetwork {
    private static final int TIMEOUT_MILLIS = 2_000;

    @Override
    public List<InetAddress> lookUp(String name) {
      try {
        return List.of(InetAddress.getAllByName(name));
      } catch (UnknownHostException e) {
        return List.of();
      }
    }

    @Override
    public List<InetAddress> addressesTowards(InetAddress other) {
      // Connecting a datagram socket selects a route, but sends nothing.
      try (var socket = new DatagramSocket()) {
        socket.connect(new InetSocketAddress(other, ClusterHost.NODE_PORT));
        NetworkInterface route = NetworkInterface.getByInetAddress(socket.getLocalAddress());
        return route == null ? List.of() : route.inetAddresses().toList();
      } catch (IOException e) {
        return List.of();
      }
    }

    @Override
    public CompletableFuture<ZooKeeperStore> connect(ZooKeeperOptions options, Loop loop) {
      return ZooKeeperStore.connect(options, loop);
    }

    @Override
    public boolean isLocal(String address) throws IOException {
      return NetworkInterface.getByInetAddress(InetAddresses.forString(address)) != null;
    }

    @Override
    public boolean isPortFree(String address, int port) {
      try (var _ = new ServerSocket(port, 1, InetAddresses.forString(address))) {
        return true;
      } catch (IOException e) {
        return false;
      }
    }

    @Override
    public boolean acceptsConnections(String address, int port) {
      try (var socket = new Socket()) {
        socket.connect(
            new InetSocketAddress(InetAddresses.forString(address), port), TIMEOUT_MILLIS);
        return true;
      } catch (IOException e) {
        return false;
      }
    }
  }
}
