package io.mirrorctl.node.daemon.arrays;

import static org.assertj.core.api.Assertions.assertThat;
import static org.awaitility.Awaitility.await;

import com.google.common.reflect.Reflection;
import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.dlm.lock.Lock;
import io.mirrorctl.dlm.lock.Lockspace;
import io.mirrorctl.dlm.zookeeper.EmbeddedZooKeeper;
import io.mirrorctl.nbd.ExclusiveClientAttachLock;
import io.mirrorctl.nbd.failover.FailoverAdmission;
import io.mirrorctl.planted.PlantedBug;
import io.mirrorctl.planted.PlantsBugs;
import java.io.IOException;
import java.nio.file.Path;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Optional;
import java.util.UUID;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.function.Function;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

class ClusterWideAttachmentLockTest {
  private static final ExclusiveClientAttachLock.Client H1 =
      new ExclusiveClientAttachLock.Client(new UUID(1, 1), "h1");
  private static final ExclusiveClientAttachLock.Client H2 =
      new ExclusiveClientAttachLock.Client(new UUID(2, 2), "h2");
  private static final Duration SHORT = Duration.ofMillis(50);
  private static final FailoverAdmission NO_FAILOVER =
      () -> CompletableFuture.completedFuture(Optional.empty());

  @TempDir Path directory;
  private EmbeddedZooKeeper server;
  private Node a;
  private Node b;

  private static final class Node implements AutoCloseable {
    final ArrayUser user;
    final ClusterWideAttachmentLock lock;

    Node(EmbeddedZooKeeper server, int number) throws IOException {
      user = new ArrayUser(server, number);
      lock = new ClusterWideAttachmentLock(user.lockspace(), NO_FAILOVER, Env.system());
    }

    @Override
    public void close() {
      user.close();
    }
  }

  @BeforeEach
  void start() throws Exception {
    server = EmbeddedZooKeeper.start(EmbeddedZooKeeper.Options.in(directory));
    a = new Node(server, 1);
    b = new Node(server, 2);
  }

  @AfterEach
  void stop() throws Exception {
    a.close();
    b.close();
    server.close();
  }

  /** Acquires the lock, ignoring its previous holder. */
  private static Optional<String> acquire(
      Node node,
      ExclusiveClientAttachLock.Client client,
      boolean reconnecting,
      Duration timeout,
      Runnable onContention)
      throws InterruptedException {
    return node.lock.acquire(client, reconnecting, timeout, _ -> Optional.empty(), onContention);
  }

  /**
   * Otherwise, no node would check whether the first host is still alive when the second host
   * retries.
   */
  @Test
  void theNodeThatServesAHostIsNotifiedOfEachWaitingHost() throws Exception {
    var notifications = new AtomicInteger();
    assertThat(acquire(a, H1, false, TestTimeout.AFTER, notifications::incrementAndGet)).isEmpty();

    for (int i = 0; i < 3; i++) {
      int before = notifications.get();
      await()
          .atMost(TestTimeout.AFTER)
          .untilAsserted(() -> {
            assertThat(acquire(b, H2, false, SHORT, () -> {}))
                .hasValueSatisfying(why -> assertThat(why).contains("h1 has it attached"));
            assertThat(notifications.get()).isGreaterThan(before);
          });
    }
    a.lock.release(false);
    assertThat(acquire(b, H2, false, TestTimeout.AFTER, () -> {})).isEmpty();
  }

  @Test
  void anInterruptedWaiterDoesNotBlockOthers() throws Exception {
    assertThat(acquire(a, H1, false, TestTimeout.AFTER, () -> {})).isEmpty();
    Thread waiting =
        Thread.ofPlatform()
            .start(() -> {
              try {
                acquire(b, H2, false, TestTimeout.AFTER, () -> {});
              } catch (InterruptedException e) {
                // This is expected.
              }
            });
    await().atMost(TestTimeout.AFTER).until(() -> waiting.getState() == Thread.State.WAITING);
    waiting.interrupt();
    waiting.join();
    a.lock.release(false);

    assertThat(acquire(a, H1, true, TestTimeout.AFTER, () -> {})).isEmpty();
  }

  @Test
  void aHostThatReturnsToAnArrayWithoutARecordedHostIsRefused() throws Exception {
    assertThat(acquire(a, H1, true, TestTimeout.AFTER, () -> {}))
        .hasValueSatisfying(why -> assertThat(why).contains("was recreated", "will be lost"));

    assertThat(acquire(b, H1, false, TestTimeout.AFTER, () -> {})).isEmpty();
  }

  @Test
  void aClaimIsReportedToNewHostsUntilItsHostHasDetachedTheArray() throws Exception {
    List<ExclusiveClientAttachLock.Claim> claims = new ArrayList<>();
    Function<ExclusiveClientAttachLock.Claim, Optional<String>> claimCheck =
        claim -> {
          claims.add(claim);
          return Optional.of("not yet");
        };
    assertThat(acquire(a, H1, false, TestTimeout.AFTER, () -> {})).isEmpty();
    a.lock.release(false);
    for (int i = 0; i < 2; i++) {
      assertThat(b.lock.acquire(H2, false, TestTimeout.AFTER, claimCheck, () -> {}))
          .hasValue("not yet");
    }
    assertThat(a.lock.acquire(H1, true, TestTimeout.AFTER, claimCheck, () -> {})).isEmpty();
    a.lock.release(false);
    assertThat(b.lock.acquire(H2, false, TestTimeout.AFTER, claimCheck, () -> {}))
        .hasValue("not yet");

    assertThat(claims).hasSize(3).allMatch(claim -> claim.holder().equals(H1));
    assertThat(claims.get(1)).isEqualTo(claims.getFirst());
    assertThat(claims.getLast()).isNotEqualTo(claims.getFirst());

    assertThat(b.lock.acquire(H1, true, TestTimeout.AFTER, claimCheck, () -> {})).isEmpty();
    b.lock.release(true);
    assertThat(a.lock.acquire(H2, false, TestTimeout.AFTER, claimCheck, () -> {})).isEmpty();
    assertThat(claims).hasSize(3);
  }

  /**
   * Returns a lockspace whose ZooKeeper server lags behind: its locks keep returning their initial
   * value until the node catches up.
   */
  private static Lockspace lagging(Lockspace real) {
    var caughtUp = new AtomicBoolean();
    return Reflection.newProxy(
        Lockspace.class,
        (_, method, arguments) -> {
          Object result = method.invoke(real, arguments);
          if (method.getName().equals("catchUp")) {
            return ((CompletableFuture<?>) result).thenRun(() -> caughtUp.set(true));
          }
          var lock = (Lock) result;
          var old = CompletableFuture.completedFuture(lock.read().get());
          return Reflection.newProxy(
              Lock.class,
              (_, call, values) ->
                  call.getName().equals("read") && !caughtUp.get()
                      ? old
                      : call.invoke(lock, values));
        });
  }

  @Test
  void anOutdatedClaimDoesNotDisplaceTheHolder() throws Exception {
    assertThat(acquire(a, H1, false, TestTimeout.AFTER, () -> {})).isEmpty();
    a.lock.release(false);
    try (var third = new ArrayUser(server, 3)) {
      var behind =
          new ClusterWideAttachmentLock(lagging(third.lockspace()), NO_FAILOVER, Env.system());
      assertThat(acquire(b, H2, false, TestTimeout.AFTER, () -> {})).isEmpty();

      assertThat(behind.displacingClaim(H2, TestTimeout.AFTER)).as("displaced by").isEmpty();
      assertThat(behind.displacingClaim(H1, TestTimeout.AFTER).orElseThrow().holder())
          .isEqualTo(H2);
    }
  }

  @Test
  void aNodeThatCannotConfirmAClaimDisplacesNoHost() throws Exception {
    assertThat(acquire(b, H2, false, TestTimeout.AFTER, () -> {})).isEmpty();
    assertThat(a.lock.displacingClaim(H1, TestTimeout.AFTER)).isPresent();

    var left = a.user.lockspace().leave(Lockspace.Leaving.CLEAN);
    assertThat(a.lock.displacingClaim(H1, TestTimeout.AFTER)).isEmpty();
    assertThat(left).succeedsWithin(TestTimeout.AFTER);
  }

  @PlantsBugs
  @Test
  void aPlantedUseOfAnUnconfirmedClaimIsFound() throws Exception {
    PlantedBug.of(
            "displaced-stale: an outdated claim rejects the rightful holder",
            "node/daemon/arrays/ClusterWideAttachmentLock",
            "array.catchUp().thenCompose(_ -> readClaim())",
            "readClaim()")
        .assertFoundBy(
            "node.daemon.arrays.ClusterWideAttachmentLockTest#anOutdatedClaimDoesNotDisplaceTheHolder",
            "displaced by");
  }
}
