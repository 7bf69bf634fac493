package io.mirrorctl.cluster;

import static io.mirrorctl.cluster.ClusterRig.AWAIT_TIMEOUT;
import static io.mirrorctl.cluster.ClusterRig.CHUNK;
import static io.mirrorctl.cluster.ClusterRig.bytes;
import static org.assertj.core.api.Assertions.assertThat;
import static org.awaitility.Awaitility.await;

import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.core.array.ArrayStatus.MemberStatus;
import io.mirrorctl.core.array.LateWriteRange;
import io.mirrorctl.core.block.SectorRange;
import java.io.IOException;
import java.nio.file.Path;
import java.util.Arrays;
import java.util.UUID;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicInteger;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;

/**
 * Tests writes that reach a member after their node was declared dead, and the recovery from them.
 */
class LateWriteRegistryTest {
  private static final long DATA = 1 << 20;
  private static final long SUPERBLOCK = 4096;

  /** The offset of slot 1's bitmap on a member, after the superblock and slot 0. */
  private static final long SLOT_1 = 3 * 4096;

  @TempDir private Path directory;

  /** Delays a node's writes to one location on one member until they are late. */
  private static final class DelayedWrite {
    private final CountDownLatch begun = new CountDownLatch(1);
    private final CountDownLatch release = new CountDownLatch(1);

    DelayedWrite(MemberFile member, long from, long to) {
      member.hook((offset, _) -> {
        if (offset >= from && offset < to) {
          begun.countDown();
          try {
            release.await();
          } catch (InterruptedException e) {
            throw new IOException(e);
          }
        }
      });
    }

    void awaitBegun() throws InterruptedException {
      assertThat(begun.await(TestTimeout.SECONDS, TimeUnit.SECONDS)).isTrue();
    }
  }

  /** Expires the node's session while its requests are still in flight. */
  private static void kill(ClusterRig rig, ClusterRig.Node node) {
    rig.expire(node);
    await().atMost(AWAIT_TIMEOUT).until(() -> node.node().endReason().isPresent());
  }

  private static void completeLateWrite(DelayedWrite delayed, ClusterRig.Node dead, int before) {
    delayed.release.countDown();
    await().atMost(AWAIT_TIMEOUT).until(() -> dead.node().lateWrites().size() > before);
    dead.die();
  }

  /** R7. */
  @Tag("slow")
  @ParameterizedTest
  @ValueSource(booleans = {true, false})
  void theRangeOfALateWriteIsResyncedWhenTheNodeRejoins(boolean onReader) throws Exception {
    try (var rig = ClusterRig.start(directory, 4)) {
      ClusterRig.Node first = rig.node(1);
      ClusterRig.Node second = rig.node(2);
      long arrayOffset = 5L * CHUNK;
      int reader = readerOf(first, arrayOffset);
      int member = onReader ? reader : 1 - reader;
      var delayed =
          new DelayedWrite(second.member(member), DATA + arrayOffset, DATA + arrayOffset + 1);
      var write = second.tryWriting(arrayOffset, 5);
      delayed.awaitBegun();
      kill(rig, second);
      first.awaitFree(1);
      first.awaitRecovered();
      first.write(arrayOffset, 7, 4096);
      completeLateWrite(delayed, second, 0);
      write.get(TestTimeout.SECONDS, TimeUnit.SECONDS);
      assertThat(rig.onMember(member, arrayOffset, 4096)).isEqualTo(bytes(5, 4096));
      assertThat(rig.onMember(1 - member, arrayOffset, 4096)).isEqualTo(bytes(7, 4096));

      ClusterRig.Node again = rig.node(2);
      again.awaitRecovered();
      byte[] data = rig.onMembers(arrayOffset, 4096);
      assertThat(data).as("what was written last").isEqualTo(bytes(7, 4096));
      assertThat(first.read(arrayOffset, 4096)).isEqualTo(data);
      assertThat(again.read(arrayOffset, 4096)).isEqualTo(data);
    }
  }

  @Tag("slow")
  @Test
  void aLateWriteOnTheReadSourceIsKeptIfNoNodeHasTakenOver() throws Exception {
    try (var rig = ClusterRig.start(directory, 4)) {
      ClusterRig.Node only = rig.node(1);
      long arrayOffset = 5L * CHUNK;
      int reader = readerOf(only, arrayOffset);
      var delayed =
          new DelayedWrite(only.member(reader), DATA + arrayOffset, DATA + arrayOffset + 1);
      var write = only.tryWriting(arrayOffset, 5);
      delayed.awaitBegun();
      kill(rig, only);
      completeLateWrite(delayed, only, 0);
      write.get(TestTimeout.SECONDS, TimeUnit.SECONDS);
      // Act as if the write had not been sent to that member.
      rig.corrupt(1 - reader, arrayOffset, bytes(0, 4096));
      assertThat(rig.onMember(reader, arrayOffset, 4096)).isEqualTo(bytes(5, 4096));

      ClusterRig.Node again = rig.node(1);
      again.awaitRecovered();
      assertThat(rig.onMembers(arrayOffset, 4096)).isEqualTo(bytes(5, 4096));
    }
  }

  /** Returns the member that serves reads of this location. */
  private static int readerOf(ClusterRig.Node node, long arrayOffset) throws IOException {
    var servingMember = new AtomicInteger(-1);
    for (int i = 0; i < 2; i++) {
      int member = i;
      node.member(i)
          .readHook((offset, _) -> {
            if (offset == DATA + arrayOffset) {
              servingMember.set(member);
            }
          });
    }
    node.read(arrayOffset, 4096);
    return servingMember.get();
  }

  @Tag("slow")
  @Test
  void aReassignedSlotIsRewrittenByItsNewOwnerAfterALateWrite() throws Exception {
    try (var rig = ClusterRig.start(directory, 4)) {
      ClusterRig.Node first = rig.node(1);
      ClusterRig.Node second = rig.node(2);
      var delayed = new DelayedWrite(second.member(0), SLOT_1, SLOT_1 + 4096);
      var write = second.tryWriting(0, 5);
      delayed.awaitBegun();
      kill(rig, second);
      first.awaitFree(1);
      ClusterRig.Node third = rig.node(3);
      assertThat(third.array().slot()).isEqualTo(1);
      third.write(9L * CHUNK, 9, 4096);
      // Otherwise the sweep changes the page while it is being compared.
      third.array().array().clearIdleBits();
      assertThat(page(rig, 0)).isEqualTo(page(rig, 1));
      completeLateWrite(delayed, second, 0);
      write.get(TestTimeout.SECONDS, TimeUnit.SECONDS);
      assertThat(page(rig, 0)).isNotEqualTo(page(rig, 1));

      ClusterRig.Node again = rig.node(2);
      if (!Arrays.equals(page(rig, 0), page(rig, 1))) { // The slot's node checked the disk first.
        await().until(() -> third.states().contains("faulty"));
        MemberStatus failed = third.status().members().getFirst();
        assertThat(failed.state().toString()).contains("an older state of itself");
        third.array().array().members().reAdd(failed.disk());
        await().until(() -> Arrays.equals(page(rig, 0), page(rig, 1)));
      }
      again.awaitRecovered();
      assertThat(rig.onMembers(0, 4096)).isEqualTo(first.read(0, 4096));
      assertThat(third.halts()).isEmpty();
      assertThat(first.halts()).isEmpty();
    }
  }

  private static byte[] page(ClusterRig rig, int member) throws IOException {
    return rig.raw(member, SLOT_1, 4096);
  }

  /** R7. */
  @Tag("slow")
  @Test
  void anOlderSuperblockIsReplacedBeforeTheNodeReadsIt() throws Exception {
    try (var rig = ClusterRig.start(directory, 4, 3)) {
      ClusterRig.Node first = rig.node(1);
      ClusterRig.Node second = rig.node(2);
      var delayed = new DelayedWrite(second.member(0), SUPERBLOCK, SUPERBLOCK + 4096);
      String disk = first.status().members().get(2).disk();
      byte[] older = rig.raw(0, SUPERBLOCK, 4096);
      var change =
          CompletableFuture.runAsync(() -> {
            try {
              second.array().array().members().fail(disk);
            } catch (IOException e) {
              // Its node is dead.
            }
          });
      delayed.awaitBegun();
      kill(rig, second);
      first.awaitFree(1);
      await().atMost(AWAIT_TIMEOUT).until(() -> first.states().contains("faulty"));
      first.array().array().members().reAdd(disk); // The event count increases.
      first.awaitRecovered();
      await()
          .atMost(AWAIT_TIMEOUT)
          .untilAsserted(() -> assertThat(first.states()).containsOnly("in-sync"));
      completeLateWrite(delayed, second, 0);
      change.get(TestTimeout.SECONDS, TimeUnit.SECONDS);
      // The file was closed before the write was executed; a real disk would have executed it.
      rig.corrupt(0, SUPERBLOCK - DATA, older);
      long events = first.status().events();
      assertThat(rig.events(0)).as("what came late").isLessThan(events - 1);
      assertThat(rig.events(1)).isEqualTo(events);

      ClusterRig.Node again = rig.node(2);
      assertThat(again.states()).isEqualTo(first.states()).containsOnly("in-sync");
      assertThat(again.status().events()).isGreaterThanOrEqualTo(events);
    }
  }

  @Tag("slow")
  @Test
  void aNodeThatRejoinsAloneAfterALateBitmapWriteResyncsEverything() throws Exception {
    try (var rig = ClusterRig.start(directory, 4)) {
      ClusterRig.Node only = rig.node(1);
      var delayed = new DelayedWrite(only.member(0), 8192, 8192 + 4096);
      var write = only.tryWriting(0, 5);
      delayed.awaitBegun();
      kill(rig, only);
      completeLateWrite(delayed, only, 0);
      write.get(TestTimeout.SECONDS, TimeUnit.SECONDS);
      rig.corrupt(1, 100L * CHUNK, bytes(3, 4096)); // Act as if a lost bit had covered this chunk.

      ClusterRig.Node again = rig.node(1);
      again.awaitRecovered();
      byte[] data = rig.onMembers(100L * CHUNK, 4096);
      assertThat(again.read(100L * CHUNK, 4096)).isEqualTo(data);
    }
  }

  @Test
  void tooManyLateWritesAreMergedIntoTheWholeArray() {
    var late = new LateWriteRegistry();
    UUID array = new UUID(1, 2);
    for (int i = 0; i < 5000; i++) {
      late.add(array, "a", SectorRange.ofLength(8L * i, 8));
    }
    assertThat(late.rangesOf(array)).containsExactly(LateWriteRange.EVERYTHING);
    late.removeRepaired(array, late.rangesOf(array));
    assertThat(late.rangesOf(array)).isEmpty();
    assertThat(late.rangesOf(new UUID(3, 4))).isEmpty();
  }
}
