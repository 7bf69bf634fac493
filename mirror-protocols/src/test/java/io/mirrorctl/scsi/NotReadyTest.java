package io.mirrorctl.scsi;

import static java.util.Objects.requireNonNull;
import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.ForwardingDevice;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.block.RetryOnAnyNodeException;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.scsi.protocol.AccessState;
import io.mirrorctl.scsi.protocol.ScsiResult;
import java.io.IOException;
import java.nio.ByteBuffer;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;

class NotReadyTest {
  private final MemoryDisk disk = new MemoryDisk(1 << 20);
  private final Initiator initiator = new Initiator(Initiator.targetOf(disk, 512), 1);

  @Test
  void aUnitWithAnUnavailableDeviceReportsOnlyItsIdentity() {
    disk.unavailableReason = IoFailure.GONE;
    // The first command may receive a unit attention.
    ScsiResult _ = initiator.run("00 00000000 00");

    assertThat(Initiator.outcome(initiator.run("00 00000000 00"))).isEqualTo("2/0400");
    assertThat(Initiator.outcome(initiator.run("25 00 00000000 0000 00 00"))).isEqualTo("2/0400");
    assertThat(Initiator.outcome(initiator.run("28 00 00000000 00 0001 00"))).isEqualTo("2/0400");
    assertThat(initiator.take("2a 00 00000000 00 0001 00").dataOutLength())
        .as("no data for it")
        .isZero();
    assertThat(Initiator.outcome(initiator.run("12 00 00 0024 00"))).isEqualTo("GOOD");
  }

  /** Initiators retry a command if the disk is busy, but fail it if the disk is not ready. */
  @Test
  void aUnitWhoseDeviceIsStartingIsBusy() {
    // The first command may receive a unit attention.
    ScsiResult _ = initiator.run("00 00000000 00");
    disk.unavailableReason = IoFailure.BUSY;

    assertThat(Initiator.outcome(initiator.run("00 00000000 00"))).isEqualTo("BUSY");
    assertThat(Initiator.outcome(initiator.run("28 00 00000000 00 0001 00"))).isEqualTo("BUSY");
    disk.unavailableReason = null;
    assertThat(Initiator.outcome(initiator.run("28 00 00000000 00 0001 00"))).isEqualTo("GOOD");
  }

  /**
   * The device's disks were briefly unreachable. If there is another path, the initiator need not
   * wait.
   */
  @Test
  void aTransientFailureIsRetriedOrRedirectedToAnotherHead() {
    var flapping =
        new ForwardingDevice(disk) {
          @Override
          public void read(long offset, ByteBuffer into) throws IOException {
            throw new RetryOnAnyNodeException(IoFailure.BUSY, new IOException("disks are away"));
          }
        };
    String read = "28 00 00000000 00 0001 00";
    assertThat(outcomeOf(read, flapping, PortGroups.SINGLE_HEAD)).isEqualTo("BUSY");
    assertThat(outcomeOf(read, flapping, new TwoHeads(AccessState.NON_OPTIMIZED)))
        .isEqualTo("2/040c");
  }

  private static String outcomeOf(String cdb, BlockDevice device, PortGroups heads) {
    var target = new ScsiTarget("iqn.2026-01.test:disks");
    target.map(
        0,
        new LogicalUnit(
            device, Initiator.properties(512), Initiator.newState(), heads, Env.system()));
    return Initiator.outcome(new Initiator(target, 1).run(cdb));
  }

  /** The byte offset of block 2^55 overflows 64 bits, and would wrap around to 0. */
  @ParameterizedTest
  @CsvSource({
    "88 00 0080000000000000 00000001 00 00, 5/2100",
    "93 01 0080000000000000 00000001 00 00, 5/2100",
    "28 00 00000801 00 0000 00, 5/2100",
    "93 01 0000000000000000 00000000 00 00, GOOD"
  })
  void aCommandReceivedDuringAnOutageIsRangeCheckedAfterwards(String cdb, String outcome) {
    disk.unavailableReason = IoFailure.GONE;
    ScsiCommand command = initiator.take(cdb);
    disk.unavailableReason = null;

    ScsiResult result = requireNonNull(command.execute(null, Initiator.UNTIMED_CALLER));

    assertThat(Initiator.outcome(result)).isEqualTo(outcome);
    assertThat(disk.takeCalls()).hasSize(outcome.equals("GOOD") ? 1 : 0);
  }
}
