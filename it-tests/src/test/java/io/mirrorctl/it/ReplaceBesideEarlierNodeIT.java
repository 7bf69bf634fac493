package io.mirrorctl.it;

import static java.nio.charset.StandardCharsets.ISO_8859_1;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.core.array.ArrayException;
import io.mirrorctl.core.array.Checksums;
import io.mirrorctl.core.array.NewArray;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.dlm.zookeeper.EmbeddedZooKeeper;
import io.mirrorctl.node.MirrorNode;
import io.mirrorctl.node.answer.CommandException;
import io.mirrorctl.node.answer.ExitCode;
import io.mirrorctl.node.cluster.ClusterConfig;
import io.mirrorctl.node.daemon.ArrayDetail;
import io.mirrorctl.node.daemon.NodeConfig;
import io.mirrorctl.node.daemon.NodeRequest;
import java.io.IOException;
import java.io.RandomAccessFile;
import java.nio.ByteBuffer;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;
import java.util.OptionalLong;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.api.io.TempDir;

/** Tests {@code replace --remove} in a cluster with a node of the release before that option. */
@Tag("slow")
@Timeout(value = 4 * TestTimeout.SECONDS, threadMode = Timeout.ThreadMode.SEPARATE_THREAD)
class ReplaceBesideEarlierNodeIT {
  private static final String DATA = "the only good copy";

  @TempDir Path directory;

  private String disk(String name) throws IOException {
    return Files.write(directory.resolve(name), new byte[16 << 20]).toString();
  }

  private NodeProcess startEarlier(EmbeddedZooKeeper zookeeper) throws IOException {
    List<String> command = new ArrayList<>(List.of("env", "XDG_STATE_HOME=" + directory));
    command.addAll(
        ReleasedProgram.of(ReleasedProgram.FOURTH)
            .command(
                "node",
                "--name=n2",
                "--cluster=c",
                "--zookeeper=" + zookeeper.connectString(),
                "--zookeeper-user=" + zookeeper.userFile(),
                "--socket=" + directory.resolve("n2.sock")));
    return NodeProcess.ofCommand(directory.resolve("n2.log"), command);
  }

  private static List<String> disks(NodeProcess node) throws Exception {
    return ClusterNodes.detail(node, "vol").members().stream()
        .map(ArrayDetail.Member::path)
        .toList();
  }

  private static void write(BlockDevice device) throws IOException {
    device.write(0, ByteBuffer.allocate(4096).put(0, DATA.getBytes(ISO_8859_1)));
    device.flush();
  }

  private static void corrupt(String disk, char value) throws IOException {
    try (var file = new RandomAccessFile(disk, "rw")) {
      file.seek(Files.readString(Path.of(disk), ISO_8859_1).indexOf(DATA));
      file.write(value);
    }
  }

  @Test
  void theFindingsOfAnEarlierNodeKeepTheOldDisk() throws Exception {
    String a = disk("a");
    String b = disk("b");
    String c = disk("c");
    try (EmbeddedZooKeeper zookeeper = SharedArrayNodes.zookeeper(directory.resolve("zk"));
        MirrorNode node =
            MirrorNode.start(
                NodeConfig.of(
                    ClusterConfig.of("c", "n1", zookeeper.connectString()).withoutFencing()));
        NodeProcess earlier = startEarlier(zookeeper)) {
      write(node.create(NewArray.of("vol", a, b).withChecksums(Checksums.Verify.CACHED)));
      var _ = node.awaitInSync("vol", TestTimeout.AFTER);
      node.stop("vol");
      ClusterNodes.ask(earlier, NodeRequest.Assemble.of("vol", List.of(a, b)));
      assertThatThrownBy(
              () -> ClusterNodes.ask(earlier, new NodeRequest.Replace("vol", a, c, false, true)))
          .isInstanceOfSatisfying(
              CommandException.class, e -> assertThat(e.code()).isEqualTo(ExitCode.USAGE));
      assertThat(disks(earlier)).containsExactly(a, b);

      ClusterNodes.ask(
          earlier,
          new NodeRequest.Wait("vol", NodeRequest.Wait.Until.CHECKSUMS, OptionalLong.empty()));
      corrupt(a, '1');
      corrupt(b, '2');
      ClusterNodes.ask(earlier, new NodeRequest.Check("vol", false, true));
      BlockDevice device = node.assemble("vol", a, b);
      ClusterNodes.ask(earlier, new NodeRequest.Replace("vol", a, c, false));
      assertThatThrownBy(() -> node.replaceAndRemove("vol", a, c))
          .isInstanceOfSatisfying(
              ArrayException.class,
              e -> assertThat(e.reason()).isEqualTo(ArrayException.Reason.PROTECTED));
      assertThat(disks(earlier)).contains(a);

      write(device);
      var _ = node.replaceAndRemove("vol", a, c);
      assertThat(disks(earlier)).containsExactlyInAnyOrder(b, c);
      assertThat(earlier.terminate()).as(earlier.log()).isZero();
    }
  }
}
