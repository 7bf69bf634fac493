package io.mirrorctl.cluster;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import io.mirrorctl.core.env.Loop;
import io.mirrorctl.core.env.StallTolerantClock;
import io.mirrorctl.dlm.lock.ForwardingStore;
import io.mirrorctl.dlm.member.HaltCode;
import io.mirrorctl.dlm.member.MemberSettings;
import io.mirrorctl.dlm.member.Membership.Vouch;
import io.mirrorctl.dlm.record.NotMemberException;
import io.mirrorctl.dlm.store.CommitResult;
import io.mirrorctl.dlm.store.SessionLostException;
import io.mirrorctl.dlm.store.Store;
import io.mirrorctl.dlm.store.StoreEntry;
import io.mirrorctl.dlm.store.StoreOp;
import io.mirrorctl.dlm.zookeeper.EmbeddedZooKeeper;
import io.mirrorctl.dlm.zookeeper.LongSession;
import io.mirrorctl.dlm.zookeeper.ZooKeeperOptions;
import io.mirrorctl.dlm.zookeeper.ZooKeeperTestSessions;
import java.io.IOException;
import java.nio.file.Path;
import java.util.List;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.Executor;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.function.BiFunction;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

/** Tests a node that halts after it has entered the view, but before its join is counted. */
class HaltDuringJoinTest {
  private static final Executor LATER =
      CompletableFuture.delayedExecutor(500, TimeUnit.MILLISECONDS);

  private final List<HaltCode> halts = new CopyOnWriteArrayList<>();

  @Test
  void theListenerLearnsOfAnEjectionBeforeTheJoinFails(@TempDir Path directory) throws Exception {
    try (var server = EmbeddedZooKeeper.start(EmbeddedZooKeeper.Options.in(directory));
        ClusterNode survivor = join(server, 1, (store, _) -> store)) {
      assertThatThrownBy(
              () -> join(server, 2, (store, loop) -> ejectedBy(survivor, store, loop)).close())
          .isInstanceOf(NotMemberException.class);

      assertThat(halts).containsExactly(HaltCode.EJECTED);
    }
  }

  @Test
  void theListenerLearnsOfALostSessionBeforeTheJoinFails(@TempDir Path directory) throws Exception {
    try (var server = EmbeddedZooKeeper.start(EmbeddedZooKeeper.Options.in(directory))) {
      assertThatThrownBy(() -> join(server, 2, (session, _) -> expiring(server, session)).close())
          .hasCauseInstanceOf(SessionLostException.class);

      assertThat(halts).containsExactly(HaltCode.SESSION_LOST);
    }
  }

  /** Fails the commit that counts the join before the node is notified that its session ended. */
  private static Store expiring(EmbeddedZooKeeper server, LongSession session) {
    return new ForwardingStore(session) {
      @Override
      public CompletableFuture<CommitResult> commit(List<StoreOp> ops) {
        if (!countsTheJoin(ops)) {
          return super.commit(ops);
        }
        LATER.execute(
            () -> ZooKeeperTestSessions.expire(session.session(), server.connectString()));
        return CompletableFuture.failedFuture(new SessionLostException("a test"));
      }
    };
  }

  private static boolean countsTheJoin(List<StoreOp> ops) {
    return ops.getLast().path().endsWith("joins/2");
  }

  /** Ejects node 2 just before it counts its join, and holds its reads until that has failed. */
  private static Store ejectedBy(ClusterNode survivor, Store store, Loop loop) {
    var ejected = new AtomicBoolean();
    var released = new CompletableFuture<Boolean>();
    return new ForwardingStore(store) {
      @Override
      public CompletableFuture<Optional<StoreEntry>> read(String path) {
        return ejected.get()
            ? released.thenComposeAsync(_ -> super.read(path), loop)
            : super.read(path);
      }

      @Override
      public CompletableFuture<CommitResult> commit(List<StoreOp> ops) {
        if (countsTheJoin(ops) && !ejected.getAndSet(true)) {
          var _ = survivor.membership().eject(2, Vouch.NO, "a test").join();
          return super.commit(ops)
              .whenComplete((_, _) -> LATER.execute(() -> released.complete(true)));
        }
        return super.commit(ops);
      }
    };
  }

  private ClusterNode join(
      EmbeddedZooKeeper server, int number, BiFunction<LongSession, Loop, Store> wrapper)
      throws IOException {
    var options = ZooKeeperOptions.of(server.connectString(), "/cluster");
    return ClusterNode.join(
        new ClusterNode.NodeContext("c", "node" + number, new LateWriteRegistry()),
        MemberSettings.of(number),
        loop ->
            timeout ->
                LongSession.connect(options, timeout, loop)
                    .thenApply(session -> wrapper.apply(session, loop)),
        ClusterNode.FailurePolicy.NONE,
        PathPolicy.LEAVE,
        StallTolerantClock.env(),
        new ClusterNode.Listener() {
          @Override
          public void halted(HaltCode code, String reason) {
            halts.add(code);
          }
        });
  }
}
