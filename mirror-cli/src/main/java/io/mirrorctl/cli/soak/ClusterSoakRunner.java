package io.mirrorctl.cli.soak;

import com.google.common.collect.ImmutableMap;
import io.mirrorctl.cli.command.base.ShutdownHook;
import io.mirrorctl.core.env.Env;
import java.io.IOException;
import java.nio.file.Path;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Optional;
import java.util.function.Consumer;
import java.util.random.RandomGenerator.SplittableGenerator;

/**
 * A soak test that runs three nodes on a shared array under load and injected faults. The test
 * verifies that every node returns all acknowledged data, that nothing hangs, and that the disks
 * are identical at the end.
 */
final class ClusterSoakRunner {
  private static final int CLIENTS = 3;
  private static final int BLOCKS = 1024;
  private static final long ARRAY_BYTES = (long) CLIENTS * BLOCKS * BlockWriteLedger.BLOCK;
  private static final int MAX_PAUSE_MILLIS = 3000;

  private final Env env;
  private final Consumer<String> faultLog;

  /**
   * The parameters of a run.
   *
   * @param duration how long faults are injected; the final verification takes about one more
   *     minute
   * @param seed the seed for the choice of faults
   * @param directory an existing, empty directory for disks, sockets and logs
   */
  record Parameters(Duration duration, long seed, Path directory) {}

  /**
   * The result of a run.
   *
   * @param violation the violation that was detected; empty if there was none
   * @param faults how often each fault was injected
   * @param writes the number of acknowledged writes
   * @param reads the number of 64 KiB reads that were compared with the written data
   * @param takeovers the number of times that a node rejoined after a takeover of its slot
   */
  record Outcome(
      Optional<String> violation,
      ImmutableMap<String, Integer> faults,
      long writes,
      long reads,
      int takeovers) {}

  /**
   * Creates the test.
   *
   * @param faultLog receives a line for each fault
   */
  ClusterSoakRunner(Consumer<String> faultLog, Env env) {
    this.faultLog = faultLog;
    this.env = env;
  }

  /**
   * Runs the test to the end or to the first violation. All processes have exited when this method
   * returns.
   */
  Outcome run(Parameters parameters) throws IOException, InterruptedException {
    var cluster = new SoakCluster(parameters.directory(), env);
    try (var _ = new ShutdownHook("soak-cleaner", cluster::close);
        cluster) {
      return run(cluster, parameters);
    }
  }

  private Outcome run(SoakCluster cluster, Parameters parameters)
      throws IOException, InterruptedException {
    SplittableGenerator random = Env.seeded(parameters.seed());
    cluster.start(ARRAY_BYTES);
    var faults = new SoakFaultInjector(cluster, random.split(), faultLog);
    List<SoakWriteClient> clients = new ArrayList<>();
    Optional<String> violation = Optional.empty();
    try {
      for (int i = 0; i < CLIENTS; i++) {
        var ledger = new BlockWriteLedger(i, CLIENTS, BLOCKS);
        clients.add(new SoakWriteClient(cluster, "ledger" + i, ledger, random.split()));
      }
      var reader = new SoakVerifyingReader(cluster, clients, random.split());
      long end = env.millis() + parameters.duration().toMillis();
      while (env.millis() < end) {
        env.sleep(Duration.ofMillis(random.nextInt(MAX_PAUSE_MILLIS)));
        faults.injectFault();
        if (random.nextInt(3) > 0) {
          faults.awaitRecovery();
        }
        clients.forEach(SoakWriteClient::rethrowFailure);
        reader.rethrowFailure();
      }
      verifyFinalState(cluster, faults, clients, reader);
    } catch (GuaranteeViolation e) {
      violation = Optional.of(e.getMessage());
      cluster.dumpThreads();
    }
    return new Outcome(
        violation,
        faults.faultCounts(),
        clients.stream().mapToLong(SoakWriteClient::writes).sum(),
        clients.stream().mapToLong(SoakWriteClient::reads).sum(),
        faults.takeovers());
  }

  private static void verifyFinalState(
      SoakCluster cluster,
      SoakFaultInjector faults,
      List<SoakWriteClient> clients,
      SoakVerifyingReader reader)
      throws IOException, InterruptedException {
    faults.awaitRecovery();
    for (SoakWriteClient client : clients) {
      client.stop();
    }
    reader.stop();
    for (SoakWriteClient client : clients) {
      for (int node = 0; node < cluster.count(); node++) {
        client.check(node);
      }
    }
    cluster.shutDownCleanly();
    TestArrayMemberFiles.Inspection inspection = cluster.files().inspect();
    if (!inspection.differing().isEmpty()) {
      throw new GuaranteeViolation("the disks differ in chunks %s", inspection.differing());
    }
    if (!inspection.dirty().isEmpty()) {
      throw new GuaranteeViolation(
          "the array is stopped, and chunks %s are dirty", inspection.dirty());
    }
  }
}
