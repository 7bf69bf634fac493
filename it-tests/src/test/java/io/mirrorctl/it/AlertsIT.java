package io.mirrorctl.it;

import static io.mirrorctl.it.ClusterNodes.eventually;
import static io.mirrorctl.it.ClusterNodes.states;
import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.node.daemon.NodeRequest;
import io.mirrorctl.node.daemon.Problem;
import io.mirrorctl.node.daemon.ProblemCode;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.nio.file.attribute.PosixFilePermissions;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.stream.Stream;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

/** Counts the mails that the example hook sends when it is installed on every host. */
@Tag("slow")
class AlertsIT {
  @TempDir Path directory;
  private final List<AutoCloseable> running = new ArrayList<>();
  private final List<Background> monitors = new ArrayList<>();

  @AfterEach
  void stop() throws Exception {
    for (AutoCloseable one : running.reversed()) {
      one.close();
    }
  }

  private <T extends AutoCloseable> T closeAfterTest(T resource) {
    running.add(resource);
    return resource;
  }

  @Test
  void aPowerCutGivesOneAlertAndOneAllClear() throws Exception {
    installMail();
    MemberFiles.createShared(8 << 20, directory.resolve("a"), directory.resolve("b"));
    var a = closeAfterTest(DiskServerProcess.start(directory.resolve("a")));
    var b = closeAfterTest(DiskServerProcess.start(directory.resolve("b")));
    var cluster = closeAfterTest(new ClusterNodes(directory, Duration.ofSeconds(8)));
    List<NodeProcess> nodes = new ArrayList<>();
    for (String name : List.of("n1", "n2", "n3")) {
      nodes.add(cluster.start(name, "--assemble=m=%s,%s".formatted(a.url(), b.url())));
    }
    NodeProcess survivor = nodes.getFirst();
    NodeProcess victim = nodes.get(1);
    var writer = closeAfterTest(SequenceNumberWriter.start(ClusterNodes.connect(survivor), 0));
    eventually("the client writes", () -> writer.count() > 0);

    victim.kill();
    b.kill();
    eventually("the disk has failed", () -> states(survivor).contains("faulty"));
    assertThat(writer.stop()).isEmpty();
    eventually(
        "the consequences are known",
        () -> hasProblems(survivor, ProblemCode.NODE_DOWN, ProblemCode.ARRAY_DEGRADED));
    // A slow machine can spread the consequences over more than the delay, which rightly gives a
    // second alert. IncidentTrackerTest covers their timing.
    monitor("n1");
    monitor("n3");
    eventually("an alert", () -> !subjects().isEmpty());
    assertThat(Files.readString(directory.resolve("bodies")))
        .contains("[node-down]", "[array-degraded]");

    b.restart();
    victim.restart();
    monitor("n2");
    eventually(
        "all is well",
        () -> ClusterNodes.ask(survivor, new NodeRequest.Problems()).problems().isEmpty());
    eventually("an all-clear", () -> subjects().getLast().contains("all-clear"));
    eventually(
        "the hook has finished",
        () -> monitors.stream().anyMatch(monitor -> monitor.log().contains("all-clear")));

    assertThat(subjects())
        .satisfiesExactly(
            alert -> assertThat(alert).startsWith("Node n2 is down"),
            allClear -> assertThat(allClear).startsWith("Resolved: Node n2 is down"));
  }

  private static boolean hasProblems(NodeProcess node, ProblemCode... codes) throws Exception {
    List<Problem> problems = ClusterNodes.ask(node, new NodeRequest.Problems()).problems();
    return Stream.of(codes).allMatch(code -> problems.stream().anyMatch(code::matches));
  }

  private void installMail() throws IOException {
    Path bin = Files.createDirectory(directory.resolve("bin"));
    Files.createFile(directory.resolve("subjects"));
    Files.writeString(
        bin.resolve("mail"),
        "#!/bin/sh\ncat >>'%1$s/bodies'\necho \"$2\" >>'%1$s/subjects'\n".formatted(directory));
    Files.writeString(bin.resolve("mirrorctl"), "#!/bin/sh\n");
    Files.copy(Path.of("../packaging/examples/mail-event"), bin.resolve("on-event"));
    for (String program : List.of("mail", "mirrorctl", "on-event")) {
      Files.setPosixFilePermissions(
          bin.resolve(program), PosixFilePermissions.fromString("rwx------"));
    }
  }

  private List<String> subjects() throws IOException {
    return Files.readAllLines(directory.resolve("subjects"));
  }

  /** Starts a monitor as its service does, but with a shorter delay. */
  private void monitor(String node) {
    var command =
        new ArrayList<>(
            List.of("env", "PATH=%s/bin:%s".formatted(directory, System.getenv("PATH"))));
    command.addAll(Jvm.mirrorctl());
    command.addAll(
        List.of(
            "monitor",
            "--reconnect",
            "--min-severity=warning",
            "--exec=" + directory.resolve("bin/on-event"),
            "--alert-delay=20s",
            "--socket=" + directory.resolve(node + ".sock")));
    monitors.add(closeAfterTest(Background.start(command, directory.resolve(node + ".monitor"))));
  }
}
