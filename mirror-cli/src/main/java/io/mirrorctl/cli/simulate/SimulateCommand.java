package io.mirrorctl.cli.simulate;

import com.google.common.base.Joiner;
import io.mirrorctl.cli.command.base.Subcommand;
import io.mirrorctl.cli.output.CommandOutputReport;
import io.mirrorctl.cli.output.Console;
import io.mirrorctl.cli.output.ConsoleProgressBar;
import io.mirrorctl.cluster.simulation.SimulationProfile;
import io.mirrorctl.cluster.simulation.WholeClusterSimulation;
import io.mirrorctl.cluster.simulation.WholeClusterSimulation.RunResult;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.node.answer.CommandException;
import io.mirrorctl.node.answer.ExitCode;
import io.mirrorctl.node.answer.TerminalTextEscaper;
import java.time.Duration;
import java.util.ArrayDeque;
import java.util.Deque;
import java.util.Optional;
import java.util.concurrent.TimeUnit;
import picocli.CommandLine.Command;
import picocli.CommandLine.Option;

/** The {@code simulate} command, which runs simulated clusters with injected faults. */
@Command(
    name = "simulate",
    description = {
      "Run simulated clusters with injected faults.",
      "Each run verifies that no data is lost."
    })
public final class SimulateCommand extends Subcommand {
  private static final String LOG_LEVEL = "mirrorctl.log";
  private static final int LAST_EVENTS = 40;

  @Option(
      names = "--seeds",
      paramLabel = "N",
      description =
          "The number of runs, each with its own seed (default: 1000, or 1 if --seed is given).")
  private Optional<Long> seeds;

  @Option(
      names = "--seed",
      paramLabel = "S",
      description = "The first seed. The same seed always produces the same run (default: 1).")
  private Optional<Long> seed;

  @Option(
      names = "--profile",
      paramLabel = "NAME",
      description =
          "The profile that determines the faults and the load (default: chosen by the seed).")
  private Optional<String> profile;

  @Option(names = "--trace", description = "Print every event of a single run.")
  private boolean trace;

  @Override
  protected ExitCode run(Console console) throws CommandException, InterruptedException {
    if (System.getProperty(LOG_LEVEL, "").isEmpty()) {
      System.setProperty(LOG_LEVEL, "off"); // The warnings of simulated nodes are expected.
    }
    long first = seed.orElse(1L);
    long count = seeds.orElse(seed.isPresent() || trace ? 1L : 1000L);
    if (count < 1) {
      throw usage("--seeds %d: at least one run is required", count);
    }
    if (!Thread.class.getModule().isOpen("java.lang", WholeClusterSimulation.class.getModule())) {
      throw new CommandException(
          ExitCode.FAILED,
          "the simulation needs access to Java's thread scheduling; start it with"
              + " bin/mirrorctl, or pass --add-opens=java.base/java.lang=ALL-UNNAMED to Java");
    }
    Optional<SimulationProfile> chosen = profile.map(this::findProfile);
    if (trace) {
      if (count > 1) {
        throw usage("--trace shows a single run; omit --seeds or set it to 1");
      }
      RunResult result =
          WholeClusterSimulation.run(
              chosen.orElseGet(() -> SimulationProfile.of(first)),
              first,
              line -> console.out().println(TerminalTextEscaper.escape(line)));
      console.out().flush();
      return reportResult(
          console, result.finding().isPresent() ? Optional.of(result) : Optional.empty());
    }
    return runAll(console, chosen, first, count);
  }

  private SimulationProfile findProfile(String name) {
    return SimulationProfile.find(name)
        .orElseThrow(() ->
            usage(
                "--profile %s: unknown profile; the profiles are %s",
                name, Joiner.on(", ").join(SimulationProfile.ALL)));
  }

  private ExitCode runAll(
      Console console, Optional<SimulationProfile> chosen, long first, long count)
      throws InterruptedException {
    Env env = Env.system();
    long startNanos = env.ticker().read();
    var runner = new SeedRangeRunner(chosen, first, count);
    try (ConsoleProgressBar progress = console.progress(env)) {
      while (!runner.awaitCompletion(Duration.ofMillis(200))) {
        progress.update(
            "simulating",
            100.0 * runner.completedRuns() / count,
            progressText(runner, startNanos, env));
      }
    }
    double seconds = seconds(startNanos, env);
    console.print(
        CommandOutputReport.builder()
            .field("seeds", "runs", runner.completedRuns())
            .field("steps", "steps", runner.steps())
            .field("faults", "faults", runner.faults())
            .field(
                "virtualSeconds",
                "virtual time",
                runner.virtualTime().toSeconds(),
                hours(runner.virtualTime()))
            .field("seconds", "took", seconds, "%.1f s".formatted(seconds))
            .data("finding", runner.failedRun().map(RunResult::seed))
            .build());
    return reportResult(console, runner.failedRun());
  }

  private static String progressText(SeedRangeRunner runner, long startNanos, Env env) {
    return "%d runs, %d faults, %s, %.0f steps/s"
        .formatted(
            runner.completedRuns(),
            runner.faults(),
            hours(runner.virtualTime()),
            runner.steps() / Math.max(0.001, seconds(startNanos, env)));
  }

  private static double seconds(long startNanos, Env env) {
    return (env.ticker().read() - startNanos) / (double) TimeUnit.SECONDS.toNanos(1);
  }

  private static String hours(Duration time) {
    return "%.1f h".formatted(time.toSeconds() / 3600.0);
  }

  private static ExitCode reportResult(Console console, Optional<RunResult> failedRun) {
    if (failedRun.isEmpty()) {
      return ExitCode.DONE;
    }
    long failedSeed = failedRun.get().seed();
    Deque<String> last = new ArrayDeque<>();
    RunResult replay =
        WholeClusterSimulation.run(
            failedRun.get().profile(),
            failedSeed,
            line -> {
              if (last.size() == LAST_EVENTS) {
                last.removeFirst();
              }
              last.addLast(line);
            });
    last.forEach(line -> console.err().println(TerminalTextEscaper.escape(line)));
    console
        .err()
        .println(
            TerminalTextEscaper.escape(
                "mirrorctl: seed %d: %s; mirrorctl simulate --profile %s --seed %d --trace prints the full trace"
                    .formatted(
                        failedSeed,
                        replay.finding().or(failedRun.get()::finding).orElseThrow().getMessage(),
                        replay.profile(),
                        failedSeed)));
    console.err().flush();
    return ExitCode.FAILED;
  }
}
