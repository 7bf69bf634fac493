package io.mirrorctl.iscsi;

import static com.google.common.base.Preconditions.checkArgument;

import io.mirrorctl.net.AddressRange;
import io.mirrorctl.net.Endpoint;
import java.time.Duration;
import java.util.List;

/**
 * The configuration of an {@link IscsiServer}.
 *
 * @param portals the addresses to listen on
 * @param allowed the address ranges from which initiators may connect; empty to allow all
 * @param maxSessions the maximum number of concurrent sessions; by default one for each MiB of
 *     heap, and at least 64
 * @param maxLogins the maximum number of unfinished logins. One address may use three quarters of
 *     this limit. The same number also limits discovery sessions, which count against no other
 *     limit
 * @param maxInFlightBytes the maximum amount of data that all sessions hold in memory. Once this
 *     limit is reached, commands wait for memory. Commands with at most 16 KiB of data do not count
 *     against the limit. One session may use at most half of this limit, unless a single command
 *     needs more.
 * @param loginTimeout the maximum time from connecting to the end of the login
 * @param stallTimeout how long an initiator may pause in the middle of a PDU, fail to read a PDU,
 *     or withhold the data of a write; also the maximum duration of a discovery session
 * @param drainTimeout how long commands in flight may take to complete when the server closes
 */
public record IscsiConfig(
    List<Endpoint.Tcp> portals,
    List<AddressRange> allowed,
    int maxSessions,
    int maxLogins,
    long maxInFlightBytes,
    Duration loginTimeout,
    Duration stallTimeout,
    Duration drainTimeout) {

  public IscsiConfig {
    portals = List.copyOf(portals);
    allowed = List.copyOf(allowed);
    checkArgument(!portals.isEmpty(), "an iSCSI server needs an address to listen on");
    checkArgument(maxSessions > 0, "invalid limit of %s sessions", maxSessions);
    checkArgument(maxLogins > 0, "invalid limit of %s logins", maxLogins);
    checkArgument(
        maxInFlightBytes >= 1 << 20,
        "the limit of %s bytes in flight is less than 1 MiB",
        maxInFlightBytes);
    checkArgument(loginTimeout.isPositive(), "login limit %s is not positive", loginTimeout);
    checkArgument(stallTimeout.isPositive(), "stall limit %s is not positive", stallTimeout);
    checkArgument(!drainTimeout.isNegative(), "drain limit %s is negative", drainTimeout);
  }

  /**
   * The default limit on data in memory. This amount is enough to keep disks and networks busy. The
   * array needs an equal amount of additional memory to execute the requests on its disks.
   */
  private static final long DEFAULT_IN_FLIGHT_BYTES = 32L << 20;

  /**
   * Returns the default session limit, which is derived from the maximum heap size. Each idle
   * session uses about 100 KiB.
   */
  private static int defaultMaxSessions() {
    return Math.clamp(Runtime.getRuntime().maxMemory() >> 20, 64, 4096);
  }

  /** Returns the default configuration for the given addresses. */
  public static IscsiConfig on(Endpoint.Tcp... portals) {
    return new IscsiConfig(
        List.of(portals),
        List.of(),
        defaultMaxSessions(),
        64,
        DEFAULT_IN_FLIGHT_BYTES,
        Duration.ofSeconds(15),
        Duration.ofSeconds(60),
        Duration.ofSeconds(30));
  }

  /** Returns a copy with the given capacity limits. */
  public IscsiConfig withLimits(int maxSessions, int maxLogins, long maxInFlightBytes) {
    return new IscsiConfig(
        portals,
        allowed,
        maxSessions,
        maxLogins,
        maxInFlightBytes,
        loginTimeout,
        stallTimeout,
        drainTimeout);
  }

  /** Returns a copy with the given maximum number of concurrent sessions. */
  public IscsiConfig withMaxSessions(int max) {
    return withLimits(max, maxLogins, maxInFlightBytes);
  }

  /** Returns a copy with the given time limits. */
  public IscsiConfig withTimeouts(Duration login, Duration stall, Duration drain) {
    return new IscsiConfig(
        portals, allowed, maxSessions, maxLogins, maxInFlightBytes, login, stall, drain);
  }

  /**
   * Returns a copy that accepts initiators only from the given ranges, or from all addresses if the
   * list is empty.
   */
  public IscsiConfig withAllowed(List<AddressRange> ranges) {
    return new IscsiConfig(
        portals,
        ranges,
        maxSessions,
        maxLogins,
        maxInFlightBytes,
        loginTimeout,
        stallTimeout,
        drainTimeout);
  }
}
