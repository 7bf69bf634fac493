package io.mirrorctl.scsi;

import static java.util.Objects.requireNonNull;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.scsi.protocol.InitiatorPort;
import io.mirrorctl.scsi.protocol.TargetPort;
import io.mirrorctl.scsi.state.NexusSession;
import io.mirrorctl.scsi.state.Registrant;
import java.io.IOException;
import java.util.HexFormat;
import java.util.List;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.EnumSource;

class CacheCommandsTest {
  private static final String FLUSH = "35 00 00000000 00 0000 00";
  private static final String STOP = "1b 00 0000 00 00";

  private final MemoryDisk disk = new MemoryDisk(1 << 20);
  private final ScsiTarget target = Initiator.targetOf(disk, 512);
  private final Initiator one = new Initiator(target, 1);
  private final Initiator two = new Initiator(target, 2);
  private final Initiator three = new Initiator(target, 3);

  /** The device reports a loss only once, but the lost writes may belong to any initiator. */
  @ParameterizedTest
  @EnumSource(names = {"VOLATILE_LOSS", "MEDIUM", "OTHER"})
  void lostWritesAreReportedOnceToEveryInitiator(IoFailure failure) {
    disk.lose(failure);

    assertThat(one.outcome(FLUSH)).as("not to be repeated").isEqualTo("4/4400");
    assertThat(two.outcome(FLUSH)).isEqualTo("4/4400");
    assertThat(three.outcome(STOP)).isEqualTo("4/4400");
    assertThat(new Initiator(target, 4).outcome(FLUSH)).as("has written nothing").isEqualTo("GOOD");

    assertThat(one.outcome(FLUSH)).isEqualTo("GOOD");
    assertThat(two.outcome(FLUSH)).isEqualTo("GOOD");
    assertThat(three.outcome(STOP)).isEqualTo("GOOD");
  }

  /** The loss may have been reported to an NBD client that writes to the same array. */
  @Test
  void aLossReportedToAnotherClientAlsoReachesEveryInitiator() {
    disk.lose(IoFailure.VOLATILE_LOSS);
    assertThatThrownBy(disk::flush).isInstanceOf(IOException.class);

    for (Initiator initiator : List.of(one, two)) {
      assertThat(initiator.outcome(FLUSH)).isEqualTo("4/4400");
      assertThat(initiator.outcome(FLUSH)).isEqualTo("GOOD");
    }
  }

  /** An initiator's new session relies on the writes of its previous session. */
  @Test
  void aLossIsReportedToAnInitiatorThatReconnects() {
    one.run("2a 00 00000000 00 0001 00", new byte[512]);
    one.nexus().close();
    disk.lose(IoFailure.VOLATILE_LOSS);
    assertThat(two.outcome(FLUSH)).isEqualTo("4/4400");

    var back = new Initiator(target, 1);
    assertThat(back.outcome(FLUSH)).isEqualTo("4/4400");
    assertThat(back.outcome(FLUSH)).isEqualTo("GOOD");

    back.nexus().close();
    assertThat(new Initiator(target, 1).outcome(FLUSH)).as("already reported").isEqualTo("GOOD");
  }

  /** The response that reported the loss may have been lost with the session. */
  @Test
  void aLossIsReportedAgainIfTheSessionEndedAfterTheReport() {
    disk.lose(IoFailure.VOLATILE_LOSS);
    assertThat(one.outcome(FLUSH)).isEqualTo("4/4400");
    one.nexus().close();

    var back = new Initiator(target, 1);
    assertThat(back.outcome(FLUSH)).isEqualTo("4/4400");
    assertThat(back.outcome(FLUSH)).isEqualTo("GOOD");
  }

  @Test
  void aReconnectedRemoteSessionSeesOnlyNewLosses() {
    var port = new TargetPort(target.name(), 1);
    var session =
        new NexusSession(new Registrant(new InitiatorPort("iqn.2026-01.test:far", 9), port), 2, 1);
    ForwardedInitiatorSession guest = target.acceptForwardedSession(session, false);
    assertThat(flush(guest)).isEqualTo("GOOD");
    disk.lose(IoFailure.VOLATILE_LOSS);
    assertThat(one.outcome(FLUSH)).isEqualTo("4/4400");
    guest.close();

    guest = target.acceptForwardedSession(session, true);
    assertThat(flush(guest)).isEqualTo("4/4400");
    assertThat(flush(guest)).isEqualTo("GOOD");
    guest.close();

    assertThat(flush(target.acceptForwardedSession(session, true))).isEqualTo("GOOD");
  }

  private static String flush(ForwardedInitiatorSession by) {
    byte[] cdb = HexFormat.of().parseHex(FLUSH.replace(" ", ""));
    ScsiCommand flush = by.accept(Initiator.properties(512).identity(), cdb, 0);
    return Initiator.outcome(requireNonNull(flush.execute(null, Initiator.UNTIMED_CALLER)));
  }

  @Test
  void otherFailuresAffectOnlyTheFlushingInitiator() {
    disk.failAfterwards(IoFailure.GONE);
    assertThat(one.outcome(FLUSH)).isEqualTo("2/0400");
    assertThat(two.outcome(FLUSH)).isEqualTo("GOOD");

    disk.failAfterwards(IoFailure.OTHER);
    assertThat(one.outcome(FLUSH)).isEqualTo("4/4400");
    assertThat(two.outcome(FLUSH)).isEqualTo("GOOD");
  }
}
