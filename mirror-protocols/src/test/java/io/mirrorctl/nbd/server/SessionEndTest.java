package io.mirrorctl.nbd.server;

import static org.assertj.core.api.Assertions.assertThat;
import static org.awaitility.Awaitility.await;

import com.google.common.util.concurrent.Uninterruptibles;
import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.core.simulation.SimDisk;
import io.mirrorctl.core.simulation.SimOperation;
import io.mirrorctl.nbd.DiskOperationGate;
import io.mirrorctl.nbd.NbdProtocolConstants;
import io.mirrorctl.nbd.RawClient;
import java.io.IOException;
import java.nio.charset.StandardCharsets;
import java.time.Duration;
import java.util.Arrays;
import java.util.Random;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.Executors;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;

/** Tests how sessions end, and how that affects later sessions. */
@Timeout(TestTimeout.SECONDS)
class SessionEndTest {
  private static final int SIZE = 4 << 20;

  private final SimDisk disk = new SimDisk("disk", SIZE);
  private TestServer server;

  @BeforeEach
  void start() {
    start(Duration.ofMinutes(1));
  }

  private void start(Duration handshake) {
    server =
        TestServer.start(config ->
                config
                    .withTimeouts(handshake, Duration.ofMinutes(1), Duration.ofSeconds(20))
                    .withLimits(8, 4, 64, 64 << 20))
            .with("vol", disk);
  }

  /**
   * Restarts the server with a short timeout, so that a connection that has to wait for others is
   * soon refused.
   */
  private void restartWithShortTimeout() {
    server.close();
    start(Duration.ofSeconds(3));
  }

  @AfterEach
  void stop() {
    disk.setHook(_ -> {});
    server.close();
  }

  private static byte[] filled(int value) {
    byte[] data = new byte[4096];
    Arrays.fill(data, (byte) value);
    return data;
  }

  private RawClient client() throws IOException {
    return server.client("vol", true);
  }

  private static boolean isWrite(SimOperation operation) {
    return operation.kind() == SimOperation.Kind.WRITE;
  }

  @Test
  void aClosedConnectionAbandonsItsUnstartedWrites() throws Exception {
    DiskOperationGate hold = DiskOperationGate.interruptible(disk, SessionEndTest::isWrite);
    try (RawClient client = client()) {
      client.sendWrite(0, 1, 0, filled(1));
      client.sendWrite(0, 2, 4096, filled(2));
      hold.awaitHeld(2);
    }
    try (RawClient client = client()) {
      // This connection is admitted only because the pending writes were abandoned.
      hold.release();
      assertThat(client.structuredRead(0, 8192)).containsOnly(0);
      client.sendWrite(0, 1, 0, filled(3));
      assertThat(client.error(1)).isZero();
    }
    assertThat(disk.count(SimOperation.Kind.WRITE)).isEqualTo(1);
  }

  @Test
  void requestsQueuedBehindBlockedOnesAreAbandonedToo() throws Exception {
    DiskOperationGate hold = DiskOperationGate.interruptible(disk, SessionEndTest::isWrite);
    try (RawClient client = client()) {
      for (int i = 0; i < 20; i++) {
        client.sendWrite(0, i, 4096L * i, filled(1));
      }
      hold.awaitHeld(4);
    }
    hold.release();
    await().until(() -> server.server.connections() == 0);
    // Four requests, the in-flight limit, had reached the device. The later requests must never
    // have started.
    try (RawClient client = client()) {
      assertThat(client.structuredRead(4096 * 8, 4096 * 12)).containsOnly(0);
    }
  }

  /** R9: a delayed write reaches the disk after its client has reconnected and written again. */
  @Test
  void aNewConnectionWaitsForTheWritesOfAClosedOne() throws Exception {
    restartWithShortTimeout();
    DiskOperationGate hold = DiskOperationGate.uninterruptible(disk, SessionEndTest::isWrite);
    try (RawClient client = client()) {
      client.sendWrite(0, 1, 0, filled(1));
      hold.awaitHeld(1);
    }
    try (RawClient second = RawClient.refused(server.address(), "vol", "closed connection")) {
      hold.release();
      assertThat(second.go("vol").getLast().type()).isEqualTo(NbdProtocolConstants.REP_ACK);
      assertThat(second.simpleRead(0, 4096)).containsOnly(1);
    }
  }

  @Test
  void aNewConnectionIsAdmittedAsSoonAsTheWritesComplete() throws Exception {
    DiskOperationGate hold = DiskOperationGate.uninterruptible(disk, SessionEndTest::isWrite);
    try (RawClient client = client()) {
      client.sendWrite(0, 1, 0, filled(1));
      hold.awaitHeld(1);
    }
    try (RawClient second = RawClient.greeted(server.address());
        var threads = Executors.newSingleThreadExecutor()) {
      var answer = CompletableFuture.supplyAsync(() -> go(second), threads);
      assertThat(answer).isNotDone();
      hold.release();
      assertThat(answer.get()).isEqualTo(NbdProtocolConstants.REP_ACK);
      assertThat(second.simpleRead(0, 4096)).containsOnly(1);
    }
  }

  private static int go(RawClient client) {
    try {
      return client.go("vol").getLast().type();
    } catch (IOException e) {
      throw new java.io.UncheckedIOException(e);
    }
  }

  @Test
  void anExportNameOptionAlsoWaitsAndIsThenRefused() throws Exception {
    restartWithShortTimeout();
    DiskOperationGate hold = DiskOperationGate.uninterruptible(disk, SessionEndTest::isWrite);
    try (RawClient client = client()) {
      client.sendWrite(0, 1, 0, filled(1));
      hold.awaitHeld(1);
    }
    try (RawClient second = RawClient.greeted(server.address())) {
      second.sendOption(
          NbdProtocolConstants.OPT_EXPORT_NAME, "vol".getBytes(StandardCharsets.UTF_8));
      second.assertClosed();
    }
    hold.release();
  }

  @Test
  void readsOfAClosedConnectionDelayNoNewConnection() throws Exception {
    DiskOperationGate hold =
        DiskOperationGate.uninterruptible(disk, operation -> operation.offset() == 0);
    try (RawClient client = client()) {
      client.sendRequest(0, NbdProtocolConstants.CMD_READ, 1, 0, 4096);
      hold.awaitHeld(1);
    }
    try (RawClient second = client()) {
      assertThat(second.structuredRead(4096, 4096)).containsOnly(0);
    }
    hold.release();
  }

  @Test
  void aConnectionWhoseBacklogMayHideADisconnectDelaysNewOnes() throws Exception {
    restartWithShortTimeout();
    DiskOperationGate hold = DiskOperationGate.uninterruptible(disk, SessionEndTest::isWrite);
    try (RawClient client = client()) {
      for (int i = 0; i < 6; i++) {
        client.sendWrite(0, i, 4096L * i, filled(i + 1));
      }
      hold.awaitHeld(4);
      // The request limit is reached, so the server could not see a disconnect that follows the
      // queued requests.
      try (RawClient second =
          RawClient.refused(server.address(), "vol", "the client of another, busy connection")) {
        hold.release();
        for (int i = 0; i < 6; i++) {
          assertThat(client.chunk().error()).isZero();
        }
        assertThat(second.go("vol").getLast().type()).isEqualTo(NbdProtocolConstants.REP_ACK);
      }
    }
  }

  @Test
  void theBacklogOfAReadOnlyConnectionDelaysNoNewOne() throws Exception {
    restartWithShortTimeout();
    assertThat(server.exports.allowWrites("vol", false)).isEmpty();
    DiskOperationGate hold =
        DiskOperationGate.uninterruptible(disk, operation -> operation.offset() == 0);
    try (RawClient reader = client()) {
      assertThat(server.exports.allowWrites("vol", true)).isEmpty();
      for (int i = 0; i < 6; i++) {
        reader.sendRequest(0, NbdProtocolConstants.CMD_READ, i, 0, 4096);
      }
      hold.awaitHeld(4);
      try (RawClient second = RawClient.greeted(server.address())) {
        assertThat(second.go("vol").getLast().type()).isEqualTo(NbdProtocolConstants.REP_ACK);
      } finally {
        hold.release();
      }
    }
  }

  @Test
  void openConnectionsDelayNoNewConnection() throws Exception {
    DiskOperationGate hold = DiskOperationGate.uninterruptible(disk, SessionEndTest::isWrite);
    try (RawClient first = client()) {
      first.sendWrite(0, 1, 0, filled(1));
      hold.awaitHeld(1);
      try (RawClient second = client();
          RawClient third = client()) {
        assertThat(second.structuredRead(4096, 4096)).containsOnly(0);
        assertThat(third.structuredRead(4096, 4096)).containsOnly(0);
        hold.release();
        assertThat(first.error(1)).isZero();
      }
    }
  }

  /** Covers R9, in which a delayed write reaches the disk after its client has reconnected. */
  @Test
  void aWriteNeverLandsAfterItsConnectionWasReplaced() throws Exception {
    var random = new Random(1);
    disk.setHook(operation -> {
      if (isWrite(operation) && operation.options().isEmpty()) {
        // The requests of each round's first connection are slow.
        Uninterruptibles.sleepUninterruptibly(Duration.ofNanos(500_000 + operation.length()));
      }
    });
    for (int round = 0; round < 100; round++) {
      try (RawClient first = client()) {
        for (int i = random.nextInt(6); i >= 0; i--) {
          first.sendWrite(0, i, 0, filled(100));
        }
        if (random.nextBoolean()) {
          assertThat(first.chunk().error()).isZero();
        }
      }
      try (RawClient second = client()) {
        second.sendWrite(NbdProtocolConstants.CMD_FLAG_FUA, 1, 0, filled(round));
        assertThat(second.error(1)).isZero();
      }
      while (server.server.connections() > 0) {
        Thread.onSpinWait();
      }
      assertThat(disk.peek(0, 4096)).containsOnly(round);
    }
  }

  @Test
  void aCleanDisconnectKeepsItsWritesAndNewConnectionsWaitForThem() throws Exception {
    restartWithShortTimeout();
    DiskOperationGate hold = DiskOperationGate.interruptible(disk, SessionEndTest::isWrite);
    try (RawClient client = client()) {
      client.sendWrite(0, 1, 0, filled(1));
      hold.awaitHeld(1);
      client.sendRequest(0, NbdProtocolConstants.CMD_DISC, 2, 0, 0);
      try (RawClient second = RawClient.refused(server.address(), "vol", "closed connection")) {
        hold.release();
        assertThat(client.error(1)).isZero();
        client.assertClosed();
        assertThat(second.go("vol").getLast().type()).isEqualTo(NbdProtocolConstants.REP_ACK);
        assertThat(second.simpleRead(0, 4096)).containsOnly(1);
      }
    }
  }

  @Test
  void removingAnExportFinishesItsRequestsAndThenClosesItsConnections() throws Exception {
    DiskOperationGate hold = DiskOperationGate.interruptible(disk, SessionEndTest::isWrite);
    try (RawClient client = client();
        RawClient idle = client();
        var threads = Executors.newSingleThreadExecutor()) {
      client.sendWrite(0, 1, 0, filled(1));
      hold.awaitHeld(1);
      var removal = threads.submit(() -> server.exports.remove("vol"));
      await().until(() -> server.exports.names().isEmpty());
      await()
          .untilAsserted(() -> {
            client.sendRequest(0, NbdProtocolConstants.CMD_READ, 2, 0, 512);
            assertThat(client.error(2)).isEqualTo(NbdProtocolConstants.ESHUTDOWN);
          });
      assertThat(removal.isDone()).isFalse();
      try (RawClient late = RawClient.greeted(server.address())) {
        assertThat(late.go("vol").getLast().type()).isEqualTo(NbdProtocolConstants.REP_ERR_UNKNOWN);
      }
      hold.release();
      assertThat(removal.get()).isTrue();
      assertThat(client.error(1)).isZero();
      client.assertClosed();
      idle.assertClosed();
      assertThat(disk.peek(0, 4096)).containsOnly(1);
    }
    assertThat(server.exports.remove("vol")).isFalse();
  }

  @Test
  void aContinuouslyBusyClientDoesNotPreventRemovingAnExport() throws Exception {
    try (RawClient client = client();
        var threads = Executors.newSingleThreadExecutor()) {
      var flood =
          threads.submit(() -> {
            try {
              for (long i = 0; true; i++) {
                client.sendRequest(0, NbdProtocolConstants.CMD_FLUSH, i, 0, 0);
                if (i >= 3) {
                  client.chunk();
                }
              }
            } catch (IOException e) {
              return client;
            }
          });
      await().until(() -> disk.count(SimOperation.Kind.FLUSH) > 100);
      assertThat(server.exports.remove("vol", Duration.ofDays(1))).isTrue();
      assertThat(flood.get()).isSameAs(client);
    }
  }

  @Test
  void removingAnExportAbandonsRequestsThatTakeTooLong() throws Exception {
    DiskOperationGate hold = DiskOperationGate.interruptible(disk, SessionEndTest::isWrite);
    try (RawClient client = client()) {
      client.sendWrite(0, 1, 0, filled(1));
      hold.awaitHeld(1);
      assertThat(server.exports.remove("vol", Duration.ofMillis(50))).isTrue();
      client.receiveAll();
    }
    hold.release();
    assertThat(disk.peek(0, 4096)).containsOnly(0);
    server.with("vol", disk);
    try (RawClient client = client()) {
      assertThat(client.structuredRead(0, 4096)).containsOnly(0);
    }
  }

  @Test
  void closingTheServerFinishesRequestsAndEndsEveryConnection() throws Exception {
    DiskOperationGate hold = DiskOperationGate.interruptible(disk, SessionEndTest::isWrite);
    try (RawClient busy = client();
        RawClient greeted = RawClient.greeted(server.address());
        RawClient silent = RawClient.connect(server.address());
        var threads = Executors.newSingleThreadExecutor()) {
      busy.sendWrite(0, 1, 0, filled(1));
      hold.awaitHeld(1);
      var closing = threads.submit(server::close);
      greeted.assertClosed();
      silent.receiveAll();
      assertThat(closing.isDone()).isFalse();
      hold.release();
      closing.get();
      assertThat(busy.error(1)).isZero();
      busy.assertClosed();
      assertThat(disk.peek(0, 4096)).containsOnly(1);
    }
  }

  @Test
  void aClientThatVanishesInTheMiddleOfARequestLeavesNothingBehind() throws Exception {
    try (RawClient client = client()) {
      client.sendRequest(0, NbdProtocolConstants.CMD_WRITE, 1, 0, 1 << 20);
      client.send(new byte[1000]);
      await().until(() -> server.server.bytesInFlight() == 1 << 20);
    }
    await().until(() -> server.server.connections() == 0);
    assertThat(server.server.bytesInFlight()).isZero();
    assertThat(disk.log()).isEmpty();
  }
}
