package io.mirrorctl.scsi;

import static io.mirrorctl.scsi.Initiator.outcome;
import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.core.block.ForwardingDevice;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.scsi.protocol.InitiatorPort;
import org.junit.jupiter.api.Test;

/** Tests the unit attentions that initiators receive for changes that they did not cause. */
class UnitAttentionsTest {
  private static final String READY = "00 00000000 00";
  private static final String CAPACITY = "25 00 00000000 0000 00 00";

  private volatile long size = 1 << 20;
  private final ScsiTarget target = new ScsiTarget("iqn.2026-01.test:disks");
  private final LogicalUnit unit = newUnit();

  private LogicalUnit newUnit() {
    return new LogicalUnit(
        new ForwardingDevice(new MemoryDisk(2 << 20)) {
          @Override
          public long sizeBytes() {
            return size;
          }
        },
        Initiator.properties(512),
        Initiator.newState(),
        Env.system());
  }

  private Initiator connect(int number) {
    target.map(0, unit);
    return new Initiator(target, number);
  }

  @Test
  void aNewSessionGetsOneUnitAttention() {
    target.map(0, unit);
    Nexus nexus = target.connect(new InitiatorPort("iqn.2026-01.test:late", 1), 1);
    byte[] inquiry = {0x12, 0, 0, 0, 36, 0};
    assertThat(outcome(nexus.accept(0, inquiry).execute(null, Initiator.UNTIMED_CALLER)))
        .isEqualTo("GOOD");
    assertThat(outcome(nexus.accept(0, new byte[6]).execute(null, Initiator.UNTIMED_CALLER)))
        .isEqualTo("6/2900");
    assertThat(outcome(nexus.accept(0, new byte[6]).execute(null, Initiator.UNTIMED_CALLER)))
        .isEqualTo("GOOD");
  }

  @Test
  void aSizeChangeIsReportedToAllButAnOutageIsNot() {
    Initiator alice = connect(1);
    Initiator bob = connect(2);
    alice.drainAttentions(target);
    size = 0;
    alice.run(CAPACITY);
    size = 1 << 20;
    alice.run(CAPACITY);
    assertThat(outcome(bob.run(READY))).isEqualTo("GOOD");

    size = 2 << 20;
    alice.run(CAPACITY);
    assertThat(outcome(alice.run(READY))).isEqualTo("6/2a09");
    assertThat(outcome(alice.run(READY))).isEqualTo("GOOD");
    assertThat(outcome(bob.run(READY))).isEqualTo("6/2a09");
  }

  /**
   * Linux creates a disk of size zero in this case, and rereads the size only after a unit
   * attention.
   */
  @Test
  void anInitiatorThatConnectedBeforeTheDeviceIsNotifiedOfItsSize() {
    size = 0;
    target.map(0, newUnit());
    Initiator early = new Initiator(target, 1);
    assertThat(outcome(early.run(CAPACITY))).isEqualTo("BUSY");
    size = 1 << 20;
    early.run(CAPACITY);
    assertThat(outcome(early.run(READY))).isEqualTo("6/2a09");
    assertThat(outcome(early.run(READY))).isEqualTo("GOOD");
    long before = size;
    size = 0;
    Initiator late = new Initiator(target, 2);
    assertThat(outcome(late.run(CAPACITY))).isEqualTo("BUSY");
    size = before; // The restored size is new to an initiator that has connected in the meantime.
    late.run(CAPACITY);
    assertThat(outcome(late.run(READY))).isEqualTo("6/2a09");
    assertThat(outcome(early.run(READY))).isEqualTo("GOOD");
  }

  @Test
  void aResetIsReportedFirstAndHidesNoOtherAttention() throws Exception {
    Initiator alice = connect(1);
    target.map(1, unit);
    target.map(2, unit);
    alice.nexus().reset(0).orElseThrow().await();
    alice.nexus().reset(0).orElseThrow().await();
    assertThat(outcome(alice.run(READY))).isEqualTo("6/2903");
    assertThat(outcome(alice.run(READY))).isEqualTo("6/3f0e");
    assertThat(outcome(alice.run(READY))).isEqualTo("GOOD");
  }
}
