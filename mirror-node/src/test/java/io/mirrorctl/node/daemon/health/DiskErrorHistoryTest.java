package io.mirrorctl.node.daemon.health;

import static org.assertj.core.api.Assertions.assertThat;

import org.junit.jupiter.api.Test;

class DiskErrorHistoryTest {
  private long seconds;
  private final DiskErrorHistory history = new DiskErrorHistory(() -> seconds * 1000);

  private boolean warnsAt(long time, int readErrors, int corruptBlocks, boolean away) {
    seconds = time;
    history.update(readErrors, corruptBlocks, away);
    return history.hasRecentErrors();
  }

  @Test
  void anOutageExplainsOnlyTheReadErrorsAroundIt() {
    assertThat(warnsAt(0, 1, 0, false)).isTrue();
    assertThat(warnsAt(10, 2, 0, true)).isFalse();
    assertThat(warnsAt(30, 2, 0, false)).isFalse();
    assertThat(warnsAt(100, 3, 0, false)).isTrue();
    assertThat(warnsAt(200, 4, 0, true)).isTrue();
    assertThat(warnsAt(3699, 4, 0, false)).isTrue();
    assertThat(warnsAt(3700, 4, 0, false)).isFalse();
  }

  @Test
  void anOutageDoesNotExplainCorruptData() {
    assertThat(warnsAt(0, 0, 1, true)).isTrue();
  }
}
