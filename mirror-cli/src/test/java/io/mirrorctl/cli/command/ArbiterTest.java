package io.mirrorctl.cli.command;

import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.core.format.BitmapKind;
import io.mirrorctl.dlm.zookeeper.EmbeddedZooKeeper;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.List;
import org.awaitility.Awaitility;
import org.awaitility.core.ConditionFactory;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;
import tools.jackson.databind.JsonNode;

/**
 * Tests two nodes that cannot reach each other, with arbiter commands that decide which of them
 * keeps running.
 */
class ArbiterTest {
  @TempDir Path directory;

  private CommandRig start(EmbeddedZooKeeper zookeeper, String name)
      throws IOException, InterruptedException {
    String arbiter =
        "echo $MIRRORCTL_BY: $MIRRORCTL_QUESTION, $MIRRORCTL_ACCUSED of $MIRRORCTL_NODES >> '%s';"
                .formatted(directory.resolve("asked"))
            + " test -e '%s'".formatted(directory.resolve("may-"))
            + "$MIRRORCTL_BY";
    return CommandRig.start(
        CommandRig.cluster(zookeeper, name).withArbiter(arbiter), directory, name);
  }

  private static ConditionFactory eventually() {
    return Awaitility.await().atMost(TestTimeout.AFTER);
  }

  private static JsonNode nodes(CommandRig node) {
    return node.succeed("nodes", "--json").json();
  }

  @Tag("slow")
  @Test
  void theNodeThatTheArbiterApprovesKeepsTheArrayAndTheOtherRejoinsOnceApproved() throws Exception {
    Files.createFile(directory.resolve("may-n1"));
    List<Path> disks = CommandRig.disks(directory, BitmapKind.CLUSTERED, "a", "b");
    try (var zookeeper =
            EmbeddedZooKeeper.start(
                EmbeddedZooKeeper.Options.in(directory.resolve("zk"))
                    .withTick(Duration.ofSeconds(1)));
        CommandRig one = start(zookeeper, "n1");
        CommandRig two = start(zookeeper, "n2")) {
      one.succeed("assemble", "m", disks.get(0), disks.get(1));
      two.succeed("assemble", "m", disks.get(0), disks.get(1));
      assertThat(nodes(one).get("quorum").get("arbiters").toString()).isEqualTo("[\"n1\",\"n2\"]");

      assertThat(two.succeed("regroup", "--unreachable", "n1").out())
          .contains("node n1 is being checked to see whether it still responds");

      eventually().until(() -> nodes(two).get("state").asString().contains("lost the arbitration"));
      eventually().until(() -> nodes(one).get("nodes").size() == 1);
      assertThat(nodes(one).get("quorum").get("arbitrationWinner").asString()).isEqualTo("n1");
      assertThat(one.succeed("status").out()).contains("m : clean");
      Path arbiterLog = directory.resolve("asked");
      eventually().until(() -> Files.readString(arbiterLog).contains("n2: return"));
      assertThat(Files.readString(arbiterLog))
          .contains("n1: stay, n1 of n1 n2", "n2: stay, n1 of n1 n2");
      assertThat(nodes(one).get("nodes").size()).isEqualTo(1);

      Files.createFile(directory.resolve("may-n2"));

      eventually().until(() -> two.run("detail", "m").code() == 0);
      assertThat(nodes(one).get("nodes").size()).isEqualTo(2);
    }
  }
}
