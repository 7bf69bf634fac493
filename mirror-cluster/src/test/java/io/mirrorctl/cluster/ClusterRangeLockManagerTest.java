package io.mirrorctl.cluster;

import static io.mirrorctl.cluster.ClusterRig.AWAIT_TIMEOUT;
import static io.mirrorctl.cluster.ClusterRig.bytes;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;
import static org.awaitility.Awaitility.await;

import com.google.common.util.concurrent.Uninterruptibles;
import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.WriteOption;
import io.mirrorctl.dlm.store.StoreCounts;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.nio.file.Path;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.SplittableRandom;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicLong;
import java.util.concurrent.atomic.AtomicLongArray;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

/** Several nodes that read and write the same blocks, with range locks. */
class ClusterRangeLockManagerTest {
  private static final int BLOCK = 4096;
  private static final int RANGE = 1 << 20;

  @TempDir private Path directory;

  private ClusterRig rig(int slots) throws Exception {
    ClusterRig rig = ClusterRig.start(directory, slots);
    rig.coherence(WriteCoherenceMode.RANGE_LOCKS);
    return rig;
  }

  private interface Work {
    void run() throws Exception;
  }

  private static CompletableFuture<Void> runAsync(Work work) {
    return CompletableFuture.runAsync(
        () -> {
          try {
            work.run();
          } catch (Exception e) {
            throw new IllegalStateException(e);
          }
        },
        task -> Thread.ofVirtual().start(task));
  }

  @Test
  void theRangeSizeIsAPowerOfTwoAndTheRangeCountIsBounded() {
    assertThat(ClusterRangeLockManager.rangeBytes(1)).isEqualTo(1 << 20);
    assertThat(ClusterRangeLockManager.rangeBytes(1L << 30)).isEqualTo(1 << 20);
    assertThat(ClusterRangeLockManager.rangeBytes((1L << 30) + 512)).isEqualTo(2 << 20);
    assertThat(ClusterRangeLockManager.rangeBytes(15L << 40)).isEqualTo(16L << 30);
  }

  @Test
  void allNodesHaveToAgreeThatTheArrayIsCoherent() throws Exception {
    try (var rig = rig(4)) {
      rig.node(1);
      rig.coherence(WriteCoherenceMode.CLIENTS);
      ClusterRig.Node other = rig.member(2);
      assertThatThrownBy(other::assemble)
          .hasMessageContaining("coherent is \"no\" on this node and \"in ranges of 1 MiB\" on");
    }
  }

  @Test
  void aNodeThatJoinsAfterAllHaveDiedNeedNotAgreeWithThem() throws Exception {
    try (var rig = rig(4)) {
      ClusterRig.Node first = rig.node(1);
      first.write(0, 7, BLOCK);
      first.die();
      rig.coherence(WriteCoherenceMode.CLIENTS);
      ClusterRig.Node next = rig.node(2);
      assertThat(next.read(0, BLOCK)).isEqualTo(bytes(7, BLOCK));
      next.awaitRecovered();
    }
  }

  /**
   * R22: two nodes write the same block at the same time. Every block holds one number; each write
   * stores a higher number than all earlier writes.
   */
  @Tag("slow")
  @Test
  void readsAreMonotonicAcrossNodes() throws Exception {
    try (var rig = rig(4)) {
      List<ClusterRig.Node> nodes = List.of(rig.node(1), rig.node(2), rig.node(3));
      long[] offsets = {0, BLOCK, RANGE - BLOCK, RANGE};
      var next = new AtomicLong();
      var known = new AtomicLongArray(offsets.length);
      List<CompletableFuture<Void>> clients = new ArrayList<>();
      for (int client = 0; client < 6; client++) {
        ClusterRig.Node node = nodes.get(client % 3);
        var random = new SplittableRandom(client);
        clients.add(
            runAsync(() -> {
              for (int i = 0; i < 60; i++) {
                int block = random.nextInt(offsets.length);
                if (random.nextInt(2) == 0) {
                  // Any later write gets a higher number, and a lock of the test orders all writes
                  // to one block, so that the numbers also increase on the disks.
                  synchronized (offsets) {
                    long value = next.incrementAndGet();
                    node.write(offsets[block], value, BLOCK);
                    known.accumulateAndGet(block, value, Math::max);
                  }
                } else {
                  long least = known.get(block);
                  long value = uniformValue(node.read(offsets[block], BLOCK));
                  assertThat(value).isGreaterThanOrEqualTo(least);
                  known.accumulateAndGet(block, value, Math::max);
                }
              }
            }));
      }
      for (CompletableFuture<Void> client : clients) {
        client.get(TestTimeout.SECONDS, TimeUnit.SECONDS);
      }
    }
  }

  /** R22. */
  @Tag("slow")
  @Test
  void requestsOfSeveralNodesToTheSameBlocksNeverMix() throws Exception {
    try (var rig = rig(4)) {
      List<ClusterRig.Node> nodes = List.of(rig.node(1), rig.node(2), rig.node(3));
      List<CompletableFuture<Void>> clients = new ArrayList<>();
      for (int client = 0; client < nodes.size(); client++) {
        ClusterRig.Node node = nodes.get(client);
        int number = client;
        clients.add(
            runAsync(() -> {
              for (int i = 0; i < 60; i++) {
                // The write crosses the boundary between two ranges.
                node.write(RANGE - 4L * BLOCK, number * 1000L + i, 8 * BLOCK);
                uniformValue(node.read(RANGE - 4L * BLOCK, 8 * BLOCK));
              }
            }));
      }
      for (CompletableFuture<Void> client : clients) {
        client.get(TestTimeout.SECONDS, TimeUnit.SECONDS);
      }
      uniformValue(rig.onMembers(RANGE - 4L * BLOCK, 8 * BLOCK));
    }
  }

  /** One update crosses the boundary between two ranges, where another client also writes. */
  @Tag("slow")
  @Test
  void concurrentUpdatesOfTheSameBlocksAreNotLost() throws Exception {
    try (var rig = rig(4)) {
      List<ClusterRig.Node> nodes = List.of(rig.node(1), rig.node(2));
      List<CompletableFuture<Void>> clients = new ArrayList<>();
      for (int client = 0; client < 4; client++) {
        ClusterRig.Node node = nodes.get(client % 2);
        clients.add(
            runAsync(() -> {
              for (int i = 0; i < 50; i++) {
                increment(node, 0, BLOCK);
                increment(node, RANGE - BLOCK, 2 * BLOCK);
              }
            }));
      }
      clients.add(
          runAsync(() -> {
            for (int i = 0; i < 50; i++) {
              nodes.get(1).write(RANGE - BLOCK, 1000L * i, 2 * BLOCK);
            }
          }));
      for (CompletableFuture<Void> client : clients) {
        client.get(TestTimeout.SECONDS, TimeUnit.SECONDS);
      }
      assertThat(uniformValue(rig.onMembers(0, BLOCK))).isEqualTo(200);
      uniformValue(rig.onMembers(RANGE - BLOCK, 2 * BLOCK));
    }
  }

  private static void increment(ClusterRig.Node node, long offset, int length) throws IOException {
    boolean written =
        node.array()
            .device()
            .update(
                offset,
                length,
                held -> {
                  byte[] all = new byte[length];
                  held.get(0, all);
                  long next = uniformValue(all) + 1;
                  while (held.hasRemaining()) {
                    held.putLong(next);
                  }
                  return true;
                },
                WriteOption.NONE);
    assertThat(written).isTrue();
  }

  /** Returns the single number that fills the whole buffer. */
  private static long uniformValue(byte[] data) {
    ByteBuffer numbers = ByteBuffer.wrap(data);
    long first = numbers.getLong();
    while (numbers.hasRemaining()) {
      assertThat(numbers.getLong()).as("at %d", numbers.position()).isEqualTo(first);
    }
    return first;
  }

  @Tag("slow")
  @Test
  void ioWithinHeldRangesSendsNoZooKeeperRequests() throws Exception {
    try (var rig = rig(4)) {
      ClusterRig.Node first = rig.node(1);
      ClusterRig.Node second = rig.node(2);
      first.write(0, 1, BLOCK);
      second.write(RANGE, 1, BLOCK);
      await().atMost(AWAIT_TIMEOUT).until(() -> first.slots().equals(second.slots()));
      first.awaitRecovered();
      second.awaitRecovered();
      long before = System.nanoTime();
      long requestsBefore = storeRequests(first) + storeRequests(second);
      for (int i = 0; i < 500; i++) {
        first.write((i % 16) * (long) BLOCK, i, BLOCK);
        second.write(RANGE + (i % 16) * (long) BLOCK, i, BLOCK);
        byte[] _ = first.read(0, BLOCK);
      }
      long renewals = 2 * (2 + TimeUnit.NANOSECONDS.toMillis(System.nanoTime() - before) / 500);
      assertThat(storeRequests(first) + storeRequests(second) - requestsBefore)
          .isLessThanOrEqualTo(renewals);
    }
  }

  private static long storeRequests(ClusterRig.Node node) {
    StoreCounts counts = node.node().membership().store().counts();
    return counts.commits() + counts.reads();
  }

  @Tag("slow")
  @Test
  void aDeadNodesRangeIsAcquiredOnceItsDeathIsConfirmed() throws Exception {
    try (var rig = rig(4)) {
      ClusterRig.Node first = rig.node(1);
      ClusterRig.Node second = rig.node(2);
      first.write(0, 1, BLOCK);
      first.die();
      second.write(0, 2, BLOCK);
      assertThat(second.read(0, BLOCK)).isEqualTo(bytes(2, BLOCK));
      second.awaitRecovered();
      assertThat(rig.onMembers(0, BLOCK)).isEqualTo(bytes(2, BLOCK));
    }
  }

  @Tag("slow")
  @Test
  void aNodeStopsAlthoughARequestWaitsForARangeOfAnother() throws Exception {
    try (var rig = rig(4)) {
      ClusterRig.Node first = rig.node(1);
      ClusterRig.Node second = rig.node(2);
      var inside = new CountDownLatch(1);
      var go = new CountDownLatch(1);
      first.write(0, 1, BLOCK);
      first
          .member(0)
          .hook((offset, length) -> {
            if (length == BLOCK * 2) {
              inside.countDown();
              Uninterruptibles.awaitUninterruptibly(go);
            }
          });
      CompletableFuture<Void> holds = runAsync(() -> first.write(0, 3, BLOCK * 2));
      assertThat(inside.await(TestTimeout.SECONDS, TimeUnit.SECONDS)).isTrue();
      CompletableFuture<Throwable> waits =
          runAsync(() -> second.write(0, 2, BLOCK)).handle((_, failure) -> failure);
      await().during(Duration.ofMillis(300)).until(() -> !waits.isDone());
      second.array().stop();
      assertThat(waits.get(TestTimeout.SECONDS, TimeUnit.SECONDS))
          .rootCause()
          .isInstanceOf(DeviceException.class)
          .hasMessageContaining("stopped");
      go.countDown();
      holds.get(TestTimeout.SECONDS, TimeUnit.SECONDS);
      assertThat(first.read(0, BLOCK)).isEqualTo(bytes(3, BLOCK));
    }
  }
}
