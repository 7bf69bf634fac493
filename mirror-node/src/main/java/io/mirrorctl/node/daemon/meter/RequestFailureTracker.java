package io.mirrorctl.node.daemon.meter;

import com.google.common.base.Ticker;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.DeviceFeature;
import java.io.IOException;
import java.io.InterruptedIOException;
import java.time.Duration;
import java.util.Comparator;
import java.util.Map;
import java.util.Optional;
import java.util.concurrent.ConcurrentHashMap;

/**
 * Remembers why a device's requests failed, until there is evidence that the device works again. A
 * period without errors is not sufficient evidence, because a client that has received an error
 * often stops sending requests.
 *
 * <p>Threading: any thread. Successful requests never call this class.
 */
public final class RequestFailureTracker {
  private static final Duration QUIET_PERIOD = Duration.ofSeconds(10);

  /**
   * The latest failure of each kind of request (read, write or flush). The map key is the latency
   * histogram for that kind of request. The histogram's count shows whether any request has
   * succeeded since the failure.
   */
  private final Map<LatencyHistogram, LastFailure> latest = new ConcurrentHashMap<>();

  private final BlockDevice device;
  private final LatencyHistogram reads;
  private final Ticker ticker;

  private record LastFailure(String cause, long nanos, long successes) {}

  RequestFailureTracker(BlockDevice device, LatencyHistogram reads, Ticker ticker) {
    this.device = device;
    this.reads = reads;
    this.ticker = ticker;
  }

  void add(LatencyHistogram kind, IOException cause) {
    if (!isCausedByClient(cause)) {
      latest.put(
          kind,
          new LastFailure(
              String.valueOf(cause.getMessage()), ticker.read(), kind.counts().requests()));
    }
  }

  private boolean isCausedByClient(IOException cause) {
    if (cause instanceof DeviceException e) {
      return switch (e.failure()) {
        case INVALID, NOT_SUPPORTED -> true;
        case READ_ONLY -> device.features().contains(DeviceFeature.READ_ONLY);
        default -> false;
      };
    }
    return cause instanceof InterruptedIOException;
  }

  /** Clears the record of failed reads. Call this method after the data has been repaired. */
  public void clearReadFailures() {
    latest.remove(reads);
  }

  /**
   * Returns the cause of the latest unresolved failure. A failure is unresolved if it is recent, or
   * if no request of the same kind has succeeded after it.
   */
  public Optional<String> unresolvedCause() {
    return latest.entrySet().stream()
        .filter(kind ->
            ticker.read() - kind.getValue().nanos() < QUIET_PERIOD.toNanos()
                || kind.getKey().counts().requests() == kind.getValue().successes())
        .map(Map.Entry::getValue)
        .max(Comparator.comparingLong(LastFailure::nanos))
        .map(LastFailure::cause);
  }
}
