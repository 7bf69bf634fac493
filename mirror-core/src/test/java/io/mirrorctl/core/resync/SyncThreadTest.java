package io.mirrorctl.core.resync;

import static io.mirrorctl.core.array.ArrayRig.CHUNK;
import static io.mirrorctl.core.array.ArrayRig.assemble;
import static io.mirrorctl.core.array.ArrayRig.assertEqualData;
import static io.mirrorctl.core.array.ArrayRig.awaitInSync;
import static io.mirrorctl.core.array.ArrayRig.bytes;
import static io.mirrorctl.core.array.ArrayRig.createArray;
import static io.mirrorctl.core.array.ArrayRig.dataStart;
import static io.mirrorctl.core.array.ArrayRig.disks;
import static io.mirrorctl.core.array.ArrayRig.newDisks;
import static io.mirrorctl.core.array.ArrayRig.onDisk;
import static io.mirrorctl.core.array.ArrayRig.read;
import static io.mirrorctl.core.array.ArrayRig.record;
import static io.mirrorctl.core.array.ArrayRig.reopen;
import static io.mirrorctl.core.array.ArrayRig.state;
import static io.mirrorctl.core.array.ArrayRig.superblock;
import static io.mirrorctl.core.array.ArrayRig.write;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import com.google.common.util.concurrent.Uninterruptibles;
import io.mirrorctl.core.LocalMirror;
import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.core.array.ArrayEvent;
import io.mirrorctl.core.array.ArrayOptions;
import io.mirrorctl.core.array.ArrayRig;
import io.mirrorctl.core.array.ClusterPort;
import io.mirrorctl.core.array.MemberState;
import io.mirrorctl.core.array.MirrorArray;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.block.WriteOption;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.format.BitmapKind;
import io.mirrorctl.core.simulation.SimDisk;
import io.mirrorctl.core.simulation.SimFault;
import io.mirrorctl.core.simulation.SimOperation;
import java.io.IOException;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Collections;
import java.util.List;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.concurrent.atomic.AtomicInteger;
import org.awaitility.Awaitility;
import org.junit.jupiter.api.Test;

/** Tests resyncs and rebuilds. */
class SyncThreadTest extends SyncTestBase {
  /** An array whose events are recorded from before its first pass. */
  private record ObservedArray(MirrorArray array, SyncThread sync, List<ArrayEvent> events)
      implements AutoCloseable {

    static ObservedArray over(List<SimDisk> disks) throws IOException {
      ClusterPort port = ClusterPort.singleNode();
      MirrorArray array =
          MirrorArray.assemble("test", disks, ArrayOptions.DEFAULT, port, Env.system());
      List<ArrayEvent> events = Collections.synchronizedList(new ArrayList<>());
      array.listen(events::add);
      SyncThread sync = new SyncThread(array, port, Env.system());
      sync.start();
      return new ObservedArray(array, sync, events);
    }

    void awaitFailedPass() {
      Awaitility.await().until(() -> countFinishedPasses(events, "failed: 1 chunks") > 0);
    }

    void awaitInSync() {
      Awaitility.await().until(sync::isIdle);
    }

    @Override
    public void close() throws IOException {
      sync.close();
      array.close();
    }
  }

  @Test
  void aPassThatRanOutOfMemoryIsRetried() throws Exception {
    List<SimDisk> disks = crashWithDirtyChunks(newDisks(2), 0, 4096);
    ClusterPort standalone = ClusterPort.singleNode();
    var permitRequests = new AtomicInteger();
    ClusterPort port =
        portWithPermits(() -> {
          if (permitRequests.getAndIncrement() == 0) {
            throw new OutOfMemoryError("planted");
          }
          return standalone.beginResync();
        });
    try (MirrorArray array =
            MirrorArray.assemble("test", disks, ArrayOptions.DEFAULT, standalone, Env.system());
        SyncThread sync = new SyncThread(array, port, Env.system())) {
      sync.start();
      Awaitility.await().until(() -> permitRequests.get() > 0);
      array.members().growMembers(3); // A change of the members triggers an immediate retry.
      Awaitility.await().until(sync::isIdle);
      assertEqualData(disks.get(0), disks.get(1));
    }
  }

  /** Covers T7: a node's own writes overlap with its copying. */
  @Test
  void aWriteToARangeBeingCopiedWaitsUntilTheOldDataIsCopied() throws Exception {
    List<SimDisk> disks = crashWithDirtyChunks(newDisks(2), 0, 4096);
    var copying = new CountDownLatch(1);
    var go = new CountDownLatch(1);
    var first = new AtomicBoolean(true);
    for (SimDisk disk : disks) {
      SectorRange data = onDisk(disk, 0, 4096);
      disk.setHook(operation -> {
        if (operation.changes(data) && first.getAndSet(false)) {
          copying.countDown();
          Uninterruptibles.awaitUninterruptibly(go);
        }
      });
    }
    try (LocalMirror mirror = assemble(disks)) {
      assertThat(copying.await(TestTimeout.SECONDS, TimeUnit.SECONDS)).isTrue();
      Thread client =
          Thread.ofPlatform()
              .start(() -> {
                try {
                  write(mirror, 0, 8, 4096);
                } catch (IOException e) {
                  throw new AssertionError(e);
                }
              });
      Awaitility.await()
          .during(Duration.ofMillis(200))
          .until(() -> !client.isAlive() || client.getState() == Thread.State.WAITING);
      go.countDown();
      client.join();
      awaitInSync(mirror);
      assertThat(read(mirror, 0, 4096)).isEqualTo(bytes(8, 4096));
    }
    List<SimDisk> after = reopen(disks);
    assertEqualData(after.get(0), after.get(1));
  }

  // ---- Chunks that cannot be copied

  @Test
  void anUnreadableChunkDoesNotKeepTheOthersFromBeingCopied() throws Exception {
    List<SimDisk> disks = crashWithDirtyChunks(newDisks(2), 0, 20 * (int) CHUNK);
    disks.get(1).corrupt(dataStart(disks.get(1)) + 19 * CHUNK, bytes(5, 512));
    for (SimDisk disk : disks) {
      disk.inject(SimFault.reads(onDisk(disk, 4 * CHUNK, 512), IoFailure.MEDIUM).healedByRewrite());
    }
    try (ObservedArray mirror = ObservedArray.over(disks)) {
      mirror.awaitFailedPass();
      assertThat(mirror.array().status().neededChunks()).isEqualTo(1);
      Thread.sleep(100);
      assertThat(countFinishedPasses(mirror.events(), "failed"))
          .as("passes over a chunk that cannot be read")
          .isLessThan(4);
      mirror.array().device().write(4 * CHUNK, ArrayRig.filled(3, 512), WriteOption.NONE);
      // A change of the members triggers an immediate retry.
      mirror.array().members().growMembers(3);
      mirror.awaitInSync();
      assertEqualData(disks.get(0), disks.get(1));
    }
  }

  @Test
  void nothingIsCopiedOrConstantlyRetriedWhileALossCannotBeRecorded() throws Exception {
    List<SimDisk> disks = crashWithDirtyChunks(newDisks(3), 0, 4 * (int) CHUNK);
    LocalMirror mirror = assemble(disks);
    awaitInSync(mirror);
    mirror.sync().pause();
    for (SimDisk disk : disks.subList(1, 3)) {
      disk.inject(SimFault.writes(SectorRange.ofLength(8, 8), IoFailure.MEDIUM));
    }
    disks.get(0).inject(SimFault.writes(new SectorRange(0, 1 << 14), IoFailure.MEDIUM));
    assertThatThrownBy(() -> write(mirror, 0, 1, 4096)).isInstanceOf(IOException.class);
    AtomicInteger operations = new AtomicInteger();
    disks.forEach(disk -> disk.setHook(_ -> operations.incrementAndGet()));
    mirror.sync().resume();
    Thread.sleep(150);
    assertThat(operations.get()).isLessThan(200);
    disks.forEach(SimDisk::heal);
    mirror.close();
  }

  @Test
  void aFailedPassIsTriedAgainWhenTheMembersChangeAlsoAfterAPause() throws Exception {
    List<SimDisk> disks = crashWithDirtyChunks(newDisks(2), 0, (int) CHUNK);
    for (SimDisk disk : disks) {
      disk.inject(SimFault.reads(onDisk(disk, 4096, 512), IoFailure.MEDIUM));
    }
    try (ObservedArray mirror = ObservedArray.over(disks)) {
      mirror.awaitFailedPass();
      mirror.sync().pause();
      assertThat(mirror.sync().isPaused()).isTrue();
      assertThat(mirror.sync().isIdle()).isFalse();
      disks.forEach(SimDisk::heal);
      mirror.sync().resume();
      mirror.array().members().growMembers(3);
      mirror.awaitInSync();
    }
  }

  @Test
  void aSectorThatTheSourceCannotReadIsTakenFromAnotherMemberWithoutStartingAgain()
      throws Exception {
    List<SimDisk> disks = newDisks(3);
    SimDisk fresh = new SimDisk("fresh", ArrayRig.DISK_BYTES);
    try (LocalMirror mirror = assemble(disks)) {
      List<ArrayEvent> events = record(mirror);
      for (int at = 0; at < 7; at++) {
        write(mirror, (long) at * MIB, at + 1, MIB);
      }
      mirror.array().clearIdleBits();
      mirror.array().members().fail("disk2");
      mirror.array().members().remove("disk2");
      for (int i = 0; i < 2; i++) {
        for (long at = i * 4096L; at < 7 * MIB; at += MIB) {
          disks
              .get(i)
              .inject(
                  SimFault.reads(onDisk(disks.get(i), at, 512), IoFailure.MEDIUM)
                      .healedByRewrite());
        }
      }
      mirror.array().members().add(fresh, false);
      awaitInSync(mirror);
      assertThat(state(mirror, fresh)).isInstanceOf(MemberState.InSync.class);
      assertEqualData(disks.get(0), disks.get(1), fresh);
      assertThat(List.copyOf(events)).containsOnlyOnce(new ArrayEvent.SyncStarted("recovery"));
    }
  }

  // ---- Throttling

  @Test
  void aPassIsThrottledUntilTheSpeedIsRaised() throws Exception {
    List<SimDisk> disks = newDisks(2);
    SimDisk fresh = new SimDisk("fresh", ArrayRig.DISK_BYTES);
    try (LocalMirror mirror = assemble(disks)) {
      write(mirror, 0, 7, 6 * MIB);
      mirror.sync().speed(new SyncSpeed(1000, 1000)); // This copies one chunk per minute.
      mirror.array().members().replace("disk1", fresh, false);
      Awaitility.await()
          .until(() -> mirror.sync().progress().map(p -> p.doneSectors() > 0).orElse(false));
      SyncProgress slow = mirror.sync().progress().orElseThrow();
      assertThat(slow.action()).isEqualTo("recovery");
      assertThat(slow.percent()).isBetween(0.0, 50.0);
      mirror.sync().speed(SyncSpeed.DEFAULT);
      awaitInSync(mirror);
      assertEqualData(disks.get(0), fresh);
    }
  }

  @Test
  void aPausedPassCopiesNothingAndContinuesAfterResuming() throws Exception {
    List<SimDisk> disks = crashWithDirtyChunks(newDisks(2), 0, 4 * MIB);
    CountDownLatch copying = new CountDownLatch(1);
    disks.forEach(disk ->
        disk.setHook(operation -> {
          if (operation.kind() == SimOperation.Kind.WRITE && operation.length() == CHUNK) {
            copying.countDown();
          }
        }));
    try (LocalMirror mirror = assemble(disks)) {
      copying.await();
      mirror.sync().pause();
      Awaitility.await()
          .until(() -> mirror.sync().progress().isEmpty() || writesHaveStopped(disks));
      mirror.sync().resume();
      awaitInSync(mirror);
      assertEqualData(disks.get(0), disks.get(1));
    }
  }

  private static boolean writesHaveStopped(List<SimDisk> disks) throws InterruptedException {
    long before = disks.stream().mapToLong(disk -> disk.count(SimOperation.Kind.WRITE)).sum();
    Thread.sleep(20);
    return before == disks.stream().mapToLong(disk -> disk.count(SimOperation.Kind.WRITE)).sum();
  }

  @Test
  void anArrayWithoutBitmapIsStoppedWithACheckpointAndResumesFromThere() throws Exception {
    long secondChunk = 64L * MIB; // This is the second chunk of the in-memory bitmap.
    List<SimDisk> disks =
        List.of(new SimDisk("disk0", 200L * MIB), new SimDisk("disk1", 200L * MIB));
    createArray(BitmapKind.NONE, false, disks, List.of());
    long start = dataStart(disks.get(0));
    CountDownLatch reached = new CountDownLatch(1);
    CountDownLatch go = new CountDownLatch(1);
    disks.forEach(disk ->
        disk.setHook(operation -> {
          if (operation.kind() == SimOperation.Kind.ZERO
              && operation.offset() > start + secondChunk) {
            reached.countDown();
            awaitQuietly(go);
          }
        }));
    LocalMirror mirror = assemble(disks);
    reached.await();
    mirror.sync().pause();
    go.countDown();
    mirror.close();
    List<SimDisk> after = reopen(disks);
    assertThat(superblock(after.get(0)).resyncOffset()).isEqualTo(secondChunk / 512);
    after.forEach(SimDisk::clearLog);
    after.get(1).corrupt(start + 190L * MIB, bytes(3, 512));
    after.get(0).corrupt(start + 190L * MIB, bytes(4, 512));
    try (LocalMirror again = assemble(after)) {
      awaitInSync(again);
      assertThat(after.get(0).peek(start + 190L * MIB, 512))
          .isEqualTo(after.get(1).peek(start + 190L * MIB, 512));
    }
    assertThat(superblock(reopen(after).get(0)).isClean()).isTrue();
    assertThat(after)
        .allSatisfy(disk ->
            assertThat(disk.log())
                .extracting(SimOperation.Logged::operation)
                .filteredOn(o -> o.offset() >= start)
                .allMatch(o -> o.offset() >= start + secondChunk));
  }

  private static void awaitQuietly(CountDownLatch latch) {
    try {
      latch.await();
    } catch (InterruptedException e) {
      Thread.currentThread().interrupt();
    }
  }

  @Test
  void aCrashWithoutBitmapIsFollowedByAFullResync() throws Exception {
    List<SimDisk> disks = disks(2);
    createArray(BitmapKind.NONE, disks);
    List<SimDisk> after = crashWithDirtyChunks(disks, 0, 512);
    after.get(1).corrupt(dataStart(after.get(1)) + 5 * MIB, bytes(3, 512));
    try (LocalMirror mirror = assemble(after)) {
      awaitInSync(mirror);
      assertEqualData(after.get(0), after.get(1));
    }
  }
}
