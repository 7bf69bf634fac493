package io.mirrorctl.nbd;

import io.mirrorctl.core.env.Env;
import java.nio.ByteBuffer;
import java.util.UUID;
import java.util.concurrent.atomic.AtomicLong;
import java.util.function.Supplier;

/**
 * Which session of a client's device a connection belongs to. A disk server that knows it ends the
 * earlier ones, whose end may never reach it, before it lets a later one in.
 *
 * @param device no other device of any client has it
 * @param number higher with each session
 */
public record SessionId(UUID device, long number) {
  /** device 16, number 8. */
  public static final int BYTES = 24;

  /** Those of a new device, one after the other. */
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
