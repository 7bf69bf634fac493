package io.mirrorctl.it;

import static io.mirrorctl.it.ClusterNodes.awaitInSync;
import static io.mirrorctl.it.ClusterNodes.connect;
import static io.mirrorctl.it.ClusterNodes.eventually;
import static io.mirrorctl.it.ClusterNodes.members;
import static io.mirrorctl.it.ClusterNodes.slots;
import static io.mirrorctl.it.ClusterNodes.states;
import static io.mirrorctl.it.MemberFiles.mirrorctl;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatIOException;

import io.mirrorctl.core.env.Env;
import io.mirrorctl.nbd.NbdUri;
import io.mirrorctl.nbd.NodeIdentity;
import io.mirrorctl.nbd.client.NbdClientConfig;
import io.mirrorctl.nbd.client.NbdDevice;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.UUID;
import java.util.concurrent.CompletableFuture;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

/**
 * Tests nodes that share an array whose disks are on disk servers, which reject requests from dead
 * nodes.
 */
@Tag("slow")
class ServeDiskIT {
  private static final long DISK_BYTES = 32 << 20;
  private static final long MIN_WRITES = 200;

  /** A value higher than any that a writer's counter reaches. */
  private static final long NEWER = 1L << 40;

  @TempDir Path directory;
  private final List<DiskServerProcess> disks = new ArrayList<>();
  private ClusterNodes nodes;

  @BeforeEach
  void create() {
    nodes = new ClusterNodes(directory, Duration.ofSeconds(8));
  }

  @AfterEach
  void stop() {
    nodes.close();
    disks.forEach(DiskServerProcess::close);
  }

  private void serveDisks() {
    for (Path file :
        MemberFiles.createShared(DISK_BYTES, directory.resolve("a"), directory.resolve("b"))) {
      disks.add(DiskServerProcess.start(file));
    }
  }

  private NodeProcess node(String name) {
    String members = String.join(",", disks.stream().map(DiskServerProcess::url).toList());
    return nodes.start(name, "--assemble", "m=" + members);
  }

  /** Returns the identity of the current incarnation of the node with the given number. */
  private NodeIdentity identity(NodeProcess observer, int number) throws Exception {
    long incarnation =
        members(observer).stream()
            .filter(node -> node.number() == number)
            .findFirst()
            .orElseThrow()
            .incarnation();
    String cluster = disks.getFirst().fenced(number).orElseThrow().split(" ", -1)[0];
    return new NodeIdentity(UUID.fromString(cluster), number, incarnation);
  }

  private void stopAndCompareMembers(NodeProcess observer) throws Exception {
    awaitInSync(observer);
    nodes.stopCleanly();
    for (DiskServerProcess disk : disks) {
      assertThat(disk.terminate()).as(disk.log()).isZero();
    }
    MemberFiles.assertEqualAndClean(disks.stream().map(DiskServerProcess::disk).toList());
  }

  @Test
  void allDisksRejectRequestsWithTheIdentityOfAKilledNode() throws Exception {
    serveDisks();
    NodeProcess first = node("n1");
    NodeProcess second = node("n2");
    NodeIdentity victim = identity(first, 2);
    var victimConfig = NbdClientConfig.DEFAULT.withNode(victim).withRetryLimit(Duration.ZERO);
    try (SequenceNumberWriter killed = SequenceNumberWriter.start(connect(second), 0);
        NbdDevice staleClient =
            NbdDevice.connect(NbdUri.parse(disks.getFirst().url()), victimConfig, Env.system())) {
      eventually("it writes", () -> killed.count() > MIN_WRITES);
      SequenceNumberWriter.read(staleClient, DISK_BYTES / 2, 0);

      nodes.kill(second);

      eventually("takeover", () -> slots(first).equals(List.of("n1 active")));
      for (DiskServerProcess disk : disks) {
        assertThat(disk.fenced(2))
            .hasValue("%s %d".formatted(victim.cluster(), victim.incarnation()));
        assertThatIOException()
            .isThrownBy(() ->
                NbdDevice.connect(NbdUri.parse(disk.url()), victimConfig, Env.system()).close())
            .withMessageContaining("fenced");
      }
      assertThatIOException()
          .isThrownBy(() -> SequenceNumberWriter.write(staleClient, DISK_BYTES / 2, 0, NEWER));
      assertThat(killed.completion().join()).isPresent();
      try (NbdDevice reader = connect(first)) {
        killed.check(reader);
      }
    }
    stopAndCompareMembers(first);
  }

  @Test
  void aNodePausedBeyondItsSessionWithWritesInFlightIsFencedAndRejoins() throws Exception {
    serveDisks();
    NodeProcess first = node("n1");
    NodeProcess second = node("n2");
    NodeIdentity victim = identity(first, 2);
    List<SequenceNumberWriter> suspended = new ArrayList<>();
    for (int i = 0; i < 8; i++) {
      suspended.add(SequenceNumberWriter.start(connect(second), i << 20));
    }
    for (SequenceNumberWriter each : suspended) {
      eventually("all write", () -> each.count() > MIN_WRITES);
    }

    second.pause();
    eventually("takeover", () -> slots(first).equals(List.of("n1 active")));
    for (DiskServerProcess disk : disks) {
      assertThat(disk.fenced(2))
          .hasValue("%s %d".formatted(victim.cluster(), victim.incarnation()));
    }
    try (NbdDevice writer = connect(first)) {
      for (int i = 0; i < suspended.size(); i++) {
        suspended.get(i).check(writer);
        for (int block = 0; block < SequenceNumberWriter.BLOCKS; block++) {
          SequenceNumberWriter.write(writer, i << 20, block, NEWER + block);
        }
      }
    }
    second.resume();

    for (SequenceNumberWriter each : suspended) {
      assertThat(each.completion().join()).isPresent();
      each.close();
    }
    eventually("it is back", () -> slots(second).equals(List.of("n1 active", "n2 active")));
    for (NodeProcess node : List.of(first, second)) {
      try (NbdDevice reader = connect(node)) {
        for (int i = 0; i < suspended.size(); i++) {
          for (int block = 0; block < SequenceNumberWriter.BLOCKS; block++) {
            assertThat(SequenceNumberWriter.read(reader, i << 20, block).getLong())
                .isEqualTo(NEWER + block);
          }
        }
      }
    }
    stopAndCompareMembers(first);
  }

  @Test
  void aDiskServerThatIsKilledAndStartedAgainUnderLoadHasLostNothing() throws Exception {
    // The session timeout also limits how long the server may take to start.
    nodes = new ClusterNodes(directory, Duration.ofSeconds(20));
    serveDisks();
    NodeProcess first = node("n1");
    NodeProcess second = node("n2");
    try (SequenceNumberWriter one = SequenceNumberWriter.start(connect(first), 0);
        SequenceNumberWriter other = SequenceNumberWriter.start(connect(second), 4 << 20)) {
      for (int round = 0; round < 2; round++) {
        long goal = one.count() + MIN_WRITES;
        long otherGoal = other.count() + MIN_WRITES;
        eventually("both write", () -> one.count() > goal && other.count() > otherGoal);
        disks.getFirst().kill();
        disks.getFirst().restart();
      }
      long goal = one.count() + MIN_WRITES;
      long otherGoal = other.count() + MIN_WRITES;
      eventually("both write", () -> one.count() > goal && other.count() > otherGoal);
      assertThat(one.stop()).isEmpty();
      assertThat(other.stop()).isEmpty();
      try (NbdDevice reader = connect(first)) {
        one.check(reader);
        other.check(reader);
      }
    }
    assertThat(states(first)).containsExactly("in-sync", "in-sync");
    assertThat(first.log() + second.log()).doesNotContain("unflushed-writes-lost");
    stopAndCompareMembers(first);
  }

  @Test
  void aNodeIsFencedAlthoughTheServerOfOneDiskIsPermanentlyDown() throws Exception {
    serveDisks();
    NodeProcess first = node("n1");
    NodeProcess second = node("n2");
    try (SequenceNumberWriter killed = SequenceNumberWriter.start(connect(second), 0);
        SequenceNumberWriter survivor = SequenceNumberWriter.start(connect(first), 4 << 20)) {
      eventually("both write", () -> killed.count() > MIN_WRITES && survivor.count() > MIN_WRITES);

      disks.getFirst().kill();
      nodes.kill(second);

      eventually("takeover", () -> slots(first).equals(List.of("n1 active")));
      assertThat(disks.get(1).fenced(2)).isPresent();
      long before = survivor.count();
      eventually("writes go on", () -> survivor.count() > before + MIN_WRITES);
      assertThat(survivor.stop()).isEmpty();
      try (NbdDevice reader = connect(first)) {
        killed.check(reader);
        survivor.check(reader);
      }
    }
    assertThat(states(first)).containsExactlyInAnyOrder("faulty", "in-sync");
  }

  // Tests of the command

  private Tool.Output serve(Object... arguments) {
    var all = new ArrayList<Object>(List.of("serve-disk"));
    all.addAll(List.of(arguments));
    Tool.Output output = mirrorctl(all.toArray()).runUnchecked();
    assertThat(output.err()).startsWith("mirrorctl: ").doesNotContain("Exception").hasLineCount(1);
    return output;
  }

  private static void assertFails(Tool.Output run, int status, String... words) {
    assertThat(run.status()).as(run.toString()).isEqualTo(status);
    assertThat(run.err()).contains(words);
  }

  @Test
  void aDiskThatCannotBeServedIsReportedWithTheRightExitCode() throws Exception {
    serveDisks();
    Path served = disks.getFirst().disk();
    Path free = Files.write(directory.resolve("free"), new byte[1 << 20]);
    String address = "unix:" + directory.resolve("x.sock");
    assertFails(serve(served, "--nbd", address), 1, served.toString(), "in use");
    assertFails(serve(directory.resolve("none"), "--nbd", address), 1, "none", "No such file");
    assertFails(serve(directory, "--nbd", address), 1, directory.toString());
    assertFails(
        serve(free, "--nbd", "unix:" + served + ".sock"), 1, "cannot listen", "another address");
    assertFails(serve(free, "--nbd", "nonsense"), 2, "nonsense");
    assertFails(serve(free), 2, "--nbd");
    assertFails(serve("nbd://host/x", "--nbd", address), 2, "already an NBD export");
    assertFails(serve(free, "--nbd", address, "--tls", "require"), 2, "--tls-cert");
    Path state = Files.writeString(directory.resolve("state"), "rubbish\n");
    assertFails(serve(free, "--nbd", address, "--state", state), 1, state.toString());
    assertThat(Files.readString(state)).isEqualTo("rubbish\n");
  }

  @Test
  void nodesReachADiskServerOverTls() throws Exception {
    LibnbdCertificates tls = LibnbdCertificates.create(directory.resolve("tls"));
    List<Path> files =
        MemberFiles.createShared(DISK_BYTES, directory.resolve("a"), directory.resolve("b"));
    List<String> urls = new ArrayList<>();
    for (Path file : files) {
      var options = new ArrayList<Object>(List.of("--nbd", "127.0.0.1:0"));
      options.addAll(tls.serverOptions());
      DiskServerProcess disk = DiskServerProcess.start(file, options.toArray());
      disks.add(disk);
      String port = disk.field("nbd").substring("127.0.0.1:".length());
      urls.add("nbds://localhost:%s/%s".formatted(port, file.getFileName()));
    }
    var options = new ArrayList<Object>(List.of("--assemble", "m=" + String.join(",", urls)));
    options.addAll(tls.diskClientOptions());
    NodeProcess first = nodes.start("n1", options.toArray());
    NodeProcess second = nodes.start("n2", options.toArray());
    NodeIdentity victim = identity(first, 2);

    nodes.kill(second);

    eventually("takeover", () -> slots(first).equals(List.of("n1 active")));
    for (DiskServerProcess disk : disks) {
      assertThat(disk.fenced(2))
          .hasValue("%s %d".formatted(victim.cluster(), victim.incarnation()));
    }
  }

  @Test
  void theServerOfTheLastCopyExitsOnlyAfterTheRebuild() throws Exception {
    serveDisks();
    NodeProcess node = node("n1");
    try (SequenceNumberWriter writer = SequenceNumberWriter.start(connect(node), 0)) {
      eventually("it writes", () -> writer.count() > MIN_WRITES);
      assertThat(disks.getFirst().terminate()).isZero();
      eventually("the disk is released", () -> states(node).contains("faulty"));
      mirrorctl("sync", "m", "--pause", "--socket", node.ready().socket()).run();
      disks.getFirst().restart();
      eventually("the disk returns", () -> states(node).contains("recovering"));

      var exit = CompletableFuture.supplyAsync(disks.getLast()::terminate, Env.system().io());
      eventually("the server waits", () -> disks.getLast().log().contains("only in-sync disk"));
      assertThat(exit).isNotDone();
      mirrorctl("sync", "m", "--resume", "--socket", node.ready().socket()).run();
      assertThat(exit.join()).isZero();

      eventually("the other disk is released", () -> states(node).contains("faulty"));
      assertThat(writer.stop()).isEmpty();
      try (NbdDevice reader = connect(node)) {
        writer.check(reader);
      }
    }
  }

  @Test
  void nodesAndServersOfBothReleasesSurviveRestarts() throws Exception {
    ReleasedProgram released = ReleasedProgram.of(ReleasedProgram.LATEST);
    List<Path> files =
        MemberFiles.createShared(DISK_BYTES, directory.resolve("a"), directory.resolve("b"));
    disks.add(DiskServerProcess.start(files.getFirst()));
    disks.add(DiskServerProcess.startWith(released.command(), files.getLast()));
    NodeProcess node = node("n1");
    List<String> command =
        released.command(
            "node",
            "--cluster=c",
            "--name=old",
            "--zookeeper=" + node.ready().fields().get("zookeeper"),
            "--zookeeper-user=" + directory.resolve("zk/mirrorctl-zookeeper.user"),
            "--socket=" + directory.resolve("old.sock"),
            "--nbd=unix:" + directory.resolve("old.nbd"),
            "--assemble=m=%s,%s".formatted(disks.getFirst().url(), disks.getLast().url()));
    try (var old = NodeProcess.ofCommand(directory.resolve("old.log"), command);
        SequenceNumberWriter writer = SequenceNumberWriter.start(connect(node), 0)) {
      eventually("it writes", () -> writer.count() > MIN_WRITES);
      for (int i = 0; i < disks.size(); i++) {
        assertThat(disks.get(i).terminate()).isZero();
        // The servers swap releases, so each reads the state file of the other release.
        disks.set(
            i,
            DiskServerProcess.startWith(
                i == 0 ? released.command() : Jvm.mirrorctl(), files.get(i)));
        long before = writer.count();
        eventually("it writes again", () -> writer.count() > before + MIN_WRITES);
        for (NodeProcess one : List.of(node, old)) {
          eventually("the re-add", () -> states(one).equals(List.of("in-sync", "in-sync")));
        }
      }
      assertThat(writer.stop()).isEmpty();
      try (NbdDevice reader = connect(old)) {
        writer.check(reader);
      }
    }
  }
}
