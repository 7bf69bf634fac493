package io.mirrorctl.cluster.reconcile;

import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.cluster.reconcile.ArrayHost.CloseCause;
import io.mirrorctl.cluster.reconcile.ArrayState.OfflineCause;
import io.mirrorctl.cluster.reconcile.ArrayState.Running;
import io.mirrorctl.cluster.reconcile.ArrayState.Stopped;
import io.mirrorctl.cluster.reconcile.ArrayState.Waiting;
import io.mirrorctl.cluster.reconcile.DesiredArray.Settings;
import io.mirrorctl.cluster.reconcile.DesiredArray.Source;
import io.mirrorctl.cluster.reconcile.ScriptedArrayHost.Step;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.EnumSource;

/** Tests how declarations and an operator's commands change the table. */
class ArrayReconcilerTest extends ReconcilerFixture {
  private static final DesiredArray REMEMBERED = array(VOL, Source.REMEMBERED, 1);
  private static final DesiredArray COMMAND = array(VOL, Source.COMMAND, 1);

  @Test
  void theSourceWithTheHighestPrecedenceKeepsAName() {
    DesiredArray typed = array(VOL, Source.COMMAND_LINE, 3);
    run(() -> reconciler.declare(REMEMBERED));
    boot(typed, array(VOL, Source.CONFIGURATION, 2), REMEMBERED);
    run(() -> reconciler.forget(VOL));
    run(() -> reconciler.amend(VOL, Optional.of(REMEMBERED)));
    assertThat(running(VOL).desired).isEqualTo(typed);
    assertThat(reconciler.declaration(VOL)).contains(typed);
  }

  @Test
  void ofTwoNamesForOneArrayTheEarlierDeclarationRuns() {
    host.block(Step.FIND, "listed");
    boot(
        new DesiredArray(
            "listed", Source.CONFIGURATION, Optional.empty(), REMEMBERED.disks(), PLAIN),
        REMEMBERED);
    assertState(VOL, Waiting.class);
    run(() -> host.heal(Step.FIND, "listed"));
    assertState("listed", Running.class);
    assertState(VOL, Stopped.class);
  }

  @Test
  void aReadOnlyViewStartsOnlyBesideAnArrayOfItsOwnSource() {
    var readOnly = new Settings(true, false);
    boot(
        array(VOL, Source.CONFIGURATION, 1),
        array("view", Source.CONFIGURATION, 1, readOnly),
        array("outranked", Source.REMEMBERED, 1, readOnly));
    assertState(VOL, Running.class);
    assertState("view", Running.class);
    assertState("outranked", Stopped.class);
  }

  @Test
  void aWaitingArrayStartsWithItsLatestSettings() {
    var _ = host.fail(Step.FIND, VOL);
    boot(REMEMBERED);
    DesiredArray coherent = array(VOL, Source.REMEMBERED, 1, new Settings(false, true));
    run(() -> reconciler.declare(coherent));
    host.heal(Step.FIND, VOL);
    pass(1);
    assertThat(running(VOL).desired).isEqualTo(coherent);
  }

  @Test
  void aStoppedArrayStaysStopped() {
    boot(REMEMBERED);
    run(() -> reconciler.stop(VOL));
    assertThat(host.arguments(Step.CLOSE, VOL)).containsExactly(CloseCause.OPERATOR);
    run(() -> reconciler.declare(array(VOL, Source.REMEMBERED, 1, new Settings(false, true))));
    assertStaysStopped();
    assertThat(host.seconds(Step.ASSEMBLE, VOL)).hasSize(1);
  }

  private void assertStaysStopped() {
    run(() -> reconciler.onHalted("expired"));
    run(reconciler::onRejoined);
    pass(200);
    assertState(VOL, Stopped.class);
  }

  @ParameterizedTest
  @EnumSource
  void stoppingAnOfflineArrayEndsItsRestarts(OfflineCause cause) {
    boot(REMEMBERED);
    switch (cause) {
      case HALTED -> run(() -> reconciler.onHalted("expired"));
      case PATH_LOST -> losePath(VOL);
      case CHANGING -> {
        host.block(Step.ASSEMBLE, VOL);
        var _ = submit(() -> reconciler.restart(VOL, "change", _ -> {}));
      }
    }
    assertOffline(VOL, cause);
    run(() -> reconciler.stop(VOL));
    run(() -> host.heal(Step.ASSEMBLE, VOL));
    assertStaysStopped();
    assertThat(host.seconds(Step.CANCEL, VOL)).hasSize(1);
  }

  @ParameterizedTest
  @EnumSource(names = {"FIND", "ASSEMBLE"})
  void aStopOvertakesAnAttempt(Step step) {
    host.block(step, VOL);
    boot(REMEMBERED);
    run(() -> reconciler.stop(VOL));
    run(() -> host.heal(step, VOL));
    assertStaysStopped();
    assertThat(host.seconds(Step.OFFER, VOL)).isEmpty();
    assertThat(host.seconds(Step.CLOSE, VOL)).hasSameSizeAs(host.seconds(Step.ASSEMBLE, VOL));
  }

  @Test
  void aStopWaitsForAnArrayThatIsBeingOffered() {
    host.block(Step.OFFER, VOL);
    boot(REMEMBERED);
    CompletableFuture<Void> stop = submit(() -> reconciler.stop(VOL));
    assertThat(stop).isNotDone();
    run(() -> host.heal(Step.OFFER, VOL));
    assertThat(stop).isCompleted();
    assertThat(host.seconds(Step.WITHDRAW, VOL)).hasSize(1);
    assertStaysStopped();
  }

  @Test
  void anArrayInUseIsNeitherStoppedNorForgotten() {
    boot(REMEMBERED);
    var _ = host.fail(Step.CHECK_UNUSED, VOL);
    assertThat(submit(() -> reconciler.stop(VOL))).isCompletedExceptionally();
    run(() -> reconciler.forget(VOL));
    assertState(VOL, Running.class);
    assertThat(host.seconds(Step.WITHDRAW, VOL)).isEmpty();
  }

  @Test
  void anArrayIsStoppedEvenIfClosingItFails() {
    boot(REMEMBERED);
    var _ = host.fail(Step.CLOSE, VOL);
    assertThat(submit(() -> reconciler.stop(VOL))).isCompletedExceptionally();
    assertStaysStopped();
  }

  @Test
  void aFailedCommandIsNotRetried() {
    boot();
    var _ = host.fail(Step.ASSEMBLE, VOL);
    assertThat(submit(() -> reconciler.start(COMMAND, StartPermission.of(true, true))))
        .isCompletedExceptionally();
    pass(100);
    assertThat(host.seconds(Step.ASSEMBLE, VOL)).hasSize(1);
    assertThat(reconciler.entries()).isEmpty();
  }

  @Test
  void aCommandDoesNotWaitForTheSearchOfAnAttempt() {
    host.block(Step.FIND, VOL);
    boot(REMEMBERED);
    run(() -> reconciler.start(COMMAND, StartPermission.NONE));
    run(() -> host.heal(Step.FIND, VOL));
    assertThat(submit(() -> reconciler.start(COMMAND, StartPermission.NONE)))
        .isCompletedExceptionally();
    assertThat(host.arguments(Step.OFFER, VOL)).containsExactly(COMMAND);
  }

  @ParameterizedTest
  @EnumSource(names = {"FIND", "ASSEMBLE", "OFFER", "CLOSE"})
  void aForgottenArrayLeavesTheTableAtAnyStepOfItsStart(Step step) {
    host.block(step, VOL);
    boot(REMEMBERED);
    run(() -> reconciler.forget(VOL));
    run(() -> host.heal(step, VOL));
    assertStaysStopped();
    assertThat(reconciler.entries()).isEmpty();
    assertThat(host.seconds(Step.CLOSE, VOL)).hasSameSizeAs(host.seconds(Step.ASSEMBLE, VOL));
  }

  @Test
  void aRecordOfAnotherArrayReplacesTheEarlierArray() {
    boot(REMEMBERED);
    DesiredArray other = array(VOL, Source.REMEMBERED, 2);
    run(() -> reconciler.declare(other));
    assertThat(running(VOL).desired).isEqualTo(other);
    assertThat(host.arguments(Step.CLOSE, VOL)).containsExactly(CloseCause.OPERATOR);
  }

  @Test
  void forgettingSparesAnotherArrayThatHasTakenTheName() {
    var _ = host.fail(Step.FIND, VOL);
    boot(REMEMBERED);
    run(() -> reconciler.start(array(VOL, Source.COMMAND, 2), StartPermission.NONE));
    run(() -> reconciler.forget(VOL));
    assertState(VOL, Running.class);
  }

  @Test
  void amendingNeitherStartsNorStops() {
    boot(REMEMBERED);
    run(() -> reconciler.amend(VOL, Optional.empty()));
    assertState(VOL, Running.class);
    run(() -> reconciler.stop(VOL));
    run(() -> reconciler.amend(VOL, Optional.of(REMEMBERED)));
    run(() -> reconciler.declare(REMEMBERED));
    assertStaysStopped();
  }

  @Test
  void leavingTheClusterStopsOnlySharedArrays() {
    boot(REMEMBERED, array("cut", Source.REMEMBERED, 2), array("local", Source.REMEMBERED, 3));
    losePath("cut");
    run(reconciler::stopShared);
    assertStaysStopped();
    assertState("cut", Stopped.class);
    assertState("local", Running.class);
    assertThat(host.arguments(Step.CLOSE, VOL)).containsExactly(CloseCause.SHUTDOWN);
  }

  @Test
  void aShutdownStopsIdleArraysFirstAndStartsNoMore() {
    host.block(Step.ASSEMBLE, "a");
    host.block(Step.FIND, "b");
    boot(array("a", Source.REMEMBERED, 2), array("b", Source.REMEMBERED, 3), REMEMBERED);
    CompletableFuture<Void> shutdown = submit(reconciler::shutDown);
    assertThat(host.arguments(Step.CLOSE, VOL)).containsExactly(CloseCause.SHUTDOWN);
    assertThat(shutdown).isNotDone();
    run(() -> host.heal(Step.ASSEMBLE, "a"));
    assertThat(shutdown).isCompleted();
    assertThat(host.arguments(Step.CLOSE, "a")).containsExactly(CloseCause.SHUTDOWN);
    run(() -> host.heal(Step.FIND, "b"));
    assertThat(host.seconds(Step.ASSEMBLE, "b")).isEmpty();
    assertThat(submit(() -> reconciler.start(COMMAND, StartPermission.NONE)))
        .isCompletedExceptionally();
  }
}
