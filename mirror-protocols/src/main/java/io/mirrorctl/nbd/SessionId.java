package io.mirrorctl.nbd;

import io.mirrorctl.core.env.Env;
import java.nio.ByteBuffer;
import java.util.UUID;
import java.util.concurrent.atomic.AtomicLong;
import java.util.function.Supplier;

/**
 * The ID of a session. A session is a group of connections that a client opens for one device. A
 * disk server that supports sessions terminates a device's old sessions before it admits a new one.
 * The server cannot simply wait for the old connections to close, because it might never detect
 * that they have closed.
 *
 * @param device an ID that is unique among all devices of all clients
 * @param number the sequence number, which increases with each session
 */
public record SessionId(UUID device, long number) {
  /**
   * The size of an encoded session ID: 16 bytes for the device UUID and 8 for the session number.
   */
  public static final int BYTES = 24;

  /** Returns a supplier of consecutive session IDs for a new device. */
  public static Supplier<SessionId> ofNewDevice(Env env) {
    UUID device = env.randomUuid();
    var last = new AtomicLong();
    return () -> new SessionId(device, last.incrementAndGet());
  }

  public boolean isEarlierThan(SessionId other) {
    return device.equals(other.device) && number < other.number;
  }

  public byte[] toBytes() {
    return ByteBuffer.allocate(BYTES)
        .putLong(device.getMostSignificantBits())
        .putLong(device.getLeastSignificantBits())
        .putLong(number)
        .array();
  }
}
