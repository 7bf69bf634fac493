package io.mirrorctl.core.array.internal.atomic;

import static org.assertj.core.api.Assertions.assertThatThrownBy;

import io.mirrorctl.core.array.ArrayInternals;
import io.mirrorctl.core.array.ArrayRig;
import io.mirrorctl.core.array.InProcessTestCluster;
import io.mirrorctl.core.array.MirrorArray;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.format.BitmapKind;
import io.mirrorctl.core.simulation.SimDisk;
import io.mirrorctl.core.simulation.SimFault;
import java.util.List;
import java.util.Set;
import org.junit.jupiter.api.Test;

class DeadNodeAtomicWriteReplayerTest {

  /** All nodes wait for the takeover, and only an operator may decide to discard the write. */
  @Test
  void aNodeThatCannotReadADeadNodesEntryExplainsHowToContinue() throws Exception {
    List<SimDisk> disks = ArrayRig.disks(2);
    ArrayRig.createArray(BitmapKind.CLUSTERED, disks);
    try (InProcessTestCluster cluster = new InProcessTestCluster(disks)) {
      MirrorArray array = cluster.join().array();
      ArrayInternals.of(array).redo().create(false, 4096);
      long area = ArrayRig.dataStart(disks.getFirst()) + array.device().sizeBytes();
      for (SimDisk disk : disks) {
        disk.inject(SimFault.reads(SectorRange.coveringBytes(area, 1 << 20), IoFailure.MEDIUM));
      }

      assertThatThrownBy(() -> array.control().finishWrite(1, Set.of(1)))
          .hasMessageContaining("assemble it on one with --force");
    }
  }
}
