package io.mirrorctl.node.targets;

import static io.mirrorctl.node.targets.ScsiCommandSender.WRITE;
import static io.mirrorctl.node.targets.ScsiCommandSender.outcome;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;
import static org.awaitility.Awaitility.await;

import io.mirrorctl.scsi.Nexus;
import io.mirrorctl.scsi.protocol.InitiatorPort;
import java.io.IOException;
import java.util.UUID;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;

/** Tests targets that one node of a cluster serves at a time. */
class SingleHeadTargetsTest extends MultiNodeFixture {
  private static final String DISKS = "iqn.2026-01.com.example:disks";
  private static final String KEY = "00".repeat(7) + "07";
  private static final String NO_KEY = "00".repeat(8);

  private UUID array;

  /**
   * Sets up a state in which the first node has mapped two arrays, a host has reserved the second,
   * and the node has then stopped.
   */
  @BeforeEach
  void reserve() throws Exception {
    try (var node = head(1)) {
      var _ = node.targets.operations().change(new TargetChangeRequest.Create(DISKS));
      node.map(DISKS, "good");
      node.map(DISKS, "vol");
      var _ =
          node.targets
              .operations()
              .change(new TargetChangeRequest.Allow(DISKS, TargetChangeRequest.ANY));
      array = node.arrays.find("vol").uuid();
      Nexus owner = connect(node, "owner");
      assertThat(outcome(owner, 1, "5f 00 00 0000 00000018 00", NO_KEY + KEY + NO_KEY))
          .as("registers")
          .isEqualTo("GOOD");
      assertThat(outcome(owner, 1, "5f 01 05 0000 00000018 00", KEY + NO_KEY + NO_KEY))
          .as("reserves")
          .isEqualTo("GOOD");
      owner.close();
      node.targets.stopFailoverTargets();
    }
  }

  private MultiHeadTestNode head(int number) throws IOException {
    var node = new MultiHeadTestNode(server, number);
    node.targets.startFailoverTargets(node.headGroup, node.store, () -> true);
    return node;
  }

  private static Nexus connect(MultiHeadTestNode node, String host) throws Exception {
    return node.targets.logins().connect(DISKS, new InitiatorPort("iqn.a:" + host, 1), 1, () -> {});
  }

  private static String state(MultiHeadTestNode node) {
    return node.targets.registry().list().getFirst().luns().getLast().state();
  }

  @Tag("slow")
  @Test
  void aLunWhoseRecordIsLostIsRefusedUntilAnOperatorAcceptsThat() throws Exception {
    try (var node = head(2)) {
      assertThat(outcome(connect(node, "other"), 1, WRITE)).isEqualTo("RESERVATION_CONFLICT");
      node.targets.stopFailoverTargets();
      node.store.removeLun(array);
    }
    try (var node = head(3)) {
      Nexus other = connect(node, "other");
      assertThat(outcome(other, 0, WRITE)).isEqualTo("GOOD");
      assertThat(outcome(other, 1, WRITE)).as("unavailable").isEqualTo("2/040c");
      assertThat(state(node)).isEqualTo("lost");
      assertThat(hasRecord(node, array))
          .as("the loss of the record has not been accepted")
          .isFalse();

      assertThat(node.targets.operations().renew("vol"))
          .isEqualTo("vol is served again, with nothing reserved");
      assertThat(outcome(other, 1, WRITE)).isEqualTo("GOOD");
      assertThat(state(node)).isEqualTo("ready");
      assertThatThrownBy(() -> node.targets.operations().renew("vol"))
          .hasMessageContaining("are not lost");
      node.targets.stopFailoverTargets();
    }
    try (var node = head(4)) {
      assertThat(outcome(connect(node, "other"), 1, WRITE)).isEqualTo("GOOD");
    }
  }

  @Tag("slow")
  @Test
  void aRecordThatIsRemovedWhileTheHeadRunsIsWrittenAgain() throws Exception {
    try (var node = head(2)) {
      node.store.removeLun(array);
      await().until(() -> hasRecord(node, array));
      node.targets.stopFailoverTargets();
    }
    try (var node = head(3)) {
      assertThat(outcome(connect(node, "other"), 1, WRITE)).isEqualTo("RESERVATION_CONFLICT");
    }
  }

  @Tag("slow")
  @Test
  void aRestoredRecordIsHonoredEvenIfTheOperatorRenewsTheLun() throws Exception {
    try (var node = head(2)) {
      var kept = node.store.lunRecordStore(array).load().orElseThrow();
      node.targets.stopFailoverTargets();
      node.store.removeLun(array);
      node.targets.startFailoverTargets(node.headGroup, node.store, () -> true);
      assertThat(state(node)).isEqualTo("lost");
      node.store.lunRecordStore(array).save(kept);
      var _ = node.targets.operations().renew("vol");
      assertThat(outcome(connect(node, "other"), 1, WRITE)).isEqualTo("RESERVATION_CONFLICT");
    }
  }

  @Tag("slow")
  @Test
  void aCopyHasItsOwnWwidOnAStandbyNodeAndAfterItsRecordIsLost() throws Exception {
    try (var node = head(2);
        var standby = new MultiHeadTestNode(server, 3)) {
      var _ = node.targets.operations().change(new TargetChangeRequest.Unmap(DISKS, 1));
      standby.follow();
      var _ = node.targets.operations().change(LunLabelUpdaterTest.mapWithOrigin(false, true));
      String copy = wwid(node);
      assertThat(copy).isNotEqualTo(NaaIdentifier.format(NaaIdentifier.of(array)));
      standby.follow();
      assertThat(wwid(standby)).isEqualTo(copy);

      node.targets.stopFailoverTargets();
      node.store.removeLun(array);
      node.targets.startFailoverTargets(node.headGroup, node.store, () -> true);
      var _ = node.targets.operations().renew("vol");
      assertThat(wwid(node)).isEqualTo(copy);
    }
  }

  private static String wwid(MultiHeadTestNode node) {
    return node.targets.registry().list().getFirst().luns().getLast().identity();
  }
}
