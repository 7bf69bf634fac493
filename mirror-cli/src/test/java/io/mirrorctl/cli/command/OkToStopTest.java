package io.mirrorctl.cli.command;

import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.core.format.BitmapKind;
import io.mirrorctl.dlm.zookeeper.EmbeddedZooKeeper;
import java.nio.file.Path;
import java.time.Duration;
import java.util.List;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

class OkToStopTest {
  @TempDir Path directory;

  @Test
  void listsEachReasonAndFails() throws Exception {
    List<Path> disks = CommandRig.disks(directory, BitmapKind.CLUSTERED, "a", "b");
    try (var zookeeper =
            EmbeddedZooKeeper.start(
                EmbeddedZooKeeper.Options.in(directory.resolve("zk"))
                    .withTick(Duration.ofSeconds(1)));
        CommandRig one = CommandRig.start(CommandRig.cluster(zookeeper, "n1"), directory, "n1");
        CommandRig two = CommandRig.start(CommandRig.cluster(zookeeper, "n2"), directory, "n2")) {
      one.succeed("assemble", "m", disks.get(0), disks.get(1));
      var alone = one.run("ok-to-stop", "--json");
      assertThat(alone.code()).isEqualTo(1);
      assertThat(alone.json().get("okToStop").asBoolean()).isFalse();
      assertThat(alone.json().findValuesAsString("kind")).contains("zookeeper", "last-node");

      two.succeed("assemble", "m", disks.get(0), disks.get(1));
      var waited = two.run("ok-to-stop", "--wait", "--timeout", "500ms");
      assertThat(waited.code()).isEqualTo(1);
      assertThat(waited.out())
          .containsOnlyOnce("could lose its majority")
          .doesNotContain("no other node");

      assertThat(one.run("ok-to-stop", "--timeout", "1s").code()).isEqualTo(2);
      assertThat(one.run("ok-to-stop", "--wait", "--timeout", "soon").code()).isEqualTo(2);
    }
  }
}
