package io.mirrorctl.core.array.internal.management;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.core.array.ArrayOptions;
import io.mirrorctl.core.array.ArrayRig;
import io.mirrorctl.core.array.ClusterPort;
import io.mirrorctl.core.array.ClusteredArrayRig;
import io.mirrorctl.core.array.InProcessTestCluster;
import io.mirrorctl.core.array.MirrorArray;
import io.mirrorctl.core.array.ReAddRig;
import io.mirrorctl.core.array.TestNode;
import io.mirrorctl.core.array.internal.member.CandidateDisk;
import io.mirrorctl.core.array.internal.sync.SyncCopyPass;
import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.ForwardingDevice;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.block.WriteOption;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.format.BitmapKind;
import io.mirrorctl.core.simulation.SimDisk;
import io.mirrorctl.core.simulation.SimFault;
import io.mirrorctl.core.simulation.SimOperation;
import java.io.IOException;
import java.util.List;
import java.util.Optional;
import java.util.Set;
import java.util.TreeSet;
import java.util.concurrent.atomic.AtomicBoolean;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;

/**
 * Tests which data is copied to a returning disk, and when the disk's contents are protected
 * instead.
 */
@Timeout(value = TestTimeout.SECONDS, threadMode = Timeout.ThreadMode.SEPARATE_THREAD)
class ReAddContentsTest {
  private static final int CHUNK = ClusteredArrayRig.CHUNK;
  private static final long CHECKPOINT = 8L * CHUNK / 512;

  /** Returns the chunks below the checkpoint that were copied. */
  private static Set<Long> rebuild(MirrorArray array, long end) throws IOException {
    Set<Long> chunks = new TreeSet<>();
    SyncCopyPass pass = array.sync().begin().orElseThrow();
    for (var next = pass.next(0); next.isPresent(); next = pass.next(next.get().end())) {
      if (next.get().start() >= end) {
        pass.checkpoint(end);
        pass.abort();
        return chunks;
      }
      assertThat(pass.copy(next.get())).isTrue();
      for (long at = next.get().start();
          at < Math.min(next.get().end(), CHECKPOINT);
          at += CHUNK / 512) {
        chunks.add(at * 512 / CHUNK);
      }
    }
    assertThat(pass.finish()).isTrue();
    return chunks;
  }

  private static void write(MirrorArray array, long chunk, int value) throws IOException {
    array.device().write(chunk * CHUNK, ArrayRig.filled(value, CHUNK), WriteOption.ONLY_DURABLE);
  }

  /** Leaves the disk failed in the middle of a full rebuild, with a missed write to chunk 3. */
  private static void interruptFullRebuild(MirrorArray array, SimDisk disk) throws IOException {
    write(array, 1, 1);
    write(array, 12, 2);
    array.clearIdleBits();
    array.members().fail(disk.name());
    disk.corrupt(ArrayRig.dataStart(disk), new byte[16 * CHUNK]);
    NewMemberDiskInitializer.markForFullRebuild(CandidateDisk.read(disk));
    array.members().reAdd(disk.name());
    assertThat(rebuild(array, CHECKPOINT)).hasSize(8);
    array.members().fail(disk.name());
    write(array, 3, 3);
  }

  private static MirrorArray assemble(List<SimDisk> disks) throws IOException {
    return MirrorArray.assemble(
        "m", disks, ArrayOptions.DEFAULT, ClusterPort.singleNode(), Env.system());
  }

  @ParameterizedTest
  @CsvSource({"INTERNAL, 1", "NONE, 8"})
  void anInterruptedRebuildResumesIfThereIsABitmap(BitmapKind kind, int copied) throws IOException {
    List<SimDisk> disks = ArrayRig.newDisks(kind, 2);
    try (MirrorArray array = assemble(disks)) {
      interruptFullRebuild(array, disks.get(1));
      array.members().reAdd(disks.get(1).name());

      assertThat(ArrayRig.superblock(disks.get(1)).recoveryOffset()).as("for Linux md").isZero();
      assertThat(rebuild(array, Long.MAX_VALUE)).contains(3L).hasSize(copied);
      ClusteredArrayRig.assertEqual(disks);
    }
  }

  @Test
  void anotherNodeResumesTheRebuild() throws Exception {
    List<SimDisk> disks = ClusteredArrayRig.clustered(2);
    try (var cluster = new InProcessTestCluster(disks)) {
      TestNode one = cluster.join();
      TestNode two = cluster.join();
      cluster.nodes().forEach(node -> node.sync().pause());
      interruptFullRebuild(one.array(), disks.get(1));
      one.array().members().reAdd(disks.get(1).name());

      assertThat(rebuild(two.array(), Long.MAX_VALUE)).containsExactly(3L);
      ClusteredArrayRig.assertEqual(disks);
    }
  }

  @Test
  void aVacantSlotDoesNotMakeADiskLookLikeASnapshot() throws Exception {
    List<SimDisk> disks = ClusteredArrayRig.clustered(2);
    String disk = disks.get(1).name();
    try (var cluster = new InProcessTestCluster(disks)) {
      MirrorArray array = cluster.joinIdle().array();
      TestNode leaving = cluster.joinIdle();
      write(leaving.array(), 1, 1);
      leaving.array().clearIdleBits();
      cluster.leave(leaving);

      for (int failure = 1; failure <= 2; failure++) {
        array.members().fail(disk);
        write(array, 3, failure);
        array.members().reAdd(disk);
        assertThat(rebuild(array, Long.MAX_VALUE)).as("copied chunks").containsExactly(3L);
      }
      ClusteredArrayRig.assertEqual(disks);
    }
  }

  @Test
  void aFailureDuringASweepDoesNotMakeADiskLookLikeASnapshot() throws IOException {
    List<SimDisk> disks = ArrayRig.newDisks(2);
    SimDisk disk = disks.get(1);
    try (MirrorArray array = assemble(disks)) {
      write(array, 1, 1);
      array.device().flush();
      disk.inject(SimFault.writes(new SectorRange(0, disk.sizeBytes() / 512), IoFailure.GONE));
      array.clearIdleBits();
      write(array, 3, 3);
      disk.heal();

      array.members().reAdd(disk.name());

      assertThat(rebuild(array, Long.MAX_VALUE)).as("copied chunks").containsExactly(1L, 3L);
      ClusteredArrayRig.assertEqual(disks);
    }
  }

  @Tag("slow")
  @Test
  void aSnapshotInPlaceOfTheDiskIsNotOverwritten() throws IOException {
    List<SimDisk> disks = ArrayRig.newDisks(2);
    SimDisk disk = disks.get(1);
    try (MirrorArray array = assemble(disks)) {
      write(array, 1, 1);
      byte[] backup = disk.peek(0, (int) disk.sizeBytes());
      write(array, 2, 2);
      array.clearIdleBits();
      disk.inject(SimFault.everything(IoFailure.GONE));
      write(array, 3, 3);
      disk.heal();
      disk.corrupt(0, backup);
      long writes = disk.count(SimOperation.Kind.WRITE);

      new ReAddRig().start(array);

      ClusteredArrayRig.awaitThat(
          "a decision",
          () ->
              disk.count(SimOperation.Kind.WRITE) > writes
                  || array.reAdd().status().stream()
                      .anyMatch(status -> status.reason().contains("snapshot")));
      assertThat(disk.count(SimOperation.Kind.WRITE)).as("the disk stays out").isEqualTo(writes);
    }
  }

  @Test
  void anUnpluggedMemberOfASharedArrayNamesTheCommandsThatItNeeds() throws Exception {
    List<SimDisk> disks = ClusteredArrayRig.clustered(2);
    var unplugged = new AtomicBoolean();
    InProcessTestCluster.Wire wire =
        (disk, _) ->
            new ForwardingDevice(disk) {
              @Override
              public Optional<String> trouble() {
                return Optional.of(disk.name() + DeviceException.UNPLUGGED)
                    .filter(_ -> unplugged.get() && disk.equals(disks.get(1)));
              }
            };
    try (var cluster = new InProcessTestCluster(disks, Env.system(), wire)) {
      MirrorArray array = cluster.join().array();
      unplugged.set(true);
      disks.get(1).inject(SimFault.everything(IoFailure.GONE));
      write(array, 1, 1);

      new ReAddRig().start(array);
      ClusteredArrayRig.awaitThat("a decision", () -> !array.reAdd().status().isEmpty());

      assertThat(array.reAdd().status().getFirst().reason())
          .contains("unplugged", "mirrorctl remove", "mirrorctl re-add");
    }
  }

  @Test
  void noMemberIsFailedWhenAllAreFull() throws IOException {
    List<SimDisk> disks = ArrayRig.newDisks(2);
    try (MirrorArray array = assemble(disks)) {
      assertThat(array.isOutOfSpace()).isFalse();
      for (SimDisk disk : disks) {
        disk.inject(SimFault.writes(ArrayRig.onDisk(disk, 0, CHUNK), IoFailure.NO_SPACE));
      }
      assertThatThrownBy(() -> write(array, 0, 1))
          .isInstanceOfSatisfying(
              DeviceException.class, e -> assertThat(e.failure()).isEqualTo(IoFailure.NO_SPACE));
      assertThat(array.isOutOfSpace()).isTrue();
      disks.forEach(SimDisk::heal);
      write(array, 0, 1);
      assertThat(array.status().degraded()).isFalse();
    }
  }
}
