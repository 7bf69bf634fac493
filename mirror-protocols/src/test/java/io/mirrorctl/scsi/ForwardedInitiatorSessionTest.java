package io.mirrorctl.scsi;

import static java.util.Objects.requireNonNull;
import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.scsi.protocol.InitiatorPort;
import io.mirrorctl.scsi.protocol.ScsiStatus;
import io.mirrorctl.scsi.protocol.TargetPort;
import io.mirrorctl.scsi.state.NexusSession;
import io.mirrorctl.scsi.state.Registrant;
import java.util.HexFormat;
import java.util.UUID;
import org.junit.jupiter.api.Test;

class ForwardedInitiatorSessionTest {
  private static final byte[] READY = new byte[6];

  private final ScsiTarget target = Initiator.targetOf(new MemoryDisk(1 << 20), 512);
  private final UUID unit = target.units().get(0).properties().identity();
  private final Initiator other = new Initiator(target, 1);

  private static ForwardedInitiatorSession acceptRemoteSession(ScsiTarget to) {
    var port = new TargetPort(to.name(), 2);
    var host = new InitiatorPort("iqn.2026-01.test:host", 1);
    return to.acceptForwardedSession(new NexusSession(new Registrant(host, port), 12, 1), false);
  }

  /**
   * Returns whether the unit knows the command's nexus. A reset aborts the commands of all known
   * nexuses.
   */
  private boolean isKnown(ScsiCommand taken) throws Exception {
    other.nexus().reset(0).orElseThrow().await();
    return taken.execute(null, Initiator.UNTIMED_CALLER).status() == ScsiStatus.TASK_ABORTED;
  }

  /** The link breaks while a command waits for its thread. */
  @Test
  void aCommandAcceptedAfterCloseLeavesNoStateAtTheUnit() throws Exception {
    ForwardedInitiatorSession guest = acceptRemoteSession(target);
    assertThat(isKnown(guest.accept(unit, READY, 0))).isTrue();

    guest.close();

    assertThat(isKnown(guest.accept(unit, READY, 0))).isFalse();
  }

  /** A head splits an initiator's long command into pieces before it forwards them. */
  @Test
  void aLongCommandIsRefused() {
    ScsiTarget large = Initiator.targetOf(new MemoryDisk(17 << 20), 512);
    byte[] read = HexFormat.of().parseHex("88000000000000000000000080010000");

    ScsiCommand taken = acceptRemoteSession(large).accept(unit, read, 0);

    assertThat(taken.dataInLength()).isZero();
    assertThat(Initiator.details(requireNonNull(taken.execute(null, Initiator.UNTIMED_CALLER))))
        .isEqualTo("5/2400 in byte 10");
  }
}
