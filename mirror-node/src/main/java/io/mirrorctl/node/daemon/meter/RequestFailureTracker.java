package io.mirrorctl.node.daemon.meter;

import com.google.common.base.Ticker;
import io.mirrorctl.core.array.IncompleteArrayException;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.DeviceFeature;
import io.mirrorctl.core.block.IoFailure;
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
 * often stops sending requests. The evidence is a later request that succeeded, or the caller's
 * knowledge that the cause has ended.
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

  private record LastFailure(
      String cause, boolean isDefect, boolean lacksSpace, long nanos, long successes) {}

  RequestFailureTracker(BlockDevice device, LatencyHistogram reads, Ticker ticker) {
    this.device = device;
    this.reads = reads;
    this.ticker = ticker;
  }

  void add(LatencyHistogram kind, IOException cause) {
    // An incomplete rollback is reported as a problem of its own.
    if (!isCausedByClient(cause) && !(cause instanceof IncompleteArrayException)) {
      latest.put(
          kind,
          new LastFailure(
              String.valueOf(cause.getMessage()),
              isDefect(cause),
              DeviceException.kindOf(cause) == IoFailure.NO_SPACE,
              ticker.read(),
              kind.counts().requests()));
    }
  }

  /** Returns whether a failure can persist although the device is connected and responds. */
  private static boolean isDefect(IOException cause) {
    return !(cause instanceof DeviceException e)
        || switch (e.failure()) {
          case MEDIUM, READ_ONLY, OTHER -> true;
          default -> false;
        };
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
   * Returns whether the latest request of some kind failed within the given period, for another
   * reason than a lost connection, a timeout or a lack of space.
   */
  public boolean showsDefect(Duration period) {
    return latest.entrySet().stream()
        .anyMatch(kind ->
            kind.getValue().isDefect()
                && isWithin(period, kind.getValue())
                && kind.getKey().counts().requests() == kind.getValue().successes());
  }

  /**
   * Returns the cause of the latest unresolved failure, and forgets the resolved ones. A failure is
   * unresolved if it is recent, or if its cause may persist and no request of the same kind has
   * succeeded after it.
   *
   * @param causeMayPersist whether anything suggests that another request would fail too
   */
  public Optional<String> unresolvedCause(boolean causeMayPersist) {
    latest.forEach((kind, failure) -> {
      if (!isWithin(QUIET_PERIOD, failure)
          && !(causeMayPersist && kind.counts().requests() == failure.successes())) {
        latest.remove(kind, failure);
      }
    });
    return latest.values().stream()
        .max(Comparator.comparingLong(LastFailure::nanos))
        .map(LastFailure::cause);
  }

  /** Returns whether a lack of space has caused all remembered failures. */
  public boolean showsOnlyLackOfSpace() {
    return latest.values().stream().allMatch(LastFailure::lacksSpace);
  }

  private boolean isWithin(Duration period, LastFailure failure) {
    return ticker.read() - failure.nanos() < period.toNanos();
  }
}
