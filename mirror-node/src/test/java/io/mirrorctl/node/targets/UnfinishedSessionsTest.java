package io.mirrorctl.node.targets;

import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.dlm.record.ClusterTextRecordStore;
import org.junit.jupiter.api.Test;

/** Tests which sessions of an initiator with two paths count as unfinished. */
class UnfinishedSessionsTest {
  private static final String HOST = "iqn.2026-01.test:host";
  private static final UnfinishedSessions BOTH =
      UnfinishedSessions.NONE.withLogin(HOST, 1, _ -> false).withLogin(HOST, 2, _ -> false);

  @Test
  void aLogoutLeavesTheSessionAtAnotherHead() {
    UnfinishedSessions second = BOTH.withLogout(HOST, 1, _ -> false);

    assertThat(second.initiators()).containsExactly(HOST);
    assertThat(second.withLoss(HOST, 2).initiators()).containsExactly(HOST);
    assertThat(second.withLogout(HOST, 2, _ -> false).encode()).isEmpty();
  }

  @Test
  void aLogoutSettlesOnlyTheInitiatorsOwnEarlierLosses() {
    assertThat(BOTH.withLoss(HOST, 1).withLogout(HOST, 2, _ -> false).initiators()).isEmpty();
    assertThat(BOTH.withLogout(HOST, 2, head -> head == 1).initiators()).isEmpty();
    assertThat(BOTH.withLogout(HOST + "2", 2, _ -> true)).isEqualTo(BOTH);
  }

  @Test
  void theRecordKeepsTheNewestInitiatorsWithinItsLimit() {
    UnfinishedSessions all = UnfinishedSessions.NONE;
    String name = HOST + "x".repeat(190);
    for (int i = 0; i < 400; i++) {
      all = all.withLogin(name + i, 1, _ -> false);
    }

    assertThat(all.encode().orElseThrow()).hasSizeLessThan(ClusterTextRecordStore.MAX_BYTES);
    assertThat(UnfinishedSessions.decode(all.encode()).initiators()).endsWith(name + 399);
  }
}
