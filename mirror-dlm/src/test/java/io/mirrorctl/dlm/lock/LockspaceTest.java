package io.mirrorctl.dlm.lock;

import static io.mirrorctl.dlm.lock.LockMode.CR;
import static io.mirrorctl.dlm.lock.LockMode.CW;
import static io.mirrorctl.dlm.lock.LockMode.EX;
import static io.mirrorctl.dlm.lock.LockMode.NL;
import static io.mirrorctl.dlm.lock.LockMode.PR;
import static io.mirrorctl.dlm.lock.LockMode.PW;
import static io.mirrorctl.dlm.lock.LockRig.filled;
import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.dlm.lock.LockRig.RigNode;
import io.mirrorctl.dlm.simulation.SimulatedStoreClient;
import io.mirrorctl.dlm.store.Bytes;
import io.mirrorctl.dlm.store.CommitResult;
import io.mirrorctl.dlm.store.StoreChangeEvent;
import io.mirrorctl.dlm.store.StoreEntry;
import io.mirrorctl.dlm.store.StoreOp;
import io.mirrorctl.dlm.store.StoreWatch;
import io.mirrorctl.dlm.store.WatchDepth;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.function.Consumer;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.EnumSource;
import org.junit.jupiter.params.provider.ValueSource;

class LockspaceTest {
  private final LockRig rig = new LockRig(7);

  @Test
  void theLowestFreeSlotIsAssigned() {
    RigNode a = rig.member();
    RigNode b = rig.member();
    RigNode c = rig.member();
    assertThat(List.of(a.lockspace.slot(), b.lockspace.slot(), c.lockspace.slot()))
        .containsExactly(0, 1, 2);
    assertThat(rig.await(b.lockspace.leave(Lockspace.Leaving.CLEAN)))
        .isInstanceOf(LeaveOutcome.Done.class);
    assertThat(rig.member().lockspace.slot()).isEqualTo(1);
    rig.settle();
    assertThat(a.notifications)
        .containsExactly("joined 1 2", "joined 2 3", "left 1 4", "joined 1 5");
    assertThat(c.notifications).containsExactly("left 1 4", "joined 1 5");
  }

  @Test
  void noLockIsHeldWhileTheLeaseIsExpired() {
    RigNode a = rig.member();
    Lock lock = a.lockspace.lock("r");
    a.grant(lock, EX);
    assertThat(lock.granted()).contains(EX);
    a.leaseExpired = true;
    assertThat(lock.granted()).isEmpty();
    a.leaseExpired = false;
    assertThat(lock.granted()).contains(EX);
    a.leaseExpired = true;
    assertThat(a.grant(lock, LockRequest.to(NL).writing(filled(1))).value().content())
        .as("a request depends on the node's record, not on its lease")
        .isEqualTo(filled(1));
  }

  @Test
  void aLockIsNoLongerHeldOnceAnotherNodeCanAcquireIt() {
    List<Lock> released = new ArrayList<>();
    rig.storeWrapper =
        store ->
            new ForwardingStore(store) {
              @Override
              public CompletableFuture<CommitResult> commit(List<StoreOp> ops) {
                return super.commit(ops)
                    .thenApply(result -> {
                      assertThat(released).allMatch(lock -> lock.granted().orElse(NL) == NL);
                      return result;
                    });
              }
            };
    RigNode a = rig.member();
    Lock unlocked = a.lockspace.lock("unlocked");
    Lock left = a.lockspace.lock("left");
    a.grant(unlocked, EX);
    a.grant(left, EX);

    Lock lowered = a.lockspace.lock("lowered");
    a.grant(lowered, EX);

    released.add(lowered);
    a.grant(lowered, NL);
    released.add(unlocked);
    assertThat(rig.await(unlocked.unlock())).isInstanceOf(LockOutcome.Released.class);
    released.add(left);
    assertThat(rig.await(a.lockspace.leave(Lockspace.Leaving.CLEAN)))
        .isInstanceOf(LeaveOutcome.Done.class);
  }

  @Test
  void aRequestAfterLeavingCompletesWithoutTheLoop() {
    RigNode a = rig.member();
    Lock lock = a.lockspace.lock("r");
    a.grant(lock, EX);
    rig.await(a.lockspace.leave(Lockspace.Leaving.CLEAN));
    a.node.loop().close();

    assertThat(lock.convert(EX)).isCompletedWithValue(new LockOutcome.Left());
    assertThat(lock.read()).isCompletedExceptionally();
    assertThat(lock.unlock(filled(1))).isCompletedWithValue(new LockOutcome.Left());
    assertThat(a.lockspace.run(List.of(new Step(lock, LockRequest.to(EX))))).isCompleted();
    assertThat(a.lockspace.leave(Lockspace.Leaving.CLEAN))
        .isCompletedWithValue(new LeaveOutcome.Left());
    assertThat(a.lockspace.takenOver(0, 1, Set.of())).isCompleted();
  }

  /** Returns a switch that, once set, stops change notifications to the nodes. */
  private AtomicBoolean notificationSwitch() {
    AtomicBoolean dropNotifications = new AtomicBoolean();
    rig.storeWrapper =
        store ->
            new ForwardingStore(store) {
              @Override
              public CompletableFuture<StoreWatch> watch(
                  String path, WatchDepth depth, Consumer<StoreChangeEvent> onChange) {
                return super.watch(
                    path,
                    depth,
                    change -> {
                      if (!dropNotifications.get()) {
                        onChange.accept(change);
                      }
                    });
              }
            };
    return dropNotifications;
  }

  @Test
  void aDepartedMemberInAStaleViewDoesNotBlockAnAgreement() {
    AtomicBoolean dropNotifications = notificationSwitch();
    RigNode a = rig.member();
    RigNode b = rig.member();
    rig.settle();
    assertThat(rig.await(a.lockspace.agree("parameter", Optional.of("text")))).isFalse();
    dropNotifications.set(true);
    rig.await(b.lockspace.leave(Lockspace.Leaving.CLEAN));
    assertThat(rig.await(a.lockspace.agree("parameter", Optional.of("text")))).isTrue();
  }

  @Test
  void aNodeThatCatchesUpSeesJoinsAndLeavesBeforeItIsNotified() {
    AtomicBoolean dropNotifications = notificationSwitch();
    RigNode a = rig.member();
    RigNode b = rig.member();
    rig.settle();
    dropNotifications.set(true);
    rig.await(b.lockspace.leave(Lockspace.Leaving.CLEAN));
    rig.settle();
    assertThat(a.lockspace.view().slots().get(1)).isInstanceOf(SlotState.Member.class);
    rig.await(a.lockspace.catchUp());
    assertThat(a.lockspace.view().slots().get(1)).isEqualTo(new SlotState.Free());
    assertThat(a.notifications).last().isEqualTo("left 1 3");
    rig.await(a.lockspace.leave(Lockspace.Leaving.CLEAN));
    assertThat(a.lockspace.catchUp()).isCompleted();
  }

  @ParameterizedTest
  @ValueSource(ints = {1, 2})
  void aDepartedMemberInAStaleViewDoesNotBlockAJoin(int slots) {
    RigNode a = rig.node();
    assertThat(rig.await(a.join(new LockspaceSettings(1, Map.of()))))
        .isInstanceOfSatisfying(
            JoinOutcome.Joined.class, joined -> a.lockspace = joined.lockspace());
    String view = new LockspaceZnodePaths("space").view();
    Optional<StoreEntry> before = rig.servers.peek(view);
    rig.await(a.lockspace.leave(Lockspace.Leaving.CLEAN));
    rig.storeWrapper =
        store ->
            new ForwardingStore(store) {
              private boolean behind = true;

              @Override
              public CompletableFuture<Optional<StoreEntry>> read(String path) {
                return behind && path.equals(view)
                    ? CompletableFuture.completedFuture(before)
                    : super.read(path);
              }

              @Override
              public CompletableFuture<CommitResult> commit(List<StoreOp> ops) {
                behind = false;
                return super.commit(ops);
              }
            };
    assertThat(rig.await(rig.node().join(new LockspaceSettings(slots, Map.of()))))
        .isInstanceOf(JoinOutcome.Joined.class);
  }

  @Test
  void aJoinerWithOtherParametersIsShownBothValues() {
    rig.member();
    RigNode other = rig.node();
    assertThat(rig.await(other.join(new LockspaceSettings(16, Map.of("uuid", "2")))))
        .isEqualTo(new JoinOutcome.Mismatch("uuid", "2", "1"));
    assertThat(rig.await(other.join(new LockspaceSettings(9, Map.of("uuid", "1")))))
        .isEqualTo(new JoinOutcome.Mismatch("slots", "9", "16"));
  }

  @Test
  void aJoinReportsThatTheLockspaceIsFull() {
    LockspaceSettings two = new LockspaceSettings(2, Map.of());
    RigNode a = rig.node();
    RigNode b = rig.node();
    rig.await(a.join(two));
    b.lockspace = ((JoinOutcome.Joined) rig.await(b.join(two))).lockspace();
    rig.await(b.lockspace.leave(Lockspace.Leaving.NEEDS_TAKEOVER));
    assertThat(rig.await(rig.node().join(two))).isEqualTo(new JoinOutcome.Full(1, 1));
  }

  @Test
  void withoutTakeoversTheOldestDeadSlotIsReusedWhenNoneIsFree() {
    LockspaceSettings three = new LockspaceSettings(3, Map.of());
    RigNode a = rig.node();
    a.lockspace = joined(a.join(three));
    List<Integer> slots = new ArrayList<>();
    for (int round = 0; round < 100; round++) {
      RigNode victim = rig.node();
      victim.lockspace = joined(victim.join(three, new LockspaceListener() {}));
      victim.grant(victim.lockspace.lock("r"), EX);
      slots.add(victim.lockspace.slot());
      rig.kill(victim);
    }
    assertThat(slots.subList(0, 6)).containsExactly(1, 2, 1, 2, 1, 2);
    rig.settle();
    assertThat(a.notifications)
        .containsSubsequence("slot 1 3", "slot 2 5", "freed 1 6", "joined 1 7");
    assertThat(a.grant(a.lockspace.lock("r"), PR).value().valid()).isFalse();
    assertThat(rig.await(rig.node().join(three)))
        .as("with takeover enabled, the slots must be recovered first")
        .isEqualTo(new JoinOutcome.Full(1, 2));
  }

  private Lockspace joined(CompletableFuture<JoinOutcome> joining) {
    return ((JoinOutcome.Joined) rig.await(joining)).lockspace();
  }

  @Test
  void aNodeThatListensForSlotsIsAssumedToTakeThemOver() {
    assertThat(new LockspaceListener() {}.takesOver()).isFalse();
    assertThat(rig.node().takesOver()).isTrue();
  }

  /** R17. */
  @Test
  void whenAllSlotsWaitForATakeoverTheNextNodeGetsTheFirst() {
    LockspaceSettings two = new LockspaceSettings(2, Map.of());
    RigNode a = rig.node();
    RigNode b = rig.node();
    a.lockspace = ((JoinOutcome.Joined) rig.await(a.join(two))).lockspace();
    b.lockspace = ((JoinOutcome.Joined) rig.await(b.join(two))).lockspace();
    rig.await(a.lockspace.leave(Lockspace.Leaving.NEEDS_TAKEOVER));
    rig.await(b.lockspace.leave(Lockspace.Leaving.NEEDS_TAKEOVER));
    RigNode c = rig.node();
    c.lockspace = ((JoinOutcome.Joined) rig.await(c.join(two))).lockspace();
    assertThat(c.lockspace.slot()).isZero();
    assertThat(c.lockspace.view().slots().get(1)).isInstanceOf(SlotState.NeedsTakeover.class);
    assertThat(rig.await(rig.node().join(two))).isEqualTo(new JoinOutcome.Full(1, 1));
  }

  @Test
  void aNodeThatJoinsAfterAllHaveDiedPurgesThemFirst() {
    LockspaceSettings two = new LockspaceSettings(2, Map.of());
    RigNode a = rig.node();
    RigNode b = rig.node();
    rig.await(a.join(two));
    rig.await(b.join(two));
    rig.kill(a);
    rig.kill(b);
    RigNode c = rig.node();
    c.lockspace = ((JoinOutcome.Joined) rig.await(c.join(two))).lockspace();
    assertThat(c.lockspace.slot()).isZero();
    assertThat(c.lockspace.view().slots().get(1)).isInstanceOf(SlotState.NeedsTakeover.class);
  }

  @ParameterizedTest
  @ValueSource(booleans = {true, false})
  void theSettingsOfFormerMembersAreIgnored(boolean theyDied) {
    RigNode a = rig.member();
    RigNode b = rig.member();
    if (theyDied) {
      rig.kill(a);
      rig.kill(b);
    } else {
      rig.await(a.lockspace.leave(Lockspace.Leaving.NEEDS_TAKEOVER));
      rig.await(b.lockspace.leave(Lockspace.Leaving.NEEDS_TAKEOVER));
    }
    LockspaceSettings other = new LockspaceSettings(3, Map.of("uuid", "2"));
    RigNode c = rig.node();
    JoinOutcome joined = rig.await(c.join(other));
    assertThat(joined).isInstanceOf(JoinOutcome.Joined.class);
    List<SlotState> slots = ((JoinOutcome.Joined) joined).lockspace().view().slots();
    assertThat(slots).hasSize(3);
    assertThat(slots.subList(0, 2)).hasOnlyElementsOfType(SlotState.NeedsTakeover.class);
    assertThat(slots.get(2)).isInstanceOf(SlotState.Member.class);
    assertThat(rig.await(rig.node().join(LockRig.SETTINGS)))
        .isInstanceOf(JoinOutcome.Mismatch.class);
  }

  @Test
  void theHolderIsNotifiedOfTheRequestedMode() {
    RigNode a = rig.member();
    RigNode b = rig.member();
    RigNode c = rig.member();
    List<LockMode> wanted = new ArrayList<>();
    Lock ours = a.lockspace.lock("r", wanted::add);
    a.grant(ours, PR);
    Lock first = b.lockspace.lock("r");
    Lock second = c.lockspace.lock("r");
    var cw = first.convert(CW);
    rig.settle();
    assertThat(wanted).containsExactly(CW);
    var ex = second.convert(EX);
    rig.settle();
    assertThat(wanted).containsExactly(CW, EX);
    a.grant(ours, NL);
    assertThat(rig.await(cw)).isInstanceOf(LockOutcome.Granted.class);
    b.grant(first, NL);
    assertThat(rig.await(ex)).isInstanceOf(LockOutcome.Granted.class);
    var back = ours.convert(CR);
    rig.settle();
    var next = first.convert(EX);
    rig.settle();
    wanted.clear();
    c.grant(second, NL);
    rig.await(back);
    rig.settle();
    assertThat(wanted).as("granted while another queues").containsExactly(EX);
    assertThat(next).isNotDone();
  }

  /** R12: a request is refused on the basis of outdated state. */
  @Test
  void aNoQueueRequestUsesTheCurrentRecordNotTheCachedOne() {
    RigNode a = rig.member();
    RigNode b = rig.member();
    Lock ours = a.lockspace.lock("r");
    Lock theirs = b.lockspace.lock("r");
    a.grant(ours, EX);
    b.grant(theirs, NL);
    assertThat(b.convert(theirs, LockRequest.to(PR).orBusy())).isEqualTo(new LockOutcome.Busy());
    a.grant(ours, NL);
    // Node b still has a cached record in which node a holds EX.
    assertThat(b.grant(theirs, LockRequest.to(PR).orBusy()).mode()).isEqualTo(PR);
  }

  @Test
  void aRequestThatWaitsCanBeCancelled() {
    RigNode a = rig.member();
    RigNode b = rig.member();
    Lock ours = a.lockspace.lock("r");
    Lock theirs = b.lockspace.lock("r");
    a.grant(ours, EX);
    b.grant(theirs, NL);
    var waiting = theirs.convert(PW);
    rig.settle();
    theirs.cancel();
    assertThat(rig.await(waiting)).isEqualTo(new LockOutcome.Cancelled());
    assertThat(theirs.granted()).contains(NL);
    a.grant(ours, NL);
    assertThat(b.grant(theirs, EX).mode()).isEqualTo(EX);
  }

  @Test
  void aConversionDeadlockIsRefusedToTheNewcomer() {
    RigNode a = rig.member();
    RigNode b = rig.member();
    Lock ours = a.lockspace.lock("r");
    Lock theirs = b.lockspace.lock("r");
    a.grant(ours, CR);
    b.grant(theirs, CR);
    var waiting = ours.convert(EX);
    rig.settle();
    assertThat(b.convert(theirs, LockRequest.to(EX))).isEqualTo(new LockOutcome.Deadlock());
    b.grant(theirs, NL);
    assertThat(rig.await(waiting)).isInstanceOf(LockOutcome.Granted.class);
  }

  @Test
  void aDeathIsReportedInOrderAndItsLocksAreReleased() {
    RigNode a = rig.member();
    RigNode b = rig.member();
    RigNode c = rig.member();
    Lock dead = b.lockspace.lock("r");
    b.grant(dead, EX);
    b.grant(dead, LockRequest.to(EX).writing(filled(5)));
    Lock waiter = c.lockspace.lock("r");
    var waiting = waiter.convert(PR);
    rig.settle();
    List<String> order = a.notifications;
    order.clear();
    c.notifications.clear();
    var _ = waiting.thenRun(() -> c.notifications.add("granted"));
    rig.kill(b);
    Grant grant = ((LockOutcome.Granted) rig.await(waiting)).grant();
    assertThat(grant.value()).isEqualTo(new ValueBlock(filled(5), false));
    assertThat(grant.generation()).isEqualTo(4);
    rig.settle();
    assertThat(c.notifications).containsExactly("prep 4", "slot 1 4", "done 4", "granted");
    assertThat(a.notifications).containsExactly("prep 4", "slot 1 4", "done 4");
    assertThat(rig.member().lockspace.slot()).as("slot 1 waits for a takeover").isEqualTo(3);
    assertThat(rig.await(a.lockspace.takenOver(1, 4, Set.of("r"))))
        .isEqualTo(new LeaveOutcome.Done(6));
    rig.await(waiter.unlock());
    assertThat(a.grant(a.lockspace.lock("r"), PR).value()).isEqualTo(ValueBlock.ZERO);
    assertThat(rig.member().lockspace.slot()).isEqualTo(1);
  }

  @Test
  void aTakeoverInProgressCompletesWhenItsNodeLeaves() {
    for (long seed = 0; seed < 20; seed++) {
      LockRig world = new LockRig(seed);
      RigNode a = world.member();
      world.kill(world.member());
      world.settle();
      var takeover = a.lockspace.takenOver(1, 3, Set.of("r"));
      var left = a.lockspace.leave(Lockspace.Leaving.CLEAN);
      assertThat(world.await(left)).as("seed %d", seed).isInstanceOf(LeaveOutcome.Done.class);
      assertThat(world.await(takeover))
          .as("seed %d", seed)
          .isInstanceOfAny(LeaveOutcome.Done.class, LeaveOutcome.Left.class);
    }
  }

  @Test
  void aLateTakeoverDoesNotFreeASlotThatWasLostAgain() {
    RigNode a = rig.member();
    rig.kill(rig.member());
    rig.settle();
    rig.await(a.lockspace.takenOver(1, 3, Set.of()));
    RigNode again = rig.member();
    assertThat(again.lockspace.slot()).isEqualTo(1);
    rig.kill(again);
    rig.settle();
    rig.await(a.lockspace.takenOver(1, 3, Set.of()));
    assertThat(a.lockspace.view().slots().get(1)).isEqualTo(new SlotState.NeedsTakeover(2, 3, 6));
  }

  @ParameterizedTest
  @EnumSource
  void aLeaveDetectsSuccessDespiteALostResponse(SimulatedStoreClient.CommitOutcome fate) {
    rig.member();
    for (int commit = 1; commit <= 2; commit++) {
      RigNode b = rig.member();
      b.grant(b.lockspace.lock("r"), EX);
      b.store.dropResponse(commit, fate);
      assertThat(rig.await(b.lockspace.leave(Lockspace.Leaving.CLEAN)))
          .isInstanceOf(LeaveOutcome.Done.class);
    }
  }

  @ParameterizedTest
  @EnumSource
  void aJoinDetectsSuccessDespiteALostResponse(SimulatedStoreClient.CommitOutcome fate) {
    for (int slot = 0; slot < 4; slot++) {
      RigNode node = rig.node();
      node.store.dropResponse(1, fate);
      node.store.dropResponse(2, fate);
      JoinOutcome.Joined joined = (JoinOutcome.Joined) rig.await(node.join(LockRig.SETTINGS));
      assertThat(joined.lockspace().slot()).isEqualTo(slot);
    }
  }

  @Test
  void aStaleHandleCannotUnlockANewLockOnTheSameResource() {
    RigNode a = rig.member();
    Lock first = a.lockspace.lock("r");
    a.grant(first, EX);
    rig.await(first.unlock());
    Lock second = a.lockspace.lock("r");
    a.grant(second, EX);
    var again = first.unlock();
    rig.settle();
    assertThat(again).isCompletedExceptionally();
    assertThat(rig.await(a.lockspace.table()).resources().getFirst().held()).hasSize(1);
  }

  @Test
  void aNodeThatLeavesIsNotTreatedAsDead() {
    RigNode a = rig.member();
    RigNode b = rig.member();
    Lock theirs = b.lockspace.lock("r");
    b.grant(theirs, EX);
    var waiting = a.lockspace.lock("r").convert(EX);
    rig.settle();
    var refused = b.lockspace.lock("other").convert(NL);
    var pending = theirs.convert(PR);
    var left = b.lockspace.leave(Lockspace.Leaving.NEEDS_TAKEOVER);
    assertThat(rig.await(left)).isEqualTo(new LeaveOutcome.Done(3));
    assertThat(List.of(rig.await(refused), rig.await(pending)))
        .allMatch(outcome ->
            outcome instanceof LockOutcome.Left || outcome instanceof LockOutcome.Granted);
    Grant grant = ((LockOutcome.Granted) rig.await(waiting)).grant();
    assertThat(grant.value().valid()).isTrue();
    rig.declareDead(b);
    rig.settle();
    assertThat(a.notifications).containsExactly("joined 1 2", "left with work 1 3");
    assertThat(rig.await(theirs.convert(NL))).isEqualTo(new LockOutcome.Left());
  }

  @Test
  void aJoinerPurgesNodesThatDiedWithoutASurvivor() {
    RigNode a = rig.member();
    Lock lock = a.lockspace.lock("r");
    a.grant(lock, EX);
    rig.kill(a);
    RigNode b = rig.member();
    assertThat(b.lockspace.slot()).isEqualTo(1);
    assertThat(b.grant(b.lockspace.lock("r"), EX).value().valid()).isFalse();
  }

  @ParameterizedTest
  @EnumSource
  void aRequestDetectsSuccessDespiteALostResponse(SimulatedStoreClient.CommitOutcome fate) {
    RigNode a = rig.member();
    Lock lock = a.lockspace.lock("r");
    Lock other = a.lockspace.lock("s");
    a.grant(lock, NL);
    for (int round = 1; round < 10; round++) {
      a.store.dropResponse(1, fate);
      RunOutcome outcome =
          rig.await(
              a.lockspace.run(
                  List.of(
                      Step.to(lock, EX),
                      Step.to(other, PW),
                      new Step(other, LockRequest.to(PW).writing(filled(round))))));
      assertThat(outcome.complete()).isTrue();
      assertThat(outcome.grants().get(1).value().content()).isEqualTo(filled(round - 1));
      a.store.dropResponse(1, fate);
      assertThat(a.grant(lock, LockRequest.to(NL).writing(filled(round))).mode()).isEqualTo(NL);
    }
  }

  /** R12: a grant is missed. */
  @Test
  void aGrantThatWasMissedWhileTheConnectionWasLostIsFound() {
    RigNode a = rig.member();
    RigNode b = rig.member();
    Lock ours = a.lockspace.lock("r");
    Lock theirs = b.lockspace.lock("r");
    a.grant(ours, EX);
    var waiting = theirs.convert(EX);
    rig.settle();
    b.node.cut();
    rig.simulation.run(Duration.ofMillis(100));
    a.grant(ours, NL);
    rig.simulation.run(Duration.ofMillis(100));
    b.node.restore();
    assertThat(rig.await(waiting)).isInstanceOf(LockOutcome.Granted.class);
  }

  @Test
  void whenTheSessionIsLostEverythingEnds() {
    RigNode a = rig.member();
    RigNode b = rig.member();
    Lock ours = a.lockspace.lock("r");
    a.grant(ours, EX);
    Lock theirs = b.lockspace.lock("r");
    var waiting = theirs.convert(EX);
    rig.settle();
    rig.servers.expire(b.store.sessionId());
    assertThat(rig.await(waiting)).isInstanceOf(LockOutcome.Halted.class);
    assertThat(b.notifications).contains("halted");
    assertThat(rig.await(theirs.unlock())).isInstanceOf(LockOutcome.Halted.class);
    assertThat(rig.await(b.lockspace.leave(Lockspace.Leaving.CLEAN)))
        .isInstanceOf(LeaveOutcome.Halted.class);
  }

  @Test
  void aValueReadSeesOtherNodesWritesOrFailsWhenTheSessionEnds() {
    RigNode a = rig.member();
    RigNode b = rig.member();
    Lock ours = a.lockspace.lock("r");
    Lock theirs = b.lockspace.lock("r");
    b.grant(theirs, NL);
    a.grant(ours, EX);
    a.grant(ours, LockRequest.to(PW).writing(filled(4)));
    assertThat(rig.await(theirs.read())).isEqualTo(new ValueBlock(filled(4), true));
    b.node.cut();
    var late = theirs.read();
    rig.simulation.run(Duration.ofMinutes(1));
    assertThat(late).isCompletedExceptionally();
    var after = theirs.read();
    rig.settle();
    assertThat(after).isCompletedExceptionally();
  }

  /** R12: a purged node's commit to a lock record succeeds. */
  @Test
  void anEjectedNodeCanChangeNothing() {
    rig.member();
    RigNode b = rig.member();
    Lock theirs = b.lockspace.lock("r");
    b.grant(theirs, NL);
    rig.await(b.eject());
    assertThat(b.convert(theirs, LockRequest.to(EX))).isInstanceOf(LockOutcome.Halted.class);
    assertThat(b.revoked).isTrue();
  }

  @Test
  void theTableShowsHoldersAndWaiters() {
    RigNode a = rig.member();
    RigNode b = rig.member();
    a.grant(a.lockspace.lock("r"), LockRequest.to(CR).noting(Bytes.utf8("hello")));
    var _ = b.lockspace.lock("r").convert(EX);
    rig.settle();
    LockTable table = rig.await(b.lockspace.table());
    assertThat(table.view().generation()).isEqualTo(2);
    LockTable.Resource resource = table.resources().getFirst();
    assertThat(resource.held()).extracting(LockTable.Held::mode).containsExactly(CR);
    assertThat(resource.held().getFirst().note()).isEqualTo(Bytes.utf8("hello"));
    assertThat(resource.waiting().getFirst().wanted()).isEqualTo(EX);
    assertThat(resource.waiting().getFirst().behind()).containsExactly(new LockOwner(0, 1));
  }

  @Test
  void misuseIsRefusedAndNothingIsDone() {
    RigNode a = rig.member();
    Lock lock = a.lockspace.lock("r");
    a.grant(lock, PW);
    var first = lock.convert(EX);
    assertThat(lock.convert(NL)).isNotDone();
    var second = lock.convert(LockRequest.to(PR));
    rig.settle();
    assertThat(first).isCompleted();
    assertThat(second).isCompletedExceptionally();
    a.grant(lock, PR);
    var writes = lock.convert(LockRequest.to(NL).writing(filled(1)));
    rig.settle();
    assertThat(writes).isCompletedExceptionally();
  }

  @Test
  void unlockingAReadLockWithAValueNamesTheHeldMode() {
    RigNode a = rig.member();
    Lock lock = a.lockspace.lock("r");
    a.grant(lock, PR);

    Throwable refusal = rig.await(lock.unlock(filled(1)).handle((_, failure) -> failure));
    assertThat(refusal).hasMessageContaining("held in mode PR,");
  }
}
