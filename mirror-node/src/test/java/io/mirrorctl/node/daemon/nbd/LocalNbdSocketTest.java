package io.mirrorctl.node.daemon.nbd;

import static org.assertj.core.api.Assertions.assertThat;

import com.google.common.io.Closer;
import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.env.StallTolerantClock;
import io.mirrorctl.core.simulation.SimDisk;
import io.mirrorctl.nbd.NbdUri;
import io.mirrorctl.nbd.client.NbdClientConfig;
import io.mirrorctl.nbd.client.NbdExportPoller;
import io.mirrorctl.nbd.server.NbdExports;
import java.io.IOException;
import java.nio.file.Path;
import java.util.Optional;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.api.io.TempDir;

@Timeout(TestTimeout.SECONDS)
class LocalNbdSocketTest {
  @Test
  void thereIsRoomForBothConnectionsOf150Attachments(@TempDir Path directory) throws IOException {
    Env env = StallTolerantClock.env();
    var exports = new NbdExports();
    exports.add("vol", new SimDisk("disk", 1 << 20), "");
    try (Closer closer = Closer.create()) {
      LocalNbdSocket socket = closer.register(new LocalNbdSocket());
      socket.open(directory.resolve("node.sock"), exports, env);
      var uri = new NbdUri(false, socket.addresses().getFirst(), "vol", Optional.empty());

      for (int i = 0; i < 2 * 150; i++) {
        var poller = closer.register(new NbdExportPoller(uri, NbdClientConfig.DEFAULT, env));
        assertThat(poller.sizeBytes()).isEqualTo(1 << 20);
      }
    }
  }
}
