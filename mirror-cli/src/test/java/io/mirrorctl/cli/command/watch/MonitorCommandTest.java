package io.mirrorctl.cli.command.watch;

import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.cli.command.Cli;
import io.mirrorctl.cli.command.Mirrorctl;
import io.mirrorctl.cli.command.NodeRig;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.format.BitmapKind;
import io.mirrorctl.node.daemon.NodeConfig;
import io.mirrorctl.node.daemon.NodeEvent;
import io.mirrorctl.node.daemon.process.NodeDaemon;
import java.io.IOException;
import java.io.PrintWriter;
import java.io.StringWriter;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;
import java.util.Optional;
import java.util.concurrent.atomic.AtomicInteger;
import org.awaitility.Awaitility;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;
import tools.jackson.databind.JsonNode;
import tools.jackson.databind.json.JsonMapper;

/** Tests how {@code monitor} reports problems that existed before it started. */
class MonitorCommandTest {
  @TempDir Path directory;
  private NodeRig rig;
  private final StringWriter out = new StringWriter();
  private final AtomicInteger code = new AtomicInteger(-1);
  private Thread monitor;

  @BeforeEach
  void start() throws IOException, InterruptedException {
    rig = NodeRig.start(directory);
  }

  @AfterEach
  void stop() throws IOException, InterruptedException {
    rig.close();
    if (monitor != null) {
      monitor.interrupt();
      monitor.join();
    }
  }

  private void monitor(String... options) {
    var words = new ArrayList<>(List.of("monitor", "--json"));
    words.addAll(List.of(options));
    words.addAll(List.of("--socket", rig.socket().toString()));
    monitor =
        Thread.ofPlatform()
            .start(() ->
                code.set(
                    Mirrorctl.commandLineFor(words.getFirst())
                        .setOut(new PrintWriter(out))
                        .setErr(new PrintWriter(new StringWriter()))
                        .execute(words.toArray(String[]::new))));
  }

  private void succeed(Object... arguments) {
    Cli.Run run = rig.run(arguments);
    assertThat(run.code()).as(run.err()).isZero();
  }

  private List<JsonNode> events() {
    return out.toString().lines().map(JsonMapper.shared()::readTree).toList();
  }

  /**
   * Returns the reported events in the form {@code m array-degraded}, with an asterisk appended for
   * a state.
   */
  private List<String> reported() {
    return events().stream()
        .map(event ->
            "%s %s%s"
                .formatted(
                    event.get("array").asString(),
                    event.get("event").asString(),
                    event.path("state").asBoolean(false) ? "*" : ""))
        .toList();
  }

  private void await(String event) {
    Awaitility.await().until(() -> reported().contains(event));
  }

  @Test
  void theMonitorFirstReportsExistingProblems() throws IOException {
    List<Path> disks = rig.mirror();
    succeed("fail", "m", disks.get(1));
    Path mail = Files.createFile(directory.resolve("mail"));

    monitor(
        "--exec", "echo $MIRRORCTL_EVENT $MIRRORCTL_STATE $MIRRORCTL_DISK >> %s;:".formatted(mail));

    await("m member-failed*");
    assertThat(reported()).containsExactly("m array-degraded*", "m member-failed*");
    assertThat(events().getFirst().get("message").asString())
        .contains("m has 1 of 2 copies", "mirrorctl re-add m " + disks.get(1));
    assertThat(events().getLast().get("disk").asString()).isEqualTo(disks.get(1).toString());
    Awaitility.await()
        .untilAsserted(() ->
            assertThat(Files.readAllLines(mail))
                .containsExactly("array-degraded true", "member-failed true " + disks.get(1)));
  }

  @Test
  void anArrayThatIsStartedDegradedIsReportedAsDegraded() throws IOException {
    List<Path> disks = rig.mirror();
    succeed("stop", "m");
    monitor();
    Awaitility.await()
        .until(() -> {
          succeed("assemble", "m", disks.get(0), "--run");
          succeed("stop", "m");
          return reported().contains("m array-assembled"); // The monitor is now listening.
        });

    succeed("assemble", "m", disks.get(0), "--run");

    await("m array-degraded*");
  }

  @Test
  void aRestartedNodeDoesNotRepeatReportedProblems() throws IOException, InterruptedException {
    List<Path> disks = rig.mirror();
    Path spare = rig.members(BitmapKind.INTERNAL, "x", "y").getFirst();
    succeed("fail", "m", disks.get(1));
    monitor("--reconnect");
    await("m member-failed*");

    rig.close();
    NodeDaemon again = NodeDaemon.start(NodeConfig.of("n1").withSocket(rig.socket()), Env.system());
    try {
      succeed("assemble", "m", disks.get(0), "--run");
      succeed("assemble", "x", spare, "--run");
      await("x array-degraded*");
      assertThat(reported().stream().filter("m array-degraded*"::equals)).hasSize(1);
      assertThat(code).hasValue(-1);
    } finally {
      again.close();
    }
  }

  @Test
  void onlyImportantEventsAreReportedOnRequest() throws IOException {
    List<Path> disks = rig.mirror();
    Path mail = Files.createFile(directory.resolve("mail"));
    monitor(
        "--min-severity", "warning", "--exec", "echo $MIRRORCTL_SEVERITY >> %s;:".formatted(mail));
    Awaitility.await()
        .until(() -> {
          rig.run("fail", "m", disks.get(1));
          rig.run("re-add", "m", disks.get(1), "--wait");
          return reported().contains("m member-failed"); // The monitor is now listening.
        });

    assertThat(events())
        .allSatisfy(event -> assertThat(event.get("severity").asString()).isEqualTo("warning"));
    Awaitility.await()
        .untilAsserted(
            () -> assertThat(Files.readAllLines(mail)).isNotEmpty().containsOnly("warning"));
  }

  @Test
  void anUnknownEventIsAnError() {
    Cli.Run run = rig.run("monitor", "--event", "member-in-sync,member-faild");

    assertThat(run.code()).isEqualTo(2);
    assertThat(run.err()).contains("unknown event member-faild; did you mean member-failed?");
  }

  @Test
  void anArrayThatWasHealthyInBetweenIsReportedAgain() {
    var problems = new MonitorCommand.ReportedProblems();

    assertThat(problems.isNew(event("array-degraded", true))).isTrue();
    assertThat(problems.isNew(event("array-degraded", true))).isFalse();
    assertThat(problems.isNew(event("member-in-sync", false))).isTrue();
    assertThat(problems.isNew(event("array-degraded", true))).isTrue();
    assertThat(problems.isNew(event("member-failed", false))).isTrue();
    assertThat(problems.isNew(event("member-failed", false))).isTrue();
    assertThat(problems.isNew(event("member-failed", true))).isFalse();
  }

  private static NodeEvent event(String name, boolean state) {
    return new NodeEvent(
        "now", "m", name, Optional.of("/a"), Optional.empty(), Optional.empty(), "", state);
  }

  @Test
  void aClientOfTheFirstReleaseReadsEveryEventItGets() {
    assertThat(event("member-failed", false).toJson()).doesNotContain("state");
  }
}
