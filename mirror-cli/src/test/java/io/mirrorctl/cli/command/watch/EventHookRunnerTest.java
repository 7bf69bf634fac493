package io.mirrorctl.cli.command.watch;

import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.cli.output.Console;
import io.mirrorctl.cli.output.ReportFormat;
import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.node.daemon.NodeEvent;
import java.io.IOException;
import java.io.PrintWriter;
import java.io.StringWriter;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.List;
import java.util.Optional;
import org.awaitility.Awaitility;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.api.io.TempDir;
import tools.jackson.databind.json.JsonMapper;

@Timeout(TestTimeout.SECONDS)
class EventHookRunnerTest {
  private static final Duration LONG_TIMEOUT = Duration.ofSeconds(30);

  @TempDir Path directory;
  private final StringWriter errorOutput = new StringWriter();
  private final Console console =
      new Console(
          new PrintWriter(new StringWriter()),
          new PrintWriter(errorOutput),
          ReportFormat.TEXT,
          false,
          false);

  private EventHookRunner newRunner(String command, Duration limit, int maxQueued) {
    return new EventHookRunner(
        new EventHookRunner.Settings(command, limit, maxQueued),
        directory.resolve("node.sock"),
        console,
        Env.system());
  }

  private static NodeEvent event(int number) {
    return new NodeEvent(
        "2026-11-20T12:00:00Z",
        "m",
        "member-failed",
        Optional.of("/disk" + number),
        Optional.empty(),
        Optional.empty(),
        "failed \"so\"\n%d".formatted(number));
  }

  private List<String> lines(String file) throws IOException {
    return Files.readAllLines(directory.resolve(file));
  }

  @Test
  void theEventIsALineOfJsonOnItsStandardInput() throws IOException {
    try (EventHookRunner runner =
        newRunner("sh -c 'cat >> %s'".formatted(directory.resolve("in")), LONG_TIMEOUT, 10)) {
      runner.submit(event(1));
      runner.submit(event(2));
    }

    assertThat(lines("in")).containsExactly(event(1).toJson(), event(2).toJson());
    assertThat(JsonMapper.shared().readTree(lines("in").getFirst()).get("disk").asString())
        .isEqualTo("/disk1");
    assertThat(errorOutput.toString()).isEmpty();
  }

  @Test
  void aCommandThatReadsNothingOrFailsBlocksNothing() throws IOException {
    try (EventHookRunner runner =
        newRunner("echo x >> %s; exit 3 #".formatted(directory.resolve("ran")), LONG_TIMEOUT, 10)) {
      runner.submit(event(1));
      runner.submit(event(2));
    }

    assertThat(lines("ran")).hasSize(2);
    assertThat(errorOutput.toString().lines())
        .hasSize(2)
        .allMatch(l -> l.contains("exited with status 3"));
  }

  @Test
  void aHungCommandIsKilledWithItsChildrenAndTheNextRuns() throws IOException {
    Path script = directory.resolve("script");
    Files.writeString(
        script,
        """
        [ "$3" = /disk2 ] && { echo next > %s; exit 0; }
        sleep 1000 &
        echo $! > %s
        wait
        """
            .formatted(directory.resolve("next"), directory.resolve("child")));
    do { // Repeat if a command was killed before it had started.
      try (EventHookRunner runner = newRunner("sh " + script, Duration.ofSeconds(2), 10)) {
        runner.submit(event(1));
        runner.submit(event(2));
      }
    } while (Files.notExists(directory.resolve("child"))
        || Files.notExists(directory.resolve("next")));

    assertThat(lines("next")).containsExactly("next");
    assertThat(errorOutput.toString())
        .contains("was killed for member-failed of m", "--exec-timeout");
    long child = Long.parseLong(lines("child").getFirst());
    Awaitility.await()
        .until(() -> ProcessHandle.of(child).filter(ProcessHandle::isAlive).isEmpty());
  }

  @Test
  void droppedEventsAreCountedAndReportedByASubstituteEvent() throws IOException {
    Path go = directory.resolve("go");
    Path out = directory.resolve("out");
    String command =
        "echo \"$MIRRORCTL_EVENT $MIRRORCTL_DISK $MIRRORCTL_MESSAGE\" >> %s; until [ -e %s ]; do sleep 0.02; done; true"
            .formatted(out, go);
    try (EventHookRunner runner = newRunner(command, LONG_TIMEOUT, 2)) {
      runner.submit(event(1));
      Awaitility.await().until(() -> Files.exists(out)); // The event is no longer in the queue.
      for (int number = 2; number <= 6; number++) {
        runner.submit(event(number));
      }
      Files.createFile(go);
    }

    assertThat(lines("out"))
        .filteredOn(line -> line.contains("/disk") || line.startsWith("events-lost"))
        .hasSize(4)
        .satisfiesExactly(
            line -> assertThat(line).contains("/disk1"),
            line -> assertThat(line).contains("/disk2"),
            line -> assertThat(line).contains("/disk3"),
            line -> assertThat(line).startsWith("events-lost").contains("3 events were dropped"));
  }

  @Test
  void eventsAfterALossRunTheCommandAgain() throws IOException {
    Path out = directory.resolve("out");
    try (EventHookRunner runner =
        newRunner("echo \"$MIRRORCTL_DISK\" >> " + out + " #", LONG_TIMEOUT, 1)) {
      for (int number = 1; number <= 20; number++) {
        runner.submit(event(number));
      }
      Awaitility.await()
          .until(() -> {
            runner.submit(event(21));
            return Files.exists(out) && Files.readString(out).contains("/disk21");
          });
    }
  }
}
