package io.mirrorctl.attach;

import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.core.env.Env;
import java.net.StandardProtocolFamily;
import java.net.UnixDomainSocketAddress;
import java.nio.channels.ServerSocketChannel;
import java.nio.file.Path;
import java.time.Duration;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.concurrent.atomic.AtomicInteger;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.api.io.TempDir;

/** Checks how long a stopping server waits for an attachment. */
@Timeout(TestTimeout.SECONDS)
class WritebackTest {
  @TempDir Path directory;

  @Test
  void aServerWaitsUntilTheWritebackStalls() throws Exception {
    Path socket = directory.resolve("sync");
    var writeback = new CompletableFuture<Boolean>();
    var checks = new AtomicInteger();
    try (var _ =
        WritebackRequestSocket.listen(
            socket, writeback::join, () -> () -> checks.incrementAndGet() < 2, Env.system())) {
      assertThat(WritebackRequestSocket.request(socket, TestTimeout.AFTER, Env.system())).isTrue();
      assertThat(checks).hasValue(2);
    } finally {
      writeback.complete(true);
    }
  }

  @Test
  void aFrozenAttachmentTimesOut() throws Exception {
    Path socket = directory.resolve("sync");
    try (var frozen = ServerSocketChannel.open(StandardProtocolFamily.UNIX)) {
      frozen.bind(UnixDomainSocketAddress.of(socket));

      assertThat(WritebackRequestSocket.request(socket, Duration.ofMillis(10), Env.system()))
          .isFalse();
    }
  }

  @Test
  void aLimitedRequestReportsWhetherTheWritebackHasFinished() throws Exception {
    Path socket = directory.resolve("sync");
    var writeback = new CompletableFuture<Boolean>();
    var advancing = new AtomicBoolean(true);
    Env env = Env.system();
    try (var _ =
        WritebackRequestSocket.listen(socket, writeback::join, () -> advancing::get, env)) {
      assertThat(WritebackRequestSocket.requestWithin(socket, Duration.ofMillis(10), env))
          .as("a slow writeback")
          .isFalse();
      advancing.set(false);
      assertThat(WritebackRequestSocket.requestWithin(socket, Duration.ofDays(1), env))
          .as("a stalled writeback")
          .isFalse();
      advancing.set(true);
      writeback.complete(true);
      assertThat(WritebackRequestSocket.requestWithin(socket, TestTimeout.AFTER, env)).isTrue();
    } finally {
      writeback.complete(true);
    }
  }

  @Test
  void aFailedWritebackDoesNotCountAsFinished() throws Exception {
    Path socket = directory.resolve("sync");
    Env env = Env.system();
    try (var _ = WritebackRequestSocket.listen(socket, () -> false, () -> () -> true, env)) {
      assertThat(WritebackRequestSocket.requestWithin(socket, TestTimeout.AFTER, env)).isFalse();
      assertThat(WritebackRequestSocket.request(socket, TestTimeout.AFTER, env)).isTrue();
    }
  }

  @Test
  void aSlowWritebackHasNoDeadlineUntilItStalls() {
    var progress = new WritebackStallDetector(0);
    for (long minute = 1; minute <= 60; minute++) {
      assertThat(progress.sample(minute * 60_000, minute, true)).isTrue();
    }
    assertThat(progress.sample(61 * 60_000, 60, true)).isTrue();
    assertThat(progress.sample(62 * 60_000, 60, true)).isFalse();
  }

  @Test
  void withoutANodeOnlyAFailoverIsAwaited() {
    var progress = new WritebackStallDetector(0);

    assertThat(progress.sample(12_000, 0, false)).isTrue();
    assertThat(progress.sample(20_000, 0, false)).isFalse();
    assertThat(progress.sample(21_000, 0, true)).isTrue();
  }
}
