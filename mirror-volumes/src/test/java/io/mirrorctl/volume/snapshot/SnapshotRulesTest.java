package io.mirrorctl.volume.snapshot;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import com.google.common.collect.ImmutableList;
import io.mirrorctl.core.array.ArrayException;
import io.mirrorctl.core.array.ArrayStatus;
import io.mirrorctl.core.array.ArrayStatus.MemberStatus;
import io.mirrorctl.core.array.MemberState;
import io.mirrorctl.core.format.BitmapKind;
import io.mirrorctl.core.pool.MemberFileName;
import io.mirrorctl.core.pool.SnapshotId;
import io.mirrorctl.volume.state.MemberView;
import io.mirrorctl.volume.state.SnapshotInfo;
import io.mirrorctl.volume.state.SnapshotRecord;
import io.mirrorctl.volume.state.SnapshotRecord.State;
import io.mirrorctl.volume.state.VolumeFile;
import io.mirrorctl.volume.state.VolumeLimits;
import io.mirrorctl.volume.state.VolumeRecord;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.UUID;
import org.junit.jupiter.api.Test;

class SnapshotRulesTest {
  private static final UUID ARRAY = new UUID(1, 1);

  private static SnapshotInfo snapshot(int number, State state) {
    return new SnapshotInfo(
        new SnapshotRecord(
            "v",
            "s" + number,
            new UUID(2, number),
            ARRAY,
            state,
            0,
            4096,
            512,
            VolumeRecord.NO_OWNER,
            List.of()),
        true,
        List.of());
  }

  @Test
  void deletedSnapshotsCountNeitherForTheNameNorForTheLimit() throws ArrayException {
    var id = new SnapshotId("v", "s0", new UUID(3, 3));
    List<SnapshotInfo> all = new ArrayList<>(List.of(snapshot(0, State.DELETED)));
    for (int number = 1; number < VolumeLimits.MAX_SNAPSHOTS; number++) {
      all.add(snapshot(number, State.READY));
    }
    SnapshotRules.checkNew(id, all);

    all.add(snapshot(VolumeLimits.MAX_SNAPSHOTS, State.CREATING));
    assertThatThrownBy(() -> SnapshotRules.checkNew(id, all)).isInstanceOf(ArrayException.class);
  }

  @Test
  void aMemberWithBadBlocksGetsNoCopy() {
    VolumeFile intact = VolumeFile.of(new UUID(4, 1), new MemberFileName("v", ARRAY, 1, false));
    VolumeFile bad = VolumeFile.of(new UUID(4, 2), new MemberFileName("v", ARRAY, 2, false));
    var members =
        ImmutableList.of(
            new MemberStatus(bad.name(), 0, 0, new MemberState.InSync(), 0, 8, false, ARRAY),
            new MemberStatus(intact.name(), 1, 1, new MemberState.InSync(), 0, 0, false, ARRAY));
    var status =
        new ArrayStatus(ARRAY, "v", 8, 1, 2, false, false, BitmapKind.NONE, 0, 1, 0, 0, 0, members);

    assertThat(
            SnapshotRules.sources(
                List.of(bad, intact), new MemberView(status, List.of(), Map.of())))
        .containsExactly(intact);
  }
}
