package io.mirrorctl.core.array.internal.sync;

import static io.mirrorctl.core.array.ArrayRig.assertEqualData;
import static io.mirrorctl.core.array.ArrayRig.bytes;
import static io.mirrorctl.core.array.ArrayRig.dataStart;
import static io.mirrorctl.core.array.ArrayRig.newDisks;
import static io.mirrorctl.core.array.ArrayRig.onDisk;
import static org.assertj.core.api.Assertions.assertThat;
import static org.awaitility.Awaitility.await;

import io.mirrorctl.core.array.ArrayInternals;
import io.mirrorctl.core.array.ArrayOptions;
import io.mirrorctl.core.array.ClusterPort;
import io.mirrorctl.core.array.LateWriteImpact;
import io.mirrorctl.core.array.LateWriteRange;
import io.mirrorctl.core.array.MemberState;
import io.mirrorctl.core.array.MirrorArray;
import io.mirrorctl.core.array.internal.assembly.LateWriteAnalyzer;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.resync.SyncThread;
import io.mirrorctl.core.simulation.SimDisk;
import java.io.IOException;
import java.lang.reflect.Proxy;
import java.util.List;
import java.util.Optional;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;

/**
 * Tests which member is the copy source for blocks that received late writes. Without late writes,
 * the source is the first member. Also tests how late writes to a bitmap affect a re-add.
 */
class LateWriteSourceTest {
  private static final int BLOCK = 4096;

  private List<SimDisk> disks;

  /** Fills each block with 1 on the first disk and with 2 on the second disk. */
  @BeforeEach
  void createDivergentDisks() throws IOException {
    disks = newDisks(2);
    for (int i = 0; i < 2; i++) {
      disks.get(i).corrupt(dataStart(disks.get(i)), bytes(i + 1, 4 * BLOCK));
    }
  }

  private LateWriteRange late(int disk, int block) throws IOException {
    return new LateWriteRange(
        disks.get(disk).name(), onDisk(disks.get(disk), (long) block * BLOCK, BLOCK));
  }

  /** Returns the contents of the first blocks once the members are in sync. */
  private String contentsAfterResync(MirrorArray array, SyncThread sync) throws IOException {
    ArrayInternals.of(array).bitmap().markNeeded(SectorRange.coveringBytes(0, 4 * BLOCK));
    ArrayInternals.of(array).syncGate().wake();
    await().until(sync::isIdle);
    assertEqualData(disks.get(0), disks.get(1));
    byte[] data = disks.get(0).peek(dataStart(disks.get(0)), 4 * BLOCK);
    var blocks = new StringBuilder();
    for (int block = 0; block < 4; block++) {
      blocks.append(data[block * BLOCK]);
    }
    return blocks.toString();
  }

  private static ClusterPort port(LateWriteImpact effects) {
    ClusterPort alone = ClusterPort.singleNode();
    return (ClusterPort)
        Proxy.newProxyInstance(
            ClusterPort.class.getClassLoader(),
            new Class<?>[] {ClusterPort.class},
            (_, method, args) ->
                method.getName().equals("late")
                    ? Optional.of(effects)
                    : method.invoke(alone, args));
  }

  private String contentsAfterResync(boolean takenOver) throws IOException {
    List<LateWriteRange> late = List.of(late(0, 0), late(1, 1), late(0, 2), late(1, 2));
    ClusterPort port = port(LateWriteAnalyzer.analyze(late, disks, takenOver));
    try (MirrorArray array =
            MirrorArray.assemble("test", disks, ArrayOptions.DEFAULT, port, Env.system());
        var sync = new SyncThread(array, port, Env.system())) {
      sync.start();
      String first = contentsAfterResync(array, sync);
      disks.get(1).corrupt(dataStart(disks.get(1)), bytes(3, 4 * BLOCK));
      assertThat(contentsAfterResync(array, sync)).as("copied once more").isEqualTo(first);
      return first;
    }
  }

  /** Fails the second disk, and returns its state after a late write to a bitmap and a re-add. */
  private MemberState stateAfterReAdd(int damagedDisk) throws IOException {
    String failed = disks.get(1).name();
    try (MirrorArray array =
        MirrorArray.assemble(
            "test", disks, ArrayOptions.DEFAULT, ClusterPort.singleNode(), Env.system())) {
      array.members().fail(failed);
    }
    disks = disks.stream().map(SimDisk::reopen).toList();
    var late = new LateWriteRange(disks.get(damagedDisk).name(), SectorRange.ofLength(16, 8));
    ClusterPort port = port(LateWriteAnalyzer.analyze(List.of(late), disks, true));
    try (MirrorArray array =
        MirrorArray.assemble(
            "test", disks.subList(0, 1), ArrayOptions.DEFAULT.withRun(true), port, Env.system())) {
      array.members().reAdd(disks.get(1));
      return array.status().members().getLast().state();
    }
  }

  @Test
  void aLateWriteToTheBitmapOfAFailedDiskLeavesTheBitmapInUseValid() throws IOException {
    assertThat(stateAfterReAdd(1)).isEqualTo(new MemberState.Recovering(0, true, false));
  }

  @Test
  void afterALateWriteToTheBitmapInUseItNoLongerCoversAFailedDisk() throws IOException {
    assertThat(stateAfterReAdd(0)).isEqualTo(new MemberState.Recovering(0, false, false));
  }

  @Test
  void aMemberWithoutALateWriteIsCopiedOnce() throws Exception {
    assertThat(contentsAfterResync(true)).isEqualTo("2111");
  }

  @Test
  void dataThatNoNodeHasTakenOverIsCopiedFromTheMemberThatServesReads() throws Exception {
    assertThat(contentsAfterResync(false)).isEqualTo("1111");
  }
}
