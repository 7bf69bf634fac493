package io.mirrorctl.cli.command;

import static org.assertj.core.api.Assertions.assertThat;
import static org.awaitility.Awaitility.await;

import io.mirrorctl.core.Manual;
import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.core.env.Await;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.format.BitmapKind;
import io.mirrorctl.nbd.Certificates;
import io.mirrorctl.nbd.NbdTls;
import io.mirrorctl.nbd.server.NbdServerConfig;
import io.mirrorctl.net.Endpoint;
import io.mirrorctl.node.daemon.EventKind;
import io.mirrorctl.node.daemon.NodeEvent;
import io.mirrorctl.node.daemon.Problem;
import io.mirrorctl.node.daemon.ProblemCode;
import io.mirrorctl.node.daemon.Severity;
import io.mirrorctl.node.daemon.process.DiskServer;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.nio.file.Path;
import java.time.Duration;
import java.time.Instant;
import java.util.List;
import java.util.Optional;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.Future;
import java.util.concurrent.TimeUnit;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

/**
 * Tests the remedies of problems. Each command that a problem prints is run as printed, and must
 * resolve the problem.
 */
class HealthRemediesTest {
  @TempDir Path directory;
  private NodeRig rig;
  private HealthRig node;
  private List<Path> disks;

  @BeforeEach
  void start() throws Exception {
    rig = NodeRig.start(directory);
    node = new HealthRig(rig.node(), directory);
    disks = rig.members(BitmapKind.INTERNAL, "a", "b & <c>");
    node.succeed("assemble", "m", disks.get(0), disks.get(1));
  }

  @AfterEach
  void stop() throws IOException {
    rig.close();
  }

  @Test
  void aFailedDiskIsReAdded() throws IOException {
    node.succeed("fail", "m", disks.get(1));
    assertThat(node.health().status()).isEqualTo("warning");
    node.applyRemedy(ProblemCode.ARRAY_DEGRADED, disks.get(1));
    node.awaitHealthy();
  }

  @Test
  void aMissingDiskIsAdded() throws IOException {
    node.succeed("fail", "m", disks.get(1));
    node.succeed("remove", "m", disks.get(1));
    node.applyRemedy(ProblemCode.ARRAY_DEGRADED, "1 of 2 copies");
    node.awaitHealthy();
  }

  @Test
  void aReplacementIsResumedAndCleanedUpWithoutAnAlarm() throws IOException {
    node.succeed("sync", "m", "--pause");
    node.succeed("replace", "m", disks.get(1), "--with", node.emptyDisk());
    node.awaitProblem(ProblemCode.SYNC_RUNNING, "is being replaced");
    assertThat(node.health().status()).isEqualTo("ok");
    node.applyRemedy(ProblemCode.SYNC_PAUSED, "m");
    assertThat(node.awaitProblem(ProblemCode.DISK_FAILED, "replaced").severity())
        .isEqualTo(Severity.INFO);
    node.applyRemedy(ProblemCode.DISK_FAILED, disks.get(1));
    node.awaitHealthy();
  }

  @Tag("slow")
  @Test
  void aDeadSpareIsRemoved() throws IOException {
    try (var spare = new UnreliableDisk(rig.file("spare", NodeRig.DISK_BYTES))) {
      node.succeed("add", "m", spare);
    }
    node.awaitProblem(ProblemCode.SPARE_UNAVAILABLE, "spare.sock");
    node.succeed("status", "--test"); // The array is not degraded.
    node.applyFallback(ProblemCode.SPARE_UNAVAILABLE, "spare.sock");
    node.awaitHealthy();
  }

  @Tag("slow")
  @Test
  void aDiskServerReportsItsFreeSpaceAndItsCertificate() throws Exception {
    var certificates = new Certificates(directory.resolve("tls"), "localhost");
    certificates.signExpired("old", "DNS:localhost");
    Path sparse = rig.file("sparse", directory.toFile().getTotalSpace() / 4096 * 4096 + (1 << 30));
    Path socket = directory.resolve("served.sock");
    NbdServerConfig nbd =
        NbdServerConfig.on(new Endpoint.Unix(socket))
            .withTls(
                NbdTls.of(
                    NbdTls.Mode.ALLOW,
                    certificates.file("old-cert.pem"),
                    certificates.file("old-key.pem")));
    try (var _ =
        DiskServer.start(
            new DiskServer.Config(
                sparse, "d", directory.resolve("fences"), false, false, nbd, Optional.empty()),
            Env.system())) {
      String url = "nbd+unix:///d?socket=" + socket;
      node.succeed("add", "m", url);
      node.awaitProblem(ProblemCode.MEMBER_SPACE_LOW, "sparse members");
      node.awaitProblem(ProblemCode.CERTIFICATE_EXPIRING, "old-cert.pem");
      node.succeed("remove", "m", url);
      node.awaitHealthy();
    }
  }

  @Tag("slow")
  @Test
  void corruptDataIsRepairedOrAccepted() throws IOException {
    Path x = node.emptyDisk();
    Path y = node.emptyDisk();
    assertThat(Cli.run("create", "sums", x, y, "--checksums").code()).isZero();
    node.succeed("assemble", "sums", x, y);
    node.succeed("wait", "sums", "--for", "checksums");
    NodeRig.overwrite(y, 4 << 20, "corrupt");
    assertThat(node.run("check", "sums").code()).isOne();
    node.applyRemedy(ProblemCode.COPIES_DIFFER, "sums");

    NodeRig.overwrite(x, 4 << 20, "one");
    NodeRig.overwrite(y, 4 << 20, "another");
    assertThat(node.run("check", "sums").code()).isOne();
    assertThat(node.run("status", "--test").code()).isOne();
    node.applyRemedy(ProblemCode.DATA_DAMAGED, "Reads of 8 sectors");
    node.succeed("status", "--test");

    node.succeed("wait", "sums", "--for", "checksums");
    node.succeed("fail", "sums", y);
    NodeRig.overwrite(x, 5 << 20, "the last copy");
    assertThat(node.run("check", "sums").code()).isOne();
    node.applyRemedy(ProblemCode.DATA_DAMAGED, "Reads of 8 sectors");
  }

  private DiskServer serve(Path file) throws IOException {
    var nbd = NbdServerConfig.on(new Endpoint.Unix(directory.resolve("served.sock")));
    return DiskServer.start(
        new DiskServer.Config(
            file, "d", directory.resolve("fences"), false, false, nbd, Optional.empty()),
        Env.system());
  }

  private String servedUrl() {
    return "nbd+unix:///d?socket=" + directory.resolve("served.sock");
  }

  @Tag("slow")
  @Test
  void thePlannedStopOfASpareRaisesNoAlarm() throws Exception {
    Path file = node.emptyDisk();
    try (DiskServer server = serve(file)) {
      node.succeed("add", "m", servedUrl());
      server.announceShutdown(Duration.ZERO);
      Env.system().sleep(Duration.ofSeconds(3)); // The node may only just have begun to poll.
    }
    node.awaitProblem(ProblemCode.SPARE_UNAVAILABLE, "served.sock");
    assertThat(node.health().status()).isEqualTo("ok");
    try (var _ = serve(file)) {
      node.awaitHealthy();
    }
  }

  @Tag("slow")
  @Test
  void aMemberThatDoesNotReturnFromAPlannedStopIsReplaced() throws Exception {
    node.succeed("stop", "m");
    try (DiskServer server = serve(disks.get(1))) {
      node.succeed("assemble", "m", disks.get(0), servedUrl());
      server.announceShutdown(Duration.ZERO);
      node.awaitProblem(ProblemCode.ARRAY_DEGRADED, "shutdown");
    }
    await()
        .atMost(TestTimeout.AFTER)
        .untilAsserted(() ->
            assertThat(node.awaitProblem(ProblemCode.ARRAY_DEGRADED, "shutdown").advice())
                .contains("re-added automatically when it responds again"));
    assertThat(node.health().status()).isEqualTo("ok");
    assertThat(node.run("status").out()).doesNotContain("mirrorctl add");
    node.succeed("add", "m", node.emptyDisk());
    node.awaitProblem(ProblemCode.DISK_FAILED, "served.sock");
    node.succeed("remove", "m", servedUrl());
    node.awaitHealthy();
  }

  @Tag("slow")
  @Test
  void theProblemOfAnAttachmentReachesEveryViewAndTheMonitor() throws Exception {
    List<NodeEvent> events = new CopyOnWriteArrayList<>();
    var stalled =
        new Problem(
            "attachment-stalled",
            Severity.CRITICAL,
            "m",
            "m",
            List.of(),
            Instant.EPOCH,
            "It is waiting.",
            "Start a node.",
            Optional.empty());
    try (var _ = rig.node().listen(events::add)) {
      rig.node().watchAttachments(() -> List.of(stalled));
      node.awaitProblem(ProblemCode.ATTACHMENT_STALLED, "It is waiting.");
      assertThat(node.run("status", "--test").code()).isOne();
      await()
          .atMost(TestTimeout.AFTER)
          .until(() -> events.stream().anyMatch(EventKind.PROBLEM_CRITICAL::matches));
    }
    rig.node().watchAttachments(List::of);
    node.awaitHealthy();
  }

  @Tag("slow")
  @Test
  void statusPrintsWhatTheManualShows() throws Exception {
    node.succeed("stop", "m");
    try (var _ = serve(disks.get(1))) {
      node.succeed("assemble", "vol", disks.get(0), servedUrl());
    }
    rig.node().device("vol").write(0, ByteBuffer.allocate(4096));
    String shown =
        Manual.block("troubleshooting.md", "[array-degraded] since").replace("h2:sdb", servedUrl());
    await()
        .atMost(TestTimeout.AFTER)
        .untilAsserted(() ->
            assertThat(withoutDetails(node.run("status").out())).startsWith(withoutDetails(shown)));
  }

  @Tag("slow")
  @Test
  void waitOutlastsTheAbsenceOfADiskThatReturnsByItself() throws Exception {
    node.succeed("stop", "m");
    try (var _ = serve(disks.get(1))) {
      node.succeed("assemble", "m", disks.get(0), servedUrl());
    }
    rig.node().device("m").write(0, ByteBuffer.allocate(4096));
    assertThat(node.awaitProblem(ProblemCode.ARRAY_DEGRADED, "it became unreachable").command())
        .isEmpty();
    Future<Cli.Run> patient =
        Await.start(
            Env.system().io(), () -> node.run("wait", "m", "--for", "in-sync", "--timeout", "1h"));

    Cli.Run impatient = node.run("wait", "m", "--for", "in-sync");

    assertThat(impatient.code()).isOne();
    assertThat(impatient.err()).contains("--timeout").doesNotContain("add a disk");
    try (var _ = serve(disks.get(1))) {
      assertThat(patient.get(TestTimeout.SECONDS, TimeUnit.SECONDS).code()).isZero();
    }
  }

  /** Masks the size, the time, and the error message of the operating system. */
  private static String withoutDetails(String status) {
    return status
        .replaceAll("\\S+ MiB \\[2|since .*|(?<=sock: ).*", "_")
        .replaceAll("(?m)]  .*", "]");
  }
}
