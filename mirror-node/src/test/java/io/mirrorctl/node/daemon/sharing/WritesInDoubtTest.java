package io.mirrorctl.node.daemon.sharing;

import static io.mirrorctl.node.daemon.sharing.SharedNodesTest.H1;
import static io.mirrorctl.node.daemon.sharing.SharedNodesTest.SHARED;
import static io.mirrorctl.node.daemon.sharing.SharedNodesTest.eventually;
import static io.mirrorctl.node.daemon.sharing.SharedNodesTest.patiently;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import com.google.common.io.Closer;
import io.mirrorctl.dlm.zookeeper.EmbeddedZooKeeper;
import io.mirrorctl.nbd.SharedAttachLock;
import io.mirrorctl.nbd.SharedAttachLock.Admission;
import io.mirrorctl.nbd.SharedAttachLock.RefusedException;
import io.mirrorctl.nbd.SharedAttachLock.Revocation;
import io.mirrorctl.node.daemon.arrays.ArrayUser;
import io.mirrorctl.node.daemon.arrays.ClusterWideAttachmentLock;
import io.mirrorctl.node.daemon.arrays.FailedWriteDoubt;
import java.io.IOException;
import java.nio.file.Path;
import java.time.Duration;
import java.util.Optional;
import java.util.UUID;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.concurrent.atomic.AtomicLong;
import java.util.function.BooleanSupplier;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

/** Tests a connection that ends while a disk server may still hold one of its failed writes. */
class WritesInDoubtTest {
  private static final Duration WAIT = Duration.ofMillis(500);

  @TempDir Path directory;
  private final Closer closer = Closer.create();

  @AfterEach
  void stop() throws IOException {
    closer.close();
  }

  private SharedAttachments startNode(
      EmbeddedZooKeeper zookeeper, int number, BooleanSupplier inDoubt) throws IOException {
    var user = new ArrayUser(zookeeper, number);
    closer.register(user::close);
    var sharing =
        SharedAttachments.start(
            new SharedAttachments.Array(
                "vol", new UUID(7, 7), user.node(), user.lockspace(), inDoubt),
            new ClusterWideAttachmentLock(
                user.lockspace(),
                () -> CompletableFuture.completedFuture(Optional.empty()),
                user.node().env()));
    closer.register(sharing::close);
    return sharing;
  }

  private static Admission admit(SharedAttachments node, boolean reconnecting)
      throws IOException, InterruptedException {
    var connection =
        new SharedAttachLock.Connection() {
          @Override
          public void close(String reason) {}

          @Override
          public void probe() {}
        };
    return node.admit(H1, SHARED.orElseThrow(), reconnecting, connection, WAIT);
  }

  private ClusterWideAttachmentLock startLock(
      EmbeddedZooKeeper zookeeper, int number, BooleanSupplier inDoubt) throws IOException {
    var user = new ArrayUser(zookeeper, number);
    closer.register(user::close);
    return new ClusterWideAttachmentLock(
        user.lockspace(),
        () -> CompletableFuture.completedFuture(Optional.empty()),
        inDoubt,
        user.node().env());
  }

  private static boolean acquires(ClusterWideAttachmentLock node) throws InterruptedException {
    return node.acquire(H1, false, WAIT, _ -> Optional.empty(), () -> {}).isEmpty();
  }

  @Test
  void anExclusiveClientStaysOnItsNodeWhileAFailedWriteIsInDoubt() throws Exception {
    var zookeeper = EmbeddedZooKeeper.start(EmbeddedZooKeeper.Options.in(directory));
    closer.register(zookeeper::close);
    var failures = new AtomicLong();
    var disconnected = new AtomicBoolean(true);
    var a = startLock(zookeeper, 1, new FailedWriteDoubt(failures::get, disconnected::get));
    var b = startLock(zookeeper, 2, () -> false);
    patiently().until(() -> acquires(a));
    a.release(false);
    patiently().until(() -> acquires(b)); // No request has failed yet.
    b.release(false);

    patiently().until(() -> acquires(a));
    failures.incrementAndGet();
    a.release(false);
    assertThat(acquires(b)).as("another node during the doubt").isFalse();
    patiently().until(() -> acquires(a));
    a.release(true);
    assertThat(a.lastClaim().wasReleased()).isTrue();
    assertThat(acquires(b)).as("another node during the doubt").isFalse();
    disconnected.set(false);
    patiently().until(() -> acquires(b));
  }

  @Tag("slow")
  @Test
  void theHostCanNeitherMoveNorBeFencedUntilTheDoubtEnds() throws Exception {
    var zookeeper = EmbeddedZooKeeper.start(EmbeddedZooKeeper.Options.in(directory));
    closer.register(zookeeper::close);
    var inDoubt = new AtomicBoolean();
    SharedAttachments a = startNode(zookeeper, 1, inDoubt::get);
    SharedAttachments b = startNode(zookeeper, 2, () -> false);
    closer.register(() -> inDoubt.set(false));
    Admission admission = eventually(() -> admit(a, false));

    inDoubt.set(true);
    admission.end(false);

    assertThatThrownBy(() -> admit(b, true)).isInstanceOf(RefusedException.class);
    assertThat(b.revoke("h1", WAIT)).isEqualTo(Revocation.PENDING);
    assertThat(a.revoke("h1", WAIT)).isEqualTo(Revocation.PENDING);
    inDoubt.set(false);
    patiently().ignoreExceptions().until(() -> b.revoke("h1", WAIT) == Revocation.COMPLETE);
  }
}
