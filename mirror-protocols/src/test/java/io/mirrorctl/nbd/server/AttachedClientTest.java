package io.mirrorctl.nbd.server;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;
import static org.assertj.core.api.Assertions.catchThrowableOfType;

import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.block.WriteOption;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.env.StallTolerantClock;
import io.mirrorctl.core.simulation.SimDisk;
import io.mirrorctl.core.simulation.SimOperation;
import io.mirrorctl.nbd.DiskOperationGate;
import io.mirrorctl.nbd.ExclusiveClientAttachLock;
import io.mirrorctl.nbd.NbdUri;
import io.mirrorctl.nbd.client.NbdClientConfig;
import io.mirrorctl.nbd.client.NbdDevice;
import io.mirrorctl.nbd.client.NonBlockingNbdConnection;
import java.io.IOException;
import java.io.UncheckedIOException;
import java.nio.ByteBuffer;
import java.time.Duration;
import java.util.List;
import java.util.Optional;
import java.util.UUID;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicBoolean;
import org.awaitility.Awaitility;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;

class AttachedClientTest {
  private static final ExclusiveClientAttachLock.Client HOST =
      new ExclusiveClientAttachLock.Client(new UUID(1, 1), "h1");
  private static final int BLOCK = 512;

  private final SimDisk disk = new SimDisk("disk", 1 << 20);

  private static NbdDevice attach(TestServer server, boolean returns) throws IOException {
    return NbdDevice.attach(
        NbdUri.parse(server.uri("vol")),
        NbdClientConfig.DEFAULT,
        HOST,
        returns,
        StallTolerantClock.env());
  }

  private static void write(NbdDevice device, int value) throws IOException {
    byte[] data = new byte[BLOCK];
    data[0] = (byte) value;
    device.write(0, ByteBuffer.wrap(data), WriteOption.NONE);
  }

  /** A client resends unanswered writes, and then writes newer data. */
  @Test
  void aWriteOfALostConnectionIsNotAppliedAfterThoseOfTheNext() throws Exception {
    var first = new AtomicBoolean(true);
    DiskOperationGate hold =
        DiskOperationGate.uninterruptible(
            disk,
            operation -> operation.kind() == SimOperation.Kind.WRITE && first.getAndSet(false));
    try (TestServer server = TestServer.start().with("vol", disk)) {
      NbdDevice lost = attach(server, false);
      CompletableFuture<Void> old = run(() -> write(lost, 1));
      hold.awaitHeld(1);
      Thread.currentThread().interrupt(); // The interrupt keeps close() from waiting for the reply.
      lost.close();
      boolean _ = Thread.interrupted();

      CompletableFuture<Void> next =
          run(() -> {
            try (NbdDevice again = attach(server, true)) {
              write(again, 2);
            }
          });
      try {
        next.get(1, TimeUnit.SECONDS); // Allow time for the incorrect behavior to occur.
      } catch (java.util.concurrent.TimeoutException e) {
        // The timeout is expected.
      }
      boolean overtook = next.isDone();
      hold.release(); // The release is also necessary for the server to stop.
      assertThat(overtook).isFalse();
      next.get(TestTimeout.AFTER.toMillis(), TimeUnit.MILLISECONDS);

      assertThat(old).failsWithin(TestTimeout.AFTER);
      assertThat(disk.peek(0, 1)[0]).isEqualTo((byte) 2);
    }
  }

  /** The array changes hands through another node while this one is paused. */
  @Tag("slow")
  @Test
  void theClaimDecidesWhichHostIsDisplacedAndNotTheConnectedSession() throws Exception {
    var next = new ExclusiveClientAttachLock.Client(new UUID(2, 2), "h2");
    ExclusiveClientAttachLock lock = ExclusiveClientAttachLock.processLocal();
    try (TestServer server = TestServer.start()) {
      server.exports.add("vol", disk, "", false, lock, ExportWriteAccessLock.ALLOW_ALL);
      try (NbdDevice _ = attach(server, false)) {
        assertThat(lock.acquire(next, false, Duration.ZERO, _ -> Optional.empty(), () -> {}))
            .isEmpty();

        assertThatThrownBy(() -> attach(server, true))
            .hasMessageContaining(ExclusiveClientAttachLock.PERMANENT_REFUSAL);
        assertThatThrownBy(() ->
                NbdDevice.attach(
                    NbdUri.parse(server.uri("vol")),
                    NbdClientConfig.DEFAULT,
                    next,
                    true,
                    StallTolerantClock.env()))
            .hasMessageNotContaining(ExclusiveClientAttachLock.PERMANENT_REFUSAL);
      }
    }
  }

  @Test
  void aConnectedHostIsListedUntilItHasLeft() throws Exception {
    try (TestServer server = TestServer.start().with("vol", disk)) {
      assertThat(server.exports.connectedHost("vol", StallTolerantClock.env())).isEmpty();
      try (NbdDevice _ = attach(server, false)) {
        assertThat(server.exports.connectedHost("vol", StallTolerantClock.env())).hasValue("h1");
      }
      Awaitility.await()
          .atMost(TestTimeout.AFTER)
          .until(() -> server.exports.connectedHost("vol", StallTolerantClock.env()).isEmpty());
    }
  }

  /**
   * An I/O error would shut down the host's file system, whereas the host can wait for a new
   * connection.
   */
  @ParameterizedTest
  @CsvSource({"GONE, GONE, MEDIUM", "TIMEOUT, GONE, MEDIUM", "MEDIUM, MEDIUM, MEDIUM"})
  void unreachableDisksCauseALostConnectionInsteadOfAnError(
      IoFailure ofDisk, IoFailure attached, IoFailure other) throws Exception {
    var batched = new BatchedDisk(disk);
    try (TestServer server = TestServer.start().with("vol", disk).with("batched", batched)) {
      for (String export : List.of("vol", "batched")) {
        NbdUri uri = NbdUri.parse(server.uri(export));
        NbdClientConfig config = NbdClientConfig.DEFAULT.withRetryLimit(Duration.ZERO);
        disk.setHook(_ -> {
          throw new DeviceException(ofDisk, "planted");
        });

        try (var device = NbdDevice.connect(uri, config, StallTolerantClock.env())) {
          assertThat(failureOfWrite(device)).isEqualTo(other);
        }
        try (var device = NbdDevice.attach(uri, config, HOST, false, StallTolerantClock.env())) {
          assertThat(failureOfWrite(device)).isEqualTo(attached);
        }
      }
    } finally {
      batched.stop();
    }
  }

  /**
   * The host's file system would otherwise get an error, although another node may have memory
   * available.
   */
  @Test
  void lackOfMemoryCausesALostConnectionInsteadOfAnError() throws Exception {
    disk.setHook(_ -> {
      throw new OutOfMemoryError("planted");
    });
    try (TestServer server = TestServer.start().with("vol", disk)) {
      NbdUri uri = NbdUri.parse(server.uri("vol"));
      NbdClientConfig config = NbdClientConfig.DEFAULT.withRetryLimit(Duration.ZERO);
      try (var device = NbdDevice.connect(uri, config, StallTolerantClock.env())) {
        assertThat(failureOfWrite(device)).isEqualTo(IoFailure.OTHER);
      }
      try (var device = NbdDevice.attach(uri, config, HOST, false, StallTolerantClock.env())) {
        assertThat(failureOfWrite(device)).isEqualTo(IoFailure.GONE);
      }
    }
  }

  /** The error tells the host that the next flush needs more time. */
  @Test
  void aSlowFlushIsReportedUnlessTheHostAllowsEnoughTime() throws Exception {
    Duration limit = Duration.ofMillis(500);
    NbdClientConfig config =
        NbdClientConfig.DEFAULT
            .withTimeouts(TestTimeout.AFTER, TestTimeout.AFTER)
            .withRetryLimit(Duration.ZERO);
    try (TestServer server = TestServer.start().with("vol", disk)) {
      NbdUri uri = NbdUri.parse(server.uri("vol"));
      DiskOperationGate first = holdFlushes();
      try (var device =
          NonBlockingNbdConnection.reattach(uri, config, HOST, StallTolerantClock.env())) {
        device.flush(_ -> {});
        assertThat(catchThrowableOfType(IOException.class, () -> device.drain(limit)))
            .hasFieldOrPropertyWithValue("failure", IoFailure.TIMEOUT);
      } finally {
        first.release();
      }
      DiskOperationGate second = holdFlushes();
      try (var device =
          NonBlockingNbdConnection.reattach(uri, config, HOST, StallTolerantClock.env())) {
        device.flush(error -> assertThat(error).isNull());
        CompletableFuture<Void> flush = run(() -> device.drain(TestTimeout.AFTER));
        second.awaitHeld(1);
        Thread.sleep(limit.multipliedBy(2)); // Allow time for the incorrect behavior to occur.
        second.release();
        flush.get(TestTimeout.AFTER.toMillis(), TimeUnit.MILLISECONDS);
      }
    }
  }

  private DiskOperationGate holdFlushes() {
    return DiskOperationGate.uninterruptible(
        disk, operation -> operation.kind() == SimOperation.Kind.FLUSH);
  }

  @Test
  void anotherClientAndAnAttachmentNeverBothWrite() throws Exception {
    try (TestServer server = TestServer.start().with("vol", disk)) {
      NbdUri uri = NbdUri.parse(server.uri("vol"));
      Env env = StallTolerantClock.env();
      try (NbdDevice earlier = NbdDevice.connect(uri, NbdClientConfig.DEFAULT, env)) {
        attach(server, false).close();
        assertThatThrownBy(() -> write(earlier, 1)).hasMessageContaining("it is attached");
        assertThatThrownBy(() -> NbdDevice.connect(uri, NbdClientConfig.DEFAULT, env))
            .hasMessageContaining("the export is read-only");
        attach(server, true).detach();
      }
      try (NbdDevice later = NbdDevice.connect(uri, NbdClientConfig.DEFAULT, env)) {
        write(later, 2);
        assertThatThrownBy(() -> attach(server, false))
            .hasMessageContaining(ExclusiveClientAttachLock.WRITTEN_BY_OTHERS);
      }
      attach(server, false).detach();
    }
  }

  /** Otherwise a command would be refused because of a host that has already detached the array. */
  @Test
  void aHostThatHasLeftIsNotListedByTheNextQuery() throws Exception {
    try (TestServer server = TestServer.start().with("vol", disk);
        NbdDevice stays =
            NbdDevice.connect(
                NbdUri.parse(server.uri("vol")),
                NbdClientConfig.DEFAULT,
                StallTolerantClock.env())) {
      for (int i = 0; i < 20; i++) {
        NbdDevice device = attach(server, false);
        write(device, i);
        device.detach();
        server.exports.find("vol").orElseThrow().awaitDisconnectedSessions(TestTimeout.AFTER);
        assertThat(server.exports.attachedBy("vol")).isEmpty();
        assertThat(server.exports.allowWrites("vol", false)).as("writers").hasSize(1);
        stays.read(0, ByteBuffer.allocate(512));
      }
    }
  }

  /**
   * Otherwise the host would appear to have the array attached on the next node that uses the
   * array.
   */
  @Test
  void aDetachIsRecordedEvenIfTheArrayIsStoppedNext() throws Exception {
    try (TestServer server = TestServer.start()) {
      for (int i = 0; i < 100; i++) {
        ExclusiveClientAttachLock lock = ExclusiveClientAttachLock.processLocal();
        server.exports.add("vol", disk, "", false, lock, ExportWriteAccessLock.ALLOW_ALL);
        attach(server, false).detach();
        assertThat(server.exports.remove("vol")).isTrue();
        assertThat(lock.lastClaim().hasActiveHolder()).isFalse();
      }
    }
  }

  private static IoFailure failureOfWrite(NbdDevice device) {
    return DeviceException.kindOf(catchThrowableOfType(IOException.class, () -> write(device, 1)));
  }

  private interface Task {
    void run() throws IOException;
  }

  private static CompletableFuture<Void> run(Task task) {
    return CompletableFuture.runAsync(() -> {
      try {
        task.run();
      } catch (IOException e) {
        throw new UncheckedIOException(e);
      }
    });
  }
}
