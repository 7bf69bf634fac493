package io.mirrorctl.nbd.server;

import static org.assertj.core.api.Assertions.assertThat;
import static org.awaitility.Awaitility.await;

import com.google.common.primitives.Bytes;
import com.google.common.util.concurrent.Uninterruptibles;
import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.core.simulation.SimDisk;
import io.mirrorctl.nbd.DiskOperationGate;
import io.mirrorctl.nbd.NbdProtocolConstants;
import io.mirrorctl.nbd.RawClient;
import java.io.IOException;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;
import java.util.Random;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.Executors;
import java.util.concurrent.Future;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;

/**
 * Tests connections that share one reader thread. No connection may disturb another, whatever its
 * client does.
 */
@Timeout(TestTimeout.SECONDS)
class ManyConnectionsTest {
  private static final int BLOCK = 4096;
  private static final int BLOCKS = 64;

  /** The size of each client's private region. */
  private static final int REGION = BLOCKS * BLOCK;

  private static final int CLIENTS = 12;

  private final SimDisk disk = new SimDisk("disk", CLIENTS * REGION);
  private final BatchedDisk batched = new BatchedDisk(disk);
  private final TestServer server =
      TestServer.start(config -> config.withLimits(CLIENTS + 4, 64, 64, 64 << 20), 0)
          .with("vol", batched);
  private final List<RawClient> clients = new ArrayList<>();

  @AfterEach
  void stop() throws IOException {
    disk.setHook(_ -> {});
    for (RawClient client : clients) {
      client.close();
    }
    server.close();
    batched.stop();
  }

  private void connect(int count) throws IOException {
    for (int i = 0; i < count; i++) {
      clients.add(server.client("vol", true));
    }
    moveToSharedReader();
  }

  /**
   * Makes every client send one request at a time, until a single thread reads from all
   * connections.
   */
  private void moveToSharedReader() throws IOException {
    moveToSharedReader(0);
  }

  /** Works like {@link #moveToSharedReader()} for the clients from the given index onward. */
  private void moveToSharedReader(int from) throws IOException {
    while (server.server.sharedReaderConnections() < clients.size() - from) {
      for (int i = from; i < clients.size(); i++) {
        write(clients.get(i), (long) i * REGION, 1);
      }
    }
  }

  private static byte[] filled(int value) {
    byte[] data = new byte[BLOCK];
    Arrays.fill(data, (byte) value);
    return data;
  }

  private static void write(RawClient client, long offset, int value) throws IOException {
    client.sendWrite(0, 1, offset, filled(value));
    assertThat(client.error(1)).isZero();
  }

  /** Makes every client from the given index onward write data and read it back. */
  private void useAll(int from) throws IOException {
    for (int i = from; i < clients.size(); i++) {
      int value = 1 + i;
      write(clients.get(i), (long) i * REGION, value);
      assertThat(clients.get(i).structuredRead((long) i * REGION, BLOCK)).containsOnly(value);
    }
  }

  private void assertNothingLeft() {
    await().until(() -> server.server.connections() == 0);
    assertThat(server.server.sharedReaderConnections()).isZero();
    assertThat(server.server.bytesInFlight()).isZero();
  }

  @Test
  void aRequestThatHangsBlocksNoOtherClient() throws Exception {
    connect(4);
    DiskOperationGate hold = DiskOperationGate.uninterruptible(disk, o -> o.offset() == BLOCK);
    clients.getFirst().sendWrite(0, 7, BLOCK, filled(7));
    hold.awaitHeld(1);
    useAll(1);
    hold.release();
    assertThat(clients.getFirst().error(7)).isZero();
    assertThat(disk.peek(BLOCK, BLOCK)).containsOnly(7);
  }

  @Test
  void aDiskThatBlocksInSubmitBlocksNoOtherClient() throws Exception {
    connect(4);
    var held = new CountDownLatch(1);
    var thaw = new CountDownLatch(1);
    batched.submitting =
        () -> {
          batched.submitting = () -> {};
          held.countDown();
          Uninterruptibles.awaitUninterruptibly(thaw);
        };
    clients.getFirst().sendWrite(0, 7, BLOCK, filled(7));
    held.await();
    useAll(1);
    thaw.countDown();
    assertThat(clients.getFirst().error(7)).isZero();
  }

  @Test
  void aClientThatStopsInTheMiddleOfARequestBlocksNoOther() throws Exception {
    connect(4);
    byte[] request =
        Bytes.concat(
            RawClient.request(0, NbdProtocolConstants.CMD_WRITE, 7, BLOCK, BLOCK), filled(7));
    for (int stop : new int[] {10, 28, 1000}) {
      moveToSharedReader();
      clients.getFirst().send(Arrays.copyOf(request, stop));
      useAll(1);
      clients.getFirst().send(Arrays.copyOfRange(request, stop, request.length));
      assertThat(clients.getFirst().error(7)).isZero();
    }
    assertThat(disk.peek(BLOCK, BLOCK)).containsOnly(7);
  }

  @Test
  void aConnectionThatClosesInMidRequestIsRemoved() throws Exception {
    for (int stop : new int[] {10, 28, 1000}) {
      connect(4);
      byte[] request = RawClient.request(0, NbdProtocolConstants.CMD_WRITE, 7, BLOCK, BLOCK);
      RawClient leaving = clients.removeFirst();
      leaving.send(Arrays.copyOf(request, stop));
      useAll(0);
      leaving.close();
      await().until(() -> server.server.connections() == clients.size());
    }
    useAll(0);
  }

  @Test
  void aClientThatStallsInTheMiddleOfARequestIsClosed() throws Exception {
    var limit = Duration.ofSeconds(3);
    try (var strict =
            TestServer.start(config -> config.withTimeouts(Duration.ofMinutes(1), limit, limit), 0)
                .with("vol", batched);
        RawClient inHeader = strict.client("vol", true);
        RawClient inPayload = strict.client("vol", true);
        RawClient idle = strict.client("vol", true)) {
      while (strict.server.sharedReaderConnections() < 3) {
        write(inHeader, 0, 1);
        write(inPayload, REGION, 1);
        write(idle, 2 * REGION, 1);
      }
      inHeader.send(
          Arrays.copyOf(RawClient.request(0, NbdProtocolConstants.CMD_WRITE, 7, 0, BLOCK), 10));
      inPayload.send(RawClient.request(0, NbdProtocolConstants.CMD_WRITE, 7, REGION, BLOCK));
      inPayload.send(new byte[1000]);
      inHeader.assertClosed();
      inPayload.assertClosed();
      write(idle, 2 * REGION, 2);
    }
  }

  @Test
  void aClientThatReadsNoRepliesBlocksNoOther() throws Exception {
    connect(4);
    for (int i = 0; i < 50; i++) {
      clients.getFirst().sendRequest(0, NbdProtocolConstants.CMD_READ, i, 0, 128 << 10);
    }
    useAll(1);
    moveToSharedReader(1);
    useAll(1);
  }

  @Test
  void aClosedConnectionsWritesEndBeforeANewOneBegins() throws Exception {
    connect(4);
    DiskOperationGate hold = DiskOperationGate.uninterruptible(disk, o -> o.offset() == BLOCK);
    clients.getFirst().sendWrite(0, 7, BLOCK, filled(7));
    hold.awaitHeld(1);
    clients.removeFirst().close();
    try (RawClient next = RawClient.greeted(server.address());
        var threads = Executors.newSingleThreadExecutor()) {
      Future<Integer> admission = threads.submit(() -> next.go("vol").getLast().type());
      useAll(0);
      assertThat(admission.isDone()).isFalse();
      hold.release();
      assertThat(admission.get()).isEqualTo(NbdProtocolConstants.REP_ACK);
      assertThat(next.simpleRead(BLOCK, BLOCK)).containsOnly(7);
    }
  }

  /**
   * Otherwise a client that lost its connection would wait for as long as the other connections are
   * idle.
   */
  @Test
  void aNewConnectionLearnsWhetherIdleConnectionsAreOpen() throws Exception {
    connect(4);
    for (int i = 0; i < 20; i++) {
      try (RawClient next = server.client("vol", true)) {
        write(next, 0, i);
      }
    }
    assertThat(server.server.sharedReaderConnections()).isEqualTo(4);
  }

  @Test
  void aRequestThatCannotStartImmediatelyRunsOnAnotherThread() throws Exception {
    connect(3);
    RawClient client = clients.getFirst();
    client.sendRequest(0, NbdProtocolConstants.CMD_FLUSH, 3, 0, 0);
    assertThat(client.error(3)).isZero();
    moveToSharedReader();
    client.sendRequest(0, 99, 4, 0, 0);
    assertThat(client.error(4)).isEqualTo(NbdProtocolConstants.EINVAL);
    moveToSharedReader();
    client.sendRequest(0, NbdProtocolConstants.CMD_DISC, 5, 0, 0);
    client.assertClosed();
    clients.removeFirst().close();
    useAll(0);
  }

  @Test
  void garbageClosesOnlyItsOwnConnection() throws Exception {
    connect(3);
    clients.getFirst().send(new byte[100]);
    clients.getFirst().assertClosed();
    clients.removeFirst().close();
    useAll(0);
  }

  @Test
  void theServerClosesWhateverItsClientsDo() throws Exception {
    connect(6);
    DiskOperationGate hold = DiskOperationGate.uninterruptible(disk, o -> o.offset() == BLOCK);
    clients.get(0).sendWrite(0, 7, BLOCK, filled(7));
    hold.awaitHeld(1);
    clients.get(1).send(RawClient.request(0, NbdProtocolConstants.CMD_WRITE, 8, 2 * BLOCK, BLOCK));
    for (int i = 0; i < 50; i++) {
      clients.get(2).sendRequest(0, NbdProtocolConstants.CMD_READ, i, 0, 128 << 10);
    }
    clients.get(3).sendWrite(0, 9, 3 * BLOCK, filled(9));
    clients.get(3).close();
    try (var threads = Executors.newSingleThreadExecutor()) {
      Future<Boolean> removal =
          threads.submit(() -> server.exports.remove("vol", Duration.ofSeconds(1)));
      clients.get(2).receiveAll();
      hold.release();
      assertThat(removal.get()).isTrue();
    }
    assertNothingLeft();
    assertThat(disk.peek(BLOCK, BLOCK)).containsOnly(7);
    assertThat(disk.peek(2 * BLOCK, BLOCK)).containsOnly(0);
  }

  /** Clients perform all of these actions concurrently, and must read back what they wrote. */
  @Tag("slow")
  @Test
  void everyClientReadsBackItsWrites() throws Exception {
    connect(2);
    try (var threads = Executors.newCachedThreadPool()) {
      List<Future<?>> all = new ArrayList<>();
      for (int i = 2; i < CLIENTS; i++) {
        int region = i * REGION;
        all.add(
            threads.submit(() -> {
              use(region, new Random(region));
              return null;
            }));
      }
      for (Future<?> one : all) {
        one.get();
      }
    }
    useAll(0);
    for (RawClient client : clients) {
      client.close();
    }
    clients.clear();
    assertNothingLeft();
  }

  private void use(int region, Random random) throws IOException {
    byte[] expected = new byte[BLOCKS];
    for (int connection = 0; connection < 3; connection++) {
      try (RawClient client = server.client("vol", true)) {
        for (int i = 0; i < 60; i++) {
          int block = random.nextInt(BLOCKS);
          long offset = region + (long) block * BLOCK;
          switch (random.nextInt(20)) {
            case 0 -> {
              client.sendRequest(0, NbdProtocolConstants.CMD_FLUSH, i, 0, 0);
              assertThat(client.error(i)).isZero();
            }
            case 1 -> { // Send two requests at a time.
              int other = (block + 1) % BLOCKS;
              expected[block] = (byte) i;
              expected[other] = (byte) connection;
              client.sendWrite(0, i, offset, filled(i));
              client.sendWrite(0, i, region + (long) other * BLOCK, filled(connection));
              assertThat(client.chunk().error() + client.chunk().error()).isZero();
            }
            case 2, 3, 4, 5, 6, 7, 8, 9, 10 ->
                assertThat(client.structuredRead(offset, BLOCK)).containsOnly(expected[block]);
            default -> {
              expected[block] = (byte) i;
              client.sendWrite(
                  i % 7 == 0 ? NbdProtocolConstants.CMD_FLAG_FUA : 0, i, offset, filled(i));
              assertThat(client.error(i)).isZero();
            }
          }
        }
        byte[] all = client.structuredRead(region, REGION);
        for (int block = 0; block < BLOCKS; block++) {
          assertThat(all[block * BLOCK]).isEqualTo(expected[block]);
        }
      }
    }
  }
}
