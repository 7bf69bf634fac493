package io.mirrorctl.scsi;

import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.scsi.LunNexusState.UnflushedLosses;
import io.mirrorctl.scsi.protocol.InitiatorPort;
import io.mirrorctl.scsi.protocol.TargetPort;
import io.mirrorctl.scsi.state.Registrant;
import org.junit.jupiter.api.Test;

class UnflushedLossesTest {
  private final MemoryDisk disk = new MemoryDisk(4096);

  private static Registrant host(int number) {
    return new Registrant(new InitiatorPort("host", number), new TargetPort("disks", 1));
  }

  @Test
  void remembersTheMostRecentlyDisconnectedInitiators() {
    disk.lose(IoFailure.OTHER); // This loss occurs before the unit exists.
    var losses = new UnflushedLosses(disk);
    for (int number = 0; number <= UnflushedLosses.MAX_REMEMBERED; number++) {
      losses.recordDeparture(host(number), 1);
    }
    disk.lose(IoFailure.OTHER);

    assertThat(losses.reportedTo(host(UnflushedLosses.MAX_REMEMBERED), false)).isEqualTo(1);
    assertThat(losses.reportedTo(host(1), false)).isEqualTo(1);
    assertThat(losses.reportedTo(host(0), false)).as("forgotten").isEqualTo(2);
    assertThat(losses.reportedTo(host(0), true)).as("has written, surely").isEqualTo(1);
  }
}
