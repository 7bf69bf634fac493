package io.mirrorctl.it;

import static io.mirrorctl.it.ClusterNodes.awaitExport;
import static io.mirrorctl.it.ClusterNodes.connect;
import static io.mirrorctl.it.ClusterNodes.eventually;
import static io.mirrorctl.it.ClusterNodes.slots;
import static io.mirrorctl.it.ClusterNodes.states;
import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.dlm.zookeeper.EmbeddedZooKeeper;
import io.mirrorctl.dlm.zookeeper.TcpProxy;
import io.mirrorctl.nbd.client.NbdDevice;
import java.io.IOException;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;
import java.util.stream.Stream;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

/**
 * Tests that one of two nodes loses its connection to a disk server that the other node can still
 * reach.
 */
@Tag("slow")
class DiskServerPathLossIT {
  private static final long REGION_BYTES = 4 << 20;
  private static final long MIN_WRITES = 100;

  /** The message of a node whose session with the disk server has been terminated. */
  private static final String DISCONNECTED_MESSAGE = "there is no connection to its server";

  @TempDir Path directory;
  private final List<AutoCloseable> running = new ArrayList<>();
  private TcpProxy proxy;
  private NodeProcess other;
  private NodeProcess loser;
  private SequenceNumberWriter survivingWriter;
  private SequenceNumberWriter disconnectedWriter;

  @AfterEach
  void stop() throws Exception {
    for (AutoCloseable one : running.reversed()) {
      one.close();
    }
  }

  @Test
  void theOtherNodeHasTheSessionTerminated() throws Exception {
    assertThat(loseConnection()).contains(DISCONNECTED_MESSAGE);
  }

  /**
   * Breaks the node's connection, and verifies that the node leaves the array and rejoins it
   * without any disk being failed. Returns the node's output.
   */
  private String loseConnection() throws Exception {
    cutWhileBothWrite();

    eventually(
        "it is decided",
        () -> disconnectedWriter.completion().isDone() || states(other).contains("faulty"));

    assertThat(states(other)).containsExactly("in-sync", "in-sync");
    assertThat(disconnectedWriter.completion().join()).isPresent();
    eventually("it says why", () -> loser.log().contains("path-lost"));
    proxy.restore();
    eventually("it is back", () -> slots(other).equals(List.of("n1 active", "n2 active")));
    assertNothingIsLost();
    assertThat(states(loser)).containsExactly("in-sync", "in-sync");
    return loser.log();
  }

  private void assertNothingIsLost() throws IOException {
    long before = survivingWriter.count();
    eventually("writes go on", () -> survivingWriter.count() > before + MIN_WRITES);
    assertThat(survivingWriter.stop()).isEmpty();
    for (NodeProcess node : List.of(other, loser)) {
      awaitExport(node);
      try (NbdDevice reader = connect(node)) {
        survivingWriter.check(reader);
        disconnectedWriter.check(reader);
      }
      assertThat(node.log()).doesNotContain("halted");
    }
  }

  private void cutWhileBothWrite() throws IOException {
    MemberFiles.createShared(32 << 20, directory.resolve("a"), directory.resolve("b"));
    EmbeddedZooKeeper zookeeper =
        closeAfterTest(SharedArrayNodes.zookeeper(directory.resolve("zk")));
    String server =
        closeAfterTest(
                DiskServerProcess.start(
                    directory.resolve("b"), "--nbd=127.0.0.1:0", "--insecure=nbd"))
            .field("nbd");
    proxy = closeAfterTest(new TcpProxy(server));
    other = node("n1", zookeeper, server);
    loser = node("n2", zookeeper, proxy.connectString());
    survivingWriter = closeAfterTest(SequenceNumberWriter.start(connect(other), 0));
    disconnectedWriter = closeAfterTest(SequenceNumberWriter.start(connect(loser), REGION_BYTES));
    eventually(
        "both write",
        () -> survivingWriter.count() > MIN_WRITES && disconnectedWriter.count() > MIN_WRITES);
    proxy.cut();
  }

  private NodeProcess node(String name, EmbeddedZooKeeper zookeeper, String server) {
    List<String> arguments =
        List.of(
            "node",
            "--cluster=c",
            "--name=" + name,
            "--zookeeper=" + zookeeper.connectString(),
            "--session-timeout=20s",
            "--socket=" + directory.resolve(name + ".sock"),
            "--nbd=unix:" + directory.resolve(name + ".nbd"),
            "--assemble=m=%s,nbd://%s/b".formatted(directory.resolve("a"), server));
    List<String> command = Stream.concat(Jvm.mirrorctl().stream(), arguments.stream()).toList();
    NodeProcess node =
        closeAfterTest(NodeProcess.ofCommand(directory.resolve(name + ".log"), command));
    awaitExport(node);
    return node;
  }

  private <T extends AutoCloseable> T closeAfterTest(T one) {
    running.add(one);
    return one;
  }
}
