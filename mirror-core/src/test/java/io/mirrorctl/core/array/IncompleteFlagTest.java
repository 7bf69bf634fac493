package io.mirrorctl.core.array;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import io.mirrorctl.core.LocalMirror;
import io.mirrorctl.core.SuppressLogging;
import io.mirrorctl.core.array.internal.member.IoTask;
import io.mirrorctl.core.block.Batch;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.DeviceChannel;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.block.Transfer;
import io.mirrorctl.core.block.WriteOption;
import io.mirrorctl.core.format.BitmapKind;
import io.mirrorctl.core.format.MemberMetadata;
import io.mirrorctl.core.simulation.SimDisk;
import io.mirrorctl.core.simulation.SimFault;
import io.mirrorctl.core.simulation.SimOperation;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Set;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.extension.ExtendWith;
import org.junit.jupiter.api.io.TempDir;

/**
 * Tests the flag of an unfinished rollback. One thread does all the work, so the members are
 * written in sequence.
 */
@ExtendWith(SuppressLogging.class)
class IncompleteFlagTest {
  private static final int BLOCK = 4096;
  private static final SectorRange SUPERBLOCK = SectorRange.coveringBytes(4096, 4096);

  private static MirrorArray start(List<SimDisk> disks) throws IOException {
    return CrashBench.assemble(disks, true, Runnable::run);
  }

  /** Reads the flag from its documented position. */
  private static boolean isFlagged(SimDisk disk) {
    return (disk.peek(4096 + 11, 1)[0] & 0x40) != 0;
  }

  private static List<SimDisk> copies(List<SimDisk> disks) {
    return disks.stream()
        .map(disk -> DiskImage.of(disk).disk(disk.name(), CrashBench.DISK_BYTES))
        .toList();
  }

  /** Returns copies of the disks from before each write of the work, and from its end. */
  private static List<List<SimDisk>> crashesOf(List<SimDisk> disks, IoTask work)
      throws IOException {
    List<List<SimDisk>> crashes = new ArrayList<>();
    for (SimDisk disk : disks) {
      disk.setHook(operation -> {
        if (operation.kind() == SimOperation.Kind.WRITE) {
          crashes.add(copies(disks));
        }
      });
    }
    work.run();
    disks.forEach(disk -> disk.setHook(_ -> {}));
    crashes.add(copies(disks));
    return crashes;
  }

  private static void write(MirrorArray array, int block) throws IOException {
    array
        .maintenanceDevice()
        .write((long) block * BLOCK, ByteBuffer.allocate(BLOCK).put(0, (byte) 1));
  }

  private static void rollBack(MirrorArray array) throws IOException {
    array.incomplete().set();
    write(array, 0);
    write(array, 1);
    array.incomplete().clear();
  }

  private static String outcome(MirrorArray array) throws IOException {
    try {
      byte[] data = CrashBench.read(array);
      return data[0] != data[BLOCK] ? "mixture" : data[0] == 0 ? "old" : "new";
    } catch (IncompleteArrayException e) {
      return "refused";
    }
  }

  @Test
  void everyRequestOfAnEarlierHandleIsRefused(@TempDir Path directory) throws IOException {
    NewArray spec =
        NewArray.of("m", directory.resolve("a").toString(), directory.resolve("b").toString());
    try (LocalMirror mirror = LocalMirror.open(spec.withSizeBytes(4 << 20))) {
      BlockDevice device = mirror.device();
      DeviceChannel channel = mirror.channel();
      ByteBuffer data = ByteBuffer.allocate(BLOCK);
      mirror.array().incomplete().set();
      for (IoTask request :
          List.<IoTask>of(
              () -> mirror.read(0, data),
              () -> mirror.write(0, data),
              mirror::flush,
              () -> channel.read(data),
              () -> device.read(0, data),
              () -> device.write(0, data),
              () -> device.writeAtomically(0, data),
              () -> device.update(0, BLOCK, _ -> true, WriteOption.NONE),
              () -> device.discard(0, BLOCK, WriteOption.NONE),
              () -> device.writeZeroes(0, BLOCK, WriteOption.NONE),
              () -> device.extents(0, BLOCK))) {
        assertThatThrownBy(request::run, "a client is served")
            .isInstanceOf(IncompleteArrayException.class);
      }

      write(mirror.array(), 0);
      mirror.array().incomplete().clear();
      device.read(0, data);
      assertThat(data.get(0)).isOne();
    }
  }

  @Test
  void noAsynchronousRequestStarts() throws Exception {
    try (var cluster =
        InProcessTestCluster.withAsyncDisks(CrashBench.create(BitmapKind.CLUSTERED, 2))) {
      MirrorArray array = cluster.joinIdle().array();
      array.incomplete().set();
      Batch batch = Batch.withoutFiles();
      ByteBuffer data = ByteBuffer.allocateDirect(BLOCK);
      assertThat(array.device().start(batch, 0, data, Transfer.read(_ -> {}))).isFalse();
      assertThat(array.maintenanceDevice().start(batch, 0, data, Transfer.read(_ -> {}))).isTrue();
      batch.submit();
    }
  }

  @Test
  void noCrashExposesAMixtureOnAnyMember() throws IOException {
    for (BitmapKind kind : BitmapKind.values()) {
      List<SimDisk> disks = CrashBench.create(kind, 2);
      MirrorArray array = start(disks);
      Set<String> outcomes = new HashSet<>();
      for (List<SimDisk> crash : crashesOf(disks, () -> rollBack(array))) {
        for (SimDisk survivor : copies(crash)) {
          outcomes.add(outcome(start(List.of(survivor))));
        }
        // The second member is written first, so it has the freshest superblock.
        boolean expected = isFlagged(crash.getLast());
        outcomes.add(outcome(start(crash)));
        assertThat(crash)
            .as("the state of the freshest superblock")
            .allMatch(disk -> isFlagged(disk) == expected);
      }
      assertThat(outcomes).containsExactlyInAnyOrder("old", "refused", "new");
    }
  }

  @Test
  void aFailedFlushLeavesTheFlagSet() throws IOException {
    List<SimDisk> disks = CrashBench.create(BitmapKind.INTERNAL, 2).subList(0, 1);
    MirrorArray array = start(disks);
    array.incomplete().set();
    write(array, 0);
    disks.getFirst().inject(SimFault.flushes(IoFailure.OTHER));
    assertThatThrownBy(array.incomplete()::clear).isInstanceOf(IOException.class);
    assertThat(outcome(array)).isEqualTo("refused");
    assertThat(disks).allMatch(IncompleteFlagTest::isFlagged);
  }

  @Test
  void theDataIsDurableBeforeTheFlagIsCleared() throws Exception {
    List<SimDisk> disks = CrashBench.create(BitmapKind.CLUSTERED, 2);
    MirrorArray array = clusterOn(disks).joinIdle().array();
    array.incomplete().set();
    write(array, 0);
    List<Integer> unflushed = new ArrayList<>();
    disks
        .getFirst()
        .setHook(operation -> {
          if (operation.changes(SUPERBLOCK)) {
            disks.forEach(disk -> unflushed.add(disk.unflushedSectors()));
          }
        });
    array.incomplete().clear();
    assertThat(unflushed).as("unflushed sectors").containsOnly(0);
  }

  @Test
  void aReturningMemberNeitherSetsNorClearsTheFlag() throws IOException {
    for (boolean flagged : List.of(true, false)) {
      List<SimDisk> disks = CrashBench.create(BitmapKind.INTERNAL, 2);
      MirrorArray array = start(disks);
      change(array, !flagged);
      array.members().fail("disk0");
      change(array, flagged);
      for (List<SimDisk> crash :
          crashesOf(
              disks,
              () -> {
                array.members().reAdd("disk0");
                CrashBench.copyAll(array);
              })) {
        assertOneStatePerEventCount(crash);
        assertThat(start(crash).incomplete().isSet()).isEqualTo(flagged);
      }
      assertThat(array.status().degraded()).isFalse();
      assertThat(disks).allMatch(disk -> isFlagged(disk) == flagged);
    }
  }

  @Test
  void aSecondCrashLeavesOneStatePerEventCount() throws IOException {
    List<SimDisk> disks = CrashBench.create(BitmapKind.CLUSTERED, 3);
    MirrorArray array = start(disks);
    for (List<SimDisk> crash : crashesOf(disks, () -> rollBack(array))) {
      if (isFlagged(crash.get(0)) != isFlagged(crash.get(1))) {
        for (List<SimDisk> second : crashesOf(crash, () -> start(crash))) {
          assertOneStatePerEventCount(second);
        }
      }
    }
  }

  private static void assertOneStatePerEventCount(List<SimDisk> disks) throws IOException {
    Map<Long, Boolean> states = new HashMap<>();
    for (SimDisk disk : disks) {
      long events = MemberMetadata.readSuperblock(disk).examinable().orElseThrow().events();
      assertThat(isFlagged(disk))
          .as("one state per event count")
          .isEqualTo(states.computeIfAbsent(events, _ -> isFlagged(disk)));
    }
  }

  @Test
  void theFlagSurvivesTheReplacementOfAllMembersAndACleanStop() throws IOException {
    var added = new SimDisk("added", CrashBench.DISK_BYTES);
    try (MirrorArray array = start(CrashBench.create(BitmapKind.INTERNAL, 2))) {
      array.incomplete().set();
      array.members().growMembers(3);
      array.members().add(added, false);
      CrashBench.copyAll(array);
      array.members().fail("disk0");
      array.members().fail("disk1");
      array.members().growMembers(2);
    }
    assertThat(outcome(start(List.of(added.reopen())))).isEqualTo("refused");
  }

  @Test
  void peersAndJoiningNodesFollowTheFlag() throws Exception {
    InProcessTestCluster cluster = clusterOn(CrashBench.create(BitmapKind.CLUSTERED, 2));
    TestNode first = cluster.joinIdle();
    TestNode peer = cluster.joinIdle();
    first.array().incomplete().set();
    assertThat(outcome(peer.array())).as("the peer").isEqualTo("refused");
    peer.fail(0);
    TestNode late = cluster.joinIdle();
    assertThat(outcome(late.array())).isEqualTo("refused");
    rollBack(late.array());
    assertThat(outcome(first.array())).isEqualTo("new");
  }

  private static InProcessTestCluster clusterOn(List<SimDisk> disks) {
    return new InProcessTestCluster(disks, CrashBench.env(Runnable::run), (disk, _) -> disk);
  }

  private static void change(MirrorArray array, boolean flagged) throws IOException {
    if (flagged) {
      array.incomplete().set();
    } else {
      array.incomplete().clear();
    }
  }
}
