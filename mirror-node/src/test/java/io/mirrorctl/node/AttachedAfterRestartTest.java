package io.mirrorctl.node;

import static org.assertj.core.api.Assertions.assertThatThrownBy;
import static org.awaitility.Awaitility.await;

import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.core.array.NewFiles;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.format.BitmapKind;
import io.mirrorctl.nbd.ExclusiveClientAttachLock;
import io.mirrorctl.nbd.NbdUri;
import io.mirrorctl.nbd.client.NbdClientConfig;
import io.mirrorctl.nbd.client.NbdDevice;
import io.mirrorctl.net.Endpoint;
import io.mirrorctl.node.daemon.NodeConfig;
import io.mirrorctl.node.daemon.ScanConfig;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.List;
import java.util.Optional;
import java.util.UUID;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

/** Tests hosts that attach an array of a standalone node. */
class AttachedAfterRestartTest {
  private static final ExclusiveClientAttachLock.Client H1 =
      new ExclusiveClientAttachLock.Client(new UUID(1, 1), "h1");
  private static final ExclusiveClientAttachLock.Client H2 =
      new ExclusiveClientAttachLock.Client(new UUID(2, 2), "h2");
  private static final ExclusiveClientAttachLock.Client H3 =
      new ExclusiveClientAttachLock.Client(new UUID(3, 3), "h3");

  @TempDir Path directory;

  private MirrorNode start(List<Path> disks) throws IOException {
    MirrorNode node =
        MirrorNode.start(NodeConfig.of("n1").withScan(ScanConfig.NONE.withLast(state())));
    var _ = node.assemble("vol", disks.stream().map(Path::toString).toArray(String[]::new));
    return node;
  }

  private Path state() {
    return directory.resolve("state.json");
  }

  private static NbdDevice attach(
      Endpoint node, ExclusiveClientAttachLock.Client client, boolean reconnecting)
      throws IOException {
    var uri = new NbdUri(false, node, "vol", Optional.empty());
    return NbdDevice.attach(uri, NbdClientConfig.DEFAULT, client, reconnecting, Env.system());
  }

  /** Otherwise the host would overwrite the other host's data with old data. */
  @Test
  void aRejectedHostIsStillRejectedAfterARestart() throws Exception {
    List<Path> disks = List.of(directory.resolve("a.img"), directory.resolve("b.img"));
    new NewFiles(disks, 8 << 20, 1 << 20).make("vol", BitmapKind.INTERNAL, "", 0, Env.system());
    try (MirrorNode node = start(disks)) {
      Endpoint nbd = node.serveNbd("unix:" + directory.resolve("nbd"));
      attach(nbd, H1, false).detach();
      attach(nbd, H2, false).close();
    }
    try (MirrorNode node = start(disks)) {
      Endpoint nbd = node.serveNbd("unix:" + directory.resolve("nbd"));
      assertThatThrownBy(() -> attach(nbd, H1, true))
          .hasMessageContaining("h2 has had it attached since");
      assertThatThrownBy(() -> attach(nbd, H3, false))
          .hasMessageContaining("h2 has it attached but is disconnected");
      attach(nbd, H2, true).detach();
      await()
          .atMost(TestTimeout.AFTER)
          .until(() -> Files.readString(state()).contains("\"number\":-"));
    }
    try (MirrorNode node = start(disks)) {
      attach(node.serveNbd("unix:" + directory.resolve("nbd")), H3, false).detach();
    }
  }

  /** Otherwise the node would mistake an earlier host for the most recent one after a restart. */
  @Test
  void onlyTheLastHostIsAdmittedWhileTheNodeCannotRecordAttachments() throws Exception {
    List<Path> disks = List.of(directory.resolve("a.img"), directory.resolve("b.img"));
    new NewFiles(disks, 8 << 20, 1 << 20).make("vol", BitmapKind.INTERNAL, "", 0, Env.system());
    Path obstacle = directory.resolve("state.json.new");
    try (MirrorNode node = start(disks)) {
      Endpoint nbd = node.serveNbd("unix:" + directory.resolve("nbd"));
      attach(nbd, H1, false).close();
      Files.delete(obstacle);
      Files.createDirectory(obstacle);
      attach(nbd, H1, true).detach();
      assertThatThrownBy(() -> attach(nbd, H2, false))
          .hasMessageContaining("cannot record which host has the array attached");
      Files.delete(obstacle);
      attach(nbd, H2, false).close();
    }
    try (MirrorNode node = start(disks)) {
      attach(node.serveNbd("unix:" + directory.resolve("nbd")), H2, true).detach();
    }
  }
}
