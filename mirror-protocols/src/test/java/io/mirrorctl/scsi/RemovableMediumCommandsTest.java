package io.mirrorctl.scsi;

import static io.mirrorctl.scsi.Initiator.outcome;
import static org.assertj.core.api.Assertions.assertThat;

import java.util.UUID;
import org.junit.jupiter.api.Test;

class RemovableMediumCommandsTest {
  private static final String READY = "00 00000000 00";
  private static final String EJECT = "1b 00 00 00 02 00";
  private static final String LOAD = "1b 00 00 00 03 00";
  private static final String STOP = "1b 00 00 00 00 00";
  private static final String PREVENT = "1e 00 0000 01 00";
  private static final String ALLOW = "1e 00 0000 00 00";

  private final MemoryDisk disk = new MemoryDisk(1 << 20);
  private final ScsiTarget target =
      Initiator.targetOf(
          disk, new LogicalUnitProperties(new UUID(1, 2), "data", 512, 4096, true, true, false));
  private final Initiator alice = new Initiator(target, 1);
  private final Initiator bob = new Initiator(target, 2);

  @Test
  void anEjectedMediumIsInaccessible() {
    assertThat(outcome(alice.run(EJECT))).isEqualTo("GOOD");
    assertThat(outcome(alice.run(EJECT))).isEqualTo("GOOD");
    for (String cdb :
        new String[] {
          READY,
          "25 00 00000000 0000 00 00",
          "28 00 00000000 00 0001 00",
          "35 00 00000000 00 0001 00",
          "9e 12 0000000000000000 00000018 00 00"
        }) {
      assertThat(outcome(bob.run(cdb))).as(cdb).isEqualTo("2/3a00");
    }
    assertThat(outcome(bob.run("2a 00 00000000 00 0001 00", new byte[512]))).isEqualTo("2/3a00");
    assertThat(outcome(bob.run("1a 08 3f 00 ff 00"))).isEqualTo("GOOD");
    assertThat(outcome(alice.run(LOAD))).isEqualTo("GOOD");
    assertThat(outcome(alice.run(READY))).isEqualTo("GOOD");
    assertThat(outcome(bob.run(READY))).isEqualTo("6/2800");
    assertThat(outcome(bob.run(READY))).isEqualTo("GOOD");
  }

  @Test
  void theMediumStaysWhileAnyInitiatorPreventsItsRemoval() throws Exception {
    alice.run(PREVENT);
    bob.run(PREVENT);
    assertThat(outcome(alice.run(EJECT))).isEqualTo("5/5302");
    alice.run(ALLOW);
    assertThat(outcome(alice.run(EJECT))).isEqualTo("5/5302");
    bob.nexus().close();
    assertThat(outcome(alice.run(EJECT))).isEqualTo("GOOD");
    alice.run(PREVENT);
    assertThat(outcome(alice.run(LOAD))).isEqualTo("5/5302");
    alice.nexus().reset(0).orElseThrow().await();
    alice.drainAttentions(target);
    assertThat(outcome(alice.run(LOAD))).isEqualTo("GOOD");
  }

  @Test
  void onlyLoadOrEjectWithoutAPowerConditionMovesTheMedium() {
    disk.takeCalls();
    for (int condition = 1; condition < 16; condition++) {
      assertThat(outcome(alice.run("1b 01 00 00 %x2 00".formatted(condition)))).isEqualTo("GOOD");
    }
    assertThat(disk.takeCalls()).isEmpty();
    assertThat(outcome(alice.run(STOP))).isEqualTo("GOOD");
    assertThat(disk.takeCalls()).containsExactly("flush");
    assertThat(outcome(alice.run(READY))).isEqualTo("GOOD");
  }

  /** An old eject command that is resent on another path could arrive after the next load. */
  @Test
  void anEjectionTakesEffectOnlyWhileItsInitiatorIsWaiting() {
    assertThat(alice.take(EJECT).modifies()).isTrue();
  }

  @Test
  void anInitiatorThatMayNotWriteMayNotEject() {
    alice.run("5f 00 00 0000 00000018 00", key(0, 7));
    alice.run("5f 01 01 0000 00000018 00", key(7, 0));
    assertThat(outcome(bob.run(EJECT))).isEqualTo("RESERVATION_CONFLICT");
    assertThat(outcome(bob.run(PREVENT))).isEqualTo("RESERVATION_CONFLICT");
    assertThat(outcome(bob.run(ALLOW))).isEqualTo("GOOD");
    assertThat(outcome(bob.run("1b 00 00 00 01 00"))).isEqualTo("GOOD");
  }

  private static byte[] key(int own, int next) {
    byte[] list = new byte[24];
    list[7] = (byte) own;
    list[15] = (byte) next;
    return list;
  }

  @Test
  void aFixedMediumCannotBeEjected() {
    var fixed = new Initiator(Initiator.targetOf(new MemoryDisk(1 << 20), 512), 1);
    assertThat(outcome(fixed.run(EJECT))).isEqualTo("5/2400");
    assertThat(outcome(fixed.run(STOP))).isEqualTo("GOOD");
  }
}
