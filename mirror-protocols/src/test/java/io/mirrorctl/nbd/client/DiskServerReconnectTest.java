package io.mirrorctl.nbd.client;

import static io.mirrorctl.nbd.FencedServer.node;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.core.block.WriteOption;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.simulation.SimDisk;
import io.mirrorctl.core.simulation.SimOperation;
import io.mirrorctl.nbd.DiskOperationGate;
import io.mirrorctl.nbd.FencedServer;
import io.mirrorctl.nbd.NbdProtocolConstants;
import io.mirrorctl.nbd.NbdUri;
import io.mirrorctl.nbd.OtherHost;
import io.mirrorctl.nbd.RawClient;
import io.mirrorctl.nbd.RawClient.OptionReply;
import io.mirrorctl.nbd.SessionId;
import java.io.IOException;
import java.io.UncheckedIOException;
import java.nio.ByteBuffer;
import java.nio.file.Path;
import java.time.Duration;
import java.util.Arrays;
import java.util.UUID;
import java.util.concurrent.CompletableFuture;
import org.awaitility.Awaitility;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.api.io.TempDir;

/**
 * Tests a client that loses its network path to a disk server and regains it, while both processes
 * keep running.
 */
@Timeout(TestTimeout.SECONDS)
class DiskServerReconnectTest {
  private static final int BLOCK = 512;
  private static final UUID DEVICE = new UUID(7, 8);

  /**
   * A configuration without retries. Requests still get their full timeout, however soon the client
   * notices the lost path.
   */
  private static final NbdClientConfig WITHOUT_RETRY =
      NbdClientConfig.DEFAULT.withNode(node(1, 6)).withRetryLimit(Duration.ZERO);

  @TempDir Path directory;
  private final SimDisk disk = new SimDisk("disk", 8 << 20);
  private FencedServer server;
  private DiskOperationGate hold;

  @AfterEach
  void stop() throws IOException {
    if (hold != null) {
      hold.release();
    }
    if (server != null) { // The server is null if the test was skipped.
      server.close();
    }
  }

  private static byte[] block(int value) {
    byte[] data = new byte[BLOCK];
    Arrays.fill(data, (byte) value);
    return data;
  }

  private void holdWrites() {
    hold =
        DiskOperationGate.uninterruptible(
            disk, operation -> operation.kind() == SimOperation.Kind.WRITE);
  }

  private RawClient identified(SessionId session) throws IOException {
    RawClient client = server.identified(node(1, 6));
    assertThat(client.option(NbdProtocolConstants.OPT_SESSION, session.toBytes()).getLast().type())
        .isEqualTo(NbdProtocolConstants.REP_ACK);
    return client;
  }

  private static OptionReply go(RawClient client) {
    try {
      return client.go("disk").getLast();
    } catch (IOException e) {
      throw new UncheckedIOException(e);
    }
  }

  private RawClient using(SessionId session) throws IOException {
    RawClient client = identified(session);
    assertThat(go(client).type()).isEqualTo(NbdProtocolConstants.REP_ACK);
    return client;
  }

  @Test
  void aNewSessionStartsOnlyWhenNoRequestOfThePreviousOneCanReachTheDisk() throws Exception {
    server = new FencedServer(directory, disk).start();
    holdWrites();
    try (RawClient lost = using(new SessionId(DEVICE, 1));
        RawClient next = identified(new SessionId(DEVICE, 2))) {
      for (int i = 0; i < 200; i++) { // This is more requests than the server starts concurrently.
        lost.sendWrite(0, i, 0, block(1));
      }
      hold.awaitHeld(1);
      CompletableFuture<OptionReply> answer = CompletableFuture.supplyAsync(() -> go(next));
      lost.receiveAll(); // The server has closed the connection.
      assertThat(answer).isNotDone();
      hold.release();
      assertThat(answer.get().type()).isEqualTo(NbdProtocolConstants.REP_ACK);
      next.sendWrite(0, 1, 0, block(2));
      assertThat(next.error(1)).isZero();
    }
    server.close();
    assertThat(disk.peek(0, BLOCK)).isEqualTo(block(2));
  }

  @Test
  void aSessionEndsOnlyEarlierSessionsOfItsOwnDevice() throws Exception {
    server = new FencedServer(directory, disk).start();
    try (RawClient first = using(new SessionId(DEVICE, 2));
        RawClient second = using(new SessionId(DEVICE, 2));
        RawClient late = using(new SessionId(DEVICE, 1));
        RawClient another = using(new SessionId(new UUID(7, 9), 3))) {
      for (RawClient client : new RawClient[] {first, second, late, another}) {
        client.sendWrite(0, 1, 0, block(1));
        assertThat(client.error(1)).isZero();
      }
    }
  }

  /** The kernels must detect the lost path, because neither side has closed the connection. */
  @Test
  void requestsContinueWhenThePathIsRestoredAndNoLossIsReported() throws Exception {
    try (OtherHost host = OtherHost.start()) {
      server = new FencedServer(directory, disk).alsoAt(host.remoteAddress());
      FencedServer there = host.call(server::start);
      try (NbdDevice device = NbdDevice.connect(there.remoteUri(), WITHOUT_RETRY, Env.system())) {
        write(device, 1);
        host.unplug();
        CompletableFuture<Void> written = CompletableFuture.runAsync(() -> write(device, 2));
        Awaitility.await().until(() -> !device.isConnected());
        assertThat(written).isNotDone();
        host.plugIn();
        written.get();
        assertThat(device.status().lossUnacknowledged()).isFalse();
      }
    }
    assertThat(disk.peek(0, BLOCK)).isEqualTo(block(2));
  }

  /**
   * The client's request has already arrived, so no retransmission can reveal that the server is
   * unreachable.
   */
  @Tag("slow")
  @Test
  void anUnreachableServerIsDetectedWhileAReplyIsPending() throws Exception {
    try (OtherHost host = OtherHost.start()) {
      server = new FencedServer(directory, disk).alsoAt(host.remoteAddress());
      FencedServer there = host.call(server::start);
      try (NbdDevice device = NbdDevice.connect(there.remoteUri(), WITHOUT_RETRY, Env.system())) {
        holdWrites();
        CompletableFuture<Void> written = CompletableFuture.runAsync(() -> write(device, 2));
        hold.awaitHeld(1);
        // The reply to this read shows that the write has arrived.
        device.read(0, ByteBuffer.allocate(BLOCK));
        host.unplug();
        Awaitility.await().until(() -> !device.isConnected());
        hold.release();
        assertThat(written).isNotDone();
        host.plugIn();
        written.get();
      }
    }
  }

  /** Without a route, the kernel never sends the request, and so it never retransmits it. */
  @Test
  void aLostRouteIsDetectedBeforeTheRequestTimesOut() throws Exception {
    try (OtherHost host = OtherHost.start()) {
      server = new FencedServer(directory, disk).alsoAt(host.remoteAddress());
      NbdUri uri = host.call(server::start).remoteUri();
      NbdClientConfig patient =
          WITHOUT_RETRY.withTimeouts(WITHOUT_RETRY.connectTimeout(), Duration.ofDays(1));
      try (NbdDevice device = NbdDevice.connect(uri, patient, Env.system())) {
        host.removeRoute();
        CompletableFuture<Void> written = CompletableFuture.runAsync(() -> write(device, 2));
        try {
          Awaitility.await()
              .until(() -> device.sessionRecovery().orElseThrow().lostSession().isPresent());
        } finally {
          host.restoreRoute();
        }
        written.get();
      }
    }
    assertThat(disk.peek(0, BLOCK)).isEqualTo(block(2));
  }

  @Test
  void requestsThatOthersWaitForFailAtTheRetryLimit() throws Exception {
    try (OtherHost host = OtherHost.start()) {
      server = new FencedServer(directory, disk).alsoAt(host.remoteAddress());
      NbdUri uri = host.call(server::start).remoteUri();
      NbdClientConfig patient =
          WITHOUT_RETRY.withTimeouts(Duration.ofSeconds(2), Duration.ofDays(1));
      try (NbdDevice device = NbdDevice.connect(uri, patient, Env.system())) {
        host.unplug();
        CompletableFuture<Void> written = CompletableFuture.runAsync(() -> write(device, 2));
        Awaitility.await().until(() -> !device.isConnected());
        device.cancelRetryExtension();
        assertThatThrownBy(written::get).hasMessageContaining("no working connection");
      }
    }
  }

  /**
   * A client that is not a node receives no storage ID, so after a reset it would have to report
   * unflushed writes as lost.
   */
  @Test
  void aClientThatIsNotANodeKeepsItsConnection(@TempDir Path elsewhere) throws Exception {
    try (OtherHost host = OtherHost.start()) {
      server = new FencedServer(directory, disk).alsoAt(host.remoteAddress());
      var second =
          new FencedServer(elsewhere, new SimDisk("other", 1 << 20)).alsoAt(host.remoteAddress());
      NbdUri own = host.call(server::start).remoteUri();
      try (FencedServer other = host.call(second::start);
          NbdDevice single =
              NbdDevice.connect(own, NbdClientConfig.DEFAULT.withUser("a"), Env.system());
          NbdDevice witness = NbdDevice.connect(other.remoteUri(), WITHOUT_RETRY, Env.system())) {
        write(single, 1);
        host.unplug();
        CompletableFuture<Void> written =
            CompletableFuture.runAsync(() -> write(single, 2), Env.system().io());
        var _ = CompletableFuture.runAsync(() -> write(witness, 2), Env.system().io());
        Awaitility.await().until(() -> !witness.isConnected());
        host.plugIn();
        written.get();
        single.flush();
        assertThat(single.status().reconnects()).isZero();
      }
    }
    assertThat(disk.peek(0, BLOCK)).isEqualTo(block(2));
  }

  private static void write(NbdDevice to, int value) {
    try {
      to.write(0, ByteBuffer.wrap(block(value)), WriteOption.NONE);
    } catch (IOException e) {
      throw new UncheckedIOException(e);
    }
  }
}
