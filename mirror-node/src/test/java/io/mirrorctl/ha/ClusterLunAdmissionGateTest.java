package io.mirrorctl.ha;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import com.google.common.collect.ImmutableSet;
import io.mirrorctl.dlm.member.FenceAgent.Answer;
import io.mirrorctl.dlm.member.Incarnation;
import io.mirrorctl.dlm.member.Membership;
import io.mirrorctl.dlm.simulation.SimulatedZooKeeper;
import io.mirrorctl.dlm.simulation.Simulation;
import io.mirrorctl.scsi.protocol.InitiatorPort;
import io.mirrorctl.scsi.protocol.ScsiStatusException;
import io.mirrorctl.scsi.protocol.TargetPort;
import io.mirrorctl.scsi.state.LunRecord;
import io.mirrorctl.scsi.state.LunRecord.Cause;
import io.mirrorctl.scsi.state.LunRecord.Change;
import io.mirrorctl.scsi.state.LunRecordAccessor;
import io.mirrorctl.scsi.state.LunStateContract;
import io.mirrorctl.scsi.state.ModePageSettings;
import io.mirrorctl.scsi.state.NexusSession;
import io.mirrorctl.scsi.state.Registrant;
import io.mirrorctl.scsi.state.VolatileLunState;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Optional;
import java.util.concurrent.Callable;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionStage;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.function.BooleanSupplier;
import org.junit.jupiter.api.Nested;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;

class ClusterLunAdmissionGateTest {
  private static final Change MODES = new Change(Cause.MODES, Optional.empty());
  private static final ModePageSettings SAVED = new ModePageSettings(false, true);
  private static final Duration LONG = Duration.ofMinutes(5);

  /**
   * The time within which a head has seen the other heads renew their leases, after which it
   * detects a death quickly.
   */
  private static final Duration RENEWALS = Duration.ofSeconds(10);

  private final Simulation simulation = new Simulation(1);
  private final SimulatedZooKeeper servers = new SimulatedZooKeeper(simulation);
  private final SimulatedArray array = new SimulatedArray(simulation);
  private final List<SimulatedHead> heads = new ArrayList<>();

  /** Whether dead nodes can be fenced. */
  private boolean canFence = true;

  private SimulatedHead node(int number) {
    return new SimulatedHead(simulation, servers, array, number, this::fence);
  }

  private CompletionStage<Answer> fence(Incarnation victim) {
    return CompletableFuture.completedFuture(
        canFence ? new Answer.Fenced() : new Answer.NotYet("it does not answer"));
  }

  private SimulatedHead head(int number) throws Exception {
    SimulatedHead head = node(number);
    heads.add(head);
    return head.call(() -> {
      head.open();
      return head;
    });
  }

  abstract class Contract extends LunStateContract {
    @Override
    protected <T> CompletableFuture<T> begin(LunRecordAccessor at, Callable<T> work) {
      return heads.stream()
          .filter(head -> head.state.equals(at))
          .findFirst()
          .orElseThrow()
          .begin(work);
    }

    @Override
    protected boolean until(BooleanSupplier condition) {
      return simulation.runUntil(condition, LONG);
    }
  }

  @Nested
  class OfOneHead extends Contract {
    @Override
    protected LunRecordAccessor here() throws Exception {
      return heads.isEmpty() ? head(1).state : heads.getFirst().state;
    }

    @Override
    protected LunRecordAccessor there() throws Exception {
      return here();
    }
  }

  @Nested
  class OfTwoHeads extends Contract {
    @Override
    protected LunRecordAccessor here() throws Exception {
      return head(1).state;
    }

    @Override
    protected LunRecordAccessor there() throws Exception {
      return head(2).state;
    }
  }

  private static Callable<LunRecord> change(SimulatedHead head, boolean descriptors) {
    var now = new ModePageSettings(descriptors, false);
    return () -> head.state.change(MODES, record -> record.with(now, ModePageSettings.DEFAULT));
  }

  @Test
  void volatileStateIsResetOnlyByTheFirstHeadAfterAllHaveStopped() throws Exception {
    SimulatedHead a = head(1);
    LunRecord changed = a.call(change(a, true));
    SimulatedHead b = head(2);
    assertThat(b.state.record()).isEqualTo(changed);

    for (SimulatedHead head : List.of(a, b)) {
      head.call(() -> {
        head.state.close();
        head.gates.close();
        return null;
      });
    }
    SimulatedHead next = head(3);
    assertThat(next.state.record().version()).isEqualTo(changed.version() + 1);
    assertThat(next.state.record().modes()).isEqualTo(ModePageSettings.DEFAULT);
  }

  /** Makes a session at a head reserve the unit. */
  private static CompletableFuture<LunRecord> hold(SimulatedHead head) {
    var session =
        new NexusSession(
            new Registrant(new InitiatorPort("iqn.a", 1), new TargetPort("iqn.t", 1)),
            head.incarnation(),
            1);
    var holds = new VolatileLunState(Optional.of(session), ImmutableSet.of(), Optional.of(session));
    return head.begin(() ->
        head.state.change(new Change(Cause.HOLD, Optional.of(session)), now -> now.with(holds)));
  }

  private static boolean isHeld(SimulatedHead head) {
    return !head.state.record().volatileState().equals(VolatileLunState.NONE);
  }

  @Test
  void holdsOfADeadHeadsSessionsAreReleased() throws Exception {
    SimulatedHead a = head(1);
    SimulatedHead b = head(2);
    assertThat(simulation.runUntil(hold(a)::isDone, LONG)).isTrue();
    assertThat(simulation.runUntil(() -> isHeld(b), LONG)).isTrue();
    a.node.kill();
    assertThat(simulation.runUntil(() -> !isHeld(b), LONG)).isTrue();
  }

  @Test
  void aHoldFromADeadHeadsLastChangeIsAlsoReleased() throws Exception {
    SimulatedHead a = head(1);
    SimulatedHead b = head(2);
    servers.onCommit(done -> {
      if (done.ops().stream().anyMatch(op -> op.path().startsWith("/luns/"))) {
        a.node.kill(); // No other node knows of the change yet.
      }
    });
    CompletableFuture<LunRecord> _ = hold(a);
    assertThat(simulation.runUntil(() -> isHeld(b), LONG)).isTrue();
    assertThat(isGone(a, b)).isTrue();
    assertThat(simulation.runUntil(() -> !isHeld(b), LONG)).isTrue();
  }

  @Tag("slow")
  @Test
  void aChangeWaitsUntilADeadHeadIsFencedAndTakenOver() throws Exception {
    SimulatedHead a = head(1);
    SimulatedHead b = head(2);
    simulation.run(RENEWALS);
    LunRecord old = a.call(a.state::enter);
    var _ = array.write(a.node, a.incarnation(), old.version(), Duration.ofSeconds(60));
    a.node.kill();

    CompletableFuture<LunRecord> change = b.begin(change(b, true));
    assertThat(simulation.runUntil(change::isDone, LONG)).isTrue();
    assertThat(change.get().version()).isEqualTo(old.version() + 1);
    assertThat(array.inFlight()).isEmpty();
  }

  /** Issues commands on a head so that one is always inside the gate. */
  private void keepBusy(SimulatedHead head, AtomicBoolean over) {
    Duration each = Duration.ofMillis(20);
    for (int i = 0; i < 2; i++) {
      simulation.run(each.dividedBy(2));
      var _ =
          head.begin(() -> {
            while (!over.get()) {
              LunRecord _ = head.state.enter();
              head.env.sleep(each);
              head.state.leave();
            }
            return null;
          });
    }
  }

  /** Waits until the array slot of a dead head has been taken over. */
  private void awaitTakeover(SimulatedHead dead, SimulatedHead survivor) throws Exception {
    survivor.call(() -> {
      while (!isGone(dead, survivor) || !survivor.gates.areTakeoversComplete(SimulatedHead.ARRAY)) {
        survivor.env.sleep(Duration.ofMillis(10));
      }
      return null;
    });
  }

  @Test
  void theRecordOfABusyLunChangesAsSoonAsADeadHeadIsTakenOver() throws Exception {
    SimulatedHead a = head(1);
    SimulatedHead b = head(2);
    var over = new AtomicBoolean();
    keepBusy(b, over);
    simulation.run(RENEWALS);
    a.node.kill();
    CompletableFuture<LunRecord> change = b.begin(change(b, true));
    awaitTakeover(a, b);
    assertThat(simulation.runUntil(change::isDone, Duration.ofSeconds(1))).isTrue();
    over.set(true);
    assertThat(change.get().modes().descriptorSense()).isTrue();
  }

  @Test
  void aHungCommandFailsAChangeWithBusyAndItsHeadIsLaterEjected() throws Exception {
    SimulatedHead a = head(1);
    SimulatedHead b = head(2);
    b.call(b.state::enter);
    CompletableFuture<LunRecord> busy = a.begin(change(a, true));
    Duration begun = simulation.time();
    assertThat(simulation.runUntil(busy::isDone, LONG)).isTrue();
    assertThat(busy)
        .failsWithin(Duration.ZERO)
        .withThrowableThat()
        .withCauseInstanceOf(ScsiStatusException.class);
    assertThat(simulation.time().minus(begun))
        .isBetween(Duration.ofSeconds(25), Duration.ofSeconds(26));
    assertThat(b.isUp()).isTrue();

    CompletableFuture<LunRecord> again = a.begin(change(a, true));
    assertThat(simulation.runUntil(b::isOver, LONG)).isTrue();
    assertThat(simulation.time().minus(begun)).isGreaterThan(Duration.ofSeconds(35));
    assertThat(simulation.runUntil(again::isDone, LONG)).isTrue();
  }

  /** Kills a head in the middle of a change, while it holds the gate in EX mode. */
  private void dieInChange(SimulatedHead head) {
    var attempts = new AtomicInteger(); // The first check is incidental.
    var _ =
        head.begin(() ->
            head.state.change(
                MODES,
                record -> {
                  if (attempts.incrementAndGet() == 2) {
                    sleep(head);
                  }
                  return record.with(ModePageSettings.DEFAULT, new ModePageSettings(true, true));
                }));
    assertThat(simulation.runUntil(() -> attempts.get() == 2, LONG)).isTrue();
    head.node.kill();
  }

  private static void sleep(SimulatedHead head) {
    try {
      head.env.sleep(LONG);
    } catch (InterruptedException e) {
      throw new AssertionError(e);
    }
  }

  private SimulatedHead joined(int number) throws Exception {
    SimulatedHead head = node(number);
    return head.call(() -> {
      head.join();
      return head;
    });
  }

  private boolean isGone(SimulatedHead dead, SimulatedHead observer) {
    return observer.membership.standing().isGone(dead.incarnation());
  }

  @Test
  void aLunOpensBeforeTheGateHoldersDeathIsConfirmedAndIsServedAfterwards() throws Exception {
    SimulatedHead a = head(1);
    LunRecord old = a.state.record();
    SimulatedHead b = joined(2);
    dieInChange(a);

    b.call(() -> b.state = ClusterLunAdmissionGate.open(b.gates, SimulatedHead.ARRAY, 1));
    assertThat(isGone(a, b)).as("it is not sure yet").isFalse();
    assertThat(b.state.isServed()).isFalse();
    assertThat(b.state.tryEnter()).isNull();

    assertThat(b.call(b.state::enter)).isEqualTo(old);
    assertThat(isGone(a, b)).isTrue();
    assertThat(b.state.isServed()).isTrue();
    b.state.leave();
    assertThat(b.call(change(b, true)).version()).isEqualTo(old.version() + 1);
  }

  @ParameterizedTest
  @ValueSource(booleans = {true, false})
  void aLunClosesBeforeTheGateHoldersDeathIsConfirmed(boolean wasServed) throws Exception {
    SimulatedHead a = head(1);
    SimulatedHead b = wasServed ? head(2) : joined(2);
    dieInChange(a);
    if (!wasServed) {
      b.call(() -> b.state = ClusterLunAdmissionGate.open(b.gates, SimulatedHead.ARRAY, 1));
    }

    b.call(() -> {
      b.state.close();
      return null;
    });
    assertThat(isGone(a, b)).as("it is not sure yet").isFalse();

    assertThat(simulation.runUntil(() -> isGone(a, b), LONG)).isTrue();
    b.call(() -> b.state = ClusterLunAdmissionGate.open(b.gates, SimulatedHead.ARRAY, 1));
    assertThat(b.call(change(b, true)).modes()).isEqualTo(new ModePageSettings(true, false));
  }

  private static boolean hasRecord(SimulatedHead head) throws Exception {
    return head.call(
        () -> new ClusterLunRecordStore(head.gates, SimulatedHead.ARRAY).load().isPresent());
  }

  @Test
  void aLunRemappedAfterLosingItsRecordRestoresItsNewRecord() throws Exception {
    SimulatedHead a = joined(1);
    a.call(() -> a.state = ClusterLunAdmissionGate.open(a.gates, SimulatedHead.ARRAY, 1));
    assertThat(a.state.isLost()).isTrue();
    simulation.run(Duration.ofMillis(1500)); // The head polls for the record periodically.

    a.call(() -> {
      a.state.close();
      a.serve();
      return null;
    });
    assertThat(a.state.isServed()).isTrue();
    simulation.run(Duration.ofSeconds(2)); // The closed LUN has finished shutting down.

    a.call(() -> a.gates.luns().remove(SimulatedHead.ARRAY.toString(), 1).get());
    simulation.run(Duration.ofSeconds(2));
    assertThat(hasRecord(a)).isTrue();
  }

  private static void removeRecord(SimulatedHead head) throws Exception {
    String name = SimulatedHead.ARRAY.toString();
    head.call(() -> {
      int version = head.gates.luns().read(name).get().orElseThrow().version();
      return head.gates.luns().remove(name, version).get();
    });
  }

  @Test
  void aLunIsRefusedIfItsRecordIsRemovedAndNoLiveHeadHasTheLatestVersion() throws Exception {
    SimulatedHead a = head(1);
    SimulatedHead b = head(2);
    SimulatedHead c = head(3);
    LunRecord old = a.call(change(a, true));
    assertThat(simulation.runUntil(() -> b.state.record().equals(old), LONG)).isTrue();
    a.state.addListener((_, _) -> a.node.kill()); // No other node has read the record yet.
    var notifications = new ArrayList<LunRecord>();
    b.state.addListener((_, now) -> notifications.add(now));
    var _ = a.begin(change(a, false));
    CompletableFuture<LunRecord> late =
        b.begin(() -> b.state.change(MODES, now -> now.with(ModePageSettings.DEFAULT, SAVED)));
    assertThat(simulation.runUntil(a::isOver, LONG)).isTrue();
    removeRecord(b);

    assertThat(simulation.runUntil(() -> b.state.isLost() && c.state.isLost(), LONG)).isTrue();
    assertThat(simulation.runUntil(late::isDone, LONG)).isTrue();
    assertThat(late)
        .failsWithin(Duration.ZERO)
        .withThrowableThat()
        .withCauseInstanceOf(ScsiStatusException.class);
    assertThat(b.state.isServed()).isFalse();
    assertThat(hasRecord(b)).as("the loss of the record has not been accepted").isFalse();
    assertThat(notifications)
        .as("sessions are notified of a reset")
        .containsExactly(LunRecord.initial(SimulatedHead.IDENTITY));

    c.call(() -> {
      c.state.replaceLostRecord();
      return null;
    });
    assertThat(simulation.runUntil(() -> b.state.isServed() && c.state.isServed(), LONG)).isTrue();
    assertThat(b.state.record()).isEqualTo(c.state.record());
    assertThat(b.state.record().modes()).as("a new one").isEqualTo(ModePageSettings.DEFAULT);
    assertThat(b.call(change(b, true)).modes().descriptorSense()).isTrue();
  }

  /** Starts a write that waits, inside the gate, for a part of the array that a dead node held. */
  private static CompletableFuture<Void> writeBehind(SimulatedHead dead, SimulatedHead head) {
    return head.begin(() -> {
      LunRecord _ = head.state.enter();
      while (!head.membership.standing().isGone(dead.incarnation())
          || !head.gates.areTakeoversComplete(SimulatedHead.ARRAY)) {
        head.env.sleep(Duration.ofSeconds(1));
      }
      head.state.leave();
      return null;
    });
  }

  @Test
  void aRecordChangeDoesNotEjectAHeadWhoseWriteWaitsForADeadNode() throws Exception {
    SimulatedHead a = head(1);
    SimulatedHead b = head(2);
    SimulatedHead dead = joined(3);
    canFence = false;
    dead.node.kill();
    CompletableFuture<Void> write = writeBehind(dead, a);
    for (int i = 0; i < 5; i++) { // Each attempt takes 25 s.
      assertThatThrownBy(() -> b.call(change(b, true))).isInstanceOf(ScsiStatusException.class);
      assertThat(a.isUp()).isTrue();
    }
    assertThat(write).isNotDone();

    canFence = true;
    assertThat(simulation.runUntil(write::isDone, LONG)).isTrue();
    assertThat(b.call(change(b, true)).modes().descriptorSense()).isTrue();
    assertThat(a.isUp()).isTrue();
  }

  @Test
  void aHeadThatLeavesWithAPendingChangeBlocksNoOtherHead() throws Exception {
    SimulatedHead a = head(1);
    SimulatedHead b = head(2);
    SimulatedHead c = head(3);
    c.call(c.state::enter);
    // This change is first in line until c is done.
    CompletableFuture<LunRecord> first = b.begin(change(b, true));
    simulation.run(Duration.ofSeconds(1));
    CompletableFuture<LunRecord> late = a.begin(change(a, false));
    simulation.run(Duration.ofSeconds(1));
    CompletableFuture<Void> left =
        a.begin(() -> {
          a.state.close();
          return null;
        });
    simulation.run(Duration.ofSeconds(1));
    c.state.leave();
    assertThat(simulation.runUntil(() -> first.isDone() && late.isDone() && left.isDone(), LONG))
        .isTrue();
    assertThat(left).isCompleted();

    assertThat(b.call(change(b, false)).version()).isEqualTo(first.get().version() + 1);
    assertThat(a.isUp()).isTrue();
  }

  @Test
  void aHeadThatIsEjectedWhileItsChangeWaitsCanStillBeClosed() throws Exception {
    SimulatedHead a = head(1);
    SimulatedHead b = head(2);
    b.call(b.state::enter);
    CompletableFuture<LunRecord> change = a.begin(change(a, true));
    simulation.run(Duration.ofSeconds(1));
    var _ = b.membership.eject(a.number, Membership.Vouch.NO, "the test wants it");
    assertThat(simulation.runUntil(change::isDone, LONG)).isTrue();
    assertThat(a.isOver()).isTrue();

    a.call(() -> {
      a.state.close();
      return null;
    });
  }
}
