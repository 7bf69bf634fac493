package io.mirrorctl.dlm;

import static io.mirrorctl.dlm.RecordingNode.convert;
import static io.mirrorctl.dlm.message.MessageListener.applying;
import static java.nio.charset.StandardCharsets.UTF_8;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;
import static org.awaitility.Awaitility.await;

import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.dlm.lock.Grant;
import io.mirrorctl.dlm.lock.Lock;
import io.mirrorctl.dlm.lock.LockMode;
import io.mirrorctl.dlm.lock.LockOutcome;
import io.mirrorctl.dlm.lock.LockOutcome.Granted;
import io.mirrorctl.dlm.lock.Lockspace;
import io.mirrorctl.dlm.lock.LockspaceListener;
import io.mirrorctl.dlm.lock.LockspaceSettings;
import io.mirrorctl.dlm.member.Arbiter;
import io.mirrorctl.dlm.member.FenceAgent;
import io.mirrorctl.dlm.member.HaltCode;
import io.mirrorctl.dlm.member.Heartbeat;
import io.mirrorctl.dlm.member.Incarnation;
import io.mirrorctl.dlm.member.Lease;
import io.mirrorctl.dlm.member.MemberSettings;
import io.mirrorctl.dlm.member.Membership;
import io.mirrorctl.dlm.member.MembershipListener;
import io.mirrorctl.dlm.message.ChannelSettings;
import io.mirrorctl.dlm.message.ClusterMessage.Application;
import io.mirrorctl.dlm.message.ClusterMessage.ChangeCapacity;
import io.mirrorctl.dlm.message.LockspaceChannel;
import io.mirrorctl.dlm.message.MessageListener;
import io.mirrorctl.dlm.store.Bytes;
import io.mirrorctl.dlm.store.Store;
import io.mirrorctl.dlm.store.StoreOp;
import io.mirrorctl.dlm.zookeeper.EmbeddedZooKeeper;
import io.mirrorctl.dlm.zookeeper.ZooKeeperOptions;
import java.io.ByteArrayOutputStream;
import java.io.IOException;
import java.io.PrintStream;
import java.nio.ByteBuffer;
import java.nio.file.Path;
import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionStage;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.TimeUnit;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

/** Tests the public API of the lock manager. */
class LockManagerTest {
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

  /** Ships three orders, and reports its progress to all nodes. */
  private static void ship(ZooKeeperOptions servers, int node, PrintStream out) throws IOException {
    Duration step = Duration.ofSeconds(2); // No order takes longer than this.
    try (LockManager manager = LockManager.join(servers, node)) {
      Lease lease = manager.membership().lease();
      LockspaceChannel shop =
          manager.channel(
              "shop",
              applying(envelope -> {
                if (envelope.message() instanceof Application(Bytes text)) {
                  out.println(node + " hears: " + text.text());
                }
              }));
      Lock lead = shop.lockspace().lock("lead");
      // No other node is the leader.
      if (lead.convert(LockMode.EX).join() instanceof Granted(Grant grant)) {
        // This is the last order that was shipped.
        int order = grant.value().content().buffer().getInt();
        int last = order + 3;
        // This node remains the leader until the step is complete.
        while (order < last
            && lead.granted().isPresent()
            && lease.remaining().compareTo(step) > 0) {
          order++;
          out.println(node + " ships order " + order);
        }
        lead.unlock(Bytes.of(ByteBuffer.allocate(64).putInt(0, order))).join();
        var shipped = new Application(Bytes.utf8("shipped up to " + order));
        // Every other node has now received the message.
        shop.channel().send(shipped).outcome().join();
      }
    }
  }

  @Test
  void theNextLeaderContinuesWhereTheLastOneStopped() throws Exception {
    var printed = new ByteArrayOutputStream();
    var out = new PrintStream(printed, true, UTF_8);
    // All nodes inherit this heartbeat, so that leaders continue even if the machine stalls for 5
    // s.
    var longHeartbeat = MemberSettings.of(4).with(new Heartbeat(500, 10, 6));
    try (var _ = LockManager.join(cluster(), longHeartbeat, new MembershipListener() {});
        var listener = new RecordingNode(cluster(), 3, "shop")) {
      ship(cluster(), 1, out);
      ship(cluster(), 2, out);
      assertThat(listener.received)
          .containsExactly(
              new Application(Bytes.utf8("shipped up to 3")),
              new Application(Bytes.utf8("shipped up to 6")));
    }
    assertThat(printed.toString(UTF_8).lines())
        .containsExactly(
            "1 ships order 1",
            "1 ships order 2",
            "1 ships order 3",
            "2 ships order 4",
            "2 ships order 5",
            "2 ships order 6");
  }

  @Test
  void nodesSeeEachOtherAndALeaveIsNotReportedAsADeath() throws Exception {
    try (LockManager first = LockManager.join(cluster(), 1)) {
      LockManager second = LockManager.join(cluster(), 2);
      assertThat(first.membership().clusterInfo().join().active())
          .extracting(Incarnation::node)
          .containsExactly(1, 2);
      Lockspace here = first.lockspace("warehouse");
      assertThat(second.lockspace("warehouse").slot()).isEqualTo(1);
      second.close();
      await()
          .untilAsserted(() ->
              assertThat(first.membership().clusterInfo().join().active())
                  .extracting(Incarnation::node)
                  .containsExactly(1));
      assertThat(here.slot()).isZero();
      try (LockManager third = LockManager.join(cluster(), 3)) {
        assertThat(third.lockspace("warehouse").slot()).isEqualTo(1);
      }
    }
  }

  @Test
  void aNodeCannotJoinALockspaceTwiceButCanRejoin() throws Exception {
    try (LockManager manager = LockManager.join(cluster(), 1)) {
      MessageListener silent = applying(_ -> {});
      Lockspace jobs = manager.lockspace("jobs");
      assertThatThrownBy(() -> manager.lockspace("jobs"))
          .isInstanceOf(IllegalStateException.class)
          .hasMessageContaining("this node is in lockspace jobs already");
      assertThatThrownBy(() -> manager.channel("jobs", silent))
          .isInstanceOf(IllegalStateException.class);
      convert(jobs.lock("x"), LockMode.EX);

      jobs.leave(Lockspace.Leaving.CLEAN).join();

      Lockspace again = manager.channel("jobs", silent).lockspace();
      convert(again.lock("x"), LockMode.EX);
      assertThatThrownBy(() -> manager.lockspace("jobs")).isInstanceOf(IllegalStateException.class);
    }
  }

  @Test
  void aNodeThatIsClosedWhileHaltingCanJoinAgain() throws Exception {
    LockManager first = LockManager.join(cluster(), 1);
    first.membership().halt("test");
    first.close();
    try (LockManager again = LockManager.join(cluster(), 1)) {
      assertThat(again.lockspace("warehouse").slot()).isZero();
    }
  }

  @Tag("slow")
  @Test
  void callsCompleteImmediatelyAfterClose() throws Exception {
    var node = new RecordingNode(cluster(), 63);
    node.close();
    await()
        .until(() ->
            Thread.getAllStackTraces().keySet().stream()
                .noneMatch(thread -> thread.getName().equals("mirror-dlm-63")));

    node.close();

    assertThat(node.warehouse.lockspace().lock("stock").unlock()).isCompleted();
    assertThat(node.warehouse.lockspace().table()).isCompletedExceptionally();
    assertThat(node.manager.membership().leave()).isCompleted();
    assertThat(node.manager.membership().diagnostics()).isCompleted();
    assertThat(node.warehouse.channel().send(new ChangeCapacity(7)).outcome()).isCompleted();
    assertThatThrownBy(() -> node.manager.lockspace("warehouse"))
        .isInstanceOf(IOException.class)
        .hasMessage("joining lockspace warehouse: this node has left the cluster");
  }

  @Tag("slow")
  @Test
  void aNodeCutOffFromZooKeeperHoldsNoLocksWhenItsLeaseExpires() throws Exception {
    LockManager manager = LockManager.join(cluster(), 1);
    try {
      Lock lock = manager.lockspace("warehouse").lock("stock");
      convert(lock, LockMode.EX);
      await().untilAsserted(() -> assertThat(lock.granted()).contains(LockMode.EX));
      servers.close();
      await().untilAsserted(() -> assertThat(lock.granted()).isEmpty());
    } finally {
      manager.membership().close();
    }
  }

  @Test
  void aNodeWhoseLockspaceFailsKeepsNoLocks() throws Exception {
    try (LockManager failing = LockManager.join(cluster(), 1);
        LockManager waiter = LockManager.join(cluster(), 2)) {
      Lockspace jobs = failing.lockspace("jobs");
      convert(jobs.lock("held"), LockMode.EX);
      var waiting = waiter.lockspace("jobs").lock("held").convert(LockMode.EX);
      Store store = waiter.membership().store();
      String torn = "/lockspaces/jobs/locks/torn";
      store
          .commit(List.of(new StoreOp.Create(torn, Bytes.utf8("?"), StoreOp.Lifetime.PERSISTENT)))
          .join();

      assertThat(jobs.lock("torn").convert(LockMode.EX).join())
          .isInstanceOf(LockOutcome.Halted.class);

      store.commit(List.of(new StoreOp.Delete(torn, 0))).join();
      assertThat(waiting.orTimeout(TestTimeout.SECONDS, TimeUnit.SECONDS).join())
          .isInstanceOf(Granted.class);
    }
  }

  @Tag("slow")
  @Test
  void aDeadNodeBlocksNeitherALockspaceNorItsBroadcasts() throws Exception {
    var two = new LockspaceSettings(2, Map.of());
    var channel = ChannelSettings.DEFAULT.with(two);
    var noOpListener = new LockspaceListener() {};
    MessageListener silent = applying(_ -> {});
    try (LockManager survivor = LockManager.join(cluster(), 1)) {
      assertThat(survivor.lockspace("plain", two, noOpListener).slot()).isZero();
      assertThat(survivor.channel("told", channel, noOpListener, silent).lockspace().slot())
          .isZero();
      for (int incarnation = 0; incarnation < 2; incarnation++) {
        LockManager victim = LockManager.join(cluster(), 2);
        assertThat(victim.lockspace("plain", two, noOpListener).slot()).isEqualTo(1);
        assertThat(victim.channel("told", channel, noOpListener, silent).lockspace().slot())
            .isEqualTo(1);
        victim.membership().close();
      }
    }
  }

  @Tag("slow")
  @Test
  void shortLivedLocksLeaveNoRecords() throws Exception {
    try (LockManager survivor = LockManager.join(cluster(), 1)) {
      Lockspace orders = survivor.lockspace("orders");
      try (LockManager leaver = LockManager.join(cluster(), 2)) {
        Lockspace same = leaver.lockspace("orders");
        for (int order = 0; order < 100; order++) {
          Lock lock = same.lock("order-" + order);
          convert(lock, LockMode.EX);
          assertThat(lock.unlock().join()).isInstanceOf(LockOutcome.Released.class);
          convert(same.lock("kept-" + order), LockMode.EX);
        }
      }
      assertThat(orders.table().join().resources()).isEmpty();
      Lock again = orders.lock("order-7");
      convert(again, LockMode.EX);
      assertThat(again.unlock().join()).isInstanceOf(LockOutcome.Released.class);
      await().untilAsserted(() -> assertThat(orders.table().join().resources()).isEmpty());
    }
  }

  @Tag("slow")
  @Test
  void aSurvivorCallsItsFenceAgentAndHaltsIfItsArbiterRefuses() throws Exception {
    var fenced = new CopyOnWriteArrayList<Incarnation>();
    var questions = new CopyOnWriteArrayList<Arbiter.Question>();
    var halts = new CopyOnWriteArrayList<HaltCode>();
    MembershipListener haltRecorder =
        new MembershipListener() {
          @Override
          public CompletionStage<Void> halted(HaltCode code, String text) {
            halts.add(code);
            return CompletableFuture.completedFuture(null);
          }
        };
    FenceAgent agent =
        victim -> {
          fenced.add(victim);
          return CompletableFuture.completedFuture(new FenceAgent.Answer.Fenced());
        };
    Arbiter refusingArbiter =
        question -> {
          questions.add(question);
          return CompletableFuture.completedFuture(false);
        };
    try (LockManager survivor =
        LockManager.join(cluster(), MemberSettings.of(1), haltRecorder, refusingArbiter, agent)) {
      Membership victim = LockManager.join(cluster(), 2).membership();
      // A node that was never seen alive gets more time to return.
      await().until(() -> victim.diagnostics().join().renewals() > 1);
      assertThat(survivor.lockspace("warehouse").slot()).isZero();
      victim.close();
      await().untilAsserted(() -> assertThat(halts).containsExactly(HaltCode.ARBITRATION_LOST));
      assertThat(survivor.membership().lease().isValid()).isFalse();
    }
    assertThat(fenced).extracting(Incarnation::node).containsExactly(2);
    assertThat(questions)
        .singleElement()
        .satisfies(question -> assertThat(question.dead()).isEqualTo(Set.copyOf(fenced)));
  }

  @Test
  void aNumberThatIsTakenIsRefused() throws Exception {
    try (LockManager first = LockManager.join(cluster(), 1)) {
      assertThatThrownBy(() -> LockManager.join(cluster(), 1).close())
          .isInstanceOf(IOException.class)
          .hasMessageContaining("node 1");
      assertThat(first.lockspace("warehouse").slot()).isZero();
    }
  }

  @Test
  void settingsThatDifferAreRefusedWithBothValues() throws Exception {
    try (LockManager first = LockManager.join(cluster(), 1);
        LockManager second = LockManager.join(cluster(), 2)) {
      var _ = first.lockspace("a", settings("512"), new LockspaceListener() {});
      assertThatThrownBy(() -> second.lockspace("a", settings("4096"), new LockspaceListener() {}))
          .hasMessage(
              "lockspace a: the parameter sector is \"4096\" on this node but \"512\" on the other members");
    }
  }

  private static LockspaceSettings settings(String sector) {
    return new LockspaceSettings(4, Map.of("sector", sector));
  }

  @Tag("slow")
  @Test
  void unreachableServersAreReported() {
    var unreachable =
        ZooKeeperOptions.of("127.0.0.1:1", "/shop").withConnectTimeout(Duration.ofMillis(100));
    var listener = new MembershipListener() {};
    assertThatThrownBy(() ->
            LockManager.join(
                    unreachable,
                    MemberSettings.of(1),
                    listener,
                    Arbiter.zooKeeperMajority(),
                    FenceAgent.none(),
                    Duration.ofSeconds(6))
                .close())
        .isInstanceOf(IOException.class)
        .hasMessageContaining("127.0.0.1:1");
  }
}
