package io.mirrorctl.it;

import static io.mirrorctl.it.ClusterNodes.awaitExport;
import static io.mirrorctl.it.ClusterNodes.awaitInSync;
import static io.mirrorctl.it.ClusterNodes.connect;
import static io.mirrorctl.it.ClusterNodes.detail;
import static io.mirrorctl.it.ClusterNodes.eventually;
import static io.mirrorctl.it.ClusterNodes.slots;
import static io.mirrorctl.it.ClusterNodes.states;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;
import static org.awaitility.Awaitility.await;

import io.mirrorctl.nbd.client.NbdDevice;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Optional;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

/**
 * Tests nodes that each have their own path to one of the disks, when one of those paths is cut.
 */
@Tag("slow")
class PathLossIT {
  private static final long DISK_BYTES = 32 << 20;
  private static final long REGION_BYTES = 4 << 20;
  private static final long MIN_WRITES = 100;

  @TempDir Path directory;
  private final List<Background> diskServers = new ArrayList<>();
  private ClusterNodes nodes;
  private List<Path> disks;

  @BeforeEach
  void create() {
    nodes = new ClusterNodes(directory, Duration.ofSeconds(10));
    disks = MemberFiles.createShared(DISK_BYTES, directory.resolve("a"), directory.resolve("b"));
  }

  @AfterEach
  void stop() {
    nodes.close();
    diskServers.forEach(Background::kill);
  }

  private Path socket(String node) {
    return directory.resolve(node + ".disk");
  }

  private Background startDiskServer(String node) throws IOException {
    return startDiskServer(node, disks.get(1));
  }

  private Background startDiskServer(String node, Path disk) throws IOException {
    Files.deleteIfExists(socket(node));
    Background server =
        Background.start(
            List.of("nbdkit", "-f", "-U", socket(node).toString(), "file", disk.toString()),
            directory.resolve(node + ".nbdkit"));
    diskServers.add(server);
    server.awaitListening(socket(node));
    return server;
  }

  private NodeProcess node(String name, Object... more) {
    var arguments = new ArrayList<Object>(List.of(more));
    arguments.addAll(
        List.of("--assemble", "m=%s,nbd+unix:///?socket=%s".formatted(disks.get(0), socket(name))));
    return nodes.start(name, arguments.toArray());
  }

  private void stopCleanly() throws IOException, InterruptedException {
    nodes.stopCleanly();
    diskServers.forEach(Background::kill);
  }

  @Test
  void aNodeWhosePathIsCutLeavesTheArrayAndReturnsWithoutAffectingTheOther() throws Exception {
    var _ = startDiskServer("n1");
    Background cut = startDiskServer("n2");
    NodeProcess first = node("n1");
    NodeProcess second = node("n2");
    try (SequenceNumberWriter survivingWriter = SequenceNumberWriter.start(connect(first), 0);
        SequenceNumberWriter disconnectedWriter =
            SequenceNumberWriter.start(connect(second), REGION_BYTES)) {
      eventually(
          "both write",
          () -> survivingWriter.count() > MIN_WRITES && disconnectedWriter.count() > MIN_WRITES);

      cut.kill();

      eventually("it leaves", () -> slots(first).equals(List.of("n1 active")));
      Optional<IOException> failure = disconnectedWriter.completion().join();
      assertThat(failure).isPresent();
      await()
          .untilAsserted(() ->
              assertThatThrownBy(() -> detail(second))
                  .hasMessageContaining("offline on this node until its disks respond again")
                  .hasMessageContaining("n2.disk")
                  .hasMessageContaining("but node n1 can"));
      assertThatThrownBy(() -> connect(second).close()).isInstanceOf(IOException.class);
      assertThat(states(first)).containsExactly("in-sync", "in-sync");
      long before = survivingWriter.count();
      eventually("writes go on", () -> survivingWriter.count() > before + MIN_WRITES);

      var _ = startDiskServer("n2");

      eventually("it is back", () -> slots(first).equals(List.of("n1 active", "n2 active")));
      eventually("it serves", () -> states(second).equals(List.of("in-sync", "in-sync")));
      awaitExport(second);
      assertThat(survivingWriter.stop()).isEmpty();
      for (NodeProcess node : List.of(first, second)) {
        try (NbdDevice reader = connect(node)) {
          survivingWriter.check(reader);
          disconnectedWriter.check(reader);
        }
      }
    }
    assertThat(second.log()).contains("path-lost").doesNotContain("halted");
    awaitInSync(first);
    stopCleanly();
    MemberFiles.assertEqualAndClean(disks);
  }

  @Test
  void theNodeWithTheClientKeepsTheArrayIfEachNodeReachesOnlyItsOwnDisk() throws Exception {
    Background toSecondDisk = startDiskServer("n1");
    Background toFirstDisk = startDiskServer("n2", disks.get(0));
    var _ = node("n1");
    NodeProcess second =
        nodes.start(
            "n2",
            "--assemble",
            "m=nbd+unix:///?socket=%s,%s".formatted(socket("n2"), disks.get(1)));
    try (SequenceNumberWriter writer = SequenceNumberWriter.start(connect(second), 0)) {
      eventually("it writes", () -> writer.count() > MIN_WRITES);

      toSecondDisk.kill();
      toFirstDisk.kill();

      eventually("a disk is failed", () -> states(second).contains("faulty"));
      eventually("the other node leaves", () -> slots(second).equals(List.of("n2 active")));
      long before = writer.count();
      eventually("writes continue", () -> writer.count() > before + MIN_WRITES);
      assertThat(writer.stop()).isEmpty();
      try (NbdDevice reader = connect(second)) {
        writer.check(reader);
      }
    }
    assertThat(second.log()).doesNotContain("path-lost");
  }

  @Test
  void withOnPathLossFailTheDiskIsFailedOnAllNodesAndTheNodeKeepsRunning() throws Exception {
    var _ = startDiskServer("n1");
    Background cut = startDiskServer("n2");
    NodeProcess first = node("n1");
    NodeProcess second = node("n2", "--on-path-loss", "fail");
    try (SequenceNumberWriter survivingWriter =
        SequenceNumberWriter.start(connect(second), REGION_BYTES)) {
      eventually("it writes", () -> survivingWriter.count() > MIN_WRITES);
      cut.kill();
      eventually("it is failed", () -> states(first).equals(List.of("in-sync", "faulty")));
      long before = survivingWriter.count();
      eventually("writes go on", () -> survivingWriter.count() > before + MIN_WRITES);
      assertThat(survivingWriter.stop()).isEmpty();
      try (NbdDevice reader = connect(first)) {
        survivingWriter.check(reader);
      }
    }
    assertThat(slots(first)).containsExactly("n1 active", "n2 active");
    stopCleanly();
  }
}
