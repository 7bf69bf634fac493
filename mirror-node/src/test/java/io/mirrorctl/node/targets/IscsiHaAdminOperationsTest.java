package io.mirrorctl.node.targets;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import io.mirrorctl.scsi.state.LunMasterAssignment;
import io.mirrorctl.scsi.state.LunRecord;
import io.mirrorctl.scsi.state.LunRecordAccessor;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.UUID;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.FutureTask;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;

/** Tests how operators move LUNs between heads. */
class IscsiHaAdminOperationsTest extends MultiNodeFixture {

  @Test
  void aHeadThatHasStoppedIsNotMadeTheMaster() throws Exception {
    try (var here = new MultiHeadTestNode(server, 1);
        var there = new MultiHeadTestNode(server, 2)) {
      here.create(A);
      here.map(A, "vol");
      there.follow();
      there.targets.leaveMultiHead();
      here.follow();
      assertThatThrownBy(() -> here.targets.operations().headOperations().failOver())
          .hasMessage("n1 is still the master of vol: no other node has it in use");
      assertThat(here.multiHead.heads().servingNames()).containsExactly("n1");
    }
  }

  /** In this test, updates from other heads are not delivered automatically. */
  @Test
  void aCommandUsesWhatOtherHeadsHaveAlreadyPublished() throws Exception {
    try (var here = new MultiHeadTestNode(server, 1);
        var there = new MultiHeadTestNode(server, 2)) {
      here.create(A);
      here.map(A, "vol");
      assertThat(here.targets.operations().headOperations().failOver())
          .isEqualTo("n1 is not the master of vol any more");
      there.targets.leaveMultiHead();
      there.headGroup.close();
      assertThat(here.targets.operations().forget("n2"))
          .contains("n2 was removed from the list of iSCSI heads");
    }
  }

  @Test
  void aHeadThatStopsWaitsForTheDisksOfAllLunsConcurrently() throws Exception {
    try (var here = new MultiHeadTestNode(server, 1);
        var there = new MultiHeadTestNode(server, 2)) {
      here.create(A);
      here.map(A, "one");
      here.map(A, "two");
      for (UUID array : here.multiHead.served().units().keySet()) {
        assertThat(isMaster(here, array)).isTrue();
      }
      there.multiHead.refresh();
      here.targets.reloadFromCluster(here.store);
      List<LunRecordAccessor> busy =
          there.multiHead.served().units().values().stream()
              .map(LogicalUnitFactory.Unit::state)
              .toList();
      for (LunRecordAccessor state : busy) {
        LunRecord _ = state.enter();
      }
      var stop = CompletableFuture.runAsync(here.multiHead::handOver);
      until(() -> busy.stream().allMatch(IscsiHaAdminOperationsTest::isChangePending));
      busy.forEach(LunRecordAccessor::leave);
      stop.join();
      assertThat(here.multiHead.status(Map.of()).luns())
          .hasSize(2)
          .allMatch(lun -> lun.master().equals(Optional.of("n2")));
    }
  }

  @Tag("slow")
  @Test
  void aFailoverFailsIfTheNewMasterDiesFirst() throws Exception {
    try (var here = new MultiHeadTestNode(server, 1)) {
      var answer = new FutureTask<>(() -> here.targets.operations().headOperations().failOver());
      try (var there = new MultiHeadTestNode(server, 2)) {
        here.create(A);
        here.map(A, "vol");
        there.multiHead.refresh();
        here.targets.reloadFromCluster(here.store);
        LunRecordAccessor busy =
            there.multiHead.served().units().values().iterator().next().state();
        LunRecord _ = busy.enter();
        Thread _ = Thread.ofVirtual().start(answer);
        until(() -> isChangePending(busy));
      }
      assertThatThrownBy(answer::get)
          .hasMessageContaining("n1 is still the master of vol: n2 is offline");
    }
  }

  private static List<Optional<String>> preferred(MultiHeadTestNode observer) {
    return observer.multiHead.status(Map.of()).luns().stream()
        .map(IscsiHeadsStatus.Lun::preferred)
        .toList();
  }

  @Tag("slow")
  @Test
  void aLunPrefersTheChosenHeadAndNeverAForgottenOne() throws Exception {
    try (var there = new MultiHeadTestNode(server, 2)) {
      try (var here = new MultiHeadTestNode(server, 1)) {
        here.create(A);
        here.map(A, "vol");
        here.follow();
        assertThat(preferred(here)).containsExactly(Optional.of("n1"));
        assertThat(here.targets.operations().headOperations().prefer("vol", "n2"))
            .isEqualTo("vol prefers n2, which is its master whenever that node is available");
        assertThat(preferred(here)).containsExactly(Optional.of("n2"));
        assertThatThrownBy(() -> here.targets.operations().headOperations().prefer("vol", "n3"))
            .hasMessageContaining("n3");
        assertThatThrownBy(() -> here.targets.operations().headOperations().prefer("lov", "n1"))
            .hasMessageContaining("lov");

        assertThat(there.targets.operations().headOperations().prefer("vol", "1")).contains("n1");
        assertThatThrownBy(() -> there.targets.operations().forget("n1"))
            .hasMessage("cannot forget n1 because it is in the cluster; stop it first");
      }
      until(() -> {
        there.follow();
        return there.multiHead.heads().servingNames().equals(List.of("n2"));
      });
      assertThat(there.store.heads().all()).containsOnlyKeys(1, 2);

      assertThat(there.targets.operations().forget("n1"))
          .contains("n1 was removed from the list of iSCSI heads");

      assertThat(there.store.heads().all()).containsOnlyKeys(2);
      assertThat(there.multiHead.heads().all()).containsOnlyKeys(2);
      there.multiHead.refresh();
      until(() -> preferred(there).equals(List.of(Optional.of("n2"))));
    }
  }

  @Test
  void aHeadThatIsBackIsNotForgottenBeforeItServes() throws Exception {
    try (var here = new MultiHeadTestNode(server, 1);
        var _ = new MultiHeadTestNode(server, 2, false)) {
      long former = 0;
      here.store.publish(
          new IscsiHeadRegistration(
              2, "n2", former, List.of(), Optional.empty(), List.of(), Map.of()));
      here.follow();
      assertThat(here.multiHead.heads().isUp(2)).isFalse();
      assertThatThrownBy(() -> here.targets.operations().forget("n2"))
          .hasMessage("cannot forget n2 because it is in the cluster; stop it first");
    }
  }

  @Test
  void aPreferredHeadThatResignedBecomesMasterWhenItIsChosenAgain() throws Exception {
    try (var here = new MultiHeadTestNode(server, 1);
        var there = new MultiHeadTestNode(server, 2)) {
      here.create(A);
      here.map(A, "vol");
      there.multiHead.refresh();
      here.targets.reloadFromCluster(here.store);
      assertThat(here.targets.operations().headOperations().failOver())
          .isEqualTo("n1 is not the master of vol any more");

      assertThat(here.targets.operations().headOperations().prefer("vol", "n1"))
          .isEqualTo("vol prefers n1, which is its master whenever that node is available");

      assertThat(here.multiHead.status(Map.of()).luns().getFirst().master()).contains("n1");
      assertThat(here.targets.operations().headOperations().prefer("vol", "n2"))
          .contains("whenever that node is available");
      there.targets.leaveMultiHead();
      here.targets.reloadFromCluster(here.store);
      assertThat(here.targets.operations().headOperations().prefer("vol", "n2"))
          .isEqualTo(
              "vol prefers n2, which is not its master now: n2 does not have the array assembled");
    }
  }

  @Tag("nightly") // The test lasts as long as the initiators' timeout.
  @Test
  void aFailoverReportsWhatKeepsTheLunsOnTheHead() throws Exception {
    try (var here = new MultiHeadTestNode(server, 1);
        var there = new MultiHeadTestNode(server, 2)) {
      here.create(A);
      here.map(A, "vol");
      there.multiHead.refresh();
      here.targets.reloadFromCluster(here.store);
      LunRecordAccessor busy = there.multiHead.served().units().values().iterator().next().state();
      LunRecord _ = busy.enter(); // A disk does not respond on that head.
      assertThatThrownBy(() -> here.targets.operations().headOperations().failOver())
          .hasMessage(
              "n1 is still the master of vol: another node has not released it, because a disk on that node is not responding or the node's death is not confirmed");
      busy.leave();

      assertThat(here.targets.operations().headOperations().failOver())
          .isEqualTo("n1 is not the master of vol any more");
    }
  }

  /** Returns whether a head that is changing the record is waiting for the commands in progress. */
  private static boolean isChangePending(LunRecordAccessor state) {
    boolean entered = state.tryEnter() != null;
    if (entered) {
      state.leave();
    }
    return !entered;
  }

  private static LunMasterAssignment preferringFirst(int master) {
    return new LunMasterAssignment(
        Optional.of(1), Optional.of(new LunMasterAssignment.Master(master, 7)));
  }

  @Test
  void forgettingThePreferredHeadPrefersTheMasterUnlessItIsTheSameHead() {
    assertThat(IscsiHaAdminOperations.withoutPreference(preferringFirst(2), 1).preferred())
        .contains(2);
    assertThat(IscsiHaAdminOperations.withoutPreference(preferringFirst(1), 1).preferred())
        .isEmpty();
  }
}
