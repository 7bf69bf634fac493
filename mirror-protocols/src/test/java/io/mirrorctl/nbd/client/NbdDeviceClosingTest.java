package io.mirrorctl.nbd.client;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatExceptionOfType;

import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.nbd.NbdProtocolConstants;
import java.io.IOException;
import java.io.InterruptedIOException;
import java.nio.file.Files;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.Future;
import org.awaitility.Awaitility;
import org.junit.jupiter.api.Test;

/** Tests what happens to requests when their thread is interrupted or their device is closed. */
class NbdDeviceClosingTest extends FakeServerSetup {
  // ---- interrupts

  @Test
  void anInterruptCancelsARequestThatNoServerHasSeen() throws Exception {
    connect();
    server.crash();
    awaitConnection(NbdStatus.Connection.RECONNECTING);
    var result = new CompletableFuture<Throwable>();
    Thread writer =
        Thread.ofPlatform()
            .start(() -> {
              try {
                write(1, 7);
                result.complete(null);
              } catch (IOException e) {
                result.complete(e);
              }
            });
    Awaitility.await().until(() -> writer.getState() == Thread.State.WAITING);
    writer.interrupt();
    assertThat(result.get()).isInstanceOf(InterruptedIOException.class);
    server.start();
    assertThat(read(1)).isZero();
    assertThat(server.requests()).hasSize(1);
  }

  @Test
  void anInterruptDoesNotCancelARequestThatAServerMayHaveSeen() throws Exception {
    connect();
    Gate gate = Gate.forOne(NbdProtocolConstants.CMD_WRITE);
    server.script = gate;
    var result = new CompletableFuture<Throwable>();
    Thread writer =
        Thread.ofPlatform()
            .start(() -> {
              try {
                write(1, 7);
                result.complete(null);
              } catch (IOException e) {
                result.complete(e);
              }
            });
    gate.awaitReached();
    server.script = (_, _) -> false;
    server.crash();
    awaitConnection(NbdStatus.Connection.RECONNECTING);
    writer.interrupt();
    Thread.sleep(50);
    assertThat(result.isDone()).isFalse();
    server.start();
    assertThat(result.get()).isNull();
    assertThat(read(1)).isEqualTo(7);
  }

  @Test
  void anInterruptDoesNotEndARequestThatWasSent() throws Exception {
    connect();
    Gate gate = Gate.forOne(NbdProtocolConstants.CMD_WRITE);
    server.script = gate;
    var stillInterrupted = new CompletableFuture<Boolean>();
    Thread writer =
        Thread.ofPlatform()
            .start(() -> {
              try {
                write(1, 7);
                stillInterrupted.complete(Thread.currentThread().isInterrupted());
              } catch (IOException e) {
                stillInterrupted.completeExceptionally(e);
              }
            });
    gate.awaitReached();
    writer.interrupt();
    Thread.sleep(50);
    assertThat(stillInterrupted.isDone()).isFalse();
    gate.open();
    assertThat(stillInterrupted.get()).isTrue();
    assertThat(read(1)).isEqualTo(7);
    assertThat(device.status().reconnects()).isZero();
  }

  @Test
  void anInterruptedThreadDoesNotConnect() {
    Thread.currentThread().interrupt();
    try {
      assertThatExceptionOfType(InterruptedIOException.class).isThrownBy(this::connect);
    } finally {
      Thread.interrupted();
    }
  }

  // ---- closing

  private static long clientThreads() {
    return Thread.getAllStackTraces().keySet().stream()
        .filter(t -> t.getName().startsWith("nbd-") && t.getName().contains("fake"))
        .count();
  }

  @Test
  void closingCompletesRequestsDisconnectsAndLeavesNoThread() throws Exception {
    connect();
    Awaitility.await().until(() -> clientThreads() == 2);
    Gate gate = Gate.forOne(NbdProtocolConstants.CMD_WRITE);
    server.script = gate;
    Future<Void> writing = startWriting(1, 7);
    gate.awaitReached();
    Future<?> closing =
        start(() -> {
          device.close();
          return null;
        });
    Awaitility.await().until(() -> device.status().connection() == NbdStatus.Connection.CLOSED);
    assertFails(IoFailure.CLOSED, () -> read(1));
    assertThat(closing.isDone()).isFalse();
    gate.open();
    writing.get();
    closing.get();
    Awaitility.await().until(() -> server.disconnects() == 1);
    assertThat(clientThreads()).isZero();
  }

  @Test
  void closingWithoutAServerFailsWaitingRequests() throws Exception {
    connect();
    server.crash();
    awaitConnection(NbdStatus.Connection.RECONNECTING);
    Future<Void> writing = startWriting(1, 7);
    Thread.sleep(50);
    device.close();
    assertFutureFails(writing, IoFailure.CLOSED, "closed");
    assertThat(clientThreads()).isZero();
  }

  @Test
  void closingWhileASilentServerIsBeingConnectedToDoesNotWaitForIt() throws Exception {
    connect();
    server.close();
    try (var silent = new RecordedServer(dir)) {
      silent.keepConnectionsOpen();
      Files.deleteIfExists(dir.resolve("fake.sock"));
      Files.createSymbolicLink(dir.resolve("fake.sock"), dir.resolve("recorded.sock"));
      Awaitility.await().until(() -> silent.accepted() > 0);
      device.close();
      assertThat(clientThreads()).isZero();
    }
  }

  @Test
  void aConnectionThatIsLostWhileClosingIsNotRenewed() throws Exception {
    connect();
    Gate gate = Gate.forOne(NbdProtocolConstants.CMD_WRITE);
    server.script = gate;
    Future<Void> writing = startWriting(1, 7);
    gate.awaitReached();
    Future<?> closing =
        start(() -> {
          device.close();
          return null;
        });
    awaitConnection(NbdStatus.Connection.CLOSED);
    server.dropConnections();
    closing.get();
    assertFutureFails(writing, IoFailure.CLOSED, "closed");
    assertThat(server.accepted()).isEqualTo(1);
  }

  @Test
  void anInterruptMakesClosingStopWaiting() throws Exception {
    connect();
    server.script = (_, _) -> true;
    Future<Void> writing = startWriting(1, 7);
    Awaitility.await().until(() -> !server.requests().isEmpty());
    Thread.currentThread().interrupt();
    device.close();
    assertThat(Thread.interrupted()).isTrue();
    assertFutureFails(writing, IoFailure.CLOSED, "closed");
  }
}
