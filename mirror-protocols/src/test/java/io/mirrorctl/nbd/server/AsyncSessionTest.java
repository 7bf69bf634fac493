package io.mirrorctl.nbd.server;

import static org.assertj.core.api.Assertions.assertThat;
import static org.awaitility.Awaitility.await;

import com.google.common.primitives.Bytes;
import com.google.common.util.concurrent.Uninterruptibles;
import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.core.simulation.SimDisk;
import io.mirrorctl.core.simulation.SimOperation;
import io.mirrorctl.nbd.DiskOperationGate;
import io.mirrorctl.nbd.NbdProtocolConstants;
import io.mirrorctl.nbd.RawClient;
import java.io.IOException;
import java.time.Duration;
import java.util.Arrays;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.Executors;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;

/**
 * Tests sessions on a device that starts requests in batches. No request may be lost or blocked
 * unnecessarily.
 */
@Timeout(TestTimeout.SECONDS)
class AsyncSessionTest {
  private static final int SIZE = 4 << 20;

  private final SimDisk disk = new SimDisk("disk", SIZE);
  private final BatchedDisk batched = new BatchedDisk(disk);
  private final CountDownLatch thaw = new CountDownLatch(1);
  private TestServer server;

  /**
   * Starts the server.
   *
   * @param threads the number of threads that connections may use in addition to their first
   */
  private void start(int threads) {
    start(threads, Duration.ofMinutes(1));
  }

  private void start(int threads, Duration handshake) {
    server =
        TestServer.start(config ->
                config
                    .withTimeouts(handshake, Duration.ofMinutes(1), Duration.ofSeconds(20))
                    .withLimits(8, 64, threads, 64 << 20))
            .with("vol", batched);
  }

  @AfterEach
  void stop() {
    thaw.countDown();
    disk.setHook(_ -> {});
    server.close();
    batched.stop();
  }

  private static byte[] filled(int value) {
    byte[] data = new byte[4096];
    Arrays.fill(data, (byte) value);
    return data;
  }

  private static byte[] write(long cookie, long offset, int value) {
    return Bytes.concat(
        RawClient.request(0, NbdProtocolConstants.CMD_WRITE, cookie, offset, 4096), filled(value));
  }

  /**
   * Makes subsequent submit calls block until they are released. Returns a latch that signals the
   * first blocked call.
   */
  private CountDownLatch freeze(RawClient client) throws IOException {
    // A client's first write waits for the right to write, so it is not part of a batch.
    client.send(write(99, SIZE - 4096, 1));
    assertThat(client.error(99)).isZero();
    var held = new CountDownLatch(1);
    batched.submitting =
        () -> {
          held.countDown();
          Uninterruptibles.awaitUninterruptibly(thaw);
        };
    return held;
  }

  @Test
  void aRequestBehindABatchDoesNotWaitForItsSubmit() throws Exception {
    start(8);
    try (RawClient client = server.client("vol", true)) {
      CountDownLatch held = freeze(client);
      client.send(
          Bytes.concat(
              write(1, 0, 1), RawClient.request(0, NbdProtocolConstants.CMD_FLUSH, 2, 0, 0)));
      held.await();
      assertThat(client.error(2)).isZero();
      thaw.countDown();
      assertThat(client.error(1)).isZero();
    }
    assertThat(disk.peek(0, 4096)).containsOnly(1);
  }

  @Test
  void aRequestBehindABatchIsAbandonedWithItsConnection() throws Exception {
    start(0);
    try (RawClient client = server.client("vol", true);
        var threads = Executors.newSingleThreadExecutor()) {
      CountDownLatch held = freeze(client);
      client.send(
          Bytes.concat(
              write(1, 0, 1),
              RawClient.request(0, NbdProtocolConstants.CMD_WRITE_ZEROES, 2, 8192, 4096)));
      held.await();
      var removal = threads.submit(() -> server.exports.remove("vol", Duration.ofMillis(1)));
      client.receiveAll();
      assertThat(removal.isDone()).isFalse();
      thaw.countDown();
      assertThat(removal.get()).isTrue();
    }
    assertThat(server.server.bytesInFlight()).isZero();
    assertThat(disk.peek(0, 4096)).containsOnly(1);
    assertThat(disk.count(SimOperation.Kind.ZERO)).isZero();
  }

  @Test
  void aNewConnectionWaitsForTheStartedRequestsOfAClosedOne() throws Exception {
    start(8, Duration.ofSeconds(3)); // A connection that has to wait is soon refused.
    DiskOperationGate hold =
        DiskOperationGate.uninterruptible(disk, o -> o.kind() == SimOperation.Kind.WRITE);
    try (RawClient client = server.client("vol", true)) {
      for (int i = 0; i < 20; i++) {
        client.send(write(i, 4096L * i, 1));
      }
      hold.awaitHeld(20);
    }
    try (RawClient second = RawClient.refused(server.address(), "vol", "closed connection")) {
      hold.release();
      assertThat(second.go("vol").getLast().type()).isEqualTo(NbdProtocolConstants.REP_ACK);
      assertThat(second.simpleRead(0, 20 * 4096)).containsOnly(1);
    }
    await().until(() -> server.server.connections() == 0);
    assertThat(server.server.bytesInFlight()).isZero();
  }

  @Test
  void aDisconnectBehindABatchCompletesAfterAllReplies() throws Exception {
    start(8);
    for (int round = 0; round < 50; round++) {
      try (RawClient client = server.client("vol", true)) {
        client.send(
            Bytes.concat(
                write(1, 0, round),
                write(2, 8192, round),
                RawClient.request(0, NbdProtocolConstants.CMD_DISC, 3, 0, 0)));
        assertThat(client.chunk().error() + client.chunk().error()).isZero();
        client.assertClosed();
      }
    }
    await().until(() -> server.server.connections() == 0);
    assertThat(server.server.bytesInFlight()).isZero();
  }

  @Test
  void aClientThatReadsNoRepliesBlocksNoOtherClient() throws Exception {
    start(8);
    try (RawClient greedy = server.client("vol", false);
        RawClient other = server.client("vol", true)) {
      for (int i = 0; i < 60; i++) {
        greedy.sendRequest(0, NbdProtocolConstants.CMD_READ, i, 0, 128 << 10);
      }
      await().until(() -> disk.count(SimOperation.Kind.READ) == 60);
      for (int i = 0; i < 100; i++) {
        assertThat(other.structuredRead(0, 4096)).containsOnly(0);
      }
      assertThat(server.server.bytesInFlight()).isPositive();
    }
    await().until(() -> server.server.connections() == 0);
    assertThat(server.server.bytesInFlight()).isZero();
  }
}
