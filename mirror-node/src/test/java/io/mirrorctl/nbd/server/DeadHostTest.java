package io.mirrorctl.nbd.server;

import static org.assertj.core.api.Assertions.assertThatThrownBy;
import static org.awaitility.Awaitility.await;

import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.core.array.NewFiles;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.format.BitmapKind;
import io.mirrorctl.nbd.ExclusiveClientAttachLock;
import io.mirrorctl.nbd.NbdUri;
import io.mirrorctl.nbd.OtherHost;
import io.mirrorctl.nbd.TestTls;
import io.mirrorctl.nbd.client.NbdDevice;
import io.mirrorctl.node.MirrorNode;
import io.mirrorctl.node.answer.CommandException;
import io.mirrorctl.node.daemon.NodeConfig;
import java.nio.file.Path;
import java.util.List;
import java.util.Optional;
import java.util.UUID;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

/** Tests a host that has an array attached and dies without closing its connection. */
@Tag("slow")
class DeadHostTest {
  private static final ExclusiveClientAttachLock.Client H1 =
      new ExclusiveClientAttachLock.Client(new UUID(1, 1), "h1");

  @Test
  void aDeadHostsAttachmentExpiresSoThatTheArrayCanBeStopped(@TempDir Path directory)
      throws Exception {
    Path a = directory.resolve("a");
    Path b = directory.resolve("b");
    new NewFiles(List.of(a, b), 8 << 20, 64 << 10)
        .make("vol", BitmapKind.INTERNAL, "", 0, Env.system());
    try (OtherHost host = OtherHost.start();
        MirrorNode node = MirrorNode.start(NodeConfig.of("n1").withTls(TestTls.server()))) {
      var _ = node.assemble("vol", a.toString(), b.toString());
      var uri =
          new NbdUri(
              true, node.serveNbd(host.localAddress() + ":0"), "vol", Optional.of("localhost"));
      try (NbdDevice _ =
          host.call(env -> NbdDevice.attach(uri, TestTls.clientConfig(), H1, false, env))) {
        assertThatThrownBy(() -> node.stop("vol"))
            .hasMessageContaining("h1 has it attached")
            .hasMessageContaining("If h1 is dead, try again");

        host.unplug();

        await()
            .atMost(TestTimeout.AFTER)
            .ignoreException(CommandException.class)
            .untilAsserted(() -> node.stop("vol"));
        assertThatThrownBy(() -> node.detail("vol")).hasMessageContaining("no array");
      }
    }
  }
}
