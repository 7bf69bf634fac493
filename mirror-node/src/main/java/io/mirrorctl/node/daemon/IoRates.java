package io.mirrorctl.node.daemon;

import com.fasterxml.jackson.annotation.JsonFormat;
import java.util.OptionalDouble;

/**
 * The successful requests of a device per second. Unlike latencies, all components can be added up
 * over several nodes. The JSON is a list of the components in this order, because a history has
 * thousands of these records.
 *
 * @param writes the writes, including requests that discard or zero a range
 * @param readSeconds the total duration of the reads of one second, and likewise for writes and
 *     flushes
 * @param inFlight the number of requests that were unfinished at the end of the measurement
 */
@JsonFormat(shape = JsonFormat.Shape.ARRAY)
public record IoRates(
    float reads,
    float writes,
    float flushes,
    float readBytes,
    float writtenBytes,
    float readSeconds,
    float writeSeconds,
    float flushSeconds,
    float inFlight) {
  public static final IoRates IDLE = new IoRates(0, 0, 0, 0, 0, 0, 0, 0, 0);

  /** Returns the sum of both rates. */
  public IoRates plus(IoRates other) {
    return new IoRates(
        reads + other.reads,
        writes + other.writes,
        flushes + other.flushes,
        readBytes + other.readBytes,
        writtenBytes + other.writtenBytes,
        readSeconds + other.readSeconds,
        writeSeconds + other.writeSeconds,
        flushSeconds + other.flushSeconds,
        inFlight + other.inFlight);
  }

  /** Returns these rates with each component divided by a number. */
  public IoRates dividedBy(int divisor) {
    return new IoRates(
        reads / divisor,
        writes / divisor,
        flushes / divisor,
        readBytes / divisor,
        writtenBytes / divisor,
        readSeconds / divisor,
        writeSeconds / divisor,
        flushSeconds / divisor,
        inFlight / divisor);
  }

  /** Returns the requests of all kinds per second. */
  public float requests() {
    return reads + writes + flushes;
  }

  /** Returns whether any request has succeeded or is in flight. */
  public boolean hasRequests() {
    return requests() > 0 || inFlight > 0;
  }

  /** Returns the mean latency of the reads in seconds, or empty if there were none. */
  public OptionalDouble readLatency() {
    return mean(readSeconds, reads);
  }

  /** Returns the mean latency of the writes in seconds, or empty if there were none. */
  public OptionalDouble writeLatency() {
    return mean(writeSeconds, writes);
  }

  /** Returns the mean latency of the flushes in seconds, or empty if there were none. */
  public OptionalDouble flushLatency() {
    return mean(flushSeconds, flushes);
  }

  private static OptionalDouble mean(double seconds, double requests) {
    return requests > 0 ? OptionalDouble.of(seconds / requests) : OptionalDouble.empty();
  }
}
