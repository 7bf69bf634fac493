package io.mirrorctl.core.block;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import io.mirrorctl.core.simulation.SimDisk;
import io.mirrorctl.core.simulation.SimFault;
import java.io.IOException;
import org.junit.jupiter.api.Test;

class LostWriteReporterTest {
  private final SimDisk disk = new SimDisk("disk", 4096);
  private final LostWriteReporter user = new LostWriteReporter(disk);

  private void assertFlushFails(LostWriteReporter reporter, IoFailure failure) {
    assertThatThrownBy(reporter::flush).hasFieldOrPropertyWithValue("failure", failure);
  }

  private void loseWrites(IoFailure failure) {
    disk.inject(SimFault.flushes(failure));
    assertThatThrownBy(disk::flush).isInstanceOf(IOException.class);
    disk.heal();
  }

  @Test
  void everyFlushInFlightReportsALoss() throws IOException {
    disk.setHook(_ -> {
      disk.setHook(_ -> {});
      loseWrites(IoFailure.OTHER);
      assertFlushFails(user, IoFailure.VOLATILE_LOSS);
    });
    assertFlushFails(user, IoFailure.VOLATILE_LOSS);
    user.flush();
  }

  @Test
  void aFlushThatFailsForAnotherReasonIsNoLoss() throws IOException {
    var other = new LostWriteReporter(disk);
    disk.setHook(_ -> {
      throw new DeviceException(IoFailure.OTHER, "planted");
    });
    assertFlushFails(user, IoFailure.OTHER);
    disk.setHook(_ -> {});
    other.flush();
    user.flush();
  }

  /** If a caller must repeat its flush, the next flush reports the loss. */
  @Test
  void aLossDoesNotCountAsReportedByAFlushThatIsRepeated() throws IOException {
    disk.inject(SimFault.flushes(IoFailure.BUSY));
    assertFlushFails(user, IoFailure.BUSY);
    disk.heal();
    assertFlushFails(user, IoFailure.VOLATILE_LOSS);
    assertThat(user.reportedLosses()).isEqualTo(1);
    user.flush();
  }
}
