package io.mirrorctl.node;

import static java.nio.charset.StandardCharsets.UTF_8;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.IoFailure;
import java.io.IOException;
import java.io.UncheckedIOException;
import java.nio.ByteBuffer;
import java.nio.file.Path;
import java.time.Duration;
import java.util.concurrent.CompletableFuture;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

/** Tests failing nodes within one process, as seen by the other nodes and by their own users. */
class TestClusterTest {
  /** Long enough that no session expires if the machine stalls for 5 s. */
  private static final Duration SESSION_TIMEOUT = Duration.ofSeconds(9);

  @TempDir private Path directory;

  private static void write(BlockDevice device, String text) throws IOException {
    device.write(0, ByteBuffer.allocate(512).put(0, text.getBytes(UTF_8)));
  }

  private static String read(BlockDevice device) throws IOException {
    ByteBuffer back = ByteBuffer.allocate(512);
    device.read(0, back);
    return UTF_8.decode(back.flip().limit(3)).toString();
  }

  private static CompletableFuture<Void> writeAsync(BlockDevice device, String text) {
    return CompletableFuture.runAsync(() -> {
      try {
        write(device, text);
      } catch (IOException e) {
        throw new UncheckedIOException(e);
      }
    });
  }

  /**
   * The faults are injected together, because the other nodes need a session timeout to notice
   * each.
   */
  @Tag("slow")
  @Test
  void theOthersKeepRunningWithoutNodesThatAreKilledPausedOrCutOff() throws Exception {
    try (TestCluster cluster =
        TestCluster.start(directory, SESSION_TIMEOUT, "lives", "killed", "paused", "cut")) {
      cluster.create("vol", 16 << 20);
      BlockDevice survivor = cluster.node("lives").device("vol");
      BlockDevice killed = cluster.node("killed").device("vol");
      BlockDevice paused = cluster.node("paused").device("vol");
      BlockDevice cut = cluster.node("cut").device("vol");
      write(cut, "one");

      cluster.kill("killed");
      cluster.pause("paused");
      cluster.cut("cut");
      assertThatThrownBy(() -> write(killed, "bad")).isInstanceOf(IOException.class);
      CompletableFuture<Void> late = writeAsync(paused, "bad");
      cluster.awaitUp("lives");
      assertThat(read(survivor)).isEqualTo("one");
      write(survivor, "two");
      assertThat(late).isNotDone();

      cluster.resume("paused");
      cluster.heal("cut");
      cluster.restart("killed");
      assertThatThrownBy(late::join).hasRootCauseInstanceOf(DeviceException.class);
      cluster.awaitUp("lives", "killed", "paused", "cut");

      assertThat(read(paused)).isEqualTo("two");
      assertThat(read(cut)).isEqualTo("two");
      assertThat(read(cluster.node("killed").device("vol"))).isEqualTo("two");
      assertThatThrownBy(cut::flush)
          .isInstanceOfSatisfying(
              DeviceException.class,
              e -> assertThat(e.failure()).isEqualTo(IoFailure.VOLATILE_LOSS));
      cut.flush();
    }
  }
}
