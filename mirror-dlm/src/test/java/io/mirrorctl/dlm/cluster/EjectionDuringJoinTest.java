package io.mirrorctl.dlm.cluster;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import io.mirrorctl.core.env.StallTolerantClock;
import io.mirrorctl.dlm.lock.ForwardingStore;
import io.mirrorctl.dlm.member.HaltCode;
import io.mirrorctl.dlm.member.MemberSettings;
import io.mirrorctl.dlm.member.Membership.Vouch;
import io.mirrorctl.dlm.record.NotMemberException;
import io.mirrorctl.dlm.store.CommitResult;
import io.mirrorctl.dlm.store.Store;
import io.mirrorctl.dlm.store.StoreEntry;
import io.mirrorctl.dlm.store.StoreOp;
import io.mirrorctl.dlm.zookeeper.EmbeddedZooKeeper;
import io.mirrorctl.dlm.zookeeper.LongSession;
import io.mirrorctl.dlm.zookeeper.ZooKeeperOptions;
import java.io.IOException;
import java.nio.file.Path;
import java.util.List;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.function.UnaryOperator;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

/** Tests a node that is ejected after it has entered the view, but before its join is counted. */
class EjectionDuringJoinTest {
  private final List<HaltCode> halts = new CopyOnWriteArrayList<>();

  @Test
  void theListenerLearnsTheCauseBeforeTheJoinFails(@TempDir Path directory) throws Exception {
    try (var server = EmbeddedZooKeeper.start(EmbeddedZooKeeper.Options.in(directory));
        ClusterNode survivor = join(server, 1, store -> store)) {
      assertThatThrownBy(() -> join(server, 2, store -> ejectedBy(survivor, store)).close())
          .isInstanceOf(NotMemberException.class);

      assertThat(halts).containsExactly(HaltCode.EJECTED);
    }
  }

  /** Ejects node 2 just before it counts its join, and then delays its reads. */
  private static Store ejectedBy(ClusterNode survivor, Store store) {
    var ejected = new AtomicBoolean();
    var later = CompletableFuture.delayedExecutor(500, TimeUnit.MILLISECONDS);
    return new ForwardingStore(store) {
      @Override
      public CompletableFuture<Optional<StoreEntry>> read(String path) {
        return ejected.get()
            ? CompletableFuture.runAsync(() -> {}, later).thenCompose(_ -> super.read(path))
            : super.read(path);
      }

      @Override
      public CompletableFuture<CommitResult> commit(List<StoreOp> ops) {
        if (ops.getLast().path().endsWith("joins/2") && !ejected.getAndSet(true)) {
          var _ = survivor.membership().eject(2, Vouch.NO, "a test").join();
        }
        return super.commit(ops);
      }
    };
  }

  private ClusterNode join(EmbeddedZooKeeper server, int number, UnaryOperator<Store> wrapper)
      throws IOException {
    var options = ZooKeeperOptions.of(server.connectString(), "/cluster");
    return ClusterNode.join(
        new ClusterNode.NodeContext("c", "node" + number, new LateWriteRegistry()),
        MemberSettings.of(number),
        loop -> timeout -> LongSession.connect(options, timeout, loop).thenApply(wrapper),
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
