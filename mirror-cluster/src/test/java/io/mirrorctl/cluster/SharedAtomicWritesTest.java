package io.mirrorctl.cluster;

import static io.mirrorctl.cluster.ClusterRig.bytes;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;
import static org.awaitility.Awaitility.await;

import com.google.common.primitives.Bytes;
import com.google.common.util.concurrent.Uninterruptibles;
import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.DeviceFeature;
import io.mirrorctl.core.block.IoFailure;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.nio.file.Path;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.concurrent.atomic.AtomicReference;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

/**
 * Tests atomic writes to a clustered array, and the recovery of those that a dead node leaves
 * unfinished.
 */
class SharedAtomicWritesTest {
  private static final int BYTES = 64 << 10;
  private static final int AT = 3 << 20;

  @TempDir private Path directory;

  private ClusterRig rig() throws Exception {
    ClusterRig rig = ClusterRig.start(directory, 4);
    rig.coherence(WriteCoherenceMode.RANGE_LOCKS);
    return rig;
  }

  private static void writeAtomically(ClusterRig.Node node, long offset, int fill)
      throws IOException {
    node.array().device().writeAtomically(offset, ByteBuffer.wrap(bytes(fill, BYTES)));
  }

  private static Set<Byte> values(byte[] data) {
    return Set.copyOf(Bytes.asList(data));
  }

  private interface Work {
    void run() throws IOException;
  }

  /** Starts the work. The future reports whether it succeeded. */
  private static CompletableFuture<Boolean> begin(Work work) {
    var done = new CompletableFuture<Boolean>();
    Thread.ofPlatform()
        .daemon()
        .start(() -> {
          try {
            work.run();
            done.complete(true);
          } catch (IOException e) {
            done.complete(false);
          }
        });
    return done;
  }

  private static void create(ClusterRig.Node node) throws IOException {
    node.array().array().redo().create(false);
  }

  @Test
  void allNodesSupportAtomicWritesAndSeeTheSameSize() throws Exception {
    try (var rig = rig()) {
      ClusterRig.Node first = rig.node(1);
      long before = first.array().device().sizeBytes();
      create(first);
      ClusterRig.Node second = rig.node(2);
      assertThat(second.array().device().sizeBytes())
          .isEqualTo(first.array().device().sizeBytes())
          .isLessThan(before - (4 << 20));
      assertThat(second.array().device().features()).contains(DeviceFeature.ATOMIC_WRITES);
      writeAtomically(first, AT, 1);
      writeAtomically(second, AT + BYTES / 2, 2);
      assertThat(values(first.read(AT, BYTES / 2))).containsExactly((byte) 1);
      assertThat(values(first.read(AT + BYTES / 2, BYTES))).containsExactly((byte) 2);
      second.leave();
      first.leave();
      ClusterRig.Node later = rig.node(3);
      assertThat(later.array().device().features()).contains(DeviceFeature.ATOMIC_WRITES);
      later.array().array().redo().erase();
      assertThat(later.array().device().sizeBytes()).isEqualTo(before);
      assertThat(rig.node(4).array().device().sizeBytes()).isEqualTo(before);
    }
  }

  @Test
  void creatingOrErasingTheRedoAreaRequiresExclusiveUseOfTheArray() throws Exception {
    try (var rig = rig()) {
      ClusterRig.Node first = rig.node(1);
      ClusterRig.Node second = rig.node(2);
      assertThatThrownBy(() -> create(first))
          .hasMessageContaining("other nodes are using the array");
      second.leave();
      create(first);
      long size = first.array().device().sizeBytes();
      ClusterRig.Node third = rig.node(3);
      assertThatThrownBy(() -> first.array().array().redo().erase())
          .hasMessageContaining("other nodes are using the array");
      assertThat(third.array().device().sizeBytes()).isEqualTo(size);
      writeAtomically(first, AT, 1);
      assertThat(values(third.read(AT, BYTES))).containsExactly((byte) 1);
    }
  }

  @Test
  void atomicWritesRequireACoherentArray() throws Exception {
    try (var rig = ClusterRig.start(directory, 4)) {
      ClusterRig.Node node = rig.node(1);
      assertThatThrownBy(() -> create(node)).hasMessageContaining("--coherent");
      assertThat(node.array().device().features()).doesNotContain(DeviceFeature.ATOMIC_WRITES);
    }
  }

  /**
   * When the node dies, the write has reached one member and its data is in that node's part of the
   * redo area.
   */
  @Tag("slow")
  @Test
  void aDeadNodesAtomicWriteIsCompletedBeforeAnyNodeReadsIt() throws Exception {
    try (var rig = rig()) {
      ClusterRig.Node dying = rig.node(1);
      create(dying);
      ClusterRig.Node second = rig.node(2);
      ClusterRig.Node third = rig.node(3);
      writeAtomically(dying, AT, 1);
      var half = new CountDownLatch(1);
      var never = new CountDownLatch(1);
      // Otherwise the resync could complete the write by chance.
      int reader = memberThatServesReads(rig, second);
      long target = rig.dataOffset(reader) + AT;
      dying
          .member(reader)
          .hook((offset, length) -> {
            if (offset == target) {
              half.countDown();
              Uninterruptibles.awaitUninterruptibly(never);
            }
          });
      CompletableFuture<Boolean> _ = begin(() -> writeAtomically(dying, AT, 2));
      assertThat(half.await(TestTimeout.SECONDS, TimeUnit.SECONDS)).isTrue();
      await().until(() -> rig.onMember(1 - reader, AT, 1)[0] == 2);
      assertThat(rig.onMember(reader, AT, 1)[0]).isEqualTo((byte) 1);
      var seen = new AtomicReference<byte[]>();
      CompletableFuture<Boolean> read = begin(() -> seen.set(second.read(AT, BYTES)));
      dying.die();
      assertThat(read.get(TestTimeout.SECONDS, TimeUnit.SECONDS)).isTrue();
      assertThat(values(seen.get())).containsExactly((byte) 2);
      third.write(AT, 3, BYTES);
      second.awaitFree(0);
      second.awaitRecovered();
      assertThat(values(second.read(AT, BYTES))).containsExactly((byte) 3);
      assertThat(values(rig.onMembers(AT, BYTES))).containsExactly((byte) 3);
    }
  }

  private static int memberThatServesReads(ClusterRig rig, ClusterRig.Node node) throws Exception {
    var reader = new AtomicInteger();
    long target = rig.dataOffset(1) + AT;
    node.member(1)
        .readHook((offset, _) -> {
          if (offset == target) {
            reader.set(1);
          }
        });
    byte[] _ = node.read(AT, BYTES);
    return reader.get();
  }

  /** The node can neither finish nor undo its write, and the other nodes are healthy. */
  @Tag("slow")
  @Test
  void anAtomicWriteInterruptedByAPathLossBlocksItsRangeUntilItIsCompleted() throws Exception {
    try (var rig = rig()) {
      rig.paths(PathPolicy.LEAVE);
      ClusterRig.Node losing = rig.node(1);
      create(losing);
      ClusterRig.Node second = rig.node(2);
      writeAtomically(losing, AT, 1);
      long target = rig.dataOffset(0) + AT;
      losing
          .member(1)
          .hook((offset, length) -> {
            if (offset == target) {
              await().until(() -> rig.onMember(0, AT + BYTES - 1, 1)[0] == 2);
              losing.member(0).fail();
              losing.member(1).fail();
              throw new DeviceException(IoFailure.MEDIUM, "the path is gone");
            }
          });
      CompletableFuture<Boolean> written = begin(() -> writeAtomically(losing, AT, 2));
      await().until(() -> rig.onMember(0, AT, 1)[0] == 2);
      assertThat(values(second.read(AT, BYTES))).containsExactly((byte) 2);
      second.write(AT, 3, BYTES);
      second.awaitFree(0);
      second.awaitRecovered();
      assertThat(values(second.read(AT, BYTES))).containsExactly((byte) 3);
      assertThat(values(rig.onMembers(AT, BYTES))).containsExactly((byte) 3);
      assertThat(written.get(TestTimeout.SECONDS, TimeUnit.SECONDS)).isFalse();
      assertThat(losing.halts()).isNotEmpty();
    }
  }
}
