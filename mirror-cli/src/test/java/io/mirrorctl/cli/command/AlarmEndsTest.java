package io.mirrorctl.cli.command;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;
import static org.awaitility.Awaitility.await;

import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.format.BitmapKind;
import io.mirrorctl.core.pool.MountedImage;
import io.mirrorctl.dlm.zookeeper.EmbeddedZooKeeper;
import io.mirrorctl.node.cluster.ClusterConfig;
import io.mirrorctl.node.daemon.NodeConfig;
import io.mirrorctl.node.daemon.NodeRequest;
import io.mirrorctl.node.daemon.ProblemCode;
import io.mirrorctl.node.daemon.process.NodeDaemon;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.List;
import java.util.concurrent.LinkedBlockingQueue;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

/** Tests that an alarm ends with its cause on a node whose clients have gone. */
@Tag("slow")
class AlarmEndsTest {
  @TempDir Path directory;

  @Test
  void ioErrorsEndOnceAnotherDiskIsInSync() throws Exception {
    List<Path> files = CommandRig.disks(directory, BitmapKind.INTERNAL, "a", "b");
    try (var disk = new UnreliableDisk(files.getFirst());
        NodeDaemon node =
            NodeDaemon.start(
                NodeConfig.of("n1").withSocket(directory.resolve("n1")), Env.system())) {
      var rig = new HealthRig(node, directory);
      rig.succeed("assemble", "m", disk, "--run");
      BlockDevice client = node.device("m");
      disk.failRequests();
      assertThatThrownBy(() -> client.read(0, ByteBuffer.allocate(4096)))
          .isInstanceOf(IOException.class);
      assertThat(rig.find(ProblemCode.IO_ERRORS)).isPresent();

      disk.recover();
      rig.succeed("add", "m", rig.emptyDisk(), "--wait");

      await().atMost(TestTimeout.AFTER).until(() -> rig.find(ProblemCode.IO_ERRORS).isEmpty());
    }
  }

  @Test
  void repeatedWritesToFullMembersRaiseOneAlarm() throws Exception {
    try (var disk = MountedImage.create(directory, "xfs", 512);
        NodeDaemon node =
            NodeDaemon.start(
                NodeConfig.of("n1").withSocket(directory.resolve("n1")), Env.system())) {
      List<Path> files = CommandRig.disks(disk.directory(), BitmapKind.INTERNAL, "a", "b");
      var rig = new HealthRig(node, directory);
      rig.succeed("assemble", "m", files.get(0), files.get(1));
      var events = new LinkedBlockingQueue<String>();
      var _ = node.listen(event -> events.add(event.event()));
      BlockDevice client = node.device("m");
      client.write(0, ByteBuffer.allocate(4096));
      disk.fill();

      for (int attempt = 0; attempt < 5; attempt++) {
        assertThatThrownBy(() -> client.write(1 << 20, ByteBuffer.allocate(1 << 20)))
            .isInstanceOf(IOException.class);
      }

      assertThat(rig.find(ProblemCode.OUT_OF_SPACE)).isPresent();
      assertThat(rig.find(ProblemCode.IO_ERRORS)).isEmpty();
      await().atMost(TestTimeout.AFTER).until(() -> events.contains("write-failed"));
      assertThat(events).containsOnlyOnce("write-failed");
      Files.write(disk.directory().resolve("foreign"), new byte[0]);
    }
  }

  @Test
  void aNodeThatHasLeftForgetsTheProblemsOfTheOthers() throws Exception {
    try (var zookeeper =
            EmbeddedZooKeeper.start(EmbeddedZooKeeper.Options.in(directory.resolve("zk")));
        NodeDaemon one = join("n1", zookeeper);
        NodeDaemon two = join("n2", zookeeper)) {
      Path disk = CommandRig.disks(directory, BitmapKind.INTERNAL, "a", "b").getFirst();
      new HealthRig(one, directory).succeed("assemble", "m", disk, "--run");
      var rig = new HealthRig(two, directory);
      await()
          .atMost(TestTimeout.AFTER)
          .until(() -> rig.find(ProblemCode.ARRAY_DEGRADED).isPresent());

      var _ = two.execute(new NodeRequest.Leave(false));

      await().atMost(TestTimeout.AFTER).until(() -> rig.find(ProblemCode.ARRAY_DEGRADED).isEmpty());
    }
  }

  private NodeDaemon join(String name, EmbeddedZooKeeper zookeeper) throws Exception {
    return NodeDaemon.start(
        NodeConfig.of(ClusterConfig.of("c", name, zookeeper.connectString()).withoutFencing())
            .withSocket(directory.resolve(name)),
        Env.system());
  }
}
