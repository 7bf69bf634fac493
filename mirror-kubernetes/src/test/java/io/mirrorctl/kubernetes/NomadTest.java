package io.mirrorctl.kubernetes;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;
import static org.awaitility.Awaitility.await;

import com.google.common.io.Closer;
import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.kubernetes.controller.ControllerService;
import io.mirrorctl.kubernetes.csi.VolumeId;
import io.mirrorctl.node.daemon.PoolOverview;
import io.mirrorctl.node.daemon.SnapshotDetail;
import io.mirrorctl.node.daemon.VolumeProvisioning;
import java.io.IOException;
import java.nio.file.Path;
import java.util.List;
import org.junit.jupiter.api.AfterAll;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

/**
 * Lets Nomad call the Controller service. The other tests share the driver's own declaration of the
 * CSI messages, so only an independent client can reveal a mistake in it. The results are checked
 * on a host whose driver Nomad does not use.
 */
@Tag("nightly")
class NomadTest {
  private static final String PLUGIN = "mirrorctl";
  private static final String ONE_HOST = "single-node-writer";
  private static final Closer RESOURCES = Closer.create();

  @TempDir static Path directory;
  private static NomadAgent nomad;
  private static TestCluster.Host witness;

  @BeforeAll
  static void start() throws Exception {
    TestCluster cluster = TestCluster.startWithSnapshots(directory, 2);
    RESOURCES.register(cluster::close);
    witness = cluster.host(2);
    Path socket = directory.resolve("csi.sock");
    RESOURCES.register(
        CsiSocket.open(socket, List.of(new ControllerService(cluster.driver())), Env.system()));
    // The agent stops first, because its mount namespace keeps the pools' file system busy.
    nomad = RESOURCES.register(NomadAgent.start(directory.resolve("nomad")));
    nomad.addController(PLUGIN, socket);
  }

  @AfterAll
  static void stop() throws IOException {
    RESOURCES.close();
  }

  @Test
  void aRepeatedCreationFindsTheVolumeAndALargerOneExpandsIt() throws Exception {
    String oneCopy = "parameters { members = \"1\" }";
    VolumeId id = create("data", 64, ONE_HOST, oneCopy);
    assertThat(stored(id).sizeBytes()).isEqualTo(64 << 20);
    assertThat(stored(id).members()).isEqualTo(1);
    assertThat(field("data", "{{range .Topologies}}{{with .}}{{.Segments}}{{end}}{{end}}"))
        .isEqualTo("map[csi.mirrorctl.io/cluster:c]");

    // Nomad repeats CreateVolume only for a volume that it has forgotten.
    var _ = nomad.run("volume", "deregister", "data");
    assertThat(create("data", 64, ONE_HOST, oneCopy)).isEqualTo(id);
    assertThat(volumesOf("data")).containsExactly(id.name());

    assertThat(create("data", 128, ONE_HOST, oneCopy)).isEqualTo(id);
    assertThat(stored(id).sizeBytes()).isEqualTo(128 << 20);
    assertThat(field("data", "{{.Capacity}}")).isEqualTo(Integer.toString(128 << 20));
    delete("data");
  }

  @Test
  void aSnapshotIsListedAndRestored() throws Exception {
    VolumeId original = create("original", 64, ONE_HOST, "");
    String taken = nomad.run("volume", "snapshot", "create", "-verbose", "original", "monday");
    assertThat(snapshots()).hasSize(1);
    SnapshotDetail snapshot = snapshots().getFirst();
    assertThat(snapshot.volume()).isEqualTo(original.name());
    String id = snapshot.name() + "/" + snapshot.uuid();
    assertThat(taken).containsSubsequence(id, "64 MiB", "true");
    assertThat(nomad.run("volume", "snapshot", "list", "-verbose", "-plugin", PLUGIN))
        .containsSubsequence(id, "64 MiB", "true");

    VolumeId restored = create("restored", 96, ONE_HOST, "snapshot_id = \"%s\"".formatted(id));
    assertThat(stored(restored).source()).contains(snapshot.uuid());
    assertThat(stored(restored).sizeBytes()).isEqualTo(96 << 20);

    var _ = nomad.run("volume", "snapshot", "delete", PLUGIN, id);
    await().atMost(TestTimeout.AFTER).until(() -> snapshots().isEmpty());
    delete("original");
    delete("restored");
  }

  @Test
  void aRefusalReachesTheUserWithItsRemedy() throws IOException {
    assertThatThrownBy(() -> create("shared", 64, "multi-node-multi-writer", ""))
        .hasMessageContainingAll("InvalidArgument", "ext4 is corrupted if two hosts mount it; use");
    assertThatThrownBy(() -> create("many", 64, ONE_HOST, "parameters { members = \"3\" }"))
        .hasMessageContaining("ResourceExhausted");
    assertThat(volumesOf("shared")).isEmpty();
    assertThat(volumesOf("many")).isEmpty();
  }

  /** Creates or expands a volume, and returns the ID that Nomad has recorded. */
  private static VolumeId create(String name, int mebibytes, String mode, String further)
      throws IOException {
    String volume =
        """
        type = "csi"
        id = "%s"
        name = "%s"
        plugin_id = "%s"
        capacity_min = "%dMiB"
        capability {
          access_mode = "%s"
          attachment_mode = "file-system"
        }
        %s
        """
            .formatted(name, name, PLUGIN, mebibytes, mode, further);
    var _ = nomad.submit(volume, "volume", "create");
    return VolumeId.require(field(name, "{{.ExternalID}}"));
  }

  private static String field(String volume, String template) throws IOException {
    return nomad.run("volume", "status", "-type", "csi", "-t", template, volume);
  }

  private static void delete(String volume) throws IOException {
    var _ = nomad.run("volume", "delete", "-type", "csi", volume);
    await().atMost(TestTimeout.AFTER).until(() -> volumesOf(volume).isEmpty());
  }

  /** Returns the names of the cluster's volumes that were created for a volume of Nomad. */
  private static List<String> volumesOf(String volume) throws IOException {
    return witness.overview().volumes().stream()
        .map(PoolOverview.Volume::name)
        .filter(name -> name.startsWith(volume + "-"))
        .toList();
  }

  private static VolumeProvisioning.Volume stored(VolumeId id) throws IOException {
    return witness.node().execute(new VolumeProvisioning.Find(id.name(), id.uuid()));
  }

  private static List<SnapshotDetail> snapshots() throws IOException {
    return witness.overview().snapshots();
  }
}
