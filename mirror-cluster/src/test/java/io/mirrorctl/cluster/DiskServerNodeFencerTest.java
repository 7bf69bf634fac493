package io.mirrorctl.cluster;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatIOException;

import io.mirrorctl.core.LocalMirror;
import io.mirrorctl.core.array.ArrayRig;
import io.mirrorctl.core.block.FenceableDevice;
import io.mirrorctl.core.block.ForwardingDevice;
import io.mirrorctl.core.simulation.SimDisk;
import io.mirrorctl.dlm.member.Incarnation;
import java.io.IOException;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import org.junit.jupiter.api.Test;

class DiskServerNodeFencerTest {
  /** A disk on which no fence can be confirmed. */
  private static final class SilentDisk extends ForwardingDevice implements FenceableDevice {
    private final List<Map<Integer, Long>> pending = new ArrayList<>();

    SilentDisk(SimDisk disk) {
      super(disk);
    }

    @Override
    public FenceResult fence(Map<Integer, Long> victims) throws IOException {
      throw new IOException("no answer");
    }

    @Override
    public void fenceBeforeNextRequest(Map<Integer, Long> victims) {
      pending.add(victims);
    }
  }

  @Test
  void onlyAMemberInUseHoldsUpAFence() throws IOException {
    List<SimDisk> disks = ArrayRig.newDisks(2);
    var silent = new SilentDisk(disks.get(1));
    var fencer = new DiskServerNodeFencer(List.of(silent), null, 4, Runnable::run);
    var dead = new Incarnation(2, 7);
    try (LocalMirror mirror = ArrayRig.assemble(disks)) {
      fencer.ignoreFaultyMembersOf(mirror.array());
      assertThatIOException().isThrownBy(() -> fencer.fence(dead));
      mirror.array().members().fail(silent.name());
      fencer.fence(dead);
      assertThat(silent.pending).containsExactly(Map.of(2, 7L));
    }
  }
}
