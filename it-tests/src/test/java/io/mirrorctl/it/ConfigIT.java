package io.mirrorctl.it;

import static io.mirrorctl.it.MemberFiles.mirrorctl;
import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.node.daemon.ArraySummary;
import io.mirrorctl.node.daemon.control.NodeClient;
import java.io.IOException;
import java.io.RandomAccessFile;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.List;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

/** Tests a node that is started from only a configuration file, as a service is after a reboot. */
class ConfigIT {
  @TempDir Path directory;

  @Tag("slow")
  @Test
  void aNodeRestartsWithItsArraysAfterAKillAndFindsADiskThatMoved() throws Exception {
    Path a = directory.resolve("a.img");
    Path b = directory.resolve("b.img");
    MemberFiles.create(16 << 20, a, b);
    String uuid = MemberFiles.superblock(a).setUuid().toString();
    Path config =
        Files.writeString(
            directory.resolve("node.yaml"),
            """
            name: n1
            socket: %1$s/node.sock
            nbd: "unix:%1$s/nbd.sock"
            disks: %1$s/*.img
            arrays:
              - name: vol
                uuid: %2$s
            """
                .formatted(directory, uuid));

    try (NodeProcess node = NodeProcess.start(directory.resolve("node.log"), "--config", config)) {
      assertThat(states(node)).containsExactly("vol clean");
      node.kill();
      Files.move(b, directory.resolve("moved.img"));
      node.restart();

      assertThat(states(node)).singleElement().asString().startsWith("vol ");
      assertThat(mirrorctl("assemble", "--scan", "--socket", node.ready().socket()).run().out())
          .isEqualTo("vol: in use already\n");
      assertThat(node.terminate()).isZero();
    }
  }

  @Tag("slow")
  @Test
  void theConfigurationThatANodePrintsRestoresItsCurrentState() throws Exception {
    // Without quoting, part of this name would be parsed as a comment.
    Path a = directory.resolve("a # 1.img");
    Path b = directory.resolve("b.img");
    Path c = directory.resolve("c.img");
    MemberFiles.create(16 << 20, a, b);
    try (var empty = new RandomAccessFile(c.toFile(), "rw")) {
      empty.setLength(16 << 20);
    }
    Path socket = directory.resolve("node.sock");
    Path file = directory.resolve("node.yaml");
    try (NodeProcess node =
        NodeProcess.start(
            directory.resolve("first.log"),
            "--name",
            "n1",
            "--socket",
            socket,
            "--nbd",
            "unix:" + directory.resolve("nbd.sock"),
            "--disk-timeout",
            "20s",
            "--assemble",
            "vol=%s,%s".formatted(a, b))) {
      var _ = mirrorctl("replace", "vol", b, "--with", c, "--wait", "--socket", socket).run();
      var _ = mirrorctl("remove", "vol", b, "--socket", socket).run();
      Files.writeString(file, mirrorctl("config", "--socket", socket).run().out());
      assertThat(node.terminate()).isZero();
    }
    assertThat(Files.readString(file)).contains("disk-timeout: 20s", c.toString());

    try (NodeProcess again = NodeProcess.start(directory.resolve("again.log"), "--config", file)) {
      assertThat(states(again)).containsExactly("vol clean");
      assertThat(mirrorctl("config", "--socket", socket).run().out())
          .isEqualTo(Files.readString(file));
    }
  }

  private static List<String> states(NodeProcess node) throws IOException, InterruptedException {
    return new NodeClient(node.ready().socket()).status().stream().map(ConfigIT::line).toList();
  }

  private static String line(ArraySummary array) {
    return array.name() + " " + array.state();
  }
}
