package io.mirrorctl.cli.command;

import static java.nio.charset.StandardCharsets.UTF_8;
import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.core.TestTimeout;
import java.net.UnixDomainSocketAddress;
import java.nio.ByteBuffer;
import java.nio.channels.SocketChannel;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.api.io.TempDir;

/** Tests more concurrent commands than a node accepts. */
@Timeout(TestTimeout.SECONDS)
class ControlLimitTest {
  private static final int MAX_CONNECTIONS = 128;

  @TempDir Path directory;

  @Tag("slow")
  @Test
  void anExcessCommandIsRefusedWithAReasonAndServedLater() throws Exception {
    List<SocketChannel> monitors = new ArrayList<>();
    try (NodeRig rig = NodeRig.start(directory)) {
      for (int i = 0; i < MAX_CONNECTIONS; i++) {
        SocketChannel monitor = SocketChannel.open(UnixDomainSocketAddress.of(rig.socket()));
        monitors.add(monitor);
        monitor.write(ByteBuffer.wrap("{\"do\":\"monitor\"}\n".getBytes(UTF_8)));
      }
      Cli.Run refused = rig.run("status");
      assertThat(refused.code()).isEqualTo(1);
      assertThat(refused.err()).contains("limit of 128 commands").contains("try again");
      for (SocketChannel monitor : monitors) {
        monitor.close();
      }
      while (rig.run("status").code() != 0) {
        Thread.onSpinWait(); // Wait until the node has noticed that the clients have disconnected.
      }
    } finally {
      for (SocketChannel monitor : monitors) {
        monitor.close();
      }
    }
  }
}
