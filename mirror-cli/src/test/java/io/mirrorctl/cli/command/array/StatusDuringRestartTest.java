package io.mirrorctl.cli.command.array;

import static org.assertj.core.api.Assertions.assertThat;
import static org.awaitility.Awaitility.await;

import io.mirrorctl.cli.command.Cli;
import io.mirrorctl.cli.command.NodeRig;
import java.nio.file.Path;
import java.time.Duration;
import java.util.HashSet;
import java.util.Set;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.Future;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;
import tools.jackson.databind.JsonNode;

/** Tests what {@code status} reports while a command restarts an array to change a setting. */
class StatusDuringRestartTest {
  private final Set<String> outages = new HashSet<>();
  private final Set<String> problems = new HashSet<>();

  @Test
  void theRestartIsPlannedWorkButFailsTheTest(@TempDir Path directory) throws Exception {
    try (NodeRig rig = NodeRig.start(directory);
        ExecutorService operator = Executors.newSingleThreadExecutor()) {
      var _ = rig.mirror();

      // A restart is brief, so it is repeated until the state and the problems have shown one.
      await()
          .pollInSameThread()
          .atMost(Duration.ofMinutes(2))
          .until(() -> {
            Future<Cli.Run> change =
                operator.submit(() -> rig.run("grow", "m", "--sector-size", "512"));
            while (!change.isDone()) {
              collect(rig.run("status", "--test", "--json"));
            }
            assertThat(change.get().code()).as(change.get().err()).isZero();
            return !outages.isEmpty() && !problems.isEmpty();
          });
    }

    assertThat(outages).containsExactly("waiting, exit status 1");
    assertThat(problems).containsExactly("array-waiting, info");
  }

  private void collect(Cli.Run status) {
    JsonNode report = status.json();
    String state = report.at("/arrays/0/state").asString();
    if (!Set.of("clean", "active").contains(state)) {
      outages.add(state + ", exit status " + status.code());
    }
    for (JsonNode problem : report.get("problems")) {
      if (problem.get("subject").asString().equals("m")) {
        problems.add(problem.get("code").asString() + ", " + problem.get("severity").asString());
      }
    }
  }
}
