package io.mirrorctl.nbd.client;

import static io.mirrorctl.nbd.FencedServer.node;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatExceptionOfType;

import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.FenceableDevice.FenceResult;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.block.WriteOption;
import io.mirrorctl.core.env.StallTolerantClock;
import io.mirrorctl.core.simulation.SimDisk;
import io.mirrorctl.core.simulation.SimOperation;
import io.mirrorctl.nbd.FencedServer;
import io.mirrorctl.nbd.NbdClientTls;
import io.mirrorctl.nbd.NbdProtocolConstants;
import io.mirrorctl.nbd.NbdUri;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.UUID;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CountDownLatch;
import org.awaitility.Awaitility;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.api.io.TempDir;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;

/** Tests a device that finds a different disk at its server's address after reconnecting. */
@Timeout(value = TestTimeout.SECONDS, threadMode = Timeout.ThreadMode.SEPARATE_THREAD)
class NbdDeviceOtherDiskTest {
  private static final int BLOCK = 512;
  private static final NbdClientConfig STANDALONE = NbdClientConfig.DEFAULT.withUser("host a");
  private static final NbdClientConfig SHARED = NbdClientConfig.DEFAULT.withNode(node(1, 6));

  @TempDir Path directory;
  private SimDisk own;
  private SimDisk other;
  private NbdDevice device;

  @BeforeEach
  void mark() throws IOException {
    own = new SimDisk("own", 8 << 20);
    other = new SimDisk("other", 8 << 20);
    own.write(0, block(1), WriteOption.ONLY_DURABLE);
    other.write(0, block(2), WriteOption.ONLY_DURABLE);
    other.clearLog();
  }

  @AfterEach
  void close() {
    if (device != null) {
      device.close();
    }
  }

  private static ByteBuffer block(int first) {
    return ByteBuffer.allocate(BLOCK).put(0, (byte) first);
  }

  private static int first(BlockDevice disk) throws IOException {
    ByteBuffer into = ByteBuffer.allocate(BLOCK);
    disk.read(0, into);
    return into.get(0);
  }

  private void connect(NbdUri uri, NbdClientConfig config) throws IOException {
    device = NbdDevice.connect(uri, config, StallTolerantClock.env());
    device.setConnectionCheck(disk -> {
      int found = first(disk);
      if (found != 1) {
        throw new DeviceException(IoFailure.GONE, "it is disk " + found);
      }
    });
  }

  private CompletableFuture<Void> write(int block) {
    return CompletableFuture.runAsync(() -> {
      try {
        device.write((long) block * BLOCK, block(7), WriteOption.NONE);
      } catch (IOException e) {
        throw new IllegalStateException(e);
      }
    });
  }

  private void awaitRefusal() {
    Awaitility.await().until(() -> device.status().lastError().contains("it is disk 2"));
    assertThat(device.isConnected()).isFalse();
  }

  private void assertOnlyRead(SimDisk disk) {
    assertThat(disk.log())
        .isNotEmpty()
        .allMatch(done -> done.operation().kind() == SimOperation.Kind.READ);
  }

  // ---- servers that do not identify their clients

  @Test
  void requestsWaitForTheRightDisk() throws Exception {
    try (var server = new FakeServer(directory, own)) {
      connect(server.uri(), NbdClientConfig.DEFAULT);
      var sent = new CountDownLatch(1);
      server.script =
          (request, _) -> {
            sent.countDown();
            return true;
          };
      CompletableFuture<Void> inFlight = write(1);
      sent.await();
      server.crash();
      server.disk = other;
      server.script = (_, _) -> false;
      server.start();
      awaitRefusal();
      CompletableFuture<Void> later = write(2);
      int before = server.accepted();
      Awaitility.await().until(() -> server.accepted() > before + 2);

      assertThat(inFlight).isNotDone();
      assertThat(later).isNotDone();
      assertOnlyRead(other);
      server.crash();
      server.disk = own;
      server.start();
      inFlight.join();
      later.join();
      assertThat(own.peek(BLOCK, 1)).containsExactly(7);
      assertThat(own.peek(2 * BLOCK, 1)).containsExactly(7);
    }
  }

  @Test
  void requestsFailAsInAnyOutageAndDescribeTheOtherDisk() throws Exception {
    try (var server = new FakeServer(directory, own)) {
      connect(server.uri(), STANDALONE.withRetryLimit(Duration.ofMillis(300)));
      server.disk = other;
      server.dropConnections();
      awaitRefusal();
      assertThatExceptionOfType(DeviceException.class)
          .isThrownBy(() -> device.write(0, block(7), WriteOption.NONE))
          .withMessageContaining("no working connection for 0.3 s: it is disk 2")
          .matches(e -> e.failure() == IoFailure.GONE);
      assertOnlyRead(other);
    }
  }

  @Test
  void eachOfSeveralConnectionsIsChecked() throws Exception {
    try (var server = new FakeServer(directory, own)) {
      server.flags = FakeServer.ALL_FLAGS | NbdProtocolConstants.FLAG_CAN_MULTI_CONN;
      connect(server.uri(), NbdClientConfig.DEFAULT.withConnections(3));
      server.requests().clear();
      server.dropConnections();
      Awaitility.await().until(() -> device.status().reconnects() == 1);
      assertThat(server.requests())
          .hasSize(3)
          .allMatch(r -> r.command() == NbdProtocolConstants.CMD_READ);
    }
  }

  @Test
  void aServerThatDoesNotAnswerTheIdentityCheckBlocksNoCaller() throws Exception {
    try (var server = new FakeServer(directory, own)) {
      connect(
          server.uri(),
          NbdClientConfig.DEFAULT.withTimeouts(Duration.ofMillis(500), Duration.ofHours(1)));
      var asked = new CountDownLatch(2);
      server.script =
          (_, _) -> {
            asked.countDown();
            return true;
          };
      server.dropConnections();
      asked.await(); // Another request proves that the first attempt was abandoned.
      device.close();
    }
  }

  // ---- disk servers

  /** Starts a disk server at the device's address, with its own state directory. */
  private FencedServer serve(String name, SimDisk disk) throws IOException {
    Path home = Files.createDirectories(directory.resolve(name));
    FencedServer server = new FencedServer(home, disk).start();
    Files.deleteIfExists(directory.resolve("socket"));
    Files.createSymbolicLink(directory.resolve("socket"), home.resolve("socket"));
    return server;
  }

  private NbdUri address() {
    return NbdUri.parse("nbd+unix:///disk?socket=" + directory.resolve("socket"));
  }

  @ParameterizedTest
  @ValueSource(booleans = {false, true})
  void theProbeLeavesNoStateOnAnotherDisksServer(boolean shared) throws Exception {
    FencedServer right = serve("right", own);
    connect(address(), shared ? SHARED : STANDALONE);
    right.close();
    try (FencedServer wrong = serve("wrong", other)) {
      CompletableFuture<Void> waiting = write(1);
      awaitRefusal();
      assertThat(waiting).isNotDone();
      assertOnlyRead(other);
      assertThat(wrong.state).doesNotExist();
      try (NbdDevice owner =
          NbdDevice.connect(
              wrong.uri(),
              NbdClientConfig.DEFAULT.withUser("its owner"),
              StallTolerantClock.env())) {
        owner.write(0, block(2), WriteOption.NONE);
      }
      try (var _ = serve("right", own)) {
        waiting.join();
        assertThat(own.peek(BLOCK, 1)).containsExactly(7);
        device.close();
      }
    }
  }

  @Test
  void onlyTheRightDisksServerFences() throws Exception {
    FencedServer right = serve("right", own);
    connect(address(), SHARED);
    right.close();
    try (FencedServer wrong = serve("wrong", other)) {
      assertThat(device.fence(Map.of(2, 7L))).isEqualTo(FenceResult.BEFORE_USE);
      awaitRefusal();
      assertThat(wrong.state).doesNotExist();
    }
    try (FencedServer back = serve("right", own)) {
      assertThat(first(device)).isEqualTo(1);
      assertThat(Files.readString(back.state)).as("fence sent on reconnection").contains(" 2 7\n");
      assertThat(device.fence(Map.of(3, 7L))).isEqualTo(FenceResult.DONE);
      device.close();
    }
  }

  /** The servers may swap addresses after the device has checked the disk. */
  @Test
  void aServerWithOtherStorageIsNotAskedToFence() throws Exception {
    try (FencedServer server = serve("right", own)) {
      Deadline deadline = Deadline.in(TestTimeout.AFTER, StallTolerantClock.env().ticker());
      ClientSocket socket = ClientSocket.connect(address().address(), deadline);
      try {
        assertThatExceptionOfType(DeviceException.class)
            .isThrownBy(() ->
                new ClientHandshake(socket, address(), NbdClientTls.DEFAULT, deadline)
                    .fence(node(1, 6), List.of(node(2, 7)), Optional.of(new UUID(7, 8))))
            .withMessageContaining("now exports different storage");
      } finally {
        socket.abort();
      }
      assertThat(Files.readString(server.state)).doesNotContain(" 2 7\n");
    }
  }
}
