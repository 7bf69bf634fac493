package io.mirrorctl.it;

import static org.assertj.core.api.Assertions.assertThat;
import static org.awaitility.Awaitility.await;

import io.mirrorctl.core.FreePorts;
import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.dlm.zookeeper.EmbeddedZooKeeper;
import io.mirrorctl.iscsi.PlainInitiator;
import io.mirrorctl.iscsi.TestChap;
import io.mirrorctl.net.Endpoint;
import io.mirrorctl.node.daemon.NodeRequest;
import io.mirrorctl.node.daemon.control.NodeClient;
import io.mirrorctl.node.targets.TargetChangeRequest;
import io.mirrorctl.node.targets.TestInitiators;
import java.io.IOException;
import java.nio.file.Path;
import java.util.List;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

/** Tests killing the node that serves a cluster's iSCSI targets while an initiator writes. */
@Tag("slow")
class IscsiHeadFailoverIT {
  private static final String ARRAY = "m";
  private static final String TARGET = PlainInitiator.TARGET;
  private static final int BLOCKS = 2000;

  @TempDir Path directory;
  private List<Path> disks;
  private EmbeddedZooKeeper zookeeper;

  private NodeProcess node(String name, int port) {
    return NodeProcess.start(
        directory.resolve(name + ".log"),
        "--cluster",
        "c",
        "--name",
        name,
        "--zookeeper",
        zookeeper.connectString(),
        "--session-timeout",
        "9s", // No session expires if the machine stalls for 5 s.
        "--socket",
        directory.resolve(name + ".sock"),
        "--iscsi",
        "127.0.0.1:" + port,
        "--assemble",
        MemberFiles.assemble(ARRAY, disks));
  }

  private static void change(NodeProcess node, TargetChangeRequest change)
      throws IOException, InterruptedException {
    var _ = new NodeClient(node.ready().socket()).call(new NodeRequest.ChangeTarget(change));
  }

  /**
   * The writes that were acknowledged to an initiator as durable. The next write may or may not
   * have reached the disk.
   */
  private static final class AcknowledgedWrites {
    private int count;

    void writeUntilFailure(PlainInitiator initiator) throws IOException {
      while (true) {
        if (count % 2 == 0) {
          initiator.write(count % BLOCKS, content(count));
        } else {
          initiator.writeCached(count % BLOCKS, content(count));
          initiator.flush();
        }
        count++;
      }
    }

    private static int content(int number) {
      return 1 + number / BLOCKS % 100;
    }

    void assertReadable(PlainInitiator initiator) throws IOException {
      for (int i = Math.max(0, count - BLOCKS + 1); i < count; i++) {
        assertThat(initiator.read(i % BLOCKS)).as("write %d of %d", i, count).isEqualTo(content(i));
      }
    }
  }

  @Test
  void acknowledgedWritesSurviveAFailoverFromAKilledHead()
      throws IOException, InterruptedException {
    disks = MemberFiles.createShared(64 << 20, directory.resolve("a"), directory.resolve("b"));
    zookeeper = SharedArrayNodes.zookeeper(directory.resolve("zk"));
    var second = new Endpoint.Tcp("127.0.0.1", FreePorts.next());
    try (EmbeddedZooKeeper _ = zookeeper;
        NodeProcess n1 = node("n1", 0);
        NodeProcess n2 = node("n2", second.port())) {
      String portal = n1.ready().fields().get("iscsi");
      assertThat(n2.ready().fields()).containsEntry("iscsi", "").containsEntry("iscsi-head", "n1");
      change(n1, new TargetChangeRequest.Create(TARGET));
      change(n1, new TargetChangeRequest.Map(TARGET, ARRAY));
      change(n1, TestInitiators.allowAny(TARGET));

      var written = new AcknowledgedWrites();
      try (PlainInitiator initiator = PlainInitiator.login(Endpoint.parse(portal))) {
        initiator.reserve(7);
        Thread killer = Thread.ofVirtual().start(() -> killOnceItWrites(n1, written));
        try {
          written.writeUntilFailure(initiator);
        } catch (IOException e) {
          killer.join(); // The connection was lost.
        }
      }
      assertThat(written.count).isPositive();

      await().atMost(TestTimeout.AFTER).until(() -> isServing(n2));
      try (PlainInitiator initiator = PlainInitiator.loginWithRetries(second)) {
        assertThat(initiator.keys()).containsExactly(7L);
        assertThat(initiator.holder()).containsExactly(7L);
        written.assertReadable(initiator);
        initiator.write(0, 1);
      }
      String url = TestChap.url(second, TARGET);
      assertThat(Tool.of("iscsi-inq", url).run().out()).contains("Vendor:MIRRORCT");
      assertThat(n2.terminate()).isZero();
    }
    assertThat(MemberFiles.sameData(disks.get(0), disks.get(1))).isTrue();
  }

  private static void killOnceItWrites(NodeProcess node, AcknowledgedWrites written) {
    await().atMost(TestTimeout.AFTER).until(() -> written.count > BLOCKS);
    node.kill();
  }

  private static boolean isServing(NodeProcess node) throws IOException, InterruptedException {
    return new NodeClient(node.ready().socket())
        .call(new NodeRequest.Targets()).stream()
            .anyMatch(target -> target.head().filter("n2"::equals).isPresent());
  }
}
