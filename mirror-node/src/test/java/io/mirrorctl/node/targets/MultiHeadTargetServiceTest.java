package io.mirrorctl.node.targets;

import static io.mirrorctl.node.targets.ScsiCommandSender.WRITE;
import static io.mirrorctl.node.targets.ScsiCommandSender.outcome;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import com.google.common.base.Strings;
import io.mirrorctl.core.env.Await;
import io.mirrorctl.scsi.Nexus;
import io.mirrorctl.scsi.protocol.InitiatorPort;
import java.io.IOException;
import java.util.ArrayList;
import java.util.Map;
import java.util.Optional;
import java.util.OptionalInt;
import java.util.UUID;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.atomic.AtomicBoolean;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;

/** Tests how heads change their targets and apply the changes of other heads. */
class MultiHeadTargetServiceTest extends MultiNodeFixture {

  private static final int MAX_NAME_LENGTH = 223;

  @Test
  void anArrayMovedToAnotherTargetRemainsASingleLun() throws Exception {
    try (var node = new MultiHeadTestNode(server, 1)) {
      node.create(A);
      node.create(B);
      node.map(B, "vol");
      TargetRecord.Lun lun = node.record(B).luns().getFirst();

      // Simulate a change by another head, of which this head learns only at the end.
      node.store.put(node.record(B).without(lun));
      node.store.put(node.record(A).with(lun));
      node.targets.reloadFromCluster(node.store);

      assertThat(node.arrays.used).containsExactly("vol");
      assertThat(node.multiHead.served().units()).hasSize(1);
      assertThat(node.record(A).luns()).containsExactly(lun);
      assertThat(node.record(B).luns()).isEmpty();
    }
  }

  @Test
  void aTargetWithALunThatCannotBeServedReleasesAllItsArrays() throws Exception {
    try (var node = new MultiHeadTestNode(server, 1)) {
      node.create(A);
      node.map(A, "vol");
      node.map(A, "bad");
      TargetRecord record = node.record(A);
      node.store.remove(A);
      node.targets.reloadFromCluster(node.store);
      assertThat(node.arrays.used).isEmpty();

      node.store.put(record);
      UUID bad = node.arrays.find("bad").uuid();
      node.store.removeLun(bad);
      var _ =
          Await.response(
              node.luns.put(bad.toString(), "of another release", OptionalInt.empty()), "writing");
      assertThatThrownBy(() -> node.targets.reloadFromCluster(node.store))
          .isInstanceOf(IOException.class);
      assertThat(node.arrays.used).isEmpty();
    }
  }

  @Test
  void aTargetIsNotDeletedWhileAnInitiatorIsConnectedToItAtAnotherNode() throws Exception {
    try (var here = new MultiHeadTestNode(server, 1);
        var there = new MultiHeadTestNode(server, 2)) {
      here.create(A);
      var _ = here.targets.operations().change(new TargetChangeRequest.Allow(A, HOST));
      Nexus session = there.targets.logins().connect(A, new InitiatorPort(HOST, 1), 2, () -> {});
      there.multiHead.refresh();
      assertThatThrownBy(() -> here.targets.operations().change(new TargetChangeRequest.Delete(A)))
          .hasMessageContaining("was not deleted, because " + HOST + " (at n2) may be using it");

      session.close();
      there.multiHead.refresh();
      assertThat(here.targets.operations().change(new TargetChangeRequest.Delete(A)))
          .isEqualTo(A + " is deleted");
      assertThat(there.multiHead.served().all()).isEmpty();
    }
  }

  /** ZooKeeper limits the size of a record. */
  @Tag("slow")
  @Test
  void aRegistrationIsRefusedWhenTheRecordIsFullAndOthersContinue() throws Exception {
    try (var node = new MultiHeadTestNode(server, 1)) {
      String target = Strings.padEnd(A, MAX_NAME_LENGTH, '-');
      node.create(target);
      node.map(target, "vol");
      var _ =
          node.targets
              .operations()
              .change(new TargetChangeRequest.Allow(target, TargetChangeRequest.ANY));
      UUID array = node.arrays.find("vol").uuid();
      assertThat(isMaster(node, array)).as("the head that maps an array is its master").isTrue();
      var sessions = new ArrayList<Nexus>();
      String end = "GOOD";
      while (end.equals("GOOD")) {
        String host =
            Strings.padEnd("%s%03d".formatted(HOST, sessions.size()), MAX_NAME_LENGTH, '-');
        Nexus session =
            node.targets.logins().connect(target, new InitiatorPort(host, 1), 1, () -> {});
        sessions.add(session);
        end =
            outcome(session, "5f 00 00 0000 00000018 00", "00".repeat(15) + "07" + "00".repeat(8));
      }
      assertThat(end).isEqualTo("5/5504");
      assertThat(sessions).hasSizeBetween(100, 256);

      String byKey = "00".repeat(7) + "07" + "00".repeat(16);
      Nexus first = sessions.getFirst();
      assertThat(outcome(first, "5f 01 05 0000 00000018 00", byKey)).isEqualTo("GOOD");
      assertThat(outcome(first, "5f 00 00 0000 00000018 00", byKey)).as("leaves").isEqualTo("GOOD");
    }
  }

  @Test
  void anInitiatorFindsTheTargetAndItsDiskRightAfterAHeadOpens() throws Exception {
    try (var first = new MultiHeadTestNode(server, 1);
        var next = new MultiHeadTestNode(server, 2, false)) {
      first.create(A);
      first.map(A, "vol");
      var _ =
          first
              .targets
              .operations()
              .change(new TargetChangeRequest.Allow(A, TargetChangeRequest.ANY));
      Nexus session = next.targets.logins().connect(A, new InitiatorPort(HOST, 1), 2, () -> {});
      var seen = new ArrayList<String>();
      next.onPortalsOpen =
          () -> {
            next.targets.logins().offersFor(HOST).forEach(offer -> seen.add(offer.target()));
            seen.add(outcome(session, 0, WRITE));
          };

      next.multiHead.start();

      assertThat(seen).containsExactly(A, "GOOD");
    }
  }

  @Tag("slow")
  @Test
  void theHeadThatMapsAnArrayIsItsMasterHoweverSoonOthersLearnOfIt() throws Exception {
    // This node would be the first to take a LUN that has no master.
    try (var there = new MultiHeadTestNode(server, 1);
        var here = new MultiHeadTestNode(server, 2)) {
      here.create(A);
      var done = new AtomicBoolean();
      CompletableFuture<Void> following =
          CompletableFuture.runAsync(() -> {
            while (!done.get()) {
              there.follow();
            }
          });
      for (int i = 0; i < 10; i++) {
        here.map(A, "vol" + i);
      }
      done.set(true);
      following.join();
      assertThat(here.multiHead.status(Map.of()).luns())
          .hasSize(10)
          .allMatch(lun -> lun.master().equals(Optional.of("n2")));
    }
  }

  /** Another head may get the array sooner. */
  @Test
  void theHeadThatMapsAnArrayIsItsMasterEvenDuringATakeover() throws Exception {
    try (var node = new MultiHeadTestNode(server, 1)) {
      node.create(A);
      node.arrays.offlineLookups.set(10);
      node.map(A, "vol");
      assertThat(isMaster(node, node.arrays.find("vol").uuid())).isTrue();
    }
  }
}
