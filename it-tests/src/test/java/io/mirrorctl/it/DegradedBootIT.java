package io.mirrorctl.it;

import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.core.block.MountedDirectory;
import io.mirrorctl.core.format.MdUuid;
import io.mirrorctl.node.daemon.NodeRequest;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.api.io.TempDir;

/**
 * Tests which arrays a single host starts when it boots with a missing disk. Each test prepares
 * several hosts and boots them together, so that they share one grace period.
 */
@Tag("slow")
@Timeout(value = 4 * TestTimeout.SECONDS, threadMode = Timeout.ThreadMode.SEPARATE_THREAD)
class DegradedBootIT {
  @TempDir Path directory;

  /** A host with two disks and its own state directory. */
  private record Host(Path home, Path a, Path b) {
    Path state() {
      return home.resolve("state");
    }

    NodeProcess boot(String... more) throws IOException {
      List<String> command = new ArrayList<>(List.of("env", "XDG_STATE_HOME=" + state()));
      command.addAll(Jvm.mirrorctl());
      command.addAll(List.of("node", "--name", "n", "--socket", home + "/sock"));
      command.addAll(List.of("--nbd", "unix:" + home + "/nbd"));
      command.addAll(List.of(more));
      return NodeProcess.ofCommand(home.resolve(System.nanoTime() + ".log"), command);
    }

    /** Boots the host for the first time, remembers the array, and fills it with the letter x. */
    NodeProcess install() throws IOException {
      NodeProcess node = boot();
      try {
        MemberFiles.mirrorctl("assemble", "m", a, b, "--remember", "--socket", home + "/sock")
            .run();
        ChecksumArrays.write(node, 0, 'x');
        return node;
      } catch (IOException | RuntimeException | Error e) {
        node.close();
        throw e;
      }
    }
  }

  private Host host(String name) throws IOException {
    Path home = directory.resolve(name);
    Files.createDirectories(home.resolve("state"));
    var host = new Host(home, home.resolve("a"), home.resolve("b"));
    MemberFiles.create(16 << 20, host.a(), host.b());
    return host;
  }

  private Path unplug(Path disk) throws IOException {
    return Files.move(disk, Files.createTempDirectory(directory, "away").resolve("disk"));
  }

  private static void awaitRefusal(NodeProcess node, String reason) throws Exception {
    ClusterNodes.eventually(reason, () -> node.log().contains(reason));
    assertWaiting(node);
  }

  private static void assertWaiting(NodeProcess node) throws Exception {
    assertThat(ClusterNodes.ask(node, new NodeRequest.Status(false)))
        .singleElement()
        .satisfies(array -> assertThat(array.state()).isEqualTo("waiting"));
  }

  @Test
  void aCurrentDiskStartsWithAnAlertUnlessTheOperatorSaidOtherwise() throws Exception {
    Host rebooted = host("rebooted");
    try (NodeProcess node = rebooted.install()) {
      assertThat(node.terminate()).isZero();
    }
    Host stopped = host("stopped");
    try (NodeProcess node = stopped.install()) {
      ClusterNodes.ask(node, new NodeRequest.Stop("m"));
    }
    Host strict = host("strict");
    try (NodeProcess node = strict.install()) {
      assertThat(node.terminate()).isZero();
    }
    Path config =
        Files.writeString(
            directory.resolve("strict.yaml"),
            "{disks: ['%s'], arrays: [{name: m, uuid: '%s', run: false}]}"
                .formatted(
                    strict.a(), MdUuid.format(MemberFiles.superblock(strict.a()).setUuid())));
    for (Host host : List.of(rebooted, stopped, strict)) {
      Files.delete(host.b());
    }

    List<String> monitor = new ArrayList<>(Jvm.mirrorctl());
    monitor.addAll(List.of("monitor", "--json", "--socket", rebooted.home() + "/sock"));
    try (NodeProcess waiting = strict.boot("--config", config.toString());
        NodeProcess revoked = stopped.boot();
        NodeProcess node = rebooted.boot();
        Background alerts = Background.start(monitor, directory.resolve("alerts"))) {
      ChecksumArrays.assertFilledWith(node, 0, 'x');
      alerts.await("the alert", () -> alerts.log().contains("\"array-degraded\""));
      assertThat(ClusterNodes.ask(node, new NodeRequest.Problems()).problems())
          .anyMatch(problem -> problem.code().equals("array-degraded"));
      awaitRefusal(revoked, "no record that proves");
      assertWaiting(waiting);
    }
  }

  @Test
  void aDiskThatLastRanAloneWaitsOnceTheOtherWasForcedToStart() throws Exception {
    Host host = host("forced");
    try (NodeProcess node = host.install()) {
      ClusterNodes.ask(node, new NodeRequest.Fail("m", host.b().toString()));
      assertThat(node.terminate()).isZero();
    }
    Path first = unplug(host.a());
    try (NodeProcess node = host.boot()) {
      forceStart(node, host.b());
      ChecksumArrays.write(node, 0, 'y');
      assertThat(node.terminate()).isZero();
    }
    Files.delete(host.b());
    Files.move(first, host.a());
    Path config =
        Files.writeString(
            directory.resolve("forced.yaml"),
            "{disks: ['%s'], arrays: [{name: m, uuid: '%s'}]}"
                .formatted(host.a(), MdUuid.format(MemberFiles.superblock(host.a()).setUuid())));
    try (NodeProcess node = host.boot("--config", config.toString())) {
      awaitRefusal(node, "has not been started yet");
      forceStart(node, host.a());
      ChecksumArrays.assertFilledWith(node, 0, 'x');
    }
  }

  private static void forceStart(NodeProcess node, Path disk) throws IOException {
    MemberFiles.mirrorctl(
            "assemble", "m", disk, "--run", "--force", "--socket", node.ready().socket())
        .run();
  }

  @Test
  void aStaleDiskWaitsAfterACrashWithAFullFileSystemAndAfterAnEarlierRelease() throws Exception {
    Host downgraded = host("downgraded");
    try (NodeProcess node = downgraded.install()) {
      assertThat(node.terminate()).isZero();
    }
    // Release 0.4 and earlier write this file without a line feed, and update no other record.
    Path lastKnown = downgraded.state().resolve("mirrorctl/nodes/n.json");
    Files.writeString(lastKnown, Files.readString(lastKnown).stripTrailing());
    Files.delete(downgraded.b());

    Host full = host("full");
    try (MountedDirectory var = MountedDirectory.small(full.state())) {
      try (NodeProcess node = full.install()) {
        var.fill();
        ClusterNodes.ask(node, new NodeRequest.Fail("m", full.a().toString()));
        ChecksumArrays.write(node, 0, 'y');
        node.kill();
      }
      Path current = unplug(full.b());
      try (NodeProcess upgraded = downgraded.boot();
          NodeProcess node = full.boot()) {
        awaitRefusal(upgraded, "no record that proves");
        awaitRefusal(node, "does not start degraded automatically");
        Files.move(current, full.b());
        ChecksumArrays.assertFilledWith(node, 0, 'y');
      }
    }
  }
}
