package io.mirrorctl.node.cluster;

import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.dlm.zookeeper.EmbeddedZooKeeper;
import io.mirrorctl.node.MirrorNode;
import java.nio.file.Path;
import java.util.Optional;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;

class ZooKeeperLocationTest {

  @ParameterizedTest
  @CsvSource({
    "a:1, , /mirrorctl/c, a:1",
    "'a:1,b:1', /mirrors, /mirrors/c, 'a:1,b:1/mirrors'",
    "'a:1,b:1/mirrors', , /mirrors/c, 'a:1,b:1/mirrors'",
    "a:1/mirrors, /mirrors, /mirrors/c, a:1/mirrors",
    "a:1/their/mirrors, , /their/mirrors/c, a:1/their/mirrors",
    "a:1/, , /c, a:1/",
    "a:1/mirrorctl, , /mirrorctl/c, a:1",
  })
  void aRootIsGivenSeparatelyOrAfterTheServers(
      String address, String root, String znode, String asText) {
    ZooKeeperLocation location = ZooKeeperLocation.of(address, Optional.ofNullable(root));

    assertThat(location.optionsFor("c").root()).isEqualTo(znode);
    assertThat(location).hasToString(asText);
    assertThat(ZooKeeperLocation.of(asText, Optional.empty())).isEqualTo(location);
    assertThat(ZooKeeperLocation.of(location.optionsFor("c"))).isEqualTo(location);
  }

  @Test
  void clustersWithTheSameNameUnderDifferentRootsAreIndependent(@TempDir Path directory)
      throws Exception {
    try (var zookeeper = EmbeddedZooKeeper.start(EmbeddedZooKeeper.Options.in(directory));
        MirrorNode one = join("one", zookeeper.connectString() + "/mirrors");
        MirrorNode other = join("other", zookeeper.connectString())) {
      assertThat(one.cluster().nodes()).extracting(member -> member.name()).containsExactly("one");
      assertThat(other.cluster().nodes())
          .extracting(member -> member.name())
          .containsExactly("other");
    }
  }

  private static MirrorNode join(String name, String zookeeper) throws Exception {
    return MirrorNode.join(ClusterConfig.of("c", name, zookeeper));
  }
}
