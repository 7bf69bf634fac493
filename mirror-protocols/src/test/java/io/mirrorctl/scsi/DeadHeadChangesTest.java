package io.mirrorctl.scsi;

import static org.assertj.core.api.Assertions.assertThat;

import com.google.common.util.concurrent.Uninterruptibles;
import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.dlm.zookeeper.EmbeddedZooKeeper;
import io.mirrorctl.ha.RealHead;
import io.mirrorctl.scsi.protocol.AccessState;
import io.mirrorctl.scsi.state.LunRecord.Cause;
import io.mirrorctl.scsi.state.LunRecordAccessor;
import java.io.IOException;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.HexFormat;
import java.util.List;
import java.util.UUID;
import java.util.concurrent.CountDownLatch;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.api.io.TempDir;

/**
 * Tests which unit attentions the initiators at one head receive for the last changes that another
 * head made before it died.
 */
@Timeout(TestTimeout.SECONDS)
class DeadHeadChangesTest {
  private static final String READY = "00 00000000 00";
  private static final int REGISTER = 0;
  private static final int RESERVE = 1;
  private static final int CLEAR = 3;
  private static final int PREEMPT = 4;

  /**
   * The last change that the dead head made to each LUN. Further LUNs get the same changes, but
   * with a response.
   */
  private static final List<Cause> LAST = List.of(Cause.PREEMPT, Cause.CLEAR, Cause.MODES);

  private final ScsiTarget[] targets = new ScsiTarget[2];
  private final CountDownLatch inChanges = new CountDownLatch(LAST.size());
  private final CountDownLatch over = new CountDownLatch(1);

  private static String out(Initiator initiator, int lun, int action, long key, long actionKey) {
    return Initiator.outcome(
        initiator.run(
            lun,
            "5f %02x 05 0000 00000018 00".formatted(action),
            HexFormat.of().parseHex("%016x%016x0000000000000000".formatted(key, actionKey))));
  }

  /** Makes the LUN's last change as alice, whose key is 1. Bob's key is 2. */
  private static String changeLast(Initiator alice, int lun) {
    return switch (LAST.get(lun % LAST.size())) {
      case PREEMPT -> out(alice, lun, PREEMPT, 1, 2);
      case CLEAR -> out(alice, lun, CLEAR, 1, 0);
      default -> {
        byte[] protect = HexFormat.of().parseHex("00000000" + "0a0a22100840000000fa0000");
        yield Initiator.outcome(alice.run(lun, "15 10 0000 10 00", protect));
      }
    };
  }

  /** Returns the outcomes of an initiator's next commands, until one succeeds. */
  private static List<String> attentions(Initiator initiator, int lun) {
    var attentions = new ArrayList<String>();
    while (true) {
      String outcome = Initiator.outcome(initiator.run(lun, READY, new byte[0]));
      if (outcome.equals("GOOD")) {
        return attentions;
      }
      if (!outcome.equals("BUSY")) { // Commands are busy until the head has been declared dead.
        attentions.add(outcome);
      }
    }
  }

  /** Makes a head serve all LUNs. */
  private void serve(RealHead head, int number) throws IOException {
    var target = new ScsiTarget("iqn.2026-01.test:disks", head.incarnation());
    for (int lun = 0; lun < 2 * LAST.size(); lun++) {
      LunRecordAccessor state = head.open(new UUID(3, lun));
      var heads = new TwoHeads(AccessState.NON_OPTIMIZED, number + 1);
      var disk = new MemoryDisk(1 << 20);
      target.map(lun, new LogicalUnit(disk, Initiator.properties(512), state, heads, Env.system()));
      if (number == 0 && lun < LAST.size()) {
        state.addListener((_, now) -> stopIn(now.change().cause()));
      }
    }
    targets[number] = target;
  }

  /** Stops the head when the changed record is durable but the other head has not been notified. */
  private void stopIn(Cause change) {
    if (LAST.contains(change)) {
      inChanges.countDown();
      Uninterruptibles.awaitUninterruptibly(over);
    }
  }

  @Tag("slow")
  @Test
  void onlyAffectedInitiatorsAreNotified(@TempDir Path directory) throws Exception {
    try (var server = EmbeddedZooKeeper.start(EmbeddedZooKeeper.Options.in(directory));
        var dying = new RealHead(server, 1);
        var left = new RealHead(server, 2)) {
      serve(dying, 0);
      serve(left, 1);
      var alice = new Initiator(targets[0], 1, 1);
      var bob = new Initiator(targets[1], 2, 2);
      var carol = new Initiator(targets[1], 3, 2);
      var stranger = new Initiator(targets[1], 4, 2);
      for (int lun = 0; lun < 2 * LAST.size(); lun++) {
        assertThat(out(alice, lun, REGISTER, 0, 1)).isEqualTo("GOOD");
        assertThat(out(bob, lun, REGISTER, 0, 2)).isEqualTo("GOOD");
        assertThat(out(carol, lun, REGISTER, 0, 3)).isEqualTo("GOOD");
        assertThat(out(bob, lun, RESERVE, 2, 0)).isEqualTo("GOOD");
      }

      for (int lun = 0; lun < LAST.size(); lun++) {
        int number = lun;
        Thread.ofPlatform().daemon().start(() -> changeLast(alice, number));
      }
      inChanges.await();
      for (int lun = LAST.size(); lun < 2 * LAST.size(); lun++) {
        assertThat(changeLast(alice, lun)).isEqualTo("GOOD");
      }
      dying.die();

      for (int lun = 0; lun < 2 * LAST.size(); lun++) {
        List<List<String>> reported =
            List.of(attentions(bob, lun), attentions(carol, lun), attentions(stranger, lun));
        assertThat(reported)
            .as("%s at LUN %d", LAST.get(lun % LAST.size()), lun)
            .isEqualTo(
                switch (LAST.get(lun % LAST.size())) {
                  case PREEMPT -> List.of(List.of("6/2a05"), List.of(), List.of());
                  case CLEAR -> List.of(List.of("6/2a03"), List.of("6/2a03"), List.of());
                  default -> List.of(List.of("6/2a01"), List.of("6/2a01"), List.of("6/2a01"));
                });
      }
      over.countDown();
    }
  }
}
