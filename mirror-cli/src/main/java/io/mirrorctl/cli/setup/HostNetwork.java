package io.mirrorctl.cli.setup;

import com.google.common.net.InetAddresses;
import java.io.IOException;
import java.net.InetAddress;
import java.net.InetSocketAddress;
import java.net.NetworkInterface;
import java.net.ServerSocket;
import java.net.Socket;
import java.net.UnknownHostException;
import java.util.Optional;
import java.util.stream.Stream;

/** The network as seen from this host. All addresses are numeric IP addresses. */
interface HostNetwork {
  /** Returns an address of a host, other than a loopback address. */
  Optional<String> resolve(String name);

  boolean isLocal(String address) throws IOException;

  /** Returns whether a server could listen on a local port. */
  boolean isPortFree(String address, int port);

  /** Returns whether a port accepts connections. */
  boolean acceptsConnections(String address, int port);

  /** The real network. */
  final class Sockets implements HostNetwork {
    private static final int TIMEOUT_MILLIS = 2_000;

    @Override
    public Optional<String> resolve(String name) {
      try {
        return Stream.of(InetAddress.getAllByName(name))
            .filter(address -> !address.isLoopbackAddress() && !address.isLinkLocalAddress())
            .map(InetAddresses::toAddrString)
            .findFirst();
      } catch (UnknownHostException e) {
        return Optional.empty();
      }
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
