package io.mirrorctl.nbd.client;

import com.google.common.cache.Cache;
import com.google.common.cache.CacheBuilder;
import java.net.InetAddress;
import java.net.InetSocketAddress;
import java.net.NetworkInterface;
import java.net.SocketException;
import java.util.List;
import java.util.Optional;
import java.util.stream.Stream;

/**
 * The local addresses from which this process connects to servers. A server's {@code allow} list
 * names one address of this host, but the kernel may prefer another one, such as an address from
 * DHCP or IPv6 autoconfiguration, or a floating address.
 *
 * <p>Threading: any thread.
 */
final class SourceAddresses {
  private static final int MAX_ALTERNATIVES = 16;

  // InetAddress.getLoopbackAddress would fix its result for the whole JVM, and returns ::1 if the
  // calling thread's network has no loopback address.
  private static final InetAddress LOOPBACK = InetAddress.ofLiteral("127.0.0.1");

  private static final Cache<InetSocketAddress, InetAddress> ACCEPTED =
      CacheBuilder.newBuilder().maximumSize(1024).build();

  private SourceAddresses() {}

  /**
   * Returns the address that the server last accepted, if it rejected the kernel's choice and this
   * host still has that address.
   */
  static Optional<InetAddress> lastAcceptedBy(InetSocketAddress server) throws SocketException {
    InetAddress source = ACCEPTED.getIfPresent(server);
    return source == null || NetworkInterface.getByInetAddress(source) == null
        ? Optional.empty()
        : Optional.of(source);
  }

  static void recordAccepted(InetSocketAddress server, InetAddress source) {
    ACCEPTED.put(server, source);
  }

  /** Lets the kernel choose the address of the next connection to the server. */
  static void forget(InetSocketAddress server) {
    ACCEPTED.invalidate(server);
  }

  /**
   * Returns the addresses that can take the place of the given one: the others of its family on the
   * same interface, and then those on the loopback interface, where routed networks put a host's
   * address. Other interfaces are omitted, because the server usually has no route to them.
   */
  static List<InetAddress> alternativesTo(InetAddress source) throws SocketException {
    if (!isRoutable(source)) {
      return List.of();
    }
    return Stream.concat(addressesBeside(source), addressesBeside(LOOPBACK))
        .filter(other -> isRoutable(other) && other.getClass() == source.getClass())
        .filter(other -> !other.equals(source))
        .distinct()
        .limit(MAX_ALTERNATIVES)
        .toList();
  }

  private static Stream<InetAddress> addressesBeside(InetAddress address) throws SocketException {
    NetworkInterface found = NetworkInterface.getByInetAddress(address);
    if (found == null) {
      return Stream.empty();
    }
    // Java presents an address with a label, such as eth0:1, as an interface of its own.
    return (found.getParent() == null ? found : found.getParent()).inetAddresses();
  }

  private static boolean isRoutable(InetAddress address) {
    return !address.isLoopbackAddress() && !address.isLinkLocalAddress();
  }
}
