package io.mirrorctl.node.targets;

import static io.mirrorctl.node.targets.ScsiCommandSender.READY;
import static io.mirrorctl.node.targets.ScsiCommandSender.WRITE;
import static io.mirrorctl.node.targets.ScsiCommandSender.outcome;
import static java.util.stream.Collectors.joining;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import io.mirrorctl.scsi.Nexus;
import io.mirrorctl.scsi.protocol.InitiatorPort;
import io.mirrorctl.scsi.protocol.ScsiStatusException;
import io.mirrorctl.scsi.state.LunRecord;
import io.mirrorctl.scsi.state.LunRecordAccessor;
import java.io.IOException;
import java.io.UncheckedIOException;
import java.util.Map;
import java.util.Optional;
import java.util.UUID;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;

/** Tests heads that serve a LUN together when its record is removed from ZooKeeper. */
class LostRecordsTest extends MultiNodeFixture {

  private static String state(MultiHeadTestNode node) {
    return node.multiHead.status(Map.of()).luns().stream()
        .map(lun -> "%s %s".formatted(lun.array(), lun.trouble().isPresent() ? "lost" : "served"))
        .collect(joining(", "));
  }

  private static LunRecordAccessor unit(MultiHeadTestNode node, String array) {
    return node.multiHead.served().units().get(node.arrays.find(array).uuid()).state();
  }

  private static void refresh(MultiHeadTestNode node) {
    try {
      node.multiHead.refresh();
    } catch (IOException e) {
      throw new UncheckedIOException(e);
    }
  }

  private static void reset(LunRecordAccessor state) throws Exception {
    var _ = state.change(new LunRecord.Change(LunRecord.Cause.RESET, Optional.empty()), now -> now);
  }

  @Test
  void aRecordThatIsRemovedWhileAHeadKnowsItIsWrittenAgain() throws Exception {
    try (var node = new MultiHeadTestNode(server, 1);
        var other = new MultiHeadTestNode(server, 2)) {
      node.create(A);
      node.map(A, "vol");
      UUID array = node.arrays.find("vol").uuid();
      assertThat(isMaster(node, array)).as("the head that maps an array is its master").isTrue();
      other.follow();

      node.store.removeLun(array);
      reset(unit(node, "vol"));
      reset(unit(other, "vol"));
      node.store.removeLun(array);
      until(() -> hasRecord(node, array));

      reset(unit(other, "vol"));
      reset(unit(node, "vol"));
      until(() -> unit(node, "vol").record().equals(unit(other, "vol").record()));
      assertThatThrownBy(() -> node.targets.operations().renew("vol"))
          .hasMessageContaining("are not lost");
    }
  }

  @Tag("slow")
  @Test
  void aLunWhoseRecordIsLostIsRefusedByAllHeadsUntilAnOperatorAcceptsThat() throws Exception {
    UUID array;
    try (var last = new MultiHeadTestNode(server, 1)) {
      last.create(A);
      last.map(A, "good");
      last.map(A, "vol");
      var _ =
          last.targets
              .operations()
              .change(new TargetChangeRequest.Allow(A, TargetChangeRequest.ANY));
      array = last.arrays.find("vol").uuid();
      last.targets.leaveMultiHead();
      last.store.removeLun(array);
    }
    try (var one = new MultiHeadTestNode(server, 2);
        var two = new MultiHeadTestNode(server, 3)) {
      until(one.multiHead::isReady); // Readiness does not wait for an operator.
      assertThat(state(one)).isEqualTo("good served, vol lost");
      assertThat(state(two)).isEqualTo("good served, vol lost");
      Nexus session = one.targets.logins().connect(A, new InitiatorPort(HOST, 1), 2, () -> {});
      until(() -> outcome(session, 0, READY).equals("GOOD"));
      assertThat(outcome(session, 1, READY)).as("unavailable").isEqualTo("2/040c");
      assertThat(outcome(session, 1, WRITE)).isEqualTo("2/040c");
      assertThatThrownBy(() -> reset(unit(one, "vol"))).isInstanceOf(ScsiStatusException.class);
      one.follow();
      assertThatThrownBy(() -> one.targets.operations().headOperations().prefer("vol", "n3"))
          .hasMessageContaining("lost");
      assertThat(hasRecord(one, array))
          .as("the loss of the record has not been accepted")
          .isFalse();

      assertThat(two.targets.operations().renew("vol"))
          .isEqualTo("vol is served again, with nothing reserved");

      until(() -> state(one).equals("good served, vol served"));
      until(() -> {
        refresh(one);
        refresh(two);
        one.follow();
        return outcome(session, 1, READY).equals("GOOD");
      });
      reset(unit(one, "vol"));
      reset(unit(two, "vol"));
    }
  }

  @Tag("slow")
  @Test
  void aLunIsRefusedIfItsRecordIsRemovedAndTheOnlyHeadWithACopyDies() throws Exception {
    try (var node = new MultiHeadTestNode(server, 1);
        var other = new MultiHeadTestNode(server, 2)) {
      node.create(A);
      node.map(A, "vol");
      var _ =
          node.targets
              .operations()
              .change(new TargetChangeRequest.Allow(A, TargetChangeRequest.ANY));
      other.follow();
      Nexus session = other.targets.logins().connect(A, new InitiatorPort(HOST, 1), 2, () -> {});
      until(() -> outcome(session, 0, WRITE).equals("GOOD"));

      // The record has been written by then.
      unit(node, "vol").addListener((_, _) -> node.member.close());
      assertThatThrownBy(() -> reset(unit(node, "vol"))).isInstanceOf(ScsiStatusException.class);
      other.store.removeLun(node.arrays.find("vol").uuid());
      until(() -> unit(other, "vol").isLost());
      assertThat(outcome(session, 0, WRITE)).as("rejected immediately").isEqualTo("2/040c");

      assertThat(other.targets.operations().renew("vol")).contains("served again");
      until(() -> {
        refresh(other);
        return outcome(session, 0, WRITE).equals("GOOD");
      });
    }
  }
}
