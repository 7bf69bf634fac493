package io.mirrorctl.iscsi;

import static com.google.common.base.Preconditions.checkArgument;

import io.mirrorctl.net.AddressRange;
import io.mirrorctl.net.Endpoint;
import java.time.Duration;
import java.util.List;

/**
 * How an {@link IscsiServer} is to run.
 *
 * @param portals where it listens
 * @param allowed from where initiators may connect; from everywhere if empty
 * @param sessions how many there may be at a time; by default one for each MiB of the heap, and 64
 *     at least
 * @param logins how many may be unfinished at a time, three quarters of them from one address; and
 *     how many sessions for discovery there may be, which have no other place
 * @param inFlightBytes data of all sessions in memory, beside commands with up to 16 KiB; beyond it
 *     commands wait for theirs. No session gets more than half of it, or one command
 * @param loginLimit time from the connection to the end of the login
 * @param stallLimit how long an initiator may pause in the middle of a message, not take one, or
 *     owe the data of a write; and how long a session for discovery lasts
 * @param drainLimit time for commands in flight when the server closes
 */
public record IscsiConfig(
    List<Endpoint.Tcp> portals,
    List<AddressRange> allowed,
    int sessions,
    int logins,
    long inFlightBytes,
    Duration loginLimit,
    Duration stallLimit,
    Duration drainLimit) {

  public IscsiConfig {
    portals = List.copyOf(portals);
    allowed = List.copyOf(allowed);
    checkArgument(!portals.isEmpty(), "an iSCSI server needs an address to listen on");
    checkArgument(sessions > 0, "%s sessions", sessions);
    checkArgument(logins > 0, "%s logins", logins);
    checkArgument(inFlightBytes >= 1 << 20, "%s bytes in flight", inFlightBytes);
    checkArgument(loginLimit.isPositive(), "login limit %s", loginLimit);
    checkArgument(stallLimit.isPositive(), "stall limit %s", stallLimit);
    checkArgument(!drainLimit.isNegative(), "drain limit %s", drainLimit);
  }

  /** What keeps disks and networks busy; the array has as much again while its members do it. */
  private static final long IN_FLIGHT_BYTES = 32L << 20;

  /** Each takes some 100 KiB while it is idle. */
  private static int sessionsByMemory() {
    return Math.clamp(Runtime.getRuntime().maxMemory() >> 20, 64, 4096);
  }

  /** The defaults, on these addresses. */
  public static IscsiConfig on(Endpoint.Tcp... portals) {
    return new IscsiConfig(
        List.of(portals),
        List.of(),
        sessionsByMemory(),
        64,
        IN_FLIGHT_BYTES,
        Duration.ofSeconds(15),
        Duration.ofSeconds(60),
        Duration.ofSeconds(30));
  }

  /** Other limits of size. */
  public IscsiConfig withLimits(int sessions, int logins, long inFlightBytes) {
    return new IscsiConfig(
        portals, allowed, sessions, logins, inFlightBytes, loginLimit, stallLimit, drainLimit);
  }

  /** So many sessions at a time. */
  public IscsiConfig withSessions(int most) {
    return withLimits(most, logins, inFlightBytes);
  }

  /** Other limits of time. */
  public IscsiConfig withTimes(Duration login, Duration stall, Duration drain) {
    return new IscsiConfig(portals, allowed, sessions, logins, inFlightBytes, login, stall, drain);
  }

  /** Only for initiators from there; for all if it is empty. */
  public IscsiConfig withAllowed(List<AddressRange> ranges) {
    return new IscsiConfig(
        portals, ranges, sessions, logins, inFlightBytes, loginLimit, stallLimit, drainLimit);
  }
}
