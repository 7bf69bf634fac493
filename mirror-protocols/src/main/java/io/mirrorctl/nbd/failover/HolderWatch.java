package io.mirrorctl.nbd.failover;

import com.google.common.base.Ticker;
import io.mirrorctl.core.env.Timeouts;
import java.time.Duration;
import java.util.Optional;

/**
 * A standby's estimate of when it can replace a silent holder. It only saves time, because the
 * nodes decide by their own observations.
 *
 * <p>Threading: not thread-safe.
 */
final class HolderWatch {
  /** The silence after which a takeover is likely enough to prepare for it. */
  private static final Duration SUSPICION = Timeouts.FAILOVER_RENEWAL.multipliedBy(4);

  private final Ticker clock;
  private long renewals = -1;
  private long renewedNanos;
  private boolean suspected;

  /** The silence that allows a takeover; empty if none can follow. */
  private Optional<Duration> takeover = Optional.empty();

  HolderWatch(Ticker clock) {
    this.clock = clock;
  }

  /** Takes note of a record, and returns true once for each suspicious silence. */
  boolean observe(FailoverRecord record) {
    if (record.renewals() != renewals) {
      renewals = record.renewals();
      renewedNanos = clock.read();
      suspected = false;
    }
    takeover =
        record
            .holder()
            .filter(_ -> !record.paused())
            .map(holder -> Timeouts.failoverTakeover(Duration.ofMillis(holder.leaseMillis())));
    boolean isNew = !suspected && takeover.isPresent() && silence().compareTo(SUSPICION) >= 0;
    suspected |= isNew;
    return isNew;
  }

  /** A node has seen the last renewal up to one heartbeat earlier than this host. */
  boolean isTakeoverDue() {
    return takeover
        .map(time -> time.minus(silence()))
        .filter(left -> left.abs().compareTo(Timeouts.FAILOVER_HEARTBEAT.multipliedBy(2)) < 0)
        .isPresent();
  }

  private Duration silence() {
    return Duration.ofNanos(clock.read() - renewedNanos);
  }
}
