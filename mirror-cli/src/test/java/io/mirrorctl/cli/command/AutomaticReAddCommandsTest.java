package io.mirrorctl.cli.command;

import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.core.LocalMirror;
import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.core.array.ArrayOptions;
import io.mirrorctl.core.block.DeviceAccess;
import io.mirrorctl.core.block.FileDevice;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.format.BitmapKind;
import io.mirrorctl.core.format.MdUuid;
import io.mirrorctl.dlm.zookeeper.EmbeddedZooKeeper;
import io.mirrorctl.node.answer.ExitCode;
import io.mirrorctl.node.daemon.NodeConfig;
import io.mirrorctl.node.daemon.ScanConfig;
import io.mirrorctl.node.daemon.WantedArray;
import io.mirrorctl.node.daemon.process.NodeDaemon;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.nio.file.StandardCopyOption;
import java.time.Duration;
import java.util.List;
import java.util.Optional;
import java.util.UUID;
import org.awaitility.Awaitility;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.api.io.TempDir;

/** Tests disks that return to a standalone node, or are replaced at the same address. */
@Timeout(value = TestTimeout.SECONDS, threadMode = Timeout.ThreadMode.SEPARATE_THREAD)
class AutomaticReAddCommandsTest {
  @TempDir Path directory;
  private Path a;
  private Path b;
  private Path hidden;
  private NodeDaemon node;

  @BeforeEach
  void create() throws Exception {
    List<Path> disks = CommandRig.disks(directory, BitmapKind.INTERNAL, "a", "b");
    a = disks.get(0);
    b = disks.get(1);
    hidden = Files.createDirectory(directory.resolve("elsewhere")).resolve("b");
    start();
  }

  @AfterEach
  void stop() throws IOException {
    node.close();
  }

  private void start() throws Exception {
    start(true);
  }

  private void start(boolean autoReAdd) throws Exception {
    start(autoReAdd, ScanConfig.NONE);
  }

  private void start(boolean autoReAdd, ScanConfig scan) throws Exception {
    node =
        NodeDaemon.start(
            NodeConfig.of("n")
                .withSocket(directory.resolve("node.sock"))
                .withScan(scan.withLast(directory.resolve("state/n.json")))
                .withAutoReAdd(autoReAdd),
            Env.system());
  }

  private Cli.Run run(Object... arguments) {
    return Cli.at(node.socket().orElseThrow(), arguments);
  }

  private void succeed(Object... arguments) {
    Cli.Run run = run(arguments);
    assertThat(run.code()).as(run.err()).isZero();
  }

  private void awaitDetail(String text) {
    Awaitility.await()
        .atMost(TestTimeout.AFTER)
        .untilAsserted(() -> assertThat(run("detail", "m").out()).contains(text));
  }

  private void startWithoutB() throws IOException {
    Files.move(b, hidden);
    succeed("assemble", "m", a, b, "--run");
    awaitDetail("will be re-added automatically");
  }

  @Tag("slow")
  @Test
  void aDiskThatWasMissingAtTheStartReturnsAndReAddStillSucceeds() throws Exception {
    startWithoutB();
    Files.move(hidden, b);
    Awaitility.await().atMost(TestTimeout.AFTER).until(() -> run("status").out().contains("[2/2]"));
    succeed("re-add", "m", b, "--wait");
  }

  @Test
  void theSettingTurnsItOffAndTheCauseSurvivesRestarts() throws Exception {
    startWithoutB();
    stop();
    Files.move(hidden, b);
    start(false);
    succeed("assemble", "m", a, b);
    awaitDetail("auto-re-add is off");
    stop();
    start();
    succeed("assemble", "m", a, b);
    Awaitility.await().atMost(TestTimeout.AFTER).until(() -> run("status").out().contains("[2/2]"));
  }

  @Test
  void failCancelsTheReturnOfAMissingDisk() throws Exception {
    succeed("assemble", "m", a, b);
    Awaitility.await()
        .atMost(TestTimeout.AFTER)
        .until(() -> Files.exists(directory.resolve("state/n.json.failures")));
    succeed("stop", "m");
    startWithoutB();
    succeed("fail", "m", b);
    stop();
    Files.move(hidden, b);
    start();
    succeed("assemble", "m", a, b);
    awaitDetail("an operator failed it");
  }

  @Test
  void aDiskThatTheOperatorExcludedIsNotReAdded() {
    succeed("assemble", "m", a, b);
    Awaitility.await()
        .atMost(TestTimeout.AFTER)
        .until(() -> Files.exists(directory.resolve("state/n.json.failures")));
    succeed("stop", "m");
    succeed("assemble", "m", a, "--run");
    awaitDetail("deliberately started without it");
    succeed("re-add", "m", b, "--wait");
  }

  @Test
  void aDiskThatWasRemovedFromTheScannedDisksStaysOut() throws Exception {
    succeed("assemble", "m", a, b);
    UUID uuid = MdUuid.parse(run("detail", "m", "--json").json().get("uuid").asString());
    Awaitility.await()
        .atMost(TestTimeout.AFTER)
        .until(() ->
            Files.exists(directory.resolve("state/n.json.failures").resolve(uuid.toString())));
    succeed("stop", "m");
    stop();
    // A start by UUID would also use the disks that the array had last.
    Files.delete(directory.resolve("state/n.json"));
    var wanted = new WantedArray("m", List.of(), Optional.of(uuid), true, false, false);
    start(true, new ScanConfig(List.of(a.toString()), List.of(wanted)));

    succeed("assemble", "--scan");

    awaitDetail("deliberately started without it");
  }

  @Test
  @Tag("slow")
  void aDegradedStartKeepsADiskThatWasRemovedFromTheConfiguredList() throws Exception {
    List<Path> disks = CommandRig.disks(directory, BitmapKind.CLUSTERED, "c", "d");
    Path fallback = disks.getLast();
    try (var zookeeper =
        EmbeddedZooKeeper.start(EmbeddedZooKeeper.Options.in(directory.resolve("zk")))) {
      try {
        restartInCluster(zookeeper, disks, disks);
        assertThat(run("status").out()).contains("[2/2]");
        stop();
        byte[] before = Files.readAllBytes(fallback);

        restartInCluster(zookeeper, disks, List.of(disks.getFirst()));

        Awaitility.await()
            .pollInterval(Duration.ofSeconds(1))
            .atMost(Duration.ofMinutes(3))
            .untilAsserted(() ->
                assertThat(run("detail", "m").out()).contains("deliberately started without it"));
        assertThat(fallback).hasBinaryContent(before);
      } finally {
        stop();
      }
    }
  }

  private void restartInCluster(EmbeddedZooKeeper zookeeper, List<Path> scanned, List<Path> listed)
      throws Exception {
    stop();
    List<String> names = listed.stream().map(Path::toString).toList();
    var wanted = new WantedArray("m", names, Optional.empty(), false, false, false);
    var scan = new ScanConfig(scanned.stream().map(Path::toString).toList(), List.of(wanted));
    node =
        NodeDaemon.start(
            NodeConfig.of(CommandRig.cluster(zookeeper, "n"))
                .withSocket(directory.resolve("node.sock"))
                .withScan(scan.withLast(directory.resolve("state/n.json"))),
            Env.system());
  }

  @Tag("slow")
  @Test
  void aDiskThatWasUsedOnItsOwnIsNotOverwritten() throws Exception {
    startWithoutB();
    try (var _ =
        LocalMirror.assemble(
            "other",
            List.of(FileDevice.open(hidden, new DeviceAccess.Exclusive())),
            ArrayOptions.DEFAULT.withRun(true),
            Env.system())) {
      Files.createSymbolicLink(b, hidden);
    }
    byte[] before = Files.readAllBytes(b);
    awaitDetail("may hold newer data");
    assertThat(b).hasBinaryContent(before);
  }

  @Test
  void addReplacesAFaultyMemberAtTheSameAddress() throws IOException {
    succeed("assemble", "m", a, b);
    succeed("fail", "m", b);
    Files.move(
        CommandRig.disks(directory, BitmapKind.INTERNAL, "c", "d").getFirst(),
        b,
        StandardCopyOption.REPLACE_EXISTING);
    assertThat(run("add", "m", b).code()).isEqualTo(ExitCode.PROTECTED.code());
    assertThat(run("detail", "m").out()).contains("faulty");

    Files.write(b, new byte[(int) Files.size(a)]);
    assertThat(run("add", "m", b, "--dry-run").out()).contains("would be overwritten");
    succeed("add", "m", b, "--wait");
    assertThat(run("status").out()).contains("[2/2]");
    assertThat(run("detail", "m").out()).doesNotContain("faulty");
  }
}
