package io.mirrorctl.attach.worker;

import static java.nio.charset.StandardCharsets.UTF_8;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import java.io.IOException;
import java.nio.ByteBuffer;
import java.nio.file.Files;
import java.nio.file.Path;
import java.nio.file.StandardOpenOption;
import java.nio.file.attribute.PosixFilePermissions;
import java.util.List;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

class RequestLogTest {
  @Test
  void aMissingOrUnknownLogIsNotMistakenForAnEmptyOne(@TempDir Path directory) throws IOException {
    assertThatThrownBy(() -> RequestLog.open(directory.resolve("log")))
        .hasMessageContaining("is missing");
    try (NativeFileDescriptor log = RequestLog.create(4096)) {
      Files.writeString(log.path(), "mctllog2", StandardOpenOption.WRITE);
      assertThatThrownBy(() -> RequestLog.open(log.path())).hasMessageContaining("unknown layout");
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
   * Every later version must read this layout, because a reload passes the request log to the new
   * version.
   */
  @Test
  void theFirstLayoutIsStillRead() throws IOException {
    ByteBuffer memory =
        LibcFunction.struct(39_227_392).put(0, "mctllog1".getBytes(UTF_8)).putLong(8, 1 << 20);
    memory
        .position(4096 + 160)
        .putInt(4)
        .putInt(1)
        .putInt(2)
        .putInt(0)
        .putLong(7)
        .putLong(1024)
        .putLong(512);
    var log = new RequestLog(memory.put(1_478_656 + 2 * 4096, (byte) 42).clear(), () -> {});

    KernelRequest write = log.recover().getFirst();

    assertThat(List.<Object>of(write.state, write.kind, write.sequence, write.end()))
        .containsExactly(KernelRequest.State.ACKNOWLEDGED, KernelRequest.Kind.WRITE, 7L, 1536L);
    assertThat(log.data(write, 1024, 512).get()).isEqualTo((byte) 42);
    assertThat(log.deviceBytes()).isEqualTo(1 << 20);
    assertThat(List.of(KernelRequest.Kind.values()))
        .hasToString("[READ, WRITE, FLUSH, ZERO, DISCARD]");
    assertThat(List.of(KernelRequest.State.values()))
        .hasToString("[FREE, RECEIVING, PENDING, ACKNOWLEDGING, ACKNOWLEDGED, REPLYING]");
  }
}
