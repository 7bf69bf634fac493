package io.mirrorctl.core.block;

import static org.assertj.core.api.Assertions.assertThat;

import com.google.common.collect.Range;
import io.mirrorctl.core.TestTimeout;
import org.awaitility.Awaitility;
import org.junit.jupiter.api.Test;

class ChangeWatchTest {
  private static final long BLOCK = ChangeWatch.BLOCK_BYTES;
  private static final Range<Long> WATCHED = blocks(10, 20);

  private final ChangeWatch watch = new ChangeWatch();

  private static Range<Long> blocks(long first, long end) {
    return Range.closedOpen(first * BLOCK, end * BLOCK);
  }

  @Test
  void onlyChangesThatEndedBeforeTheWatchLeaveTheirBlocksUnchanged() {
    watch.begin(10 * BLOCK, BLOCK).close();
    ChangeWatch.Change earlier = watch.begin(12 * BLOCK, BLOCK);
    watch.watch(WATCHED);
    earlier.close();
    watch.begin(16 * BLOCK - 512, 1024).close();

    assertThat(watch.freeze().asRanges())
        .as("the unchanged blocks")
        .containsExactly(blocks(10, 12), blocks(13, 15), blocks(17, 20));
  }

  @Test
  void onlyChangesOfAFrozenRangeWait() throws InterruptedException {
    watch.watch(WATCHED);
    var _ = watch.freeze();

    assertThat(watch.tryBegin(9 * BLOCK, BLOCK)).isNotNull();
    assertThat(watch.tryBegin(20 * BLOCK, BLOCK)).isNotNull();
    assertThat(watch.tryBegin(20 * BLOCK - 512, 512)).isNull();
    Thread writer = Thread.ofPlatform().daemon().start(() -> watch.begin(0, 11 * BLOCK).close());
    Awaitility.await()
        .atMost(TestTimeout.AFTER)
        .until(() -> !writer.isAlive() || writer.getState() == Thread.State.WAITING);
    assertThat(watch.changes()).isEqualTo(2);

    watch.stop();
    writer.join();
    assertThat(watch.changes()).isEqualTo(3);
  }
}
