package io.mirrorctl.net;

import static org.assertj.core.api.Assertions.assertThat;
import static org.awaitility.Awaitility.await;

import io.mirrorctl.core.TestTimeout;
import java.util.ArrayList;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.Future;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;

@Timeout(TestTimeout.SECONDS)
class PayloadMemoryLimiterTest {
  private static final int MEBIBYTE = 1 << 20;

  private final PayloadMemoryLimiter budget =
      new PayloadMemoryLimiter(16L * MEBIBYTE, 8L * MEBIBYTE);
  private final ExecutorService threads = Executors.newCachedThreadPool();

  @AfterEach
  void stop() {
    threads.shutdownNow();
  }

  private Future<?> take(PayloadMemoryLimiter.Share share, int bytes) {
    return threads.submit(() -> {
      share.acquire(bytes);
      return null;
    });
  }

  @Test
  void aShareLimitsOneConnection() {
    PayloadMemoryLimiter.Share share = budget.newShare();
    assertThat(share.tryAcquire(8 * MEBIBYTE)).isTrue();
    assertThat(share.tryAcquire(1)).isFalse();
    share.release(MEBIBYTE);
    assertThat(share.tryAcquire(MEBIBYTE)).isTrue();
    assertThat(budget.used()).isEqualTo(8L * MEBIBYTE);
  }

  @Test
  void oneRequestFitsHoweverLargeItIs() {
    PayloadMemoryLimiter.Share share = budget.newShare();
    assertThat(share.tryAcquire(20 * MEBIBYTE)).isTrue();
    share.release(20 * MEBIBYTE);
    assertThat(budget.used()).isZero();
  }

  @Test
  void anIdleConnectionGetsTheMinimumEvenIfTheBudgetIsExhausted() {
    PayloadMemoryLimiter.Share first = budget.newShare();
    PayloadMemoryLimiter.Share second = budget.newShare();
    PayloadMemoryLimiter.Share third = budget.newShare();
    assertThat(first.tryAcquire(8 * MEBIBYTE)).isTrue();
    assertThat(second.tryAcquire(8 * MEBIBYTE)).isTrue();
    assertThat(third.tryAcquire(2 * MEBIBYTE)).isFalse();
    assertThat(third.tryAcquire(PayloadMemoryLimiter.GUARANTEED_BYTES)).isTrue();
    assertThat(third.tryAcquire(1)).isFalse();
  }

  @Test
  void minimumGrantsDoNotBlockALargeRequest() {
    PayloadMemoryLimiter.Share first = budget.newShare();
    PayloadMemoryLimiter.Share second = budget.newShare();
    PayloadMemoryLimiter.Share large = budget.newShare();
    assertThat(first.tryAcquire(4096)).isTrue();
    var granted = new ArrayList<String>();
    large.acquireAsync(20 * MEBIBYTE, () -> granted.add("large"));
    assertThat(second.tryAcquire(4096))
        .isTrue(); // One of the small connections always has a request in flight.
    assertThat(granted).isEmpty();
    first.release(4096);
    assertThat(granted).containsExactly("large");
    assertThat(budget.used()).isEqualTo(20L * MEBIBYTE + 4096);
    second.release(4096);
    large.release(20 * MEBIBYTE);
    assertThat(budget.used()).isZero();
  }

  @Test
  void aWaiterIsServedWhenMemoryIsReleased() throws Exception {
    PayloadMemoryLimiter.Share first = budget.newShare();
    PayloadMemoryLimiter.Share second = budget.newShare();
    PayloadMemoryLimiter.Share third = budget.newShare();
    first.acquire(8 * MEBIBYTE);
    second.acquire(8 * MEBIBYTE);
    Future<?> large = take(third, 4 * MEBIBYTE);
    first.release(2 * MEBIBYTE);
    assertThat(large).isNotDone();
    first.release(2 * MEBIBYTE);
    large.get();
    assertThat(third.held()).isEqualTo(4L * MEBIBYTE);
    assertThat(budget.used()).isEqualTo(16L * MEBIBYTE);
  }

  @Test
  void smallRequestsDoNotStarveALargeRequest() throws Exception {
    PayloadMemoryLimiter.Share holder = budget.newShare();
    PayloadMemoryLimiter.Share large = budget.newShare();
    PayloadMemoryLimiter.Share small = budget.newShare();
    holder.acquire(8 * MEBIBYTE);
    small.acquire(4 * MEBIBYTE);
    Future<?> waiting = take(large, 8 * MEBIBYTE);
    await().until(() -> !small.tryAcquire(4096) || give(small, 4096));
    // While a request is waiting, a later request must queue behind it even if it would fit.
    Future<?> behind = take(small, 4096);
    holder.release(4 * MEBIBYTE);
    waiting.get();
    holder.release(4 * MEBIBYTE);
    behind.get();
  }

  private static boolean give(PayloadMemoryLimiter.Share share, int bytes) {
    share.release(bytes);
    return false;
  }

  @Test
  void aConnectionAtItsOwnLimitDoesNotBlockOthers() throws Exception {
    PayloadMemoryLimiter.Share first = budget.newShare();
    PayloadMemoryLimiter.Share second = budget.newShare();
    first.acquire(8 * MEBIBYTE);
    Future<?> greedy = take(first, 4096);
    Future<?> modest = take(second, 2 * MEBIBYTE);
    modest.get();
    assertThat(greedy).isNotDone();
    first.release(4096);
    greedy.get();
  }

  @Test
  void anInterruptEndsTheWaiting() throws Exception {
    PayloadMemoryLimiter.Share first = budget.newShare();
    PayloadMemoryLimiter.Share second = budget.newShare();
    first.acquire(8 * MEBIBYTE);
    Future<?> waiting = take(first, 4096);
    waiting.cancel(true);
    await().untilAsserted(() -> assertThat(second.tryAcquire(2 * MEBIBYTE)).isTrue());
    first.release(8 * MEBIBYTE);
    second.release(2 * MEBIBYTE);
    assertThat(budget.used()).isZero();
  }

  @Test
  void aNonBlockingCallerIsNotifiedOfItsGrant() {
    PayloadMemoryLimiter.Share first = budget.newShare();
    PayloadMemoryLimiter.Share second = budget.newShare();
    PayloadMemoryLimiter.Share third = budget.newShare();
    assertThat(first.tryAcquire(8 * MEBIBYTE) && second.tryAcquire(8 * MEBIBYTE)).isTrue();
    var granted = new ArrayList<String>();
    third.acquireAsync(4 * MEBIBYTE, () -> granted.add("third"));
    first.acquireAsync(2 * MEBIBYTE, () -> granted.add("first"));
    assertThat(granted).isEmpty();
    first.release(4 * MEBIBYTE);
    assertThat(granted).containsExactly("third");
    second.release(2 * MEBIBYTE);
    assertThat(granted).containsExactly("third", "first");
    assertThat(budget.used()).isEqualTo(16L * MEBIBYTE);
  }

  @Test
  void anAbandonedRequestDoesNotBlockOthers() {
    PayloadMemoryLimiter.Share first = budget.newShare();
    PayloadMemoryLimiter.Share second = budget.newShare();
    PayloadMemoryLimiter.Share third = budget.newShare();
    assertThat(first.tryAcquire(8 * MEBIBYTE) && second.tryAcquire(7 * MEBIBYTE)).isTrue();
    var granted = new ArrayList<String>();
    third.acquireAsync(4 * MEBIBYTE, () -> granted.add("third"));
    second.acquireAsync(MEBIBYTE, () -> granted.add("second"));
    assertThat(granted).isEmpty();
    assertThat(third.cancelWait()).isTrue();
    assertThat(granted).containsExactly("second");
    assertThat(second.cancelWait()).describedAs("it has what it wanted").isFalse();
  }
}
