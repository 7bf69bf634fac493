package io.mirrorctl.cli.command.array;

import static io.mirrorctl.cli.command.array.VolumeHosts.MIB;
import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.cli.command.array.VolumeHosts.Host;
import io.mirrorctl.node.daemon.NodeRequest;
import java.io.IOException;
import java.nio.file.Path;
import java.time.Duration;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

/** Tests the commands for volumes with real nodes, pool servers and ZooKeeper. */
class ClusterVolumesTest {
  @TempDir Path directory;
  private VolumeHosts hosts;
  private Host h1;
  private Host h2;

  @BeforeEach
  void start() throws Exception {
    hosts = VolumeHosts.cluster(directory);
    h1 = hosts.add("h1", "p").replacingAfter(Duration.ofHours(1)).start();
    h2 = hosts.add("h2", "p").replacingAfter(Duration.ofHours(1)).start();
  }

  @AfterEach
  void stop() throws IOException {
    hosts.close();
  }

  @Test
  void aVolumeIsCreatedGrownAndDeletedOnAllNodes() throws Exception {
    h1.run(1, "create", "db", "--size=4M", "--members=3");
    h1.run(0, "create", "db", "--size=4M");
    h2.awaitCopiesIn("db", "h1:p", "h2:p");
    h2.assertContents("db", 0);
    h1.write("db", 7);

    h2.run(0, "grow", "db", "--size=12M");
    assertThat(h1.detail("db").sizeBytes()).isEqualTo(12 * MIB);
    h1.assertContents("db", 7);
    assertThat(h1.node().execute(new NodeRequest.Discover()).sharedArrays()).containsExactly("db");

    h2.run(0, "delete", "db", "--force");
    assertThat(h1.files("p")).isEmpty();
    assertThat(h2.files("p")).isEmpty();
    h1.run(0, "create", "db", "--size=4M", "--sector-size=4096", "--coherent");
    h2.awaitCopiesIn("db", "h1:p", "h2:p");
    h2.assertContents("db", 0);
  }
}
