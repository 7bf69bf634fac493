package io.mirrorctl.cli.soak;

import com.google.common.io.MoreFiles;
import com.google.common.io.RecursiveDeleteOption;
import io.mirrorctl.cli.command.base.Subcommand;
import io.mirrorctl.cli.output.CommandOutputReport;
import io.mirrorctl.cli.output.Console;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.node.answer.ExitCode;
import io.mirrorctl.node.answer.TerminalTextEscaper;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.Optional;
import java.util.stream.Collectors;
import picocli.CommandLine.Command;
import picocli.CommandLine.Option;

/** The {@code soak} command, which runs real nodes under load and injects faults. */
@Command(
    name = "soak",
    description = {
      "Run real nodes under load and inject faults.",
      "Three nodes share one array. The test kills, pauses and ejects nodes, fails"
          + " and re-adds disks, and interrupts ZooKeeper. It then verifies that no data was"
          + " lost. If the test fails, all files are kept for analysis."
    })
public final class SoakCommand extends Subcommand {
  @Option(
      names = "--minutes",
      paramLabel = "N",
      defaultValue = "10",
      description = "How long to inject faults, in minutes (default: ${DEFAULT-VALUE}).")
  private int minutes;

  @Option(
      names = "--seed",
      paramLabel = "N",
      description = "Repeat the choice of faults from the run that printed this seed.")
  private Optional<Long> seed;

  @Option(names = "--verbose", description = "Print a line for each fault.")
  private boolean verbose;

  @Override
  protected ExitCode run(Console console) throws IOException, InterruptedException {
    if (minutes < 1) {
      throw usage("--minutes %d: the value must be at least 1", minutes);
    }
    logErrorsOnly(); // Lost connections are expected in this test.
    Env env = Env.system();
    long start = env.millis();
    long chosen = seed.orElseGet(() -> (long) env.random().nextInt(1_000_000_000));
    Path directory = Files.createTempDirectory("soak-");
    console.note("seed %d, files in %s", chosen, directory);
    var soak = new ClusterSoakRunner(line -> printFault(console, env.millis() - start, line), env);
    ClusterSoakRunner.Outcome outcome =
        soak.run(new ClusterSoakRunner.Parameters(Duration.ofMinutes(minutes), chosen, directory));
    console.print(report(outcome, chosen, directory));
    if (outcome.violation().isPresent()) {
      return ExitCode.FAILED;
    }
    MoreFiles.deleteRecursively(directory, RecursiveDeleteOption.ALLOW_INSECURE);
    return ExitCode.DONE;
  }

  private void printFault(Console console, long millis, String line) {
    if (verbose) {
      console.err().printf("%6.1f s  %s%n", millis / 1000.0, TerminalTextEscaper.escape(line));
      console.err().flush();
    }
  }

  private static CommandOutputReport report(
      ClusterSoakRunner.Outcome outcome, long seed, Path directory) {
    String faults =
        outcome.faults().entrySet().stream()
            .map(fault -> fault.getValue() + " " + fault.getKey())
            .collect(Collectors.joining(", "));
    int count = outcome.faults().values().stream().mapToInt(Integer::intValue).sum();
    String verdict =
        outcome
            .violation()
            .map(violation ->
                "FAILED: %s; the disks and logs are in %s".formatted(violation, directory))
            .orElse("passed: no data was lost, nothing hung, and the disks are identical");
    return CommandOutputReport.builder()
        .field("held", "Verdict", outcome.violation().isEmpty(), verdict)
        .data("violation", outcome.violation())
        .field("seed", "Seed", seed)
        .field("faults", "Faults", count, "%d: %s".formatted(count, faults))
        .field("writes", "Writes acknowledged", outcome.writes())
        .field("reads", "Reads verified", outcome.reads(), outcome.reads() + " of 64 KiB")
        .field("takeovers", "Takeovers", outcome.takeovers())
        .build();
  }
}
