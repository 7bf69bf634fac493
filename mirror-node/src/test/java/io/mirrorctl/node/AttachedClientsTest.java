package io.mirrorctl.node;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;
import static org.awaitility.Awaitility.await;

import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.nbd.ExclusiveClientAttachLock;
import io.mirrorctl.nbd.NbdUri;
import io.mirrorctl.nbd.client.NbdClientConfig;
import io.mirrorctl.nbd.client.NbdDevice;
import io.mirrorctl.net.Endpoint;
import io.mirrorctl.planted.PlantedBug;
import io.mirrorctl.planted.PlantsBugs;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.nio.file.Path;
import java.util.List;
import java.util.Optional;
import java.util.UUID;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

/** Tests hosts that attach an array through different nodes of its cluster. */
@Tag("slow")
class AttachedClientsTest {
  private static final ExclusiveClientAttachLock.Client H1 =
      new ExclusiveClientAttachLock.Client(new UUID(1, 1), "h1");
  private static final ExclusiveClientAttachLock.Client H2 =
      new ExclusiveClientAttachLock.Client(new UUID(2, 2), "h2");

  @TempDir Path directory;
  private TestCluster cluster;
  private Endpoint a;
  private Endpoint b;

  @BeforeEach
  void start() throws IOException {
    cluster = TestCluster.start(directory, "a", "b");
    cluster.create("vol", 8 << 20);
    a = cluster.node("a").serveNbd("unix:" + directory.resolve("a.nbd"));
    b = cluster.node("b").serveNbd("unix:" + directory.resolve("b.nbd"));
  }

  @AfterEach
  void stop() {
    cluster.close();
  }

  private static NbdDevice attach(
      Endpoint node, ExclusiveClientAttachLock.Client client, boolean reconnecting)
      throws IOException {
    var uri = new NbdUri(false, node, "vol", Optional.empty());
    return NbdDevice.attach(uri, NbdClientConfig.DEFAULT, client, reconnecting, Env.system());
  }

  @Test
  void oneHostAtATimeAttachesAnArrayAndNoneResumesWithStaleState() throws Exception {
    try (NbdDevice device = attach(a, H1, false)) {
      device.write(0, ByteBuffer.allocate(4096));

      assertThatThrownBy(() -> attach(b, H2, false)).hasMessageContaining("h1 has it attached");
      assertThatThrownBy(() -> attach(a, H2, false)).hasMessageContaining("h1 has it attached");
    }
    await()
        .untilAsserted(
            () -> // The other node may notice the lost connection later.
            assertThatThrownBy(() -> attach(b, H2, false))
                    .hasMessageContaining("h1 has it attached but is disconnected")
                    .hasMessageContaining("in 60 s"));
    attach(b, H1, true).detach();
    attach(b, H2, false).detach();

    assertThatThrownBy(() -> attach(a, H1, true))
        .hasMessageContaining("h2 has had it attached since")
        .hasMessageContaining(ExclusiveClientAttachLock.PERMANENT_REFUSAL);
    attach(a, H1, false).close();
  }

  @Test
  void aDisplacedHostIsRefusedPermanentlyWhileTheNewHolderIsConnected() throws Exception {
    attach(a, H1, false).detach();
    try (NbdDevice holder = attach(a, H2, false)) {
      for (Endpoint node : List.of(a, b)) {
        assertThatThrownBy(() -> attach(node, H1, true))
            .hasMessageContaining(ExclusiveClientAttachLock.PERMANENT_REFUSAL);
      }
      holder.write(0, ByteBuffer.allocate(4096));
    }
  }

  @PlantsBugs
  @Test
  void aPlantedTemporaryRefusalIsFound() throws Exception {
    PlantedBug.of(
            "displaced-waits: a displaced host is told to try again",
            "nbd/server/SessionAdmission",
            "displaced.isPresent()",
            "false")
        .assertFoundBy(
            "node.AttachedClientsTest#aDisplacedHostIsRefusedPermanentlyWhileTheNewHolderIsConnected",
            "h2 has it attached");
  }

  @Test
  void aHostFailsOverOnceItsNodeIsConfirmedDead() throws Exception {
    try (NbdDevice lost = attach(a, H1, false)) {
      lost.write(0, ByteBuffer.allocate(4096));
      cluster.kill("a");

      await()
          .atMost(TestTimeout.AFTER)
          .untilAsserted(() ->
              assertThatThrownBy(() -> attach(b, H2, false))
                  .hasMessageContaining("h1 has it attached but is disconnected"));
      await()
          .atMost(TestTimeout.AFTER)
          .ignoreExceptions()
          .untilAsserted(() -> attach(b, H1, true).close());
      assertThat(cluster.node("b").cluster().nodes())
          .filteredOn(node -> node.state().equals("up"))
          .singleElement()
          .satisfies(node -> assertThat(node.name()).isEqualTo("b"));
    }
  }
}
