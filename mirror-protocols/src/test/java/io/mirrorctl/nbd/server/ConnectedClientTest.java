package io.mirrorctl.nbd.server;

import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.env.StallTolerantClock;
import io.mirrorctl.core.simulation.SimDisk;
import io.mirrorctl.nbd.ExclusiveClientAttachLock;
import io.mirrorctl.nbd.NbdUri;
import io.mirrorctl.nbd.TestTls;
import io.mirrorctl.nbd.client.NbdDevice;
import io.mirrorctl.nbd.client.NonBlockingNbdConnection;
import io.mirrorctl.net.Endpoint;
import java.io.IOException;
import java.util.List;
import java.util.Optional;
import java.util.UUID;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;

@Timeout(TestTimeout.SECONDS)
class ConnectedClientTest {
  @Test
  void theServerKnowsToWhichNodesAnAttachedClientCanFailOver() throws IOException {
    Env env = StallTolerantClock.env();
    var exports = new NbdExports();
    exports.add("vol", new SimDisk("disk", 1 << 20), "");
    var host = new ExclusiveClientAttachLock.Client(new UUID(1, 2), "host");
    List<NbdUri> others = List.of(NbdUri.parse("nbd://127.0.0.2:10809/vol"));
    try (NbdServer server =
        NbdServer.start(
            NbdServerConfig.on(new Endpoint.Tcp("127.0.0.1", 0)).withTls(TestTls.server()),
            exports,
            env)) {
      var uri = new NbdUri(true, server.addresses().getFirst(), "vol", Optional.empty());
      try (var _ =
              NonBlockingNbdConnection.reattach(uri, others, TestTls.clientConfig(), host, env);
          var _ = NbdDevice.connect(uri, TestTls.clientConfig().withReadOnly(true), env)) {
        assertThat(exports.clients("vol"))
            .containsExactlyInAnyOrder(
                new ConnectedClient(true, Optional.of(List.of("127.0.0.2:10809"))),
                new ConnectedClient(true, Optional.empty()));
      }
    }
  }
}
