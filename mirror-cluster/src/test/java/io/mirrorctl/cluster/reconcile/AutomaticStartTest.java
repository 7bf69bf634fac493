package io.mirrorctl.cluster.reconcile;

import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.cluster.reconcile.ArrayHost.CloseCause;
import io.mirrorctl.cluster.reconcile.ArrayState.OfflineCause;
import io.mirrorctl.cluster.reconcile.ArrayState.Running;
import io.mirrorctl.cluster.reconcile.ArrayState.StartFailure;
import io.mirrorctl.cluster.reconcile.ArrayState.Waiting;
import io.mirrorctl.cluster.reconcile.DesiredArray.MissingDisks;
import io.mirrorctl.cluster.reconcile.DesiredArray.Settings;
import io.mirrorctl.cluster.reconcile.DesiredArray.Source;
import io.mirrorctl.cluster.reconcile.ScriptedArrayHost.Instance;
import io.mirrorctl.cluster.reconcile.ScriptedArrayHost.Step;
import java.io.IOException;
import java.util.List;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.EnumSource;

/** Tests when the reconciler starts waiting and offline arrays, and with which permission. */
class AutomaticStartTest extends ReconcilerFixture {
  private static final DesiredArray REMEMBERED = array(VOL, Source.REMEMBERED, 1);

  @Test
  void anArrayIsWaitingBeforeItsFirstAttempt() {
    run(() -> reconciler.declare(REMEMBERED));
    pass(60);
    assertThat(reconciler.state(VOL)).isEqualTo(new Waiting<>(Optional.empty()));
    assertThat(host.seconds(Step.FIND, VOL)).isEmpty();
    run(reconciler::begin);
    assertState(VOL, Running.class);
  }

  @Test
  void theDelayGrowsToFourSecondsInTheGracePeriodAndThenToTen() {
    var _ = host.fail(Step.FIND, VOL);
    boot(REMEMBERED);
    pass(60);
    assertThat(host.seconds(Step.FIND, VOL))
        .containsExactly(0L, 1L, 3L, 7L, 11L, 15L, 19L, 23L, 27L, 31L, 39L, 49L, 59L);
    host.heal(Step.FIND, VOL);
    pass(10);
    assertState(VOL, Running.class);
  }

  @Test
  void theStateHoldsTheLatestFailure() {
    IOException first = host.fail(Step.FIND, VOL);
    boot(REMEMBERED);
    assertThat(reconciler.state(VOL).failure().map(StartFailure::cause)).containsSame(first);
    host.heal(Step.FIND, VOL);
    IOException second = host.fail(Step.ASSEMBLE, VOL);
    pass(1);
    assertThat(reconciler.state(VOL).failure().map(StartFailure::cause)).containsSame(second);

    host.heal(Step.ASSEMBLE, VOL);
    pass(2);
    IOException third = host.fail(Step.FIND, VOL);
    losePath(VOL);
    pass(1);
    assertThat(reconciler.state(VOL).failure().map(StartFailure::cause)).containsSame(third);
  }

  @Test
  void aConfiguredDegradedStartWaitsForTheGracePeriodAndNeverAppliesToARestart() {
    host.lacksDisk = true;
    boot(configured(MissingDisks.START, false));
    pass(40);
    assertThat(host.seconds(Step.OFFER, VOL)).containsExactly(31L);
    assertThat(host.arguments(Step.ASSEMBLE, VOL)).endsWith(StartPermission.of(true, false));
    losePath(VOL);
    pass(100);
    assertOffline(VOL, OfflineCause.PATH_LOST);
  }

  @Test
  void aReadOnlyDegradedStartHasNoGracePeriod() {
    host.lacksDisk = true;
    boot(configured(MissingDisks.START, true));
    assertState(VOL, Running.class);
  }

  @Test
  void aProvenDegradedStartFollowsTheGracePeriod() {
    host.lacksDisk = true;
    boot(REMEMBERED);
    pass(40);
    assertThat(host.seconds(Step.VOTE, VOL)).startsWith(1L);
    assertThat(host.seconds(Step.OFFER, VOL)).containsExactly(31L);
    assertThat(host.arguments(Step.ASSEMBLE, VOL)).endsWith(StartPermission.IF_PROVEN);
  }

  @Test
  void aRefusedProofIsReportedBesideTheCause() {
    host.lacksDisk = true;
    IOException refusal = host.fail(Step.PROVE, VOL);
    boot(REMEMBERED);
    pass(40);
    assertThat(reconciler.state(VOL).failure().flatMap(StartFailure::degradedRefusal))
        .containsSame(refusal);
    assertThat(host.arguments(Step.ASSEMBLE, VOL)).containsOnly(StartPermission.NONE);
  }

  @Test
  void aReadOnlyArrayNeverStartsOnProof() {
    host.lacksDisk = true;
    boot(configured(MissingDisks.START_IF_PROVEN, true));
    pass(100);
    assertState(VOL, Waiting.class);
  }

  @Test
  void anArrayThatRequiresAllDisksVotesButNeitherStartsNorRestartsDegraded() {
    host.lacksDisk = true;
    boot(configured(MissingDisks.WAIT, false));
    pass(100);
    assertState(VOL, Waiting.class);
    assertThat(host.seconds(Step.VOTE, VOL)).isNotEmpty();

    run(() -> reconciler.start(array(VOL, Source.COMMAND, 1), StartPermission.of(true, false)));
    var _ = host.fail(Step.FIND, VOL);
    losePath(VOL);
    pass(100);
    assertOffline(VOL, OfflineCause.PATH_LOST);
  }

  @Test
  void theGracePeriodOfARestartBeginsWhenTheArrayGoesOffline() {
    boot(REMEMBERED);
    pass(100);
    host.lacksDisk = true;
    var _ = host.fail(Step.FIND, VOL);
    losePath(VOL);
    pass(40);
    assertThat(host.seconds(Step.OFFER, VOL)).containsExactly(0L, 131L);
    assertThat(host.arguments(Step.ASSEMBLE, VOL)).endsWith(StartPermission.IF_PROVEN);
  }

  @Test
  void aRestartBacksOffToThirtySeconds() {
    boot(REMEMBERED);
    var _ = host.fail(Step.FIND, VOL);
    losePath(VOL);
    pass(125);
    assertThat(host.seconds(Step.FIND, VOL))
        .containsExactly(0L, 1L, 3L, 7L, 15L, 31L, 61L, 91L, 121L);
  }

  @Test
  void theDelayKeepsGrowingUntilTheArrayHasRunForAMinute() {
    boot(REMEMBERED);
    for (int uptime : List.of(10, 10, 70, 10)) {
      losePath(VOL);
      pass(uptime);
    }
    assertThat(host.seconds(Step.OFFER, VOL)).containsExactly(0L, 1L, 12L, 24L, 91L);
  }

  @Test
  void aRestartKeepsTheSettingsButNotTheOperatorsPermission() {
    var settings = new Settings(true, true);
    StartPermission forced = StartPermission.of(true, true);
    run(() -> reconciler.start(array(VOL, Source.COMMAND, 1, settings), forced));
    losePath(VOL);
    pass(2);
    run(() -> reconciler.onHalted("expired"));
    run(reconciler::onRejoined);
    run(() -> reconciler.restart(VOL, "change", _ -> {}));
    assertThat(running(VOL).desired.settings()).isEqualTo(settings);
    assertThat(host.arguments(Step.ASSEMBLE, VOL))
        .containsExactly(forced, StartPermission.NONE, StartPermission.NONE, StartPermission.NONE);
  }

  @Test
  void aHaltTakesOnlySharedArraysOfflineUntilTheRejoin() {
    boot(REMEMBERED, array("local", Source.REMEMBERED, 2));
    run(() -> reconciler.onHalted("expired"));
    pass(100);
    assertOffline(VOL, OfflineCause.HALTED);
    assertThat(host.arguments(Step.CLOSE, VOL)).containsExactly(CloseCause.OFFLINE);
    assertThat(host.arguments(Step.CLOSE, "local")).isEmpty();
    assertThat(submit(() -> reconciler.start(REMEMBERED, StartPermission.NONE)))
        .isCompletedExceptionally();
    run(reconciler::onRejoined);
    assertState(VOL, Running.class);
  }

  @Test
  void aFailedRestartAfterARejoinWaitsForTheDisksUnlessTheNodeHaltedAgain() {
    boot(REMEMBERED);
    run(() -> reconciler.onHalted("expired"));
    var _ = host.fail(Step.FIND, VOL);
    host.isMember = false;
    run(reconciler::onRejoined);
    assertOffline(VOL, OfflineCause.HALTED);
    host.isMember = true;
    run(reconciler::onRejoined);
    assertOffline(VOL, OfflineCause.PATH_LOST);
    host.heal(Step.FIND, VOL);
    pass(1);
    assertState(VOL, Running.class);
  }

  @Test
  void anArrayThatWasAssembledAcrossAHaltIsNotOffered() {
    host.block(Step.ASSEMBLE, VOL);
    boot(REMEMBERED);
    CompletableFuture<Void> halted = submit(() -> reconciler.onHalted("expired"));
    assertThat(halted).isNotDone();
    run(() -> host.heal(Step.ASSEMBLE, VOL));
    assertThat(halted).isCompleted();
    assertThat(host.seconds(Step.OFFER, VOL)).isEmpty();
    assertThat(host.arguments(Step.CLOSE, VOL)).containsExactly(CloseCause.OFFLINE);
    pass(1);
    assertState(VOL, Running.class);
  }

  @Test
  void aLostPathOfAnEarlierInstanceIsIgnored() {
    boot(REMEMBERED);
    Instance earlier = running(VOL);
    run(() -> reconciler.restart(VOL, "change", _ -> {}));
    run(() -> reconciler.onPathLost(VOL, earlier, "cut"));
    pass(10);
    assertThat(host.seconds(Step.CLOSE, VOL)).hasSize(1);
  }

  @Test
  void aSlowRestartForAChangeIsNoLostPath() {
    boot(REMEMBERED);
    host.block(Step.ASSEMBLE, VOL);
    CompletableFuture<Void> changed = submit(() -> reconciler.restart(VOL, "change", _ -> {}));
    pass(10);
    assertOffline(VOL, OfflineCause.CHANGING);
    run(() -> host.heal(Step.ASSEMBLE, VOL));
    assertThat(changed).isCompleted();
    assertState(VOL, Running.class);
  }

  @Test
  void aFailedRestartForAChangeIsRetried() {
    boot(REMEMBERED);
    var _ = host.fail(Step.ASSEMBLE, VOL);
    assertThat(submit(() -> reconciler.restart(VOL, "change", _ -> {}))).isCompletedExceptionally();
    assertOffline(VOL, OfflineCause.PATH_LOST);
    host.heal(Step.ASSEMBLE, VOL);
    pass(1);
    assertState(VOL, Running.class);
  }

  @ParameterizedTest
  @EnumSource(names = {"FIND", "ASSEMBLE", "OFFER"})
  void aBlockedStartDelaysNoOtherArray(Step step) {
    host.block(step, "local");
    boot(array("local", Source.CONFIGURATION, 2), REMEMBERED);
    assertState(VOL, Running.class);
    CompletableFuture<Void> ready = submit(() -> reconciler.awaitAttempts(() -> false));
    CompletableFuture<Void> halted = submit(() -> reconciler.onHalted("expired"));
    pass(6);
    assertThat(halted).isCompleted();
    run(reconciler::onRejoined);
    assertState(VOL, Running.class);
    pass(6);
    assertThat(ready).isCompleted();
  }

  @Test
  void aBlockedStopDelaysNoOtherArray() {
    boot(array("hung", Source.REMEMBERED, 2));
    host.block(Step.CLOSE, "hung");
    run(() -> reconciler.forget("hung"));
    run(() -> reconciler.declare(REMEMBERED));
    assertState(VOL, Running.class);
  }

  @Test
  void aStartingNodeWaitsForItsOnlyArrayUntilItIsCancelled() {
    host.block(Step.ASSEMBLE, VOL);
    boot(REMEMBERED);
    var cancelled = new CompletableFuture<Void>();
    CompletableFuture<Void> ready = submit(() -> reconciler.awaitAttempts(cancelled::isDone));
    pass(100);
    assertThat(ready).isNotDone();
    cancelled.complete(null);
    pass(1);
    assertThat(ready).isCompleted();
  }
}
