package io.mirrorctl.cluster;

import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.dlm.lock.LockspaceView;
import io.mirrorctl.dlm.lock.SlotState;
import java.util.List;
import org.junit.jupiter.api.Test;

class DeathCountTest {
  private final NodeDeathCounter deaths = new NodeDeathCounter();

  @Test
  void theDeathCountChangesAfterADeathAndIsNegativeUntilTheTakeover() {
    assertThat(deaths.value()).isZero();
    deaths.onPurgeStarted();
    assertThat(deaths.value()).isNegative();
    deaths.onTakeoverNeeded(1);
    deaths.onTakeoverNeeded(2);
    deaths.onPurgeFinished();
    assertThat(deaths.value()).isNegative();
    deaths.onSlotFreed(1);
    assertThat(deaths.value()).isNegative();
    deaths.onSlotFreed(2);
    assertThat(deaths.value()).isEqualTo(2);
  }

  @Test
  void slotsThatAlreadyAwaitTakeoverAtStartupAreCounted() {
    deaths.start(
        new LockspaceView(
            5,
            List.of(
                new SlotState.Free(),
                new SlotState.NeedsTakeover(1, 1, 4),
                new SlotState.Member(2, 2))));
    assertThat(deaths.value()).isNegative();
    deaths.onSlotFreed(1);
    assertThat(deaths.value()).isEqualTo(1);
  }

  @Test
  void aSecondDeathBeforeTheFirstIsTakenOverCounts() {
    deaths.onTakeoverNeeded(1);
    long first = deaths.value();
    deaths.onTakeoverNeeded(2);
    assertThat(deaths.value()).isNotEqualTo(first).isNegative();
  }
}
