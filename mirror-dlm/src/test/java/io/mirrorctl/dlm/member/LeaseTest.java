package io.mirrorctl.dlm.member;

import static org.assertj.core.api.Assertions.assertThat;

import com.google.common.base.Ticker;
import io.mirrorctl.core.env.DualClockTimestamp;
import io.mirrorctl.core.env.Env;
import java.time.Duration;
import java.time.Instant;
import java.util.concurrent.ScheduledThreadPoolExecutor;
import java.util.concurrent.atomic.AtomicLong;
import java.util.random.RandomGenerator;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;

class LeaseTest {
  private static final Duration LENGTH = Duration.ofSeconds(6);

  private final AtomicLong nanos = new AtomicLong(Long.MAX_VALUE - 1_000);
  private final AtomicLong wallMillis = new AtomicLong(1_000_000);
  private final Lease lease =
      new Lease(
          new Env(
              new Ticker() {
                @Override
                public long read() {
                  return nanos.get();
                }
              },
              () -> Instant.ofEpochMilli(wallMillis.get()),
              RandomGenerator.getDefault(),
              Runnable::run,
              new ScheduledThreadPoolExecutor(0)));

  @BeforeEach
  void setLeaseLength() {
    lease.setLength(LENGTH);
  }

  private void advance(Duration time) {
    nanos.addAndGet(time.toNanos());
    wallMillis.addAndGet(time.toMillis());
  }

  @Test
  void theLeaseIsInvalidUntilTheFirstRenewalSucceeds() {
    assertThat(lease.isValid()).isFalse();
    assertThat(lease.remaining()).isZero();
  }

  @Test
  void theLeaseStartsWhenTheRenewalIsSent() {
    DualClockTimestamp sent = lease.now();
    advance(Duration.ofSeconds(4));
    lease.recordRenewal(sent);
    assertThat(lease.remaining()).isEqualTo(Duration.ofSeconds(2));
    advance(Duration.ofMillis(1_999));
    assertThat(lease.isValid()).isTrue();
    advance(Duration.ofMillis(1));
    assertThat(lease.isValid()).isFalse();
  }

  /** R18. */
  @Test
  void theMonotonicClockAloneExpiresTheLease() {
    lease.recordRenewal(lease.now());
    nanos.addAndGet(LENGTH.toNanos());
    assertThat(lease.isValid()).isFalse();
  }

  /** R18: the lease's clock stops with the machine. */
  @Test
  void aForwardWallClockJumpInvalidatesTheLeaseUntilTheNextRenewal() {
    lease.recordRenewal(lease.now());
    wallMillis.addAndGet(LENGTH.toMillis());
    assertThat(lease.isValid()).isFalse();
    lease.recordRenewal(lease.now());
    assertThat(lease.isValid()).isTrue();
  }

  @Test
  void aBackwardWallClockJumpInvalidatesTheLeaseUntilTheNextRenewal() {
    lease.recordRenewal(lease.now());
    wallMillis.addAndGet(-1);
    assertThat(lease.isValid()).isFalse();
    lease.recordRenewal(lease.now());
    assertThat(lease.isValid()).isTrue();
  }

  @Test
  void aBackwardWallClockJumpDoesNotExtendTheLease() {
    lease.recordRenewal(lease.now());
    nanos.addAndGet(LENGTH.toNanos());
    wallMillis.addAndGet(10);
    assertThat(lease.isValid()).isFalse();
  }

  @Test
  void aRenewalHasNoEffectAfterTheLeaseHasEndedPermanently() {
    lease.recordRenewal(lease.now());
    lease.end();
    lease.recordRenewal(lease.now());
    assertThat(lease.isValid()).isFalse();
  }
}
