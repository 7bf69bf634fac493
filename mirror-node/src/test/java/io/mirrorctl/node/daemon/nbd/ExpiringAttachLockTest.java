package io.mirrorctl.node.daemon.nbd;

import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.nbd.ExclusiveClientAttachLock;
import java.time.Duration;
import java.util.Optional;
import java.util.UUID;
import java.util.concurrent.CompletableFuture;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;

@Timeout(TestTimeout.SECONDS)
class ExpiringAttachLockTest {
  private final CompletableFuture<Boolean> expired = new CompletableFuture<>();

  private ExpiringAttachLock lock(Duration gracePeriod) {
    return new ExpiringAttachLock(gracePeriod, () -> expired.complete(true), Env.system());
  }

  private static boolean admits(ExpiringAttachLock lock) throws InterruptedException {
    var client = new ExclusiveClientAttachLock.Client(new UUID(1, 1), "h1");
    return lock.acquire(client, true, Duration.ZERO, _ -> Optional.empty(), () -> {}).isEmpty();
  }

  @Test
  void aClientCanReconnectUntilItDetaches() throws Exception {
    ExpiringAttachLock lock = lock(Duration.ofDays(1));
    assertThat(admits(lock)).isTrue();
    lock.release(false);
    assertThat(admits(lock)).isTrue();
    lock.release(true);
    assertThat(admits(lock)).isFalse();
    assertThat(expired.get()).isTrue();
  }

  @Test
  void onlyAGracePeriodWithoutAClientEndsTheExport() throws Exception {
    ExpiringAttachLock lock = lock(Duration.ZERO);
    synchronized (lock) { // The timer has to wait for the client.
      lock.startGracePeriod();
      assertThat(admits(lock)).isTrue();
    }
    var _ = Env.system().after(Duration.ZERO, () -> {}).get();
    assertThat(admits(lock)).isTrue();
    lock.release(false);
    assertThat(expired.get()).isTrue();
    assertThat(admits(lock)).isFalse();
  }
}
