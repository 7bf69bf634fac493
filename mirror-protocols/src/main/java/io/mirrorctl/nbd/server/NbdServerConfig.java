package io.mirrorctl.nbd.server;

import static com.google.common.base.Preconditions.checkArgument;

import io.mirrorctl.core.block.AlignedBuffers;
import io.mirrorctl.nbd.Nbd;
import io.mirrorctl.nbd.NbdTls;
import io.mirrorctl.net.AddressRange;
import io.mirrorctl.net.Endpoint;
import java.time.Duration;
import java.util.List;
import java.util.function.Consumer;

/**
 * How an {@link NbdServer} is to run.
 *
 * @param addresses where it listens
 * @param allowed from where clients may connect over TCP; from everywhere if empty
 * @param tls whether and how it encrypts
 * @param connections how many there may be at a time; more get a refusal and are closed
 * @param requestsPerConnection requests read and not answered; a client that sends more waits. Also
 *     the threads that one connection may use
 * @param threads how many all connections together may use beyond one each
 * @param inFlightBytes payload of all connections in memory; beyond it they are not read from. No
 *     connection gets more than a quarter of it, or one request
 * @param maxRequestBytes the longest read or write, from 1 MiB to 32 MiB
 * @param handshakeLimit time from the connection to the first option, and for each option, TLS
 *     included; between two of them a client may think
 * @param stallLimit how long a client may pause in the middle of a request, or not take a reply
 * @param drainLimit time for requests in flight when the server closes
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
    Duration handshakeLimit,
    Duration stallLimit,
    Duration drainLimit) {

  public NbdServerConfig {
    addresses = List.copyOf(addresses);
    allowed = List.copyOf(allowed);
    checkArgument(!addresses.isEmpty(), "an NBD server needs an address to listen on");
    checkArgument(connections > 0, "%s connections", connections);
    checkArgument(requestsPerConnection > 0, "%s requests per connection", requestsPerConnection);
    checkArgument(threads >= 0, "%s threads", threads);
    checkArgument(
        maxRequestBytes >= 1 << 20 && maxRequestBytes <= AlignedBuffers.LARGEST,
        "a longest request of %s bytes is not in 1 MiB..32 MiB",
        maxRequestBytes);
    checkArgument(
        inFlightBytes >= maxRequestBytes,
        "%s bytes in flight do not hold one request of %s",
        inFlightBytes,
        maxRequestBytes);
    checkArgument(handshakeLimit.isPositive(), "handshake limit %s", handshakeLimit);
    checkArgument(stallLimit.isPositive(), "stall limit %s", stallLimit);
    checkArgument(!drainLimit.isNegative(), "drain limit %s", drainLimit);
  }

  /** What keeps disks and networks busy; the array has as much again while its members do it. */
  private static final long IN_FLIGHT_BYTES = 32L << 20;

  /** The defaults, without TLS, on these addresses. */
  public static NbdServerConfig on(Endpoint... addresses) {
    return new NbdServerConfig(
        List.of(addresses),
        List.of(),
        NbdTls.OFF,
        256,
        128,
        512,
        IN_FLIGHT_BYTES,
        Nbd.DEFAULT_MAX_PAYLOAD,
        Duration.ofSeconds(10),
        Duration.ofSeconds(60),
        Duration.ofSeconds(30));
  }

  public NbdServerConfig withTls(NbdTls value) {
    return changed(draft -> draft.tls = value);
  }

  /** Only for clients from these addresses, and those of Unix sockets. */
  public NbdServerConfig withAllowed(List<AddressRange> ranges) {
    return changed(draft -> draft.allowed = ranges);
  }

  /** Other limits of size. */
  public NbdServerConfig withLimits(
      int connections, int requestsPerConnection, int threads, long inFlightBytes) {
    return changed(draft -> {
      draft.connections = connections;
      draft.requestsPerConnection = requestsPerConnection;
      draft.threads = threads;
      draft.inFlightBytes = inFlightBytes;
    });
  }

  /** Other limits of time. */
  public NbdServerConfig withTimes(Duration handshake, Duration stall, Duration drain) {
    return changed(draft -> {
      draft.handshakeLimit = handshake;
      draft.stallLimit = stall;
      draft.drainLimit = drain;
    });
  }

  private NbdServerConfig changed(Consumer<Draft> change) {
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
        draft.handshakeLimit,
        draft.stallLimit,
        draft.drainLimit);
  }

  /** What a copy can have otherwise; it begins with the values of this one. */
  private final class Draft {
    List<AddressRange> allowed = allowed();
    NbdTls tls = tls();
    int connections = connections();
    int requestsPerConnection = requestsPerConnection();
    int threads = threads();
    long inFlightBytes = inFlightBytes();
    Duration handshakeLimit = handshakeLimit();
    Duration stallLimit = stallLimit();
    Duration drainLimit = drainLimit();
  }
}
