package io.mirrorctl.core.copy;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatIOException;

import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.env.Await;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.pool.ImageChanges;
import io.mirrorctl.core.pool.PoolException;
import io.mirrorctl.core.pool.SnapshotId;
import java.io.IOException;
import java.util.List;
import java.util.Optional;
import java.util.UUID;
import java.util.concurrent.ScheduledFuture;
import java.util.concurrent.ScheduledThreadPoolExecutor;
import java.util.concurrent.TimeUnit;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.EnumSource;

class SnapshotCopyTest {
  private static final ImageChanges PAGE = new ImageChanges(List.of(), 4096);

  private int queries;

  /** Queries a pool that fails the given number of times, and skips the delays. */
  private ImageChanges query(PoolException.Reason reason, int failures) throws IOException {
    var origin =
        new SnapshotCopy.Origin() {
          @Override
          public UUID pool() {
            return new UUID(1, 1);
          }

          @Override
          public ImageChanges changesSince(SnapshotId base, long offset) throws IOException {
            if (queries++ < failures) {
              throw new PoolException(reason, "the query failed");
            }
            return PAGE;
          }

          @Override
          public void onDamage() {}
        };
    Await.Task<BlockDevice> unopened =
        () -> {
          throw new AssertionError();
        };
    Env system = Env.system();
    try (var timer =
        new ScheduledThreadPoolExecutor(1) {
          @Override
          public ScheduledFuture<?> schedule(Runnable task, long delay, TimeUnit unit) {
            return super.schedule(task, 0, unit);
          }
        }) {
      return new SnapshotCopy("p", unopened, unopened, Optional.of(origin))
          .changesSince(
              new SnapshotId("vol", "a", new UUID(2, 2)),
              0,
              new Env(system.ticker(), system.wallClock(), system.random(), system.io(), timer));
    }
  }

  @Test
  void aQueryThatTimesOutIsRetried() throws IOException {
    assertThat(query(PoolException.Reason.UNAVAILABLE, 3)).isEqualTo(PAGE);
  }

  @Test
  void theRetriesAreLimited() {
    assertThatIOException().isThrownBy(() -> query(PoolException.Reason.UNAVAILABLE, 100));
    assertThat(queries).isEqualTo(SnapshotCopy.QUERY_ATTEMPTS);
  }

  @ParameterizedTest
  @EnumSource(names = {"INVALID", "NO_SUCH_FILE", "NOT_SUPPORTED"})
  void aPermanentFailureIsNotRetried(PoolException.Reason reason) {
    assertThatIOException().isThrownBy(() -> query(reason, 1));
  }
}
