package io.mirrorctl.node.daemon.arrays;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatCode;
import static org.assertj.core.api.Assertions.assertThatThrownBy;
import static org.awaitility.Awaitility.await;

import io.mirrorctl.core.array.NewFiles;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.format.BitmapKind;
import io.mirrorctl.dlm.zookeeper.EmbeddedZooKeeper;
import io.mirrorctl.nbd.ExclusiveClientAttachLock;
import io.mirrorctl.nbd.NbdUri;
import io.mirrorctl.nbd.client.NbdClientConfig;
import io.mirrorctl.nbd.client.NbdDevice;
import io.mirrorctl.net.Endpoint;
import io.mirrorctl.node.cluster.ClusterConfig;
import io.mirrorctl.node.daemon.NodeConfig;
import io.mirrorctl.node.daemon.NodeRequest;
import io.mirrorctl.node.daemon.process.NodeDaemon;
import java.io.IOException;
import java.nio.file.Path;
import java.util.List;
import java.util.Optional;
import java.util.OptionalInt;
import java.util.OptionalLong;
import java.util.UUID;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

/**
 * Tests hosts that have an array attached but are disconnected while the array is converted to a
 * shared one.
 */
@Tag("slow")
class AttachedWhileSharedTest {
  private static final ExclusiveClientAttachLock.Client H1 =
      new ExclusiveClientAttachLock.Client(new UUID(1, 1), "h1");
  private static final ExclusiveClientAttachLock.Client H2 =
      new ExclusiveClientAttachLock.Client(new UUID(2, 2), "h2");

  @TempDir private Path directory;
  private EmbeddedZooKeeper zookeeper;
  private NodeDaemon one;
  private NodeDaemon two;
  private NodeRequest.Assemble vol;

  @BeforeEach
  void start() throws Exception {
    List<Path> disks = List.of(directory.resolve("a"), directory.resolve("b"));
    new NewFiles(disks, 8 << 20, 64 << 10).make("vol", BitmapKind.INTERNAL, "", 0, Env.system());
    vol = NodeRequest.Assemble.of("vol", disks.stream().map(Path::toString).toList());
    zookeeper = EmbeddedZooKeeper.start(EmbeddedZooKeeper.Options.in(directory.resolve("zk")));
    one = start("one");
    two = start("two");
    var _ = one.execute(vol);
  }

  private NodeDaemon start(String name) throws Exception {
    return NodeDaemon.start(
        NodeConfig.of(ClusterConfig.of("c", name, zookeeper.connectString()).withoutFencing())
            .withNbd(new Endpoint.Unix(directory.resolve(name + ".nbd"))),
        Env.system());
  }

  @AfterEach
  void stop() throws Exception {
    two.close();
    one.close();
    zookeeper.close();
  }

  private static void changeBitmap(NodeDaemon node, BitmapKind kind) throws IOException {
    var _ =
        node.execute(
            new NodeRequest.ChangeBitmap(
                "vol", kind, OptionalLong.empty(), OptionalInt.empty(), false));
  }

  private static NbdDevice attach(
      NodeDaemon node, ExclusiveClientAttachLock.Client host, boolean reconnecting)
      throws IOException {
    var uri = new NbdUri(false, node.nbdAddresses().getFirst(), "vol", Optional.empty());
    return NbdDevice.attach(uri, NbdClientConfig.DEFAULT, host, reconnecting, Env.system());
  }

  /**
   * Otherwise, the host would be refused permanently afterwards, and would lose its unflushed
   * writes.
   */
  @Test
  void aReconnectingHostPreventsABitmapChange() throws Exception {
    for (BitmapKind next : List.of(BitmapKind.CLUSTERED, BitmapKind.INTERNAL)) {
      attach(one, H1, false).close();

      assertThatThrownBy(() -> changeBitmap(one, next))
          .hasMessageContaining("host h1 has attached the array");
      attach(one, H1, true).detach();
      await()
          .untilAsserted(
              () -> // A busy node is slow to notice that the host has disconnected.
              assertThatCode(() -> changeBitmap(one, next)).doesNotThrowAnyException());
    }
  }

  /** Otherwise, the returning host would overwrite the other host's data with old data. */
  @Test
  void aHostThatReturnsAfterTheArrayWasSharedIsRefused() throws Exception {
    attach(one, H1, false).close();
    var _ = one.execute(new NodeRequest.Stop("vol"));
    var _ = two.execute(vol);
    changeBitmap(two, BitmapKind.CLUSTERED); // This node does not know of any attached host.
    var _ = one.execute(vol);
    attach(two, H2, false).detach();
    var _ = two.execute(new NodeRequest.Stop("vol"));
    changeBitmap(one, BitmapKind.INTERNAL); // The stop has waited for the host to disconnect.

    assertThatThrownBy(() -> attach(one, H1, true))
        .hasMessageContaining(ExclusiveClientAttachLock.PERMANENT_REFUSAL);
    attach(one, H2, false).detach();
    assertThat(one.execute(new NodeRequest.Detail("vol")).members()).hasSize(2);
  }
}
