package io.mirrorctl.cluster.simulation;

import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.dlm.simulation.Simulation;
import java.time.Duration;
import java.util.concurrent.atomic.AtomicBoolean;
import org.junit.jupiter.api.Test;

class SimulatedSharedDiskTest {
  private static final Duration TIMEOUT = Duration.ofMillis(100);

  private final Simulation simulation = new Simulation(1);
  private final SimulatedSharedDisk disk =
      new SimulatedSharedDisk("disk", 1 << 20, TIMEOUT, simulation, () -> {});
  private final AtomicBoolean answered = new AtomicBoolean();

  private void write() {
    disk.submit(
        0, new SectorRange(0, 1), _ -> {}, () -> false, Runnable::run, _ -> answered.set(true));
  }

  @Test
  void aDiskThatRespondsHasNotFailed() {
    write();
    simulation.run(TIMEOUT.multipliedBy(3));
    assertThat(answered).isTrue();
    assertThat(disk.hasFailed()).isFalse();
  }

  /** The disk counts as failed because the nodes may have continued without it. */
  @Test
  void aDiskThatKeepsNodesWaitingBeyondTheirTimeOutCountsAsFailedUntilItIsInSyncAgain() {
    disk.hang();
    write();
    simulation.run(TIMEOUT.dividedBy(2));
    assertThat(disk.hasFailed()).isFalse();
    simulation.run(TIMEOUT.dividedBy(2));
    assertThat(disk.hasFailed()).isTrue();

    disk.heal();
    simulation.run(TIMEOUT);
    assertThat(answered).isTrue();
    assertThat(disk.hasFailed()).isTrue();
    disk.onRecovered();
    assertThat(disk.hasFailed()).isFalse();
  }
}
