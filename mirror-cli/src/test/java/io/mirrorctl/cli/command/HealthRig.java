package io.mirrorctl.cli.command;

import static org.assertj.core.api.Assertions.assertThat;
import static org.awaitility.Awaitility.await;

import com.google.errorprone.annotations.CanIgnoreReturnValue;
import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.node.daemon.Health;
import io.mirrorctl.node.daemon.NodeRequest;
import io.mirrorctl.node.daemon.Problem;
import io.mirrorctl.node.daemon.ProblemCode;
import io.mirrorctl.node.daemon.process.NodeDaemon;
import java.io.IOException;
import java.io.RandomAccessFile;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.List;
import java.util.Optional;
import java.util.regex.Pattern;

/** Observes a node's health as an operator does, and checks that all views agree. */
record HealthRig(NodeDaemon node, Path directory) {
  private static final Pattern SHELL_WORD = Pattern.compile("'([^']*)'|[^\\s'?&<>;]+");

  Cli.Run run(Object... arguments) {
    return Cli.at(node.socket().orElseThrow(), arguments);
  }

  void succeed(Object... arguments) {
    Cli.Run run = run(arguments);
    assertThat(run.code()).as("%s%s", run.out(), run.err()).isZero();
  }

  Health health() throws IOException {
    return node.execute(new NodeRequest.Problems());
  }

  Optional<Problem> find(ProblemCode code) throws IOException {
    return health().problems().stream().filter(code::matches).findFirst();
  }

  /** Waits until every view shows the problem, and its message names the cause. */
  @CanIgnoreReturnValue
  Problem awaitProblem(ProblemCode code, Object cause) throws IOException {
    await()
        .atMost(TestTimeout.AFTER)
        .untilAsserted(() -> {
          assertThat(health().problems()).anyMatch(code::matches);
          Problem problem = find(code).orElseThrow(AssertionError::new);
          assertThat(problem.message()).contains(cause.toString());
          assertThat(
                  List.of(
                      run("status").out(),
                      run("why").out(),
                      run("status", "--json").out(),
                      get("/health")))
              .allSatisfy(view ->
                  assertThat(view)
                      .contains(problem.code(), problem.advice(), problem.command().orElse("")));
          if (problem.nodes().contains(node.name())) {
            assertThat(get("/metrics"))
                .contains(
                    MetricQueries.problem(
                        problem.array(),
                        problem.code(),
                        problem.severity().toString(),
                        problem.subject()));
          }
        });
    return find(code).orElseThrow();
  }

  private String get(String path) throws Exception {
    return Http.get(node.httpAddress().orElseThrow(), path).body();
  }

  /** Runs the printed command of a problem, and waits for the problem to end. */
  void applyRemedy(ProblemCode code, Object cause) throws IOException {
    resolveWith(awaitProblem(code, cause).command().orElseThrow(), code);
  }

  /** Works like {@link #applyRemedy} for the optional command with which the advice ends. */
  void applyFallback(ProblemCode code, Object cause) throws IOException {
    Problem problem = awaitProblem(code, cause);
    assertThat(problem.command()).isEmpty();
    String advice = problem.advice().replaceFirst("  # on .*", "");
    resolveWith(advice.substring(advice.lastIndexOf("mirrorctl ")), code);
  }

  private void resolveWith(String command, ProblemCode code) throws IOException {
    String empty = emptyDisk().toString();
    succeed(
        SHELL_WORD
            .matcher(command)
            .results()
            .skip(1)
            .map(word -> word.group(1) == null ? word.group() : word.group(1))
            .map(word -> word.equals("NEW") ? empty : word)
            .toArray());
    await().atMost(TestTimeout.AFTER).untilAsserted(() -> assertThat(find(code)).isEmpty());
  }

  Path emptyDisk() throws IOException {
    Path disk = Files.createTempFile(directory, "new disk", "");
    try (var file = new RandomAccessFile(disk.toFile(), "rw")) {
      file.setLength(NodeRig.DISK_BYTES);
    }
    return disk;
  }

  void awaitHealthy() {
    await()
        .atMost(TestTimeout.AFTER)
        .untilAsserted(() -> {
          assertThat(health().problems()).isEmpty();
          assertThat(get("/health")).isEqualTo("ok\n");
          succeed("status", "--test");
        });
  }
}
