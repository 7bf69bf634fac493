package io.mirrorctl.node.daemon.sync;

import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.node.daemon.sync.NodeLoad.ArrayLoad;
import java.util.List;
import java.util.UUID;
import org.junit.jupiter.api.Test;

class NodeLoadTest {
  private static final UUID DB = new UUID(0, 1);
  private static final UUID LOGS = new UUID(0, 2);
  private static final UUID POOL = new UUID(1, 1);
  private static final UUID OTHER_POOL = new UUID(1, 2);
  private static final ArrayLoad REBUILT = new ArrayLoad(DB, List.of(POOL), true, 0.3);

  private static double withRemote(ArrayLoad rebuilt, ArrayLoad remote) {
    LoadReport request = new NodeLoad(List.of(rebuilt), List.of()).report();
    LoadReport response = new NodeLoad(List.of(remote), List.of(request)).report();
    return new NodeLoad(List.of(rebuilt), List.of(response)).beside(rebuilt);
  }

  @Test
  void onlyVolumesThatShareAPoolCount() {
    var near = new ArrayLoad(LOGS, List.of(OTHER_POOL, POOL), false, 0.8);
    var far = new ArrayLoad(LOGS, List.of(OTHER_POOL), false, 0.8);

    assertThat(new NodeLoad(List.of(REBUILT, near), List.of()).beside(REBUILT)).isEqualTo(0.8);
    assertThat(new NodeLoad(List.of(REBUILT, far), List.of()).beside(REBUILT)).isZero();
    assertThat(withRemote(REBUILT, near)).isEqualTo(0.8);
    assertThat(withRemote(REBUILT, far)).isZero();
  }

  @Test
  void remoteClientsOfAnArrayOfWholeDisksCount() {
    assertThat(
            withRemote(
                new ArrayLoad(DB, List.of(), true, 0), new ArrayLoad(DB, List.of(), false, 0.97)))
        .isEqualTo(1);
  }

  @Test
  void nothingIsPublishedWhileNoNodeSyncs() {
    var busy = new ArrayLoad(DB, List.of(POOL), false, 1);

    assertThat(new NodeLoad(List.of(busy), List.of()).report()).isEqualTo(LoadReport.EMPTY);
  }
}
