package io.mirrorctl.cli.shutdown;

import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.cli.command.Mirrorctl;
import io.mirrorctl.cli.host.FakeSystemd;
import io.mirrorctl.cli.host.HostSystem;
import io.mirrorctl.cli.setup.InstalledCluster;
import io.mirrorctl.core.SuppressLogging;
import io.mirrorctl.dlm.zookeeper.ZooKeeperOptions;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.nio.file.attribute.FileTime;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.extension.ExtendWith;
import org.junit.jupiter.api.io.TempDir;

@ExtendWith(SuppressLogging.class)
class HostClustersTest {
  private HostSystem host;
  private HostClusters clusters;
  private long time;

  @BeforeEach
  void createHost(@TempDir Path directory) throws IOException {
    use(new FakeSystemd(directory).host);
  }

  private void use(HostSystem system) {
    host = system;
    clusters = new HostClusters(host, Mirrorctl.commandLineFor("node").getCommand());
  }

  private void write(String name, String text) throws IOException {
    host.write("/etc/mirrorctl/" + name, text);
    Files.setLastModifiedTime(host.path("/etc/mirrorctl/" + name), FileTime.fromMillis(++time));
  }

  @Test
  void aSingleHostHasNoCluster() throws IOException {
    assertThat(clusters.read()).isEmpty();
    write("node.yaml", "name: n1");
    write("trial.yaml", "{name: n2, cluster: c, embedded-zookeeper: /var/tmp/zk}");
    write("other.yaml", "groups: []");
    write("incomplete.yaml", "cluster: c");

    assertThat(clusters.read()).isEmpty();
  }

  @Test
  void eachClusterIsFoundOnceWithItsCredentials() throws IOException {
    write("n1.yaml", "{name: n1, cluster: a, zookeeper: '127.0.0.1:1'}");
    write("n2.yaml", "{name: n2, cluster: a, zookeeper: '127.0.0.1:1'}");
    write("shutdown.yaml", "{cluster: b, zookeeper: '127.0.0.1:2/x', zookeeper-user: /etc/user}");

    assertThat(clusters.read())
        .containsExactlyInAnyOrder(
            ZooKeeperOptions.of("127.0.0.1:1", "/mirrorctl/a"),
            ZooKeeperOptions.of("127.0.0.1:2", "/x/b").withUser(Path.of("/etc/user")));
    assertThat(clusters.isWitness()).isFalse();
  }

  @Tag("slow")
  @Test
  void aHostIsAWitnessOnlyWhileItHasNoNodeInACluster(@TempDir Path directory) throws IOException {
    var cluster = new InstalledCluster(directory);
    use(cluster.install("h1", false));
    assertThat(clusters.read()).hasSize(1);
    assertThat(clusters.isWitness()).isFalse();

    use(cluster.install("h2", true));
    write("standalone.yaml", "name: n1");
    assertThat(clusters.read()).hasSize(1);
    assertThat(clusters.isWitness()).isTrue();

    write("n2.yaml", "{name: n2, cluster: lab, zookeeper: '127.0.0.1:1'}");
    assertThat(clusters.read()).hasSize(2);
    assertThat(clusters.isWitness()).isFalse();

    Files.delete(host.path("/etc/mirrorctl/n2.yaml"));
    assertThat(clusters.read()).hasSize(1);
    assertThat(clusters.isWitness()).isTrue();
  }

  @Test
  void changesAreFollowedUnlessTheyAreInvalid() throws IOException {
    write("n1.yaml", "{name: n1, cluster: a, zookeeper: '127.0.0.1:1'}");
    assertThat(clusters.read()).hasSize(1);
    var moved = ZooKeeperOptions.of("127.0.0.1:2", "/mirrorctl/a");

    write("n1.yaml", "{name: n1, cluster: a, zookeeper: '127.0.0.1:2'}");
    assertThat(clusters.read()).containsExactly(moved);
    write("n1.yaml", "nmae: n1");
    assertThat(clusters.read()).containsExactly(moved);
    Files.delete(host.path("/etc/mirrorctl/n1.yaml"));
    assertThat(clusters.read()).isEmpty();
  }
}
