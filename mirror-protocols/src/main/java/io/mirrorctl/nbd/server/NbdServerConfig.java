package io.mirrorctl.nbd.server;

import static com.google.common.base.Preconditions.checkArgument;

import io.mirrorctl.core.block.AlignedBuffers;
import io.mirrorctl.nbd.NbdProtocolConstants;
import io.mirrorctl.nbd.NbdTls;
import io.mirrorctl.net.AddressRange;
import io.mirrorctl.net.Endpoint;
import java.time.Duration;
import java.util.List;
import java.util.Optional;
import java.util.function.Consumer;

/**
 * The configuration of an {@link NbdServer}.
 *
 * @param addresses the addresses to listen on
 * @param allowed the address ranges from which TCP clients may connect; if empty, any address is
 *     allowed
 * @param tls the TLS settings
 * @param connections the maximum number of concurrent connections; further clients are refused and
 *     disconnected
 * @param requestsPerConnection the maximum number of requests that have been read but not answered;
 *     a client that sends more has to wait. This value also limits the number of threads of one
 *     connection
 * @param threads the number of extra threads that all connections share; each connection also has
 *     one thread of its own
 * @param inFlightBytes the maximum number of payload bytes in memory, for all connections together;
 *     above this limit, the server stops reading. One connection may use a quarter of the total
 *     payload memory, or the memory for one request
 * @param maxRequestBytes the maximum length of a read or write, from 1 MiB to 32 MiB
 * @param handshakeTimeout the time that a client has to send its first option after connecting, and
 *     the time limit of each option, including TLS; a client may pause between options
 * @param stallTimeout how long a client may pause in the middle of a request, or leave a reply
 *     unread
 * @param drainTimeout the time allowed for requests in flight when the server closes
 * @param insecure whether the server may listen on TCP without requiring client certificates
 */
public record NbdServerConfig(
    List<Endpoint> addresses,
    List<AddressRange> allowed,
    NbdTls tls,
    int connections,
    int requestsPerConnection,
    int threads,
    long inFlightBytes,
    int maxRequestBytes,
    Duration handshakeTimeout,
    Duration stallTimeout,
    Duration drainTimeout,
    boolean insecure) {

  public NbdServerConfig {
    addresses = List.copyOf(addresses);
    allowed = List.copyOf(allowed);
    checkArgument(!addresses.isEmpty(), "an NBD server needs an address to listen on");
    checkArgument(connections > 0, "invalid limit of %s connections", connections);
    checkArgument(
        requestsPerConnection > 0,
        "invalid limit of %s requests per connection",
        requestsPerConnection);
    checkArgument(threads >= 0, "invalid limit of %s threads", threads);
    checkArgument(
        maxRequestBytes >= 1 << 20 && maxRequestBytes <= AlignedBuffers.MAX_BUFFER_BYTES,
        "a maximum request size of %s bytes is not in 1 MiB..32 MiB",
        maxRequestBytes);
    checkArgument(
        inFlightBytes >= maxRequestBytes,
        "the in-flight limit of %s bytes is smaller than one request of %s bytes",
        inFlightBytes,
        maxRequestBytes);
    checkArgument(
        handshakeTimeout.isPositive(), "handshake limit %s is not positive", handshakeTimeout);
    checkArgument(stallTimeout.isPositive(), "stall limit %s is not positive", stallTimeout);
    checkArgument(!drainTimeout.isNegative(), "drain limit %s is negative", drainTimeout);
  }

  /**
   * The default limit on payload bytes in memory. This amount is enough to keep disks and networks
   * busy. The array needs an equal amount of additional memory to execute the requests on its
   * disks.
   */
  private static final long DEFAULT_IN_FLIGHT_BYTES = 32L << 20;

  /**
   * The default connection limit. An attachment holds two connections, and those of all volumes
   * move to one node if the other nodes stop.
   */
  private static final int DEFAULT_CONNECTIONS = 1024;

  /**
   * Returns the default configuration for the given addresses. It has no TLS, so a TCP address also
   * needs {@link #withTls} or {@link #withInsecure}.
   */
  public static NbdServerConfig on(Endpoint... addresses) {
    return new NbdServerConfig(
        List.of(addresses),
        List.of(),
        NbdTls.OFF,
        DEFAULT_CONNECTIONS,
        128,
        512,
        DEFAULT_IN_FLIGHT_BYTES,
        NbdProtocolConstants.DEFAULT_MAX_PAYLOAD,
        Duration.ofSeconds(10),
        Duration.ofSeconds(60),
        Duration.ofSeconds(30),
        false);
  }

  /**
   * Returns the first TCP address if the server must refuse to listen there, because it would admit
   * clients without a certificate. Loopback is no exception, since every local user can reach it.
   */
  public Optional<Endpoint> refusedAddress() {
    boolean authenticates = tls.mode() == NbdTls.Mode.REQUIRE && tls.clientAuthority().isPresent();
    return authenticates || insecure
        ? Optional.empty()
        : addresses.stream().filter(Endpoint.Tcp.class::isInstance).findFirst();
  }

  /** Returns a copy that may or may not admit TCP clients without a certificate. */
  public NbdServerConfig withInsecure(boolean value) {
    return copyWith(draft -> draft.insecure = value);
  }

  public NbdServerConfig withTls(NbdTls value) {
    return copyWith(draft -> draft.tls = value);
  }

  /**
   * Returns a copy that accepts TCP clients only from the given address ranges. Clients on Unix
   * sockets are still accepted.
   */
  public NbdServerConfig withAllowed(List<AddressRange> ranges) {
    return copyWith(draft -> draft.allowed = ranges);
  }

  /** Returns a copy with different resource limits. */
  public NbdServerConfig withLimits(
      int connections, int requestsPerConnection, int threads, long inFlightBytes) {
    return copyWith(draft -> {
      draft.connections = connections;
      draft.requestsPerConnection = requestsPerConnection;
      draft.threads = threads;
      draft.inFlightBytes = inFlightBytes;
    });
  }

  /** Returns a copy with different time limits. */
  public NbdServerConfig withTimeouts(Duration handshake, Duration stall, Duration drain) {
    return copyWith(draft -> {
      draft.handshakeTimeout = handshake;
      draft.stallTimeout = stall;
      draft.drainTimeout = drain;
    });
  }

  private NbdServerConfig copyWith(Consumer<Draft> change) {
    var draft = new Draft();
    change.accept(draft);
    return new NbdServerConfig(
        addresses,
        draft.allowed,
        draft.tls,
        draft.connections,
        draft.requestsPerConnection,
        draft.threads,
        draft.inFlightBytes,
        maxRequestBytes,
        draft.handshakeTimeout,
        draft.stallTimeout,
        draft.drainTimeout,
        draft.insecure);
  }

  /**
   * A mutable copy of this configuration's values, from which a modified configuration is created.
   */
  private final class Draft {
    List<AddressRange> allowed = allowed();
    NbdTls tls = tls();
    int connections = connections();
    int requestsPerConnection = requestsPerConnection();
    int threads = threads();
    long inFlightBytes = inFlightBytes();
    Duration handshakeTimeout = handshakeTimeout();
    Duration stallTimeout = stallTimeout();
    Duration drainTimeout = drainTimeout();
    boolean insecure = insecure();
  }
}
