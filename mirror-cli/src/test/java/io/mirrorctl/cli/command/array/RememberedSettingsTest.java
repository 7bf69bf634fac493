package io.mirrorctl.cli.command.array;

import static org.assertj.core.api.Assertions.assertThat;
import static org.awaitility.Awaitility.await;

import io.mirrorctl.cli.command.Cli;
import io.mirrorctl.cli.command.CommandRig;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.dlm.zookeeper.EmbeddedZooKeeper;
import io.mirrorctl.node.daemon.ArrayDetail;
import io.mirrorctl.node.daemon.NodeConfig;
import io.mirrorctl.node.daemon.NodeRequest;
import io.mirrorctl.node.daemon.ScanConfig;
import io.mirrorctl.node.daemon.process.NodeDaemon;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.List;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

/** Tests that a remembered array starts with the settings that the operator chose for it. */
class RememberedSettingsTest {
  @TempDir Path directory;

  private Path disk(String name) throws IOException {
    return Files.write(directory.resolve(name), new byte[16 << 20]);
  }

  private NodeDaemon start(NodeConfig config) throws Exception {
    var scan =
        new ScanConfig(List.of(), List.of()).withLast(directory.resolve(config.name() + ".json"));
    return NodeDaemon.start(
        config.withSocket(directory.resolve(config.name() + ".sock")).withScan(scan), Env.system());
  }

  private static void run(NodeDaemon node, Object... arguments) {
    Cli.Run run = Cli.at(node.socket().orElseThrow(), arguments);
    assertThat(run.code()).as(run.err()).isZero();
  }

  private static ArrayDetail detail(NodeDaemon node) throws IOException {
    return node.execute(new NodeRequest.Detail("vol"));
  }

  private static boolean advisesRemember(NodeDaemon node) throws IOException {
    return detail(node).notices().stream()
        .anyMatch(notice -> notice.contains("mirrorctl assemble vol --remember"));
  }

  @Test
  void theReadOnlySettingChangesOnlyWithRemember() throws Exception {
    Path disk = disk("a");
    try (NodeDaemon node = start(NodeConfig.of("n1"))) {
      run(node, "create", "vol", disk, "--start");
      run(node, "stop", "vol");
      run(node, "assemble", "vol", disk, "--readonly");
      assertThat(advisesRemember(node)).isTrue();
    }
    try (NodeDaemon node = start(NodeConfig.of("n1"))) {
      assertThat(detail(node).readOnly()).isFalse();
      run(node, "stop", "vol");
      run(node, "assemble", "vol", disk, "--readonly");
      run(node, "assemble", "vol", "--remember");
      assertThat(advisesRemember(node)).isFalse();
      run(node, "stop", "vol");
      run(node, "assemble", "--scan");
      assertThat(detail(node).readOnly()).isTrue();
    }
    try (NodeDaemon node = start(NodeConfig.of("n1"))) {
      assertThat(detail(node).readOnly()).isTrue();
    }
  }

  /** Returns whether the only node that runs vol uses coherent mode, which forbids unsharing it. */
  private static boolean isCoherent(NodeDaemon node) {
    Path socket = node.socket().orElseThrow();
    // The resync that follows a start also refuses the change, for a short time.
    Cli.Run run =
        await()
            .atMost(Duration.ofMinutes(2))
            .until(
                () -> Cli.at(socket, "grow", "vol", "--bitmap", "internal", "--dry-run"),
                one -> one.code() == 0 || one.err().contains("--coherent"));
    return run.code() != 0;
  }

  @Test
  @Tag("slow")
  void theCoherentModeIsRecordedAndIsRemovedOnlyWithRemember() throws Exception {
    Path disk = disk("a");
    try (var zookeeper =
        EmbeddedZooKeeper.start(EmbeddedZooKeeper.Options.in(directory.resolve("zk")))) {
      NodeConfig config = NodeConfig.of(CommandRig.cluster(zookeeper, "n1"));
      try (NodeDaemon node = start(config)) {
        run(
            node,
            "create",
            "vol",
            disk,
            "--cluster",
            "c",
            "--assume-clean",
            "--no-checksums",
            "--start");
        run(node, "stop", "vol");
        run(node, "assemble", "vol", disk, "--coherent");
      }
      try (NodeDaemon node = start(config)) {
        assertThat(isCoherent(node)).isTrue();
        run(node, "stop", "vol");
        run(node, "assemble", "vol", disk);
        assertThat(advisesRemember(node)).isTrue();
      }
      try (NodeDaemon node = start(config)) {
        assertThat(isCoherent(node)).isTrue();
        run(node, "stop", "vol");
        run(node, "assemble", "vol", disk, "--remember");
      }
      try (NodeDaemon node = start(config)) {
        assertThat(isCoherent(node)).isFalse();
      }
    }
  }

  @Test
  @Tag("slow")
  void aModeThatANodeLearnsFromItsPeersIsRecorded() throws Exception {
    Path disk = disk("a");
    try (var zookeeper =
        EmbeddedZooKeeper.start(EmbeddedZooKeeper.Options.in(directory.resolve("zk")))) {
      NodeConfig first = NodeConfig.of(CommandRig.cluster(zookeeper, "n1"));
      NodeConfig second = NodeConfig.of(CommandRig.cluster(zookeeper, "n2"));
      try (NodeDaemon n1 = start(first)) {
        run(
            n1,
            "create",
            "vol",
            disk,
            "--cluster",
            "c",
            "--assume-clean",
            "--no-checksums",
            "--start");
        run(n1, "stop", "vol");
        // Under another name, this instance does not update the record itself.
        run(n1, "assemble", "other", disk, "--coherent");
        try (NodeDaemon n2 = start(second)) {
          assertThat(detail(n2).name()).isEqualTo("vol");
        }
      }
      try (NodeDaemon n2 = start(second)) {
        assertThat(isCoherent(n2)).isTrue();
      }
    }
  }
}
