package io.mirrorctl.it;

import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.core.Seeds;
import io.mirrorctl.it.NodePair.Loss;
import io.mirrorctl.tiers.Repetition;
import io.mirrorctl.tiers.Shard;
import java.io.IOException;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionException;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.Phaser;
import java.util.regex.Pattern;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.CleanupMode;
import org.junit.jupiter.api.io.TempDir;

/**
 * Runs the {@link ClustermdScenarios}. Several scenarios share a pair of nodes and lose one of the
 * nodes at the same moment, each in the middle of its operation.
 */
@Tag("slow")
class ClustermdIT {
  private static final int SCENARIOS_PER_PAIR = 8;

  /** The number of node pairs that run concurrently. They spend most of their time waiting. */
  private static final int PAIRS = 4;

  private static final List<Loss> LOSSES = List.of(Loss.values());

  @TempDir(cleanup = CleanupMode.ON_SUCCESS)
  Path directory;

  /** Scenarios that lose the same node in the same way. */
  private record Batch(Loss loss, List<Scenario> scenarios) {}

  /** The result of a scenario. The scenario passed if there is no failure. */
  private record ScenarioResult(Scenario scenario, Loss loss, String failure) {}

  @Test
  void scenariosPassWhenANodeIsKilled() {
    run(List.of(new Batch(Loss.KILL, ClustermdScenarios.quickSubset())));
  }

  /**
   * Each scenario is run with one kind of node loss, and each kind of loss is used in at least one
   * scenario.
   */
  @Repetition(of = "scenariosPassWhenANodeIsKilled")
  @Test
  void scenariosPassWithOneKindOfNodeLossEach() {
    List<Scenario> all =
        Seeds.isFullRun() ? ClustermdScenarios.all() : ClustermdScenarios.quickSubset();
    List<Loss> real = LOSSES.stream().filter(loss -> loss != Loss.NONE).toList();
    assertThat(all).hasSizeGreaterThanOrEqualTo(real.size());
    List<Batch> batches = new ArrayList<>();
    for (int i = 0; i < real.size(); i++) {
      List<Scenario> own = new ArrayList<>();
      for (int at = i; at < all.size(); at += real.size()) {
        own.add(all.get(at));
      }
      batches.add(new Batch(real.get(i), own));
    }
    run(batches);
  }

  /** {@code -Dscenario=REGEX} and {@code -Dloss=REGEX} select a subset of the combinations. */
  @Tag("nightly")
  @Test
  void everyScenarioPassesWithEveryKindOfNodeLoss() {
    Pattern names = Pattern.compile(System.getProperty("scenario", ""));
    Pattern losses = Pattern.compile(System.getProperty("loss", ""));
    List<Scenario> chosen =
        ClustermdScenarios.all().stream()
            .filter(scenario -> names.matcher(scenario.toString()).find())
            .toList();
    List<Batch> batches = new ArrayList<>();
    for (Loss loss : LOSSES) {
      for (int from = 0; from < chosen.size(); from += SCENARIOS_PER_PAIR) {
        if (losses.matcher(loss.name()).find()) {
          int to = Math.min(from + SCENARIOS_PER_PAIR, chosen.size());
          batches.add(new Batch(loss, chosen.subList(from, to)));
        }
      }
    }
    run(Shard.current().of(batches));
  }

  private void run(List<Batch> batches) {
    List<CompletableFuture<List<ScenarioResult>>> results = new ArrayList<>();
    try (ExecutorService pairs = Executors.newFixedThreadPool(PAIRS)) {
      for (Batch batch : batches) {
        Path own = directory.resolve(Integer.toString(results.size()));
        results.add(CompletableFuture.supplyAsync(() -> run(batch, own), pairs));
      }
    }
    report(results.stream().flatMap(result -> result.join().stream()).toList());
  }

  private static List<ScenarioResult> run(Batch batch, Path directory) {
    int count = batch.scenarios().size();
    var phases = new Phaser(count + 1);
    List<CompletableFuture<ScenarioResult>> results = new ArrayList<>();
    List<ScenarioRun> runs = new ArrayList<>();
    try (NodePair pair = NodePair.start(directory);
        ExecutorService threads = Executors.newFixedThreadPool(count)) {
      for (Scenario scenario : batch.scenarios()) {
        String array = "m" + results.size();
        var run = new ScenarioRun(scenario, array, directory, pair, batch.loss(), phases);
        runs.add(run);
        results.add(
            CompletableFuture.runAsync(run::run, threads)
                .handle((_, e) -> new ScenarioResult(scenario, batch.loss(), failure(e))));
      }
      try {
        phases.arriveAndAwaitAdvance();
        runs.forEach(ScenarioRun::speedUp);
        pair.lose(batch.loss());
        phases.arriveAndAwaitAdvance();
        phases.arriveAndAwaitAdvance();
        pair.bringBack(batch.loss());
        phases.arriveAndDeregister();
      } finally {
        phases.forceTermination();
      }
      List<ScenarioResult> all = results.stream().map(CompletableFuture::join).toList();
      if (all.stream().anyMatch(result -> !result.failure().isEmpty())) {
        all.forEach(System.out::println);
        System.out.println(pair.logs());
      }
      return all;
    } catch (IOException e) {
      throw new AssertionError(e);
    }
  }

  private static String failure(Throwable e) {
    return switch (e) {
      case null -> "";
      case CompletionException wrapped -> wrapped.getCause().getMessage();
      default -> e.toString();
    };
  }

  /** Reports one line for each scenario, with the kinds of node loss that it was run with. */
  private static void report(List<ScenarioResult> results) {
    Map<Scenario, StringBuilder> rows = new LinkedHashMap<>();
    var failures = new StringBuilder();
    for (ScenarioResult result : results) {
      StringBuilder row =
          rows.computeIfAbsent(
              result.scenario(), name -> new StringBuilder("%-68s".formatted(name)));
      row.append(" %s".formatted(result.loss()));
      if (!result.failure().isEmpty()) {
        row.append(" FAILED");
        failures.append(
            "%n%s, %s: %s".formatted(result.scenario(), result.loss(), result.failure()));
      }
    }
    rows.values().forEach(System.out::println);
    assertThat(failures.toString()).isEmpty();
  }
}
