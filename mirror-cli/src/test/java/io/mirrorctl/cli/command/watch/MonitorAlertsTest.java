package io.mirrorctl.cli.command.watch;

import static org.assertj.core.api.Assertions.assertThat;
import static org.awaitility.Awaitility.await;

import io.mirrorctl.cli.command.Cli;
import io.mirrorctl.cli.command.NodeRig;
import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.node.daemon.AlertRecordChange;
import io.mirrorctl.node.daemon.NodeConfig;
import io.mirrorctl.node.daemon.NodeRequest;
import io.mirrorctl.node.daemon.ScanConfig;
import io.mirrorctl.node.daemon.process.NodeDaemon;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.nio.file.attribute.PosixFilePermissions;
import java.util.ArrayList;
import java.util.List;
import java.util.Optional;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

/** Tests alerts on a host without a cluster. */
class MonitorAlertsTest {
  @TempDir Path directory;
  private final List<Thread> monitors = new ArrayList<>();

  @AfterEach
  void stop() throws InterruptedException {
    for (Thread monitor : monitors) {
      monitor.interrupt();
      monitor.join();
    }
  }

  /** Starts a monitor, and returns the file to which its hook appends the name of each event. */
  private Path monitor(NodeRig rig, String name, String firstLine) throws IOException {
    Path mails = Files.createFile(directory.resolve(name + ".mails"));
    Path hook = directory.resolve(name);
    Files.writeString(hook, "#!/bin/sh\n%s\necho \"$1\" >>%s\n".formatted(firstLine, mails));
    Files.setPosixFilePermissions(hook, PosixFilePermissions.fromString("rwx------"));
    monitors.add(
        Thread.ofPlatform()
            .start(() ->
                rig.run("monitor", "--min-severity=warning", "--alert-delay=1s", "--exec", hook)));
    return mails;
  }

  private static void awaitMails(Path mails, String... events) {
    await()
        .atMost(TestTimeout.AFTER)
        .untilAsserted(() -> assertThat(Files.readAllLines(mails)).containsExactly(events));
  }

  @Tag("slow")
  @Test
  void eachHookGetsWhatItAsksFor() throws Exception {
    try (NodeRig rig = NodeRig.start(directory)) {
      List<Path> disks = rig.mirror();
      assertThat(rig.run("fail", "m", disks.get(1)).code()).isZero();
      Path mail = monitor(rig, "mail", "# mirrorctl: alerts");
      Path pager = monitor(rig, "pager", "# mirrorctl: alerts");
      Path existing = monitor(rig, "existing", "");
      awaitMails(mail, "alert-warning");
      awaitMails(pager, "alert-warning");
      awaitMails(existing, "array-degraded", "member-failed");

      assertThat(rig.run("re-add", "m", disks.get(1), "--wait").code()).isZero();

      awaitMails(mail, "alert-warning", "all-clear");
      awaitMails(pager, "alert-warning", "all-clear");
      awaitMails(existing, "array-degraded", "member-failed");
    }
  }

  @Test
  void theRecordIsReplacedOnlyIfUnchangedAndSurvivesARestart() throws Exception {
    NodeConfig config =
        NodeConfig.of("n1").withScan(ScanConfig.NONE.withLast(directory.resolve("n1.json")));
    String group = AlertSender.group(List.of("hook"));
    for (String text : List.of("first", "second")) {
      try (NodeDaemon node = NodeDaemon.start(config, Env.system())) {
        var request = new NodeRequest.Alerts(group, Optional.of(AlertRecordChange.of("", text)));
        assertThat(node.execute(request).record()).hasValue("first");
      }
    }
  }

  @Test
  void invalidOptionsAreRefused() {
    assertThat(Cli.run("monitor", "--alerts").code()).isEqualTo(2);
    assertThat(Cli.run("monitor", "--alerts", "--exec=true", "--event=halted").code()).isEqualTo(2);
    assertThat(Cli.run("monitor", "--exec=true", "--alert-delay=0s").code()).isEqualTo(2);
  }

  @Test
  void addingACopyIsPlannedWorkButLosingOneIsNot() throws Exception {
    try (NodeRig rig = NodeRig.start(directory)) {
      List<Path> disks = rig.mirror();
      assertThat(rig.run("grow", "m", "--members", "3").code()).isZero();
      assertThat(rig.run("status").out()).contains("INFO      m has 2 of 3 copies");

      assertThat(rig.run("fail", "m", disks.get(1)).code()).isZero();
      assertThat(rig.run("status").out()).contains("WARNING   m has 1 of 3 copies");
    }
  }
}
