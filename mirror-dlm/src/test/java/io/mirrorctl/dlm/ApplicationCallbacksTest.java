package io.mirrorctl.dlm;

import static io.mirrorctl.dlm.lock.LockMode.EX;
import static io.mirrorctl.dlm.message.MessageListener.applying;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.core.Undeclared;
import io.mirrorctl.dlm.lock.LockRequest;
import io.mirrorctl.dlm.lock.Lockspace;
import io.mirrorctl.dlm.lock.LockspaceListener;
import io.mirrorctl.dlm.member.Heartbeat;
import io.mirrorctl.dlm.member.HoldCause;
import io.mirrorctl.dlm.member.Incarnation;
import io.mirrorctl.dlm.member.MemberSettings;
import io.mirrorctl.dlm.member.MembershipListener;
import io.mirrorctl.dlm.message.ChannelSettings;
import java.io.IOException;
import java.nio.file.Path;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionStage;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.MethodSource;

/** Tests {@link LockManager} with an application whose callbacks fail or are interrupted. */
class ApplicationCallbacksTest {
  private static final MembershipListener SILENT = new MembershipListener() {};

  private LocksRig rig;

  @BeforeEach
  void start(@TempDir Path directory) throws Exception {
    rig = new LocksRig(directory);
  }

  @AfterEach
  void stop() {
    rig.close();
  }

  private LockManager join(int node, MembershipListener listener) throws IOException {
    var settings = MemberSettings.of(node).with(new Heartbeat(500, 10, 8));
    return rig.resources.closeLater(LockManager.join(rig.options("/shop"), settings, listener));
  }

  @ParameterizedTest
  @MethodSource(Undeclared.FAILURES)
  void aFailureToLoadTheInitialStateReachesTheCaller(Throwable failure) throws Exception {
    LockManager manager = join(1, SILENT);
    ChannelSettings settings =
        ChannelSettings.DEFAULT.learning(_ -> {
          throw Undeclared.raise(failure);
        });

    assertThatThrownBy(
            () -> manager.channel("a", settings, new LockspaceListener() {}, applying(_ -> {})))
        .isInstanceOf(IOException.class)
        .hasRootCause(failure);
  }

  @Test
  void aFailedQuestionToTheListenerReachesTheCaller() throws Exception {
    LockManager manager = join(1, SILENT);
    var failure = new IllegalArgumentException();
    var listener =
        new LockspaceListener() {
          @Override
          public boolean takesOver() {
            throw failure;
          }
        };

    assertThatThrownBy(() -> manager.lockspace("a", ChannelSettings.DEFAULT.lockspace(), listener))
        .isSameAs(failure);
    assertThat(manager.lockspace("a").slot()).isZero();
  }

  @ParameterizedTest
  @MethodSource(Undeclared.FAILURES)
  void aMembershipListenerThatFailsEndsTheJoin(Throwable failure) {
    var listener =
        new MembershipListener() {
          @Override
          public CompletionStage<Void> holdIo(HoldCause cause) {
            throw Undeclared.raise(failure);
          }
        };

    assertThatThrownBy(() -> join(1, listener))
        .isInstanceOf(IOException.class)
        .hasMessageContaining(failure.getMessage());
  }

  @ParameterizedTest
  @MethodSource(Undeclared.FAILURES)
  void requestsCompleteAfterACallbackHasFailed(Throwable failure) throws Exception {
    Lockspace space = join(1, SILENT).lockspace("a");
    var called = new CompletableFuture<Void>();

    space
        .lock("x")
        .convert(
            LockRequest.to(EX),
            _ -> {
              called.complete(null);
              throw Undeclared.raise(failure);
            });
    called.join();

    assertThat(space.lock("y").convert(EX)).succeedsWithin(TestTimeout.AFTER);
  }

  @Test
  void anInterruptedThreadStillLeavesCleanly() throws Exception {
    var leftCleanly = new CompletableFuture<Boolean>();
    join(
        1,
        new MembershipListener() {
          @Override
          public void nodeDown(Incarnation node, boolean clean, long epoch) {
            leftCleanly.complete(clean);
          }
        });
    LockManager leaving = join(2, SILENT);
    RecordingNode.convert(leaving.lockspace("a").lock("x"), EX);

    Thread.currentThread().interrupt();
    leaving.close();

    assertThat(Thread.interrupted()).isTrue();
    assertThat(leftCleanly.get()).isTrue();
  }
}
