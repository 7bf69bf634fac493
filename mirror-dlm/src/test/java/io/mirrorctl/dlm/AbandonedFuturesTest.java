package io.mirrorctl.dlm;

import static io.mirrorctl.dlm.lock.LockMode.EX;
import static io.mirrorctl.dlm.lock.LockMode.NL;
import static io.mirrorctl.dlm.lock.LockMode.PR;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;
import static org.awaitility.Awaitility.await;

import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.dlm.lock.Lock;
import io.mirrorctl.dlm.lock.LockMode;
import io.mirrorctl.dlm.lock.LockOutcome;
import io.mirrorctl.dlm.lock.Step;
import io.mirrorctl.dlm.member.Heartbeat;
import io.mirrorctl.dlm.member.MemberSettings;
import io.mirrorctl.dlm.member.MembershipListener;
import io.mirrorctl.dlm.message.Begun;
import io.mirrorctl.dlm.message.ClusterMessage;
import io.mirrorctl.dlm.message.Delivery;
import io.mirrorctl.dlm.message.LockspaceChannel;
import io.mirrorctl.dlm.message.MessageListener;
import java.io.IOException;
import java.nio.file.Path;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.TimeoutException;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

/** Cancelled futures withdraw their requests, and callbacks cannot block the lock manager. */
class AbandonedFuturesTest {
  private LocksRig rig;
  private LockspaceChannel a;
  private LockspaceChannel b;
  private Lock first;
  private Lock second;

  @BeforeEach
  void start(@TempDir Path directory) throws Exception {
    rig = new LocksRig(directory);
    a = join(1);
    b = join(2);
    first = a.lockspace().lock("x");
    second = b.lockspace().lock("x");
    convert(first, EX);
  }

  private LockspaceChannel join(int node) throws IOException {
    var settings = MemberSettings.of(node).with(new Heartbeat(500, 10, 6));
    return rig.resources
        .closeLater(LockManager.join(rig.options("/shop"), settings, new MembershipListener() {}))
        .channel("s", MessageListener.applying(_ -> {}));
  }

  @AfterEach
  void stop() {
    rig.close();
  }

  private static void convert(Lock lock, LockMode mode) {
    assertGranted(lock.convert(mode));
  }

  private static void assertGranted(CompletableFuture<LockOutcome> outcome) {
    assertThat(outcome).succeedsWithin(TestTimeout.AFTER).isInstanceOf(LockOutcome.Granted.class);
  }

  @Test
  void aTimedOutRequestIsWithdrawnAndCanBeRepeatedImmediately() {
    for (int i = 0; i < 5; i++) {
      assertThatThrownBy(second.convert(EX).orTimeout(5, TimeUnit.MILLISECONDS)::join)
          .hasCauseInstanceOf(TimeoutException.class);
    }
    convert(first, NL);
    convert(first, EX);
  }

  @Test
  void aGrantThatRacesWithCancellationIsReleased() {
    convert(second, NL);
    for (int i = 0; i < 50; i++) {
      var request = second.convert(EX);
      convert(first, NL);
      if (!request.cancel(true)) {
        convert(second, NL);
      }
      convert(first, EX);
    }
  }

  @Test
  void anAbandonedRunRestoresTheModesThatWereAlreadyGranted() {
    Lock other = b.lockspace().lock("y");
    convert(other, PR);
    var run = b.lockspace().run(List.of(Step.to(other, EX), Step.to(second, EX)));
    await().untilAsserted(() -> assertThat(other.granted()).contains(EX));
    assertThat(run.cancel(true)).isTrue();
    convert(a.lockspace().lock("y"), PR);
    assertThat(other.granted()).contains(PR);
  }

  @Test
  void anAbandonedReleaseStillReleases() {
    first.convert(NL).cancel(true);
    convert(second, EX);
  }

  @Test
  void anAbandonedTransactionDoesNotKeepTheToken() {
    var open = (Begun.Open) a.channel().begin().outcome().join();
    assertThat(b.channel().begin().outcome().cancel(true)).isTrue();
    open.transaction().end().join();
    assertThat(b.channel().send(new ClusterMessage.ChangeCapacity(1)).outcome())
        .succeedsWithin(TestTimeout.AFTER)
        .isInstanceOf(Delivery.Delivered.class);
  }

  @Test
  void aDependentStageCanWaitForAnotherLock() {
    var nested = second.convert(EX).thenApply(_ -> b.lockspace().lock("y").convert(EX).join());
    convert(first, NL);
    assertGranted(nested);
  }

  @Test
  void aBlockedCallbackDoesNotStopLaterOnes() {
    var entered = new CompletableFuture<Void>();
    var finish = new CompletableFuture<Void>();
    Lock held =
        a.lockspace()
            .lock(
                "y",
                _ -> {
                  entered.complete(null);
                  finish.join();
                });
    convert(held, EX);
    var waiting = b.lockspace().lock("y").convert(EX);
    entered.join();
    try {
      convert(held, NL);
      assertGranted(waiting);
    } finally {
      finish.complete(null);
    }
  }
}
