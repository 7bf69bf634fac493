package io.mirrorctl.nbd.server;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;
import static org.awaitility.Awaitility.await;

import com.google.common.collect.Lists;
import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.env.StallTolerantClock;
import io.mirrorctl.core.simulation.SimDisk;
import io.mirrorctl.core.simulation.SimOperation;
import io.mirrorctl.iscsi.ShiftedClock;
import io.mirrorctl.nbd.DiskOperationGate;
import io.mirrorctl.nbd.ExclusiveClientAttachLock;
import io.mirrorctl.nbd.ExclusiveClientAttachLock.Client;
import io.mirrorctl.nbd.NbdUri;
import io.mirrorctl.nbd.client.FailoverClient;
import io.mirrorctl.nbd.client.NbdClientConfig;
import io.mirrorctl.nbd.client.NonBlockingNbdConnection;
import io.mirrorctl.nbd.failover.FailoverReply;
import io.mirrorctl.nbd.failover.FailoverRequest;
import io.mirrorctl.planted.PlantedBug;
import io.mirrorctl.planted.PlantsBugs;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.time.Duration;
import java.util.List;
import java.util.Optional;
import java.util.UUID;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.function.Function;
import java.util.stream.IntStream;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;

/** Tests how the NBD server treats the requests and the sessions of failover clients. */
class FailoverClientsTest {
  private static final Client H1 = new Client(Client.failoverId(1, Env.seeded(1)), "h1");

  private final SimDisk disk = new SimDisk("disk", 1 << 20);
  private final Env env = StallTolerantClock.env();

  /** A lock that admits every client, and whose contention and lease the test controls. */
  private static final class ControlledLock implements ExclusiveClientAttachLock {
    final AtomicInteger releases = new AtomicInteger();
    volatile Runnable contention;

    @Override
    public Optional<String> acquire(
        Client client,
        boolean reconnecting,
        Duration timeout,
        Function<Claim, Optional<String>> exclusionReason,
        Runnable onContention) {
      contention = onContention;
      return Optional.empty();
    }

    @Override
    public void release(boolean detached) {
      releases.incrementAndGet();
    }

    @Override
    public Claim lastClaim() {
      return Claim.NONE;
    }

    @Override
    public Optional<Claim> displacingClaim(Client client, Duration timeout) {
      return Optional.empty();
    }

    @Override
    public boolean hasLostLease(Client client) {
      return true;
    }
  }

  private NonBlockingNbdConnection attach(TestServer server) throws IOException {
    return NonBlockingNbdConnection.reattach(
        NbdUri.parse(server.uri("vol")), NbdClientConfig.DEFAULT, H1, env);
  }

  private static void offerFailover(TestServer server) {
    server.exports.offerFailover(requests ->
        CompletableFuture.completedFuture(
            requests.stream()
                .<FailoverReply>map(request ->
                    new FailoverReply.Refused(FailoverReply.Refusal.NOT_IN_USE, "ü " + request))
                .toList()));
  }

  @Tag("slow")
  @Test
  void aLargeBatchIsAnsweredInOrder() throws Exception {
    List<FailoverRequest> requests =
        IntStream.range(0, 1000)
            .<FailoverRequest>mapToObj(i -> new FailoverRequest.Withdraw(new UUID(i, i), "höst"))
            .toList();
    try (TestServer server = TestServer.start();
        var client =
            new FailoverClient(NbdUri.parse(server.uri("")), NbdClientConfig.DEFAULT, env)) {
      assertThat(client.isSupported()).isFalse();
      assertThat(client.execute(requests)).failsWithin(TestTimeout.AFTER);

      offerFailover(server);
      assertThat(client.isSupported()).isTrue();
      for (int i = 0; i < 2; i++) {
        assertThat(client.execute(requests).get())
            .map(reply -> ((FailoverReply.Refused) reply).message())
            .isEqualTo(requests.stream().map(request -> "ü " + request).toList());
      }
    }
  }

  @Test
  void encodingARequestUsesUpNoneOfItsTimeLimit() throws Exception {
    var clock = new ShiftedClock();
    List<FailoverRequest> slowToEncode =
        Lists.transform(
            List.of("h1"),
            host -> {
              clock.forward(Duration.ofHours(1));
              return new FailoverRequest.Withdraw(new UUID(1, 1), host);
            });
    try (TestServer server = TestServer.start();
        var client =
            new FailoverClient(
                NbdUri.parse(server.uri("")), NbdClientConfig.DEFAULT, clock.env())) {
      offerFailover(server);

      assertThat(client.execute(slowToEncode).get()).hasSize(1);
    }
  }

  /** A node of an earlier release would admit the client without asking for its lease. */
  @Test
  void aFailoverClientDoesNotAttachThroughANodeWithoutFailover() throws Exception {
    try (TestServer server = TestServer.start()) {
      server.exports.add(
          "vol", disk, "", false, new ControlledLock(), ExportWriteAccessLock.ALLOW_ALL);

      assertThatThrownBy(() -> attach(server).close())
          .isInstanceOfSatisfying(
              DeviceException.class,
              e -> assertThat(e.failure()).isEqualTo(IoFailure.NOT_SUPPORTED));
    }
  }

  @Test
  void aFailoverClientCannotAttachAnArrayThatIsNotShared() throws Exception {
    try (TestServer server = TestServer.start().with("vol", disk)) {
      offerFailover(server);

      assertThatThrownBy(() -> attach(server).close())
          .isInstanceOfSatisfying(
              DeviceException.class, e -> assertThat(e.failure()).isEqualTo(IoFailure.BUSY));
    }
  }

  @Test
  void anEvictedClientKeepsTheLockUntilItsWritesHaveCompleted() throws Exception {
    var lock = new ControlledLock();
    DiskOperationGate gate =
        DiskOperationGate.uninterruptible(
            disk, operation -> operation.kind() == SimOperation.Kind.WRITE);
    try (TestServer server = TestServer.start()) {
      offerFailover(server);
      server.exports.add("vol", disk, "", false, lock, ExportWriteAccessLock.ALLOW_ALL);
      try (NonBlockingNbdConnection connection = attach(server)) {
        connection.write(0, ByteBuffer.allocate(512), _ -> {});
        CompletableFuture<Boolean> answered =
            CompletableFuture.supplyAsync(() -> isAnswered(connection), env.io());
        try {
          gate.awaitHeld(1);
          lock.contention.run();
          assertThat(lock.releases).hasValue(0);
        } finally {
          gate.release();
        }
        assertThat(answered.get()).as("the write was acknowledged").isFalse();
        await().atMost(TestTimeout.AFTER).until(() -> lock.releases.get() == 1);
      }
    }
  }

  private static boolean isAnswered(NonBlockingNbdConnection connection) {
    try {
      connection.drain(TestTimeout.AFTER);
      return true;
    } catch (IOException e) {
      return false;
    }
  }

  @PlantsBugs
  @Test
  void aPlantedUseOfAnOlderNodeIsFound() throws Exception {
    PlantedBug.of(
            "failover-old-node: a failover client attaches through an older node",
            "nbd/client/ClientHandshake",
            ".usesFailover()",
            ".name().isEmpty()")
        .assertFoundBy(
            "nbd.server.FailoverClientsTest#aFailoverClientDoesNotAttachThroughANodeWithoutFailover",
            "to raise a throwable");
  }
}
