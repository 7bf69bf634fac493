package io.mirrorctl.nbd.server;

import static org.assertj.core.api.Assertions.assertThat;
import static org.awaitility.Awaitility.await;

import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.core.block.BlockSizes;
import io.mirrorctl.core.block.ForwardingDevice;
import io.mirrorctl.core.simulation.SimDisk;
import io.mirrorctl.core.simulation.SimOperation;
import io.mirrorctl.nbd.DiskOperationGate;
import io.mirrorctl.nbd.NbdProtocolConstants;
import io.mirrorctl.nbd.RawClient;
import io.mirrorctl.net.AddressRange;
import io.mirrorctl.net.Endpoint;
import java.io.IOException;
import java.time.Duration;
import java.util.Arrays;
import java.util.HashSet;
import java.util.List;
import java.util.Set;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;

/**
 * Tests the limits on the resources that one client can take from the server and from other
 * clients.
 */
@Timeout(TestTimeout.SECONDS)
class LimitsTest {
  private static final int MEBIBYTE = 1 << 20;

  private final SimDisk disk = new SimDisk("disk", 64 << 20);

  @Test
  void connectionsBeyondTheLimitAreRefusedAndSlotsAreReused() throws Exception {
    try (var server = TestServer.start(c -> c.withLimits(2, 4, 8, 64 << 20)).with("vol", disk)) {
      try (RawClient first = server.client("vol", true);
          RawClient second = RawClient.greeted(server.address());
          RawClient third = RawClient.greeted(server.address())) {
        RawClient.OptionReply refusal = third.go("vol").getLast();
        assertThat(refusal.type()).isEqualTo(NbdProtocolConstants.REP_ERR_POLICY);
        assertThat(refusal.text()).contains("has reached its limit of 2 connections");
        assertThat(first.structuredRead(0, 512)).containsOnly(0);
        assertThat(second.option(NbdProtocolConstants.OPT_STRUCTURED_REPLY))
            .isEqualTo(NbdProtocolConstants.REP_ACK);
      }
      await().until(() -> server.server.connections() == 0);
      server.client("vol", true).close();
    }
  }

  @Test
  void onlyAllowedAddressesConnectOverTcp() throws Exception {
    List<Endpoint> loopback = List.of(Endpoint.parse("127.0.0.1:0"), Endpoint.parse("[::1]:0"));
    for (int allowed = 0; allowed < 2; allowed++) {
      String range = allowed == 0 ? "127.0.0.0/8" : "::1";
      NbdServerConfig config =
          NbdServerConfig.on(loopback.toArray(Endpoint[]::new))
              .withInsecure(true)
              .withAllowed(List.of(AddressRange.parse("203.0.113.7"), AddressRange.parse(range)));
      var exports = new NbdExports();
      exports.add("vol", disk, "");
      try (NbdServer server = NbdServer.start(config, exports)) {
        RawClient.onExport(server.addresses().get(allowed), "vol", true).close();
        try (RawClient stranger = RawClient.connect(server.addresses().get(1 - allowed))) {
          stranger.assertClosed();
        }
      }
    }
    List<AddressRange> unrelatedRanges = List.of(AddressRange.parse("203.0.113.7"));
    try (var server = TestServer.start(c -> c.withAllowed(unrelatedRanges)).with("vol", disk)) {
      server.client("vol", true).close(); // A Unix socket is protected by file permissions instead.
    }
  }

  @Test
  void aClientThatDoesNotFinishItsHandshakeIsClosed() throws Exception {
    try (var server =
            TestServer.start(c ->
                c.withTimeouts(
                    Duration.ofMillis(300), Duration.ofMinutes(1), Duration.ofSeconds(1)));
        RawClient silent = silent(server);
        RawClient halfway = RawClient.retryHandshake(() -> RawClient.greeted(server.address()))) {
      silent.assertClosed();
      halfway.assertClosed();
      await().until(() -> server.server.connections() == 0);
    }
  }

  private static RawClient silent(TestServer server) throws Exception {
    return RawClient.retryHandshake(() -> {
      RawClient client = RawClient.connect(server.address());
      client.greeting();
      return client;
    });
  }

  private static RawClient afterFirstOption(TestServer server) throws IOException {
    RawClient client = RawClient.greeted(server.address());
    assertThat(client.option(NbdProtocolConstants.OPT_STRUCTURED_REPLY))
        .isEqualTo(NbdProtocolConstants.REP_ACK);
    return client;
  }

  @Test
  void aClientMayPauseBetweenTwoOptions() throws Exception {
    try (var server =
            TestServer.start(c ->
                    c.withTimeouts(
                        Duration.ofMillis(300), Duration.ofMinutes(1), Duration.ofSeconds(1)))
                .with("vol", disk);
        RawClient person = RawClient.retryHandshake(() -> afterFirstOption(server))) {
      // Meanwhile, another client exceeds the timeout.
      try (RawClient silent = silent(server)) {
        silent.assertClosed();
      }
      assertThat(person.go("vol").getLast().type()).isEqualTo(NbdProtocolConstants.REP_ACK);
    }
  }

  @Test
  void aSessionMayBeIdleForLongerThanAnyLimit() throws Exception {
    try (var server =
            TestServer.start(c ->
                    c.withTimeouts(
                        Duration.ofMillis(300), Duration.ofMillis(50), Duration.ofSeconds(1)))
                .with("vol", disk);
        RawClient idle = RawClient.retryHandshake(() -> server.client("vol", true))) {
      // Meanwhile, another client exceeds all timeouts.
      try (RawClient silent = silent(server)) {
        silent.assertClosed();
      }
      assertThat(idle.structuredRead(0, 512)).containsOnly(0);
    }
  }

  @Test
  void aClientThatStopsInTheMiddleOfARequestIsClosed() throws Exception {
    try (var server = shortTimeoutServer();
        RawClient inHeader = server.client("vol", true);
        RawClient inPayload = server.client("vol", true);
        RawClient inRefused = server.client("vol", true)) {
      inHeader.send(new byte[] {0x25});
      inPayload.sendRequest(0, NbdProtocolConstants.CMD_WRITE, 1, 0, 4096);
      inPayload.send(new byte[100]);
      inRefused.sendRequest(0, NbdProtocolConstants.CMD_WRITE, 1, 1, 4096);
      inHeader.assertClosed();
      inPayload.assertClosed();
      inRefused.assertClosed();
      await().until(() -> server.server.connections() == 0);
      assertThat(server.server.bytesInFlight()).isZero();
      assertThat(disk.log()).isEmpty();
    }
  }

  private TestServer shortTimeoutServer() {
    return TestServer.start(c ->
            c.withTimeouts(Duration.ofMinutes(1), Duration.ofSeconds(3), Duration.ofSeconds(3)))
        .with("vol", disk);
  }

  @Tag("slow")
  @Test
  void aClientThatDoesNotReadItsRepliesIsClosedAndOthersAreServed() throws Exception {
    try (var server = shortTimeoutServer();
        RawClient greedy = server.client("vol", false);
        RawClient other = server.client("vol", true)) {
      for (int i = 0; i < 8; i++) {
        greedy.sendRequest(0, NbdProtocolConstants.CMD_READ, i, 0, 4 * MEBIBYTE);
      }
      await().until(() -> server.server.bytesInFlight() > 0 || server.server.connections() == 1);
      assertThat(other.structuredRead(0, MEBIBYTE)).containsOnly(0);
      await().until(() -> server.server.connections() == 1);
      await().until(() -> server.server.bytesInFlight() == 0);
    }
  }

  @Test
  void payloadMemoryIsBoundedAndNoClientStarves() throws Exception {
    long limit = 64L * MEBIBYTE;
    DiskOperationGate hold =
        DiskOperationGate.uninterruptible(disk, o -> o.kind() == SimOperation.Kind.READ);
    try (var server = TestServer.start(c -> c.withLimits(8, 128, 512, limit)).with("vol", disk);
        RawClient first = server.client("vol", false);
        RawClient second = server.client("vol", false);
        RawClient third = server.client("vol", false);
        RawClient fourth = server.client("vol", false);
        RawClient modest = server.client("vol", false)) {
      List<RawClient> hogs = List.of(first, second, third, fourth);
      for (RawClient client : hogs) {
        for (int i = 0; i < 20; i++) {
          client.sendRequest(0, NbdProtocolConstants.CMD_READ, i, 0, MEBIBYTE);
        }
      }
      hold.awaitHeld(64);
      assertThat(server.server.bytesInFlight()).isEqualTo(limit);
      modest.sendWrite(0, 1, 0, new byte[MEBIBYTE]);
      assertThat(modest.simpleReply(1)).isZero();
      assertThat(server.server.bytesInFlight()).isEqualTo(limit);
      hold.release();
      for (RawClient client : hogs) {
        for (int i = 0; i < 20; i++) {
          assertThat(client.receive(16).getInt(4)).isZero();
          client.receive(MEBIBYTE);
        }
      }
      await().until(() -> server.server.bytesInFlight() == 0);
    }
  }

  @Test
  void requestsBeyondTheLimitOfAConnectionWaitForTheirTurn() throws Exception {
    try (var server =
            TestServer.start(c -> c.withLimits(8, 4, 64, 64L * MEBIBYTE)).with("vol", disk);
        RawClient client = server.client("vol", false)) {
      DiskOperationGate hold = DiskOperationGate.uninterruptible(disk, o -> true);
      for (int i = 0; i < 10; i++) {
        client.sendWrite(0, i, 4096L * i, new byte[512]);
      }
      hold.awaitHeld(4);
      assertThat(server.server.bytesInFlight()).isEqualTo(4 * 4096);
      hold.release();
      Set<Long> answered = new HashSet<>();
      for (int i = 0; i < 10; i++) {
        RawClient.Chunk reply = client.chunk();
        assertThat(reply.error()).isZero();
        answered.add(reply.cookie());
      }
      assertThat(answered).hasSize(10);
    }
  }

  @Test
  void withoutAnyExtraThreadOneThreadServesEverything() throws Exception {
    try (var server =
            TestServer.start(c -> c.withLimits(8, 16, 0, 64L * MEBIBYTE)).with("vol", disk);
        RawClient client = server.client("vol", false)) {
      for (int i = 0; i < 100; i++) {
        client.sendWrite(0, i, 512L * i, new byte[512]);
      }
      for (int i = 0; i < 100; i++) {
        // The replies arrive in order, because a single thread serves the requests.
        assertThat(client.error(i)).isZero();
      }
    }
  }

  @Test
  void aSynchronousClientCanStillPipelineARequestBehindASlowOne() throws Exception {
    try (var server = TestServer.start().with("vol", disk);
        RawClient client = server.client("vol", false)) {
      for (int i = 0; i < 100; i++) {
        client.sendWrite(0, i, 0, new byte[512]);
        assertThat(client.error(i)).isZero();
      }
      DiskOperationGate hold = DiskOperationGate.uninterruptible(disk, o -> o.offset() == 0);
      client.sendWrite(0, 100, 0, new byte[512]);
      hold.awaitHeld(1);
      client.sendWrite(0, 101, 4096, new byte[512]);
      assertThat(client.error(101)).isZero();
      hold.release();
      assertThat(client.error(100)).isZero();
    }
  }

  @Test
  void requestsAreSplitToFitTheDevicesMaximumSize() throws Exception {
    var shortOnes = new Resized(disk, disk.sizeBytes(), 8192);
    try (var server = TestServer.start().with("vol", shortOnes);
        RawClient client = server.client("vol", true)) {
      byte[] data = new byte[100 * 512];
      Arrays.fill(data, (byte) 9);
      client.sendWrite(NbdProtocolConstants.CMD_FLAG_FUA, 1, 512, data);
      assertThat(client.error(1)).isZero();
      assertThat(client.structuredRead(512, data.length)).isEqualTo(data);
      assertThat(disk.log())
          .allSatisfy(logged -> assertThat(logged.operation().length()).isLessThanOrEqualTo(8192));
      assertThat(disk.count(SimOperation.Kind.WRITE)).isEqualTo(7);
      assertThat(disk.unflushedSectors()).isZero();
    }
  }

  @Test
  void newConnectionsSeeTheNewSizeOfADeviceThatHasGrown() throws Exception {
    var growing = new Resized(disk, 1 << 20, 32 << 20);
    try (var server = TestServer.start().with("vol", growing);
        RawClient before = server.client("vol", false)) {
      before.sendRequest(0, NbdProtocolConstants.CMD_READ, 1, 1 << 20, 512);
      assertThat(before.error(1)).isEqualTo(NbdProtocolConstants.EINVAL);
      growing.size = 2 << 20;
      try (RawClient after = RawClient.greeted(server.address())) {
        var replies = after.go("vol");
        assertThat(replies.get(replies.size() - 2).buffer().getLong(2)).isEqualTo(2 << 20);
        assertThat(after.simpleRead(1 << 20, 512)).containsOnly(0);
      }
    }
  }

  /** A disk that reports a different size and a different maximum request length. */
  private static final class Resized extends ForwardingDevice {
    private volatile long size;
    private final int maxRequestBytes;

    Resized(SimDisk disk, long size, int maxRequestBytes) {
      super(disk);
      this.size = size;
      this.maxRequestBytes = maxRequestBytes;
    }

    @Override
    public long sizeBytes() {
      return size;
    }

    @Override
    public BlockSizes blockSizes() {
      return new BlockSizes(512, 4096, maxRequestBytes);
    }
  }
}
