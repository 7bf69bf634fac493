package io.mirrorctl.nbd.client;

import static io.mirrorctl.nbd.FencedServer.node;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatExceptionOfType;
import static org.assertj.core.api.Assertions.assertThatIOException;

import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.core.block.AioEngine;
import io.mirrorctl.core.block.Batch;
import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.FenceableDevice.FenceResult;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.block.Transfer;
import io.mirrorctl.core.block.WriteOption;
import io.mirrorctl.core.env.StallTolerantClock;
import io.mirrorctl.core.simulation.SimDisk;
import io.mirrorctl.nbd.FencedServer;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.Map;
import java.util.UUID;
import java.util.concurrent.CompletableFuture;
import org.awaitility.Awaitility;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.api.io.TempDir;

/**
 * Tests fencing and the effects of a lost connection, for a device of a shared array on a disk
 * server.
 */
@Timeout(TestTimeout.SECONDS)
class NbdDeviceFencingTest {
  private static final int BLOCK = 512;
  private static final NbdClientConfig SHARED_CONFIG = NbdClientConfig.DEFAULT.withNode(node(1, 6));

  @TempDir Path directory;
  private final SimDisk disk = new SimDisk("disk", 8 << 20);
  private FencedServer server;
  private NbdDevice device;

  @BeforeEach
  void start() throws IOException {
    server = new FencedServer(directory, disk).start();
  }

  @AfterEach
  void stop() throws IOException {
    if (device != null) {
      device.close();
    }
    server.close();
  }

  private NbdDevice connect(NbdClientConfig config) throws IOException {
    device = NbdDevice.connect(server.uri(), config, StallTolerantClock.env());
    return device;
  }

  private void restart(UUID storage) throws IOException {
    long before = device.status().reconnects();
    server.close();
    server.withStorage(storage).start();
    Awaitility.await().until(() -> device.status().reconnects() > before);
  }

  private static void read(NbdDevice from) throws IOException {
    from.read(0, ByteBuffer.allocate(BLOCK));
  }

  private static void write(NbdDevice to) throws IOException {
    to.write(0, ByteBuffer.allocate(BLOCK), WriteOption.NONE);
  }

  private static void assertLost(NbdDevice device) {
    assertThatExceptionOfType(DeviceException.class)
        .isThrownBy(() -> read(device))
        .matches(e -> e.failure() == IoFailure.VOLATILE_LOSS);
  }

  @Test
  void aServerRestartedOnTheSameHostHasLostNoWrites() throws Exception {
    connect(SHARED_CONFIG);
    write(device);
    restart(FencedServer.STORAGE);
    read(device);
    assertThat(device.status().lossUnacknowledged()).isFalse();
  }

  @Test
  void aServerOnARebootedHostMayHaveLostOtherNodesWrites() throws Exception {
    connect(SHARED_CONFIG);
    read(device);
    restart(new UUID(7, 8));
    assertLost(device);
    device.acknowledgeLoss();
    read(device);
    restart(new UUID(7, 8));
    read(device);
    restart(FencedServer.STORAGE);
    assertLost(device);
  }

  @Test
  void aServerThatDoesNotIdentifyClientsMayLoseWritesAtEveryDisconnect() throws Exception {
    try (var other = new FakeServer(directory, new SimDisk("other", 8 << 20));
        NbdDevice shared = NbdDevice.connect(other.uri(), SHARED_CONFIG, StallTolerantClock.env());
        NbdDevice alone =
            NbdDevice.connect(other.uri(), NbdClientConfig.DEFAULT, StallTolerantClock.env())) {
      for (int round = 0; round < 2; round++) {
        int before = other.accepted();
        other.dropConnections();
        Awaitility.await().until(() -> other.accepted() >= before + 2);
        assertLost(shared);
        read(alone);
        shared.acknowledgeLoss();
        read(shared);
      }
      assertThat(shared.fence(Map.of(2, 7L))).isEqualTo(FenceResult.NOT_POSSIBLE);
    }
  }

  @Test
  void aFencedNodesDeviceIsRefused() throws Exception {
    try (NbdDevice victim =
        NbdDevice.connect(
            server.uri(),
            NbdClientConfig.DEFAULT.withNode(node(2, 7)).withRetryLimit(Duration.ofMillis(300)),
            StallTolerantClock.env())) {
      connect(SHARED_CONFIG);
      write(victim);
      assertThat(device.fence(Map.of(2, 7L))).isEqualTo(FenceResult.DONE);
      assertThat(device.fence(Map.of(2, 7L))).isEqualTo(FenceResult.DONE);
      assertThatExceptionOfType(DeviceException.class)
          .isThrownBy(() -> write(victim))
          .matches(e -> e.failure() == IoFailure.GONE);
      Awaitility.await().until(() -> victim.status().lastError().contains("fenced"));
    }
    assertThatIOException()
        .isThrownBy(() ->
            NbdDevice.connect(
                server.uri(),
                NbdClientConfig.DEFAULT.withNode(node(2, 6)),
                StallTolerantClock.env()))
        .withMessageContaining("node 2 (incarnation 6)")
        .withMessageContaining("fenced");
    write(device);
  }

  @Test
  void requestsAfterADeathWaitUntilTheDeadNodeIsFenced() throws Exception {
    connect(SHARED_CONFIG);
    write(device);
    disk.setHook(_ -> {
      if (!Files.readString(server.state).contains(" 2 7\n")) {
        throw new IOException("a request before the fence");
      }
    });
    device.fenceBeforeNextRequest(Map.of(2, 7L));
    write(device);
    assertThatIOException().isThrownBy(() -> server.using(node(2, 7)));
    long sessions = device.status().reconnects();
    device.fenceBeforeNextRequest(Map.of(2, 6L));
    device.fenceBeforeNextRequest(Map.of(2, 7L));
    write(device);
    assertThat(device.status().reconnects()).isEqualTo(sessions);
  }

  @Test
  void theSessionBeforeADeathIsAbortedInsteadOfClosedCleanly() throws Exception {
    try (FakeServer fake = new FakeServer(directory, disk)) {
      fake.supportsFencing = true;
      try (NbdDevice shared =
          NbdDevice.connect(fake.uri(), SHARED_CONFIG, StallTolerantClock.env())) {
        write(shared);
        shared.fenceBeforeNextRequest(Map.of(2, 7L));
        write(shared);
        assertThat(shared.status().reconnects()).isPositive();
      }
      Awaitility.await().until(() -> fake.disconnects() > 0);
      assertThat(fake.disconnects()).as("of the last session only").isEqualTo(1);
    }
  }

  @Test
  void noRequestStartsOnTheSessionFromBeforeADeath() throws Exception {
    try (FakeServer fake = new FakeServer(directory, disk)) {
      fake.supportsFencing = true;
      var end = new CompletableFuture<Transfer.Outcome>();
      var transfer =
          new Transfer.Write(false) {
            @Override
            public void ended(Outcome outcome) {
              end.complete(outcome);
            }
          };
      try (NbdDevice shared =
          NbdDevice.connect(fake.uri(), SHARED_CONFIG, StallTolerantClock.env())) {
        Batch batch = AioEngine.threadBatch().orElseThrow();
        shared.fenceBeforeNextRequest(Map.of(2, 7L));
        boolean begun = shared.start(batch, 0, ByteBuffer.allocate(BLOCK), transfer);
        assertThat(begun && shared.status().reconnects() == 0).isFalse();
        batch.submit();
        assertThat(!begun || end.get().equals(Transfer.Outcome.DONE)).isTrue();
      }
    }
  }

  @Test
  void anUnreachableServerReceivesTheFenceBeforeTheNextRequest() throws Exception {
    connect(SHARED_CONFIG.withRetryLimit(Duration.ofMillis(300)));
    server.close();
    Awaitility.await().until(() -> device.status().connection() == NbdStatus.Connection.GONE);
    assertThat(device.fence(Map.of(2, 7L))).isEqualTo(FenceResult.BEFORE_USE);
    assertThat(Files.readString(server.state)).doesNotContain("2 7");
    server.start();
    disk.setHook(_ -> {
      if (!Files.readString(server.state).contains(" 2 7\n")) {
        throw new IOException("a request before the fence");
      }
    });
    Awaitility.await().until(() -> device.status().connection() == NbdStatus.Connection.CONNECTED);
    read(device);
    assertThatIOException().isThrownBy(() -> server.using(node(2, 7)));
  }

  @Test
  void aServerThatMayReturnAtAnyMomentReceivesTheFenceBeforeTheNextRequest() throws Exception {
    connect(SHARED_CONFIG);
    server.close();
    assertThat(device.fence(Map.of(2, 7L))).isEqualTo(FenceResult.BEFORE_USE);
    disk.setHook(_ -> {
      if (!Files.readString(server.state).contains(" 2 7\n")) {
        throw new IOException("a request before the fence");
      }
    });
    server.start();
    read(device);
    assertThat(Files.readString(server.state)).as("fence sent on reconnection").contains(" 2 7\n");
  }

  @Test
  void aDeviceOfALocalArrayFencesNoNode() throws Exception {
    connect(NbdClientConfig.DEFAULT);
    assertThat(device.fence(Map.of(2, 7L))).isEqualTo(FenceResult.NOT_POSSIBLE);
  }
}
