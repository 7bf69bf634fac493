package io.mirrorctl.core.array.internal.management;

import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.core.array.ArrayOptions;
import io.mirrorctl.core.array.ArrayRig;
import io.mirrorctl.core.array.ClusterPort;
import io.mirrorctl.core.array.ClusteredArrayRig;
import io.mirrorctl.core.array.InProcessTestCluster;
import io.mirrorctl.core.array.MirrorArray;
import io.mirrorctl.core.array.TestNode;
import io.mirrorctl.core.array.internal.member.CandidateDisk;
import io.mirrorctl.core.array.internal.sync.SyncCopyPass;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.block.WriteOption;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.format.RebuildResumePoint;
import io.mirrorctl.core.format.Superblock;
import io.mirrorctl.core.format.SuperblockFeature;
import io.mirrorctl.core.simulation.SimDisk;
import io.mirrorctl.core.simulation.SimFault;
import io.mirrorctl.core.simulation.SimOperation;
import java.io.IOException;
import java.util.ArrayList;
import java.util.List;
import java.util.Set;
import java.util.TreeSet;
import java.util.concurrent.CopyOnWriteArrayList;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;

/** Tests that an interrupted re-add or rebuild keeps its progress, and never looks complete. */
@Timeout(value = TestTimeout.SECONDS, threadMode = Timeout.ThreadMode.SEPARATE_THREAD)
class InterruptedReAddTest {
  private static final int CHUNK = ClusteredArrayRig.CHUNK;
  private static final long CHECKPOINT = 8L * CHUNK / 512;
  private static final long SUPERBLOCK = Superblock.SUPER_OFFSET * 512;

  /** Rebuilds up to a sector, and returns the chunks below the checkpoint that were copied. */
  private static Set<Long> rebuild(MirrorArray array, long end) throws IOException {
    Set<Long> chunks = new TreeSet<>();
    SyncCopyPass pass = array.sync().begin().orElseThrow();
    for (var next = pass.next(0); next.isPresent(); next = pass.next(next.get().end())) {
      SectorRange range = next.get();
      if (range.start() >= end) {
        pass.checkpoint(end);
        pass.abort();
        return chunks;
      }
      assertThat(pass.copy(range)).isTrue();
      for (long at = range.start(); at < Math.min(range.end(), CHECKPOINT); at += CHUNK / 512) {
        chunks.add(at * 512 / CHUNK);
      }
    }
    assertThat(pass.finish()).isTrue();
    return chunks;
  }

  private static void write(MirrorArray array, long chunk, int value) throws IOException {
    array.device().write(chunk * CHUNK, ArrayRig.filled(value, CHUNK), WriteOption.ONLY_DURABLE);
  }

  private static MirrorArray assemble(List<SimDisk> disks) throws IOException {
    return MirrorArray.assemble(
        "m", disks, ArrayOptions.DEFAULT, ClusterPort.singleNode(), Env.system());
  }

  /** Starts a full rebuild of a disk whose old data is destroyed, and stops at the checkpoint. */
  private static void rebuildUpToCheckpoint(MirrorArray array, SimDisk disk) throws IOException {
    write(array, 1, 1);
    write(array, 12, 2);
    array.clearIdleBits();
    array.members().fail(disk.name());
    disk.corrupt(ArrayRig.dataStart(disk), new byte[16 * CHUNK]);
    NewMemberDiskInitializer.markForFullRebuild(CandidateDisk.read(disk));
    array.members().reAdd(disk.name());
    assertThat(rebuild(array, CHECKPOINT)).hasSize(8);
  }

  private static void missWriteToChunk3(MirrorArray array, SimDisk disk) throws IOException {
    array.members().fail(disk.name());
    write(array, 3, 3);
  }

  private static List<SimDisk> imagesOf(List<SimDisk> disks) {
    List<SimDisk> images = new ArrayList<>();
    for (SimDisk disk : disks) {
      var image = new SimDisk(disk.name(), disk.sizeBytes());
      image.corrupt(0, disk.peek(0, (int) disk.sizeBytes()));
      images.add(image);
    }
    return images;
  }

  @ParameterizedTest
  @ValueSource(booleans = {false, true})
  void aCrashAtAnySuperblockWriteKeepsTheProgress(boolean resumesFullRebuild) throws IOException {
    List<SimDisk> disks = ArrayRig.newDisks(2);
    List<List<SimDisk>> crashes = new CopyOnWriteArrayList<>();
    try (MirrorArray array = assemble(disks)) {
      if (resumesFullRebuild) {
        rebuildUpToCheckpoint(array, disks.get(1));
      }
      missWriteToChunk3(array, disks.get(1));
      for (SimDisk disk : disks) {
        disk.setHook(operation -> {
          if (operation.kind() == SimOperation.Kind.WRITE && operation.offset() == SUPERBLOCK) {
            crashes.add(imagesOf(disks));
          }
        });
      }
      array.members().reAdd(disks.get(1).name());
      disks.forEach(disk -> disk.setHook(_ -> {}));
      crashes.add(imagesOf(disks));
    }
    assertThat(crashes).hasSize(4);
    for (List<SimDisk> images : crashes.subList(1, crashes.size())) {
      Superblock own = ArrayRig.superblock(images.get(1));
      assertThat(own.has(SuperblockFeature.RECOVERY_OFFSET)).as("incomplete for md").isTrue();
      assertThat(own.recoveryOffset()).as("the sector from which md rebuilds").isZero();
      try (MirrorArray array = assemble(images)) {
        if (array.sync().isIdle()) {
          array.members().reAdd(images.get(1).name());
        }
        assertThat(rebuild(array, Long.MAX_VALUE)).as("copied chunks").containsExactly(3L);
        ClusteredArrayRig.assertEqual(images);
      }
    }
  }

  @Test
  void aRebuildThatIsInterruptedTwiceResumesOnANodeThatJoinsLater() throws Exception {
    List<SimDisk> disks = ClusteredArrayRig.clustered(2);
    SimDisk disk = disks.get(1);
    try (var cluster = new InProcessTestCluster(disks)) {
      MirrorArray one = cluster.joinIdle().array();
      MirrorArray two = cluster.joinIdle().array();
      rebuildUpToCheckpoint(one, disk);
      missWriteToChunk3(one, disk);
      one.members().reAdd(disk.name());
      two.members().fail(disk.name());
      write(two, 5, 5);
      two.members().reAdd(disk.name());
      assertThat(rebuild(cluster.joinIdle().array(), Long.MAX_VALUE))
          .as("copied chunks")
          .containsExactly(3L, 5L);
      ClusteredArrayRig.assertEqual(disks);
    }
  }

  @Test
  void aLossOfTheWriteCacheKeepsTheCheckpoint() throws IOException {
    List<SimDisk> disks = ArrayRig.newDisks(2);
    SimDisk disk = disks.get(1);
    try (MirrorArray array = assemble(disks)) {
      rebuildUpToCheckpoint(array, disk);
      disk.inject(
          SimFault.writes(ArrayRig.onDisk(disk, 3L * CHUNK, CHUNK), IoFailure.VOLATILE_LOSS)
              .once());
      write(array, 3, 3);
      assertThat(ArrayRig.superblock(disk).recoveryOffset()).as("for Linux md").isZero();
      assertThat(rebuild(array, Long.MAX_VALUE)).as("copied chunks").containsExactly(3L);
      ClusteredArrayRig.assertEqual(disks);
    }
  }

  @Test
  void anUpdateByAnotherProgramVoidsTheResumePoint() throws IOException {
    List<SimDisk> disks = ArrayRig.newDisks(2);
    try (MirrorArray array = assemble(disks)) {
      rebuildUpToCheckpoint(array, disks.get(1));
      missWriteToChunk3(array, disks.get(1));
      array.members().reAdd(disks.get(1).name());
    }
    List<SimDisk> reopened = ArrayRig.reopen(disks);
    Superblock own = ArrayRig.superblock(reopened.get(1));
    assertThat(RebuildResumePoint.of(own)).isEqualTo(CHECKPOINT);
    ArrayRig.rewrite(reopened.get(1), next -> next.events(own.events() - 1));
    try (MirrorArray array = assemble(reopened)) {
      assertThat(rebuild(array, Long.MAX_VALUE)).as("copied chunks").hasSize(8);
    }
  }

  @Test
  void aPassEndsAsSoonAsADeathMakesItFutile() throws Exception {
    List<SimDisk> disks = ClusteredArrayRig.clustered(2);
    try (var cluster = new InProcessTestCluster(disks)) {
      MirrorArray array = cluster.joinIdle().array();
      TestNode other = cluster.joinIdle();
      missWriteToChunk3(array, disks.get(1));
      array.members().reAdd(disks.get(1).name());
      SyncCopyPass pass = array.sync().begin().orElseThrow();
      cluster.kill(other);
      boolean continues = pass.isCurrent();
      pass.abort();
      assertThat(continues).as("the pass continues").isFalse();
    }
  }
}
