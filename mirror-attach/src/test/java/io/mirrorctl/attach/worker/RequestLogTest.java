package io.mirrorctl.attach.worker;

import static java.nio.charset.StandardCharsets.UTF_8;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import io.mirrorctl.nbd.SharedAccess;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.nio.ByteOrder;
import java.nio.channels.FileChannel;
import java.nio.file.Files;
import java.nio.file.Path;
import java.nio.file.StandardOpenOption;
import java.nio.file.attribute.PosixFilePermissions;
import java.time.Duration;
import java.util.List;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

class RequestLogTest {
  @Test
  void aMissingOrUnknownLogIsNotMistakenForAnEmptyOne(@TempDir Path directory) throws IOException {
    assertThatThrownBy(() -> RequestLog.open(directory.resolve("log")))
        .hasMessageContaining("is missing");
    try (NativeFileDescriptor log = RequestLog.create(4096)) {
      Files.writeString(log.path(), "mctllog9", StandardOpenOption.WRITE);
      assertThatThrownBy(() -> RequestLog.open(log.path())).hasMessageContaining("unknown layout");
      assertThatThrownBy(() -> RequestLog.checkLayout(log.path())).isInstanceOf(IOException.class);
    }
  }

  @Test
  void onlyTheOwnerCanReadTheLog() throws IOException {
    try (NativeFileDescriptor log = RequestLog.create(4096)) {
      assertThat(PosixFilePermissions.toString(Files.getPosixFilePermissions(log.path())))
          .isEqualTo("rw-------");
    }
  }

  /**
   * The next release must read this layout, because a reload passes the request log to the new
   * version.
   */
  @Test
  void theLayoutOfTheLastReleaseIsRead(@TempDir Path directory) throws IOException {
    ByteBuffer memory =
        ByteBuffer.allocate(141_643_776)
            .order(ByteOrder.nativeOrder())
            .put(0, "mctllog2".getBytes(UTF_8))
            .putLong(8, 1 << 20)
            .putInt(20, 512);
    memory
        .position(4096 + 160)
        .putInt(4)
        .putInt(1)
        .putInt(2)
        .putInt(0)
        .putLong(7)
        .putLong(1024)
        .putLong(512);
    var log =
        RequestLog.open(
            Files.write(
                directory.resolve("log"), memory.put(5_328_896 + 2 * 4096, (byte) 42).array()));

    KernelRequest write = log.recover().getFirst();

    assertThat(List.<Object>of(write.state, write.kind, write.sequence, write.end()))
        .containsExactly(KernelRequest.State.ACKNOWLEDGED, KernelRequest.Kind.WRITE, 7L, 1536L);
    assertThat(log.data(write, 1024, 512).get()).isEqualTo((byte) 42);
    assertThat(log.deviceBytes()).isEqualTo(1 << 20);
    assertThat(List.of(KernelRequest.Kind.values()))
        .hasToString("[READ, WRITE, FLUSH, ZERO, DISCARD]");
    assertThat(List.of(KernelRequest.State.values()))
        .hasToString("[FREE, RECEIVING, PENDING, ACKNOWLEDGING, ACKNOWLEDGED, REPLYING]");
    log.close();
  }

  /** A worker that does not know this magic number refuses the log instead of replaying writes. */
  @Test
  void sharedLogsHaveTheThirdLayout() throws IOException {
    var access = new SharedAccess(Duration.ofSeconds(90));
    try (NativeFileDescriptor created = RequestLog.createShared(1 << 20, access);
        var file =
            FileChannel.open(created.path(), StandardOpenOption.READ, StandardOpenOption.WRITE)) {
      ByteBuffer memory =
          file.map(FileChannel.MapMode.READ_WRITE, 0, file.size()).order(ByteOrder.nativeOrder());
      assertThat(UTF_8.decode(memory.slice(0, 8)).toString()).isEqualTo("mctllog3");
      assertThat(memory.getLong(24)).isEqualTo(90_000);
      memory.putLong(32, 11).putLong(40, 12).putInt(4096, 2).putLong(4096 + 152, 13);

      try (var log = RequestLog.open(created.path())) {
        assertThat(log.sharing()).contains(access);
        assertThat(log.recover().getFirst().queuedMillis).isEqualTo(13);
        assertThat(List.of(log.contactMillis(), log.queuedSinceMillis())).containsExactly(11L, 12L);
      }
    }
  }

  /** Earlier releases refuse any other magic number or size than those of the first layout. */
  @Test
  void newLogsHaveTheSecondLayout() throws IOException {
    try (NativeFileDescriptor created = RequestLog.create(1 << 20);
        var file =
            FileChannel.open(created.path(), StandardOpenOption.READ, StandardOpenOption.WRITE)) {
      ByteBuffer memory =
          file.map(FileChannel.MapMode.READ_WRITE, 0, file.size()).order(ByteOrder.nativeOrder());
      assertThat(memory.capacity()).isEqualTo(141_643_776);
      assertThat(UTF_8.decode(memory.slice(0, 8)).toString()).isEqualTo("mctllog2");
      memory.putInt(20, 4096).put(5_328_896 + 3000 * 4096, (byte) 42);
      memory.position(4096 + 4000 * 160).putInt(4).putInt(1).putInt(3000).putInt(0);
      memory.putLong(7).putLong(1024).putLong(512);

      try (var log = RequestLog.open(created.path())) {
        assertThat(log.data(log.recover().getFirst(), 1024, 512).get()).isEqualTo((byte) 42);
        assertThat(log.capacity()).isEqualTo(4096);
      }
    }
  }
}
