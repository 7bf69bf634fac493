package io.mirrorctl.dlm;

import static io.mirrorctl.dlm.RecordingNode.convert;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;
import static org.awaitility.Awaitility.await;

import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.dlm.lock.Lock;
import io.mirrorctl.dlm.lock.LockMode;
import io.mirrorctl.dlm.lock.LockOutcome;
import io.mirrorctl.dlm.lock.Lockspace;
import io.mirrorctl.dlm.lock.LockspaceListener;
import io.mirrorctl.dlm.member.HaltCode;
import io.mirrorctl.dlm.member.MemberSettings;
import io.mirrorctl.dlm.member.MembershipListener;
import io.mirrorctl.dlm.message.Answer;
import io.mirrorctl.dlm.message.Begun;
import io.mirrorctl.dlm.message.ChannelSettings;
import io.mirrorctl.dlm.message.ClusterMessage.ChangeCapacity;
import io.mirrorctl.dlm.message.Delivery;
import io.mirrorctl.dlm.message.DiskFailureReport;
import io.mirrorctl.dlm.message.MessageListener;
import io.mirrorctl.dlm.message.Transaction;
import io.mirrorctl.dlm.zookeeper.EmbeddedZooKeeper;
import io.mirrorctl.dlm.zookeeper.ZooKeeperOptions;
import java.io.IOException;
import java.nio.file.Path;
import java.time.Duration;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionStage;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.TimeUnit;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

/**
 * Tests broadcasts between the members of a lockspace, through the public API of the lock manager.
 */
class LockManagerBroadcastsTest {
  /**
   * Settings that eject an unresponsive node quickly, but not a node that is only slow on a busy
   * machine.
   */
  private static final ChannelSettings SHORT_TIMEOUTS =
      ChannelSettings.DEFAULT.withLimit(Duration.ofSeconds(3));

  private static final Delivery DELIVERED = new Delivery.Delivered(DiskFailureReport.NONE);

  @TempDir private Path directory;
  private EmbeddedZooKeeper servers;

  @BeforeEach
  void start() throws Exception {
    servers = EmbeddedZooKeeper.start(EmbeddedZooKeeper.Options.in(directory));
  }

  @AfterEach
  void stop() {
    servers.close();
  }

  private ZooKeeperOptions cluster() {
    return ZooKeeperOptions.of(servers.connectString(), "/shop");
  }

  @Test
  void everyMemberReceivesABroadcastBeforeItsSenderContinues() throws Exception {
    try (var one = new RecordingNode(cluster(), 1);
        var two = new RecordingNode(cluster(), 2)) {
      try (var three = new RecordingNode(cluster(), 3)) {
        assertThat(two.send(7).join()).isEqualTo(DELIVERED);
        assertThat(one.received).containsExactly(new ChangeCapacity(7));
        assertThat(three.received).containsExactly(new ChangeCapacity(7));
        assertThat(two.received).isEmpty();
      }
      assertThat(one.send(8).join()).isEqualTo(DELIVERED);
      assertThat(two.received).containsExactly(new ChangeCapacity(8));
    }
  }

  /** Covers T5. */
  @Test
  void aJoinersInitialStateIsFollowedByEveryLaterMessageAndNoOther() throws Exception {
    try (var one = new RecordingNode(cluster(), 1)) {
      one.send(1).join();
      var sent = new CompletableFuture<Delivery>();
      var settings =
          ChannelSettings.DEFAULT.learning(_ -> {
            var _ = one.send(2).thenAccept(sent::complete);
            return CompletableFuture.runAsync(
                () -> assertThat(sent).isNotDone(),
                CompletableFuture.delayedExecutor(300, TimeUnit.MILLISECONDS));
          });
      try (var two =
          new RecordingNode(
              cluster(),
              2,
              settings,
              _ -> CompletableFuture.completedFuture(new Answer.Accepted()))) {
        assertThat(sent.orTimeout(TestTimeout.SECONDS, TimeUnit.SECONDS).join())
            .isEqualTo(DELIVERED);
        assertThat(two.received).containsExactly(new ChangeCapacity(2));
      }
    }
  }

  @Test
  void aJoinThatCannotLoadItsStateFailsAndBlocksNoOtherNode() throws Exception {
    try (var one = new RecordingNode(cluster(), 1)) {
      var settings =
          ChannelSettings.DEFAULT.learning(
              _ -> CompletableFuture.failedFuture(new IOException("the shelf is empty")));
      try (LockManager second = LockManager.join(cluster(), 2)) {
        assertThatThrownBy(() ->
                second.channel(
                    "warehouse",
                    settings,
                    new LockspaceListener() {},
                    MessageListener.applying(_ -> {})))
            .isInstanceOf(IOException.class)
            .hasMessageContaining("the shelf is empty");
        assertThat(second.lockspace("warehouse").slot()).isEqualTo(1);
        assertThat(one.send(1).join()).isEqualTo(DELIVERED);
      }
    }
  }

  @Test
  void aJoinThatFailsAfterSendingHaltsAndLeavesAnInterruptedTransaction() throws Exception {
    try (var one = new RecordingNode(cluster(), 1)) {
      var settings =
          ChannelSettings.DEFAULT.learning(transaction ->
              transaction
                  .send(new ChangeCapacity(7))
                  .thenCompose(_ -> CompletableFuture.failedFuture(new IOException("torn"))));
      var halts = new CopyOnWriteArrayList<HaltCode>();
      MembershipListener haltRecorder =
          new MembershipListener() {
            @Override
            public CompletionStage<Void> halted(HaltCode code, String text) {
              halts.add(code);
              return CompletableFuture.completedFuture(null);
            }
          };
      try (LockManager second = LockManager.join(cluster(), MemberSettings.of(2), haltRecorder)) {
        assertThatThrownBy(() ->
                second.channel(
                    "warehouse",
                    settings,
                    new LockspaceListener() {},
                    MessageListener.applying(_ -> {})))
            .isInstanceOf(IOException.class)
            .hasMessageContaining("torn");
        await().untilAsserted(() -> assertThat(halts).containsExactly(HaltCode.CALLBACK_FAILED));
        var begun =
            one.warehouse
                .channel()
                .begin()
                .outcome()
                .orTimeout(TestTimeout.SECONDS, TimeUnit.SECONDS);
        Transaction next = ((Begun.Open) begun.join()).transaction();
        assertThat(next.interrupted()).isTrue();
        next.end().join();
      }
    }
  }

  @Test
  void aViolatedInvariantOnTheLoopHaltsTheNodeAndAnExceptionOfACallbackDoesNot() throws Exception {
    try (var one = new RecordingNode(cluster(), 1);
        var two = new RecordingNode(cluster(), 2)) {
      Lockspace lockspace = one.warehouse.lockspace();
      convert(
          lockspace.lock(
              "clumsy",
              _ -> {
                throw new IllegalStateException("dropped it");
              }),
          LockMode.EX);
      convert(
          lockspace.lock(
              "broken",
              _ -> {
                throw new AssertionError("two owners");
              }),
          LockMode.EX);
      var _ = two.warehouse.lockspace().lock("clumsy").convert(LockMode.EX);
      assertThat(one.send(7).join()).isEqualTo(DELIVERED);
      assertThat(one.haltReasons).isEmpty();

      var _ = two.warehouse.lockspace().lock("broken").convert(LockMode.EX);

      await().untilAsserted(() -> assertThat(one.haltReasons).hasSize(2));
      assertThat(one.haltReasons.getFirst()).startsWith("CALLBACK_FAILED").contains("two owners");
      assertThat(one.manager.membership().lease().isValid()).isFalse();
    }
  }

  @Tag("slow")
  @Test
  void anUnresponsiveMemberIsEjectedAndTheSenderContinues() throws Exception {
    try (var one = new RecordingNode(cluster(), 1, SHORT_TIMEOUTS);
        var silent =
            new RecordingNode(
                cluster(), 2, ChannelSettings.DEFAULT, _ -> new CompletableFuture<>());
        var three = new RecordingNode(cluster(), 3)) {
      Lock lock = silent.warehouse.lockspace().lock("stock");
      convert(one.warehouse.lockspace().lock("stock"), LockMode.EX);
      var waiting = lock.convert(LockMode.EX);

      assertThat(one.send(7).join()).isEqualTo(DELIVERED);

      assertThat(three.received).containsExactly(new ChangeCapacity(7));
      await().untilAsserted(() -> assertThat(silent.haltReasons).hasSize(2));
      assertThat(silent.haltReasons.getFirst()).startsWith("EJECTED").contains("node 1", "3000 ms");
      assertThat(silent.haltReasons.getLast())
          .startsWith("lockspace: ")
          .contains("ejected", "3000 ms");
      assertThat(waiting.orTimeout(TestTimeout.SECONDS, TimeUnit.SECONDS).join())
          .isInstanceOf(LockOutcome.Halted.class);
      assertThat(silent.send(1).join()).isInstanceOf(Delivery.NotSent.class);
    }
  }

  @Test
  void aMemberThatCannotApplyAFactHalts() throws Exception {
    try (var one = new RecordingNode(cluster(), 1);
        var unable =
            new RecordingNode(
                cluster(),
                2,
                ChannelSettings.DEFAULT,
                _ -> CompletableFuture.completedFuture(Answer.refused("no room")))) {
      assertThat(one.send(7).join()).isEqualTo(DELIVERED);

      await().untilAsserted(() -> assertThat(unable.haltReasons).hasSize(2));
      assertThat(unable.haltReasons.getFirst()).startsWith("CALLBACK_FAILED").contains("no room");
      assertThat(unable.manager.membership().lease().isValid()).isFalse();
      await()
          .untilAsserted(
              () -> assertThat(one.manager.membership().clusterInfo().join().active()).hasSize(1));
    }
  }
}
