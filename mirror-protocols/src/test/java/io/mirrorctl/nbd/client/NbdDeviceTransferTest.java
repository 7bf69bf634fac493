package io.mirrorctl.nbd.client;

import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.core.block.AioEngine;
import io.mirrorctl.core.block.AlignedBuffers;
import io.mirrorctl.core.block.Batch;
import io.mirrorctl.core.block.DeviceAccess;
import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.FileDevice;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.block.Transfer;
import io.mirrorctl.core.block.Transfer.Outcome;
import io.mirrorctl.core.env.StallTolerantClock;
import io.mirrorctl.nbd.NbdProtocolConstants;
import java.nio.ByteBuffer;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.TimeoutException;
import java.util.concurrent.atomic.AtomicInteger;
import org.awaitility.Awaitility;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;

/** Tests asynchronous requests, for which no thread waits. */
@Timeout(TestTimeout.SECONDS)
class NbdDeviceTransferTest extends FakeServerSetup {
  private AioEngine submissions;
  private Batch batch;

  @BeforeEach
  void start() throws DeviceException {
    submissions = AioEngine.start(StallTolerantClock.env());
    batch = submissions.batch();
  }

  @AfterEach
  void close() {
    submissions.close();
  }

  /** A write that counts its permission checks and lets the test wait for its outcome. */
  private class Write extends Transfer.Write {
    private final CompletableFuture<Outcome> end = new CompletableFuture<>();
    private final AtomicInteger permissionChecks = new AtomicInteger();
    private volatile boolean allowed = true;

    Write(boolean durable) {
      super(durable);
    }

    @Override
    public boolean mayBegin() {
      permissionChecks.incrementAndGet();
      return allowed;
    }

    /**
     * Verifies that the device holds no lock during the callback. A callback may need a lock whose
     * holder is calling the device.
     */
    @Override
    public void ended(Outcome outcome) {
      try {
        var _ =
            background
                .submit(() -> device.hasWritesInDoubt())
                .get(TestTimeout.SECONDS, TimeUnit.SECONDS);
      } catch (InterruptedException | ExecutionException | TimeoutException e) {
        throw new AssertionError("a lock is held", e);
      }
      if (!end.complete(outcome)) {
        throw new AssertionError("a transfer has ended twice");
      }
    }

    Outcome await() throws Exception {
      return end.get(TestTimeout.SECONDS, TimeUnit.SECONDS);
    }

    void failed(IoFailure kind, String words) throws Exception {
      assertThat(await()).isInstanceOf(Transfer.Failed.class);
      DeviceException cause = ((Transfer.Failed) await()).cause();
      assertThat(cause).hasMessageContaining(words);
      assertThat(cause.failure()).isEqualTo(kind);
    }
  }

  private Write start(long block, int value) {
    return start(block, value, new Write(false));
  }

  private Write start(long block, int value, Write write) {
    assertThat(device.start(batch, block * BLOCK, filled(value), write)).isTrue();
    return write;
  }

  private Write submitted(long block, int value) {
    Write write = start(block, value);
    batch.submit();
    return write;
  }

  private void awaitDisconnected() {
    Awaitility.await().until(() -> device.status().connection() != NbdStatus.Connection.CONNECTED);
  }

  private static NbdClientConfig retrying(long millis) {
    return NbdClientConfig.DEFAULT.withRetryLimit(Duration.ofMillis(millis));
  }

  // ---- sending

  @Test
  void nothingIsSentBeforeTheBatchIsSubmitted() throws Exception {
    connect();
    List<Write> writes = new ArrayList<>();
    for (int block = 0; block < 40; block++) {
      writes.add(start(block, block));
    }
    assertThat(writes).allMatch(write -> write.permissionChecks.get() == 0);

    batch.submit();

    for (Write write : writes) {
      assertThat(write.await()).isEqualTo(Outcome.DONE);
      assertThat(write.permissionChecks.get()).isOne();
    }
    for (int block = 0; block < 40; block++) {
      assertThat(read(block)).isEqualTo(block);
    }
  }

  @Test
  void requestsBeyondTheInFlightLimitAreSentAsRepliesArrive() throws Exception {
    connect();
    List<Write> writes = new ArrayList<>();
    for (int block = 0; block < 3 * InFlightRequestTable.SLOTS; block++) {
      writes.add(start(block, 9));
    }
    batch.submit();
    for (Write write : writes) {
      assertThat(write.await()).isEqualTo(Outcome.DONE);
    }
  }

  @Test
  void aTransferThatMayNoLongerStartIsNotSent() throws Exception {
    connect();
    Write forbidden = start(1, 7);
    Write allowed = start(2, 8);
    Write last = start(3, 9);
    forbidden.allowed = false;
    last.allowed = false;
    batch.submit();
    assertThat(forbidden.await()).isEqualTo(Outcome.UNFINISHED);
    assertThat(last.await()).isEqualTo(Outcome.UNFINISHED);
    assertThat(allowed.await()).isEqualTo(Outcome.DONE);
    assertThat(server.requests())
        .extracting(FakeServer.Request::offset)
        .containsExactly(2L * BLOCK);
    device.close(); // Closing must not block.
  }

  @Test
  void aBatchHasTransfersOfSeveralDevices() throws Exception {
    connect();
    Path file = Files.write(dir.resolve("file"), new byte[4096]);
    ByteBuffer back = AlignedBuffers.shared().acquire(4096);
    var read = new CompletableFuture<Outcome>();
    var reading =
        new Transfer.Read() {
          @Override
          public void ended(Outcome outcome) {
            read.complete(outcome);
          }
        };
    try (FileDevice other = FileDevice.open(file, new DeviceAccess.Exclusive())) {
      other.write(0, AlignedBuffers.shared().acquire(4096));
      Write write = start(1, 7);
      assertThat(other.start(batch, 0, back, reading)).isTrue();
      batch.submit();
      assertThat(write.await()).isEqualTo(Outcome.DONE);
      assertThat(read.get()).isEqualTo(Outcome.DONE);
    }
  }

  /** The thread that reports completions must continue to serve the other requests in flight. */
  @Test
  void aCompletionCallbackMayStartAnotherTransferOrThrow() throws Exception {
    connect();
    var over = new CompletableFuture<Outcome>();
    Batch own = submissions.batch();
    var next =
        new Transfer.Write(false) {
          private int ends;

          @Override
          public void ended(Outcome outcome) {
            if (++ends == 300) {
              over.complete(outcome);
            } else if (!device.start(own, 0, filled(ends), this)) {
              over.completeExceptionally(new AssertionError("not begun"));
            }
            own.submit();
            if (ends == 1) {
              throw new IllegalStateException("planted");
            }
          }
        };
    assertThat(device.start(own, 0, filled(0), next)).isTrue();
    own.submit();
    assertThat(over.get()).isEqualTo(Outcome.DONE);
    assertThat(device.status().reconnects()).isZero();
  }

  @Test
  void aDurableWriteHasItsFlush() throws Exception {
    server.flags = FakeServer.ALL_FLAGS & ~NbdProtocolConstants.FLAG_SEND_FUA;
    connect();
    Write write = start(1, 7, new Write(true));
    batch.submit();
    assertThat(write.await()).isEqualTo(Outcome.DONE);
    assertThat(server.requests())
        .extracting(FakeServer.Request::command)
        .containsExactly(NbdProtocolConstants.CMD_WRITE, NbdProtocolConstants.CMD_FLUSH);
    assertThat(disk().unflushedSectors()).isZero();
  }

  @Test
  void serverErrorsAreReported() throws Exception {
    connect();
    server.script =
        (request, out) -> {
          out.error(request, NbdProtocolConstants.ENOSPC, "so it is");
          return true;
        };
    submitted(4, 7)
        .failed(
            IoFailure.NO_SPACE,
            server.uri() + ": write of 512 bytes at 2048: the server says ENOSPC");
  }

  @Test
  void invalidTransfersAreLeftToTheBlockingPath() throws Exception {
    connect(NbdClientConfig.DEFAULT.withReadOnly(true));
    assertThat(device.start(batch, 0, filled(1), new Write(false))).isFalse();
    var read =
        new Transfer.Read() {
          @Override
          public void ended(Outcome outcome) {
            throw new AssertionError("was not begun");
          }
        };
    assertThat(device.start(batch, 0, filled(1).asReadOnlyBuffer(), read)).isFalse();
    assertThat(device.start(batch, SIZE, filled(1), read)).isFalse();
    batch.submit();
    assertThat(server.requests()).isEmpty();
  }

  // ---- lost connections

  @Test
  void transfersInFlightAreResentTransparently() throws Exception {
    connect();
    var gate = new Gate(3, _ -> true);
    server.script = gate;
    List<Write> writes = List.of(start(1, 7), start(2, 8), start(3, 9));
    batch.submit();
    gate.awaitReached();
    Write behind = start(4, 10); // This write is never sent over the current connection.
    server.script = (_, _) -> false;
    server.dropConnections();
    for (Write write : writes) {
      assertThat(write.await()).isEqualTo(Outcome.DONE);
      assertThat(write.permissionChecks.get()).isOne();
    }
    assertThat(behind.permissionChecks.get()).isZero();
    batch.submit();
    assertThat(behind.await()).isEqualTo(Outcome.DONE);
    assertThat(read(3)).isEqualTo(9);
    assertThat(read(4)).isEqualTo(10);
    assertThat(device.status().reconnects()).isOne();
  }

  /** A transfer that is no longer allowed to start when the connection returns must not be sent. */
  @Test
  void anUnsentTransferIsCheckedForPermissionAgain() throws Exception {
    connect();
    Write write = start(1, 7);
    server.crash();
    awaitDisconnected();
    batch.submit();
    write.allowed = false;
    server.start();
    assertThat(write.await()).isEqualTo(Outcome.UNFINISHED);
    assertThat(read(1)).isZero();
  }

  @Test
  void withoutAConnectionNoTransferStarts() throws Exception {
    connect();
    server.crash();
    awaitDisconnected();
    assertThat(device.start(batch, 0, filled(1), new Write(false))).isFalse();
    server.start();
    Awaitility.await().until(device::isConnected);
    assertThat(submitted(1, 7).await()).isEqualTo(Outcome.DONE);
  }

  @Test
  void aTransferFailsAfterTheRetryLimit() throws Exception {
    connect(retrying(150));
    var gate = new Gate(1, _ -> true);
    server.script = gate;
    Write write = submitted(1, 7);
    gate.awaitReached();
    server.crash();
    write.failed(IoFailure.GONE, "no working connection");
  }

  @Test
  void closeDoesNotWaitForAnUnreachableServer() throws Exception {
    connect();
    var gate = new Gate(1, _ -> true);
    server.script = gate;
    Write write = submitted(1, 7);
    gate.awaitReached();
    server.crash();
    awaitDisconnected();
    device.close();
    write.failed(IoFailure.CLOSED, "the device is closed");
    assertThat(device.start(batch, 0, filled(1), new Write(false))).isFalse();
  }

  @Test
  void aServerThatNeverAnswersTimesOut() throws Exception {
    connect(retrying(100).withTimeouts(Duration.ofSeconds(5), Duration.ofMillis(150)));
    server.script = (_, _) -> true;
    submitted(1, 7).failed(IoFailure.TIMEOUT, "no working connection");
  }

  @Test
  void aLossIsReportedToTransfersInFlight() throws Exception {
    connect();
    write(1, 7);
    Gate gate = Gate.forOne(NbdProtocolConstants.CMD_WRITE);
    server.script = gate;
    Write write = submitted(2, 8);
    gate.awaitReached();
    server.dropConnections();
    write.failed(IoFailure.VOLATILE_LOSS, "it may have lost them");
    assertThat(device.start(batch, 0, filled(1), new Write(false))).isFalse();
    device.acknowledgeLoss();
    assertThat(read(1)).isEqualTo(7);
  }

  @Test
  void answeredWritesCountAsUnflushed() throws Exception {
    connect();
    assertThat(submitted(1, 7).await()).isEqualTo(Outcome.DONE);
    server.dropConnections();
    assertFails(IoFailure.VOLATILE_LOSS, () -> read(1));
  }
}
