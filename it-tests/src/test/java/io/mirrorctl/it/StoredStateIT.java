package io.mirrorctl.it;

import static io.mirrorctl.it.StoredData.HOLDER;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.dlm.zookeeper.EmbeddedZooKeeper;
import io.mirrorctl.nbd.ExclusiveClientAttachLock;
import io.mirrorctl.node.answer.ExitCode;
import io.mirrorctl.node.daemon.NodeRequest;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;
import java.util.Set;
import java.util.UUID;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.api.io.TempDir;

/**
 * Tests that a node of the latest release understands what a node of this build has stored in
 * ZooKeeper. A record that cannot be read usually counts as empty, so the test checks behavior that
 * needs the record. {@link StoredDataIT} tests the opposite direction.
 */
@Tag("slow")
@Timeout(value = 4 * TestTimeout.SECONDS, threadMode = Timeout.ThreadMode.SEPARATE_THREAD)
class StoredStateIT {
  private static final ExclusiveClientAttachLock.Client STRANGER =
      new ExclusiveClientAttachLock.Client(new UUID(2, 2), "stranger");

  @TempDir Path directory;
  private final List<NodeProcess> started = new ArrayList<>();

  @AfterEach
  void stop() {
    started.reversed().forEach(NodeProcess::close);
  }

  @Test
  void aReleasedNodeContinuesWithTheRecordsOfThisBuild() throws Exception {
    List<String> writer = Jvm.mirrorctl();
    List<String> reader = ReleasedProgram.of(ReleasedProgram.LATEST).command();
    Path a = disk("m/a");
    Path b = disk("m/b");
    tool(writer, "create", "m", a, b, "--cluster=c", "--assume-clean").run();
    try (EmbeddedZooKeeper zookeeper = SharedArrayNodes.zookeeper(directory.resolve("zk"))) {
      Object[] options = {
        "--cluster=c", "--session-timeout=20s", "--zookeeper", zookeeper.connectString()
      };
      NodeProcess one = start(writer, "n1", options);
      run(writer, one, "assemble", "m", a, b, "--coherent", "--remember");
      ClusterNodes.ask(one, new NodeRequest.Stop("m"));
      Path hidden = Files.move(b, directory.resolve("hidden"));
      run(writer, one, "assemble", "m", a, b, "--coherent", "--run");
      ChecksumArrays.write(one, 0, 'x');
      StoredData.attach(one, "m", HOLDER, false).close();
      assertThat(one.terminate()).as(one.log()).isZero();

      // Only the record of the in-sync members permits an automatic start with one disk.
      NodeProcess released = start(reader, "n1", options);
      ClusterNodes.awaitExport(released);
      assertThat(remembered(released)).containsExactly("m");
      assertOnlyTheHolderMayReconnect(released);
      ChecksumArrays.assertFilledWith(released, 0, 'x');

      // The nodes can share the array only if both have read that it is coherent.
      NodeProcess beside = start(writer, "n2", options);
      ChecksumArrays.write(beside, ChecksumArrays.MIB, 'y');
      ChecksumArrays.assertFilledWith(released, ChecksumArrays.MIB, 'y');

      // The re-add needs the failure record, and the consent of both nodes in it.
      Files.move(hidden, b);
      ClusterNodes.eventually(
          "the re-add", () -> ClusterNodes.states(released).equals(List.of("in-sync", "in-sync")));

      run(writer, beside, "fail", "m", a);
      run(writer, beside, "stop", "m", "--forget");
      ClusterNodes.eventually(
          "the stop", () -> ClusterNodes.ask(released, new NodeRequest.Status()).isEmpty());
      assertThat(remembered(released)).isEmpty();
      Files.move(b, hidden);
      Tool.Output stale =
          tool(reader, "assemble", "m", a, "--run", "--socket", released.ready().socket())
              .runUnchecked();
      assertThat(stale.status()).as(stale.toString()).isEqualTo(ExitCode.PROTECTED.code());
      stop();
    }
  }

  /** Creates a blank disk. A node finds an unlisted disk only in the directory of a known one. */
  private Path disk(String name) throws IOException {
    Path disk = directory.resolve(name);
    Files.createDirectories(disk.getParent());
    Tool.of("truncate", "-s", "16M", disk).run();
    return disk;
  }

  private NodeProcess start(List<String> build, String name, Object... more) throws IOException {
    List<String> command =
        new ArrayList<>(List.of("env", "XDG_STATE_HOME=" + directory + "/state"));
    command.addAll(build);
    command.addAll(List.of("node", "--name", name, "--socket", directory + "/" + name + ".sock"));
    command.addAll(List.of("--nbd", "unix:" + directory.resolve(name + ".nbd")));
    List.of(more).forEach(argument -> command.add(argument.toString()));
    NodeProcess node =
        NodeProcess.ofCommand(directory.resolve(name + started.size() + ".log"), command);
    started.add(node);
    return node;
  }

  private static Tool tool(List<String> build, Object... arguments) throws IOException {
    List<Object> command = new ArrayList<>(build);
    command.addAll(List.of(arguments));
    return Tool.of(command);
  }

  private static void run(List<String> build, NodeProcess node, Object... arguments)
      throws IOException {
    List<Object> all = new ArrayList<>(List.of(arguments));
    all.addAll(List.of("--socket", node.ready().socket()));
    tool(build, all.toArray()).run();
  }

  private static Set<String> remembered(NodeProcess node) throws Exception {
    return ClusterNodes.ask(node, new NodeRequest.Autostart()).remembered();
  }

  /** A node that has lost the claim refuses both clients. */
  private static void assertOnlyTheHolderMayReconnect(NodeProcess node) throws IOException {
    assertThatThrownBy(() -> StoredData.attach(node, "m", STRANGER, true).close())
        .isInstanceOf(IOException.class);
    StoredData.attach(node, "m", HOLDER, true).detach();
  }
}
