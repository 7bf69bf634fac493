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
      share.take(bytes);
      return null;
    });
  }

  @Test
  void aShareLimitsOneConnection() {
    PayloadMemoryLimiter.Share share = budget.share();
    assertThat(share.tryTake(8 * MEBIBYTE)).isTrue();
    assertThat(share.tryTake(1)).isFalse();
    share.give(MEBIBYTE);
    assertThat(share.tryTake(MEBIBYTE)).isTrue();
    assertThat(budget.used()).isEqualTo(8L * MEBIBYTE);
  }

  @Test
  void oneRequestFitsHoweverLargeItIs() {
    PayloadMemoryLimiter.Share share = budget.share();
    assertThat(share.tryTake(20 * MEBIBYTE)).isTrue();
    share.give(20 * MEBIBYTE);
    assertThat(budget.used()).isZero();
  }

  @Test
  void anIdleConnectionGetsTheMinimumEvenIfTheBudgetIsExhausted() {
    PayloadMemoryLimiter.Share first = budget.share();
    PayloadMemoryLimiter.Share second = budget.share();
    PayloadMemoryLimiter.Share third = budget.share();
    assertThat(first.tryTake(8 * MEBIBYTE)).isTrue();
    assertThat(second.tryTake(8 * MEBIBYTE)).isTrue();
    assertThat(third.tryTake(2 * MEBIBYTE)).isFalse();
    assertThat(third.tryTake(PayloadMemoryLimiter.FLOOR)).isTrue();
    assertThat(third.tryTake(1)).isFalse();
  }

  @Test
  void minimumGrantsDoNotBlockALargeRequest() {
    PayloadMemoryLimiter.Share first = budget.share();
    PayloadMemoryLimiter.Share second = budget.share();
    PayloadMemoryLimiter.Share large = budget.share();
    assertThat(first.tryTake(4096)).isTrue();
    var told = new ArrayList<String>();
    large.takeLater(20 * MEBIBYTE, () -> told.add("large"));
    assertThat(second.tryTake(4096))
        .isTrue(); // One of the small connections always has a request in flight.
    assertThat(told).isEmpty();
    first.give(4096);
    assertThat(told).containsExactly("large");
    assertThat(budget.used()).isEqualTo(20L * MEBIBYTE + 4096);
    second.give(4096);
    large.give(20 * MEBIBYTE);
    assertThat(budget.used()).isZero();
  }

  @Test
  void aWaiterIsServedWhenMemoryIsReleased() throws Exception {
    PayloadMemoryLimiter.Share first = budget.share();
    PayloadMemoryLimiter.Share second = budget.share();
    PayloadMemoryLimiter.Share third = budget.share();
    first.take(8 * MEBIBYTE);
    second.take(8 * MEBIBYTE);
    Future<?> large = take(third, 4 * MEBIBYTE);
    first.give(2 * MEBIBYTE);
    assertThat(large).isNotDone();
    first.give(2 * MEBIBYTE);
    large.get();
    assertThat(third.held()).isEqualTo(4L * MEBIBYTE);
    assertThat(budget.used()).isEqualTo(16L * MEBIBYTE);
  }

  @Test
  void smallRequestsDoNotStarveALargeRequest() throws Exception {
    PayloadMemoryLimiter.Share holder = budget.share();
    PayloadMemoryLimiter.Share large = budget.share();
    PayloadMemoryLimiter.Share small = budget.share();
    holder.take(8 * MEBIBYTE);
    small.take(4 * MEBIBYTE);
    Future<?> waiting = take(large, 8 * MEBIBYTE);
    await().until(() -> !small.tryTake(4096) || give(small, 4096));
    // While a request is waiting, a later request must queue behind it even if it would fit.
    Future<?> behind = take(small, 4096);
    holder.give(4 * MEBIBYTE);
    waiting.get();
    holder.give(4 * MEBIBYTE);
    behind.get();
  }

  private static boolean give(PayloadMemoryLimiter.Share share, int bytes) {
    share.give(bytes);
    return false;
  }

  @Test
  void aConnectionAtItsOwnLimitDoesNotBlockOthers() throws Exception {
    PayloadMemoryLimiter.Share first = budget.share();
    PayloadMemoryLimiter.Share second = budget.share();
    first.take(8 * MEBIBYTE);
    Future<?> greedy = take(first, 4096);
    Future<?> modest = take(second, 2 * MEBIBYTE);
    modest.get();
    assertThat(greedy).isNotDone();
    first.give(4096);
    greedy.get();
  }

  @Test
  void anInterruptEndsTheWaiting() throws Exception {
    PayloadMemoryLimiter.Share first = budget.share();
    PayloadMemoryLimiter.Share second = budget.share();
    first.take(8 * MEBIBYTE);
    Future<?> waiting = take(first, 4096);
    waiting.cancel(true);
    await().untilAsserted(() -> assertThat(second.tryTake(2 * MEBIBYTE)).isTrue());
    first.give(8 * MEBIBYTE);
    second.give(2 * MEBIBYTE);
    assertThat(budget.used()).isZero();
  }

  @Test
  void aNonBlockingCallerIsNotifiedOfItsGrant() {
    PayloadMemoryLimiter.Share first = budget.share();
    PayloadMemoryLimiter.Share second = budget.share();
    PayloadMemoryLimiter.Share third = budget.share();
    assertThat(first.tryTake(8 * MEBIBYTE) && second.tryTake(8 * MEBIBYTE)).isTrue();
    var told = new ArrayList<String>();
    third.takeLater(4 * MEBIBYTE, () -> told.add("third"));
    first.takeLater(2 * MEBIBYTE, () -> told.add("first"));
    assertThat(told).isEmpty();
    first.give(4 * MEBIBYTE);
    assertThat(told).containsExactly("third");
    second.give(2 * MEBIBYTE);
    assertThat(told).containsExactly("third", "first");
    assertThat(budget.used()).isEqualTo(16L * MEBIBYTE);
  }

  @Test
  void anAbandonedRequestDoesNotBlockOthers() {
    PayloadMemoryLimiter.Share first = budget.share();
    PayloadMemoryLimiter.Share second = budget.share();
    PayloadMemoryLimiter.Share third = budget.share();
    assertThat(first.tryTake(8 * MEBIBYTE) && second.tryTake(7 * MEBIBYTE)).isTrue();
    var told = new ArrayList<String>();
    third.takeLater(4 * MEBIBYTE, () -> told.add("third"));
    second.takeLater(MEBIBYTE, () -> told.add("second"));
    assertThat(told).isEmpty();
    assertThat(third.cancelWait()).isTrue();
    assertThat(told).containsExactly("second");
    assertThat(second.cancelWait()).describedAs("it has what it wanted").isFalse();
  }
}
