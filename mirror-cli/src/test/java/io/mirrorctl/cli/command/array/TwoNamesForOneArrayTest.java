package io.mirrorctl.cli.command.array;

import static org.assertj.core.api.Assertions.assertThat;
import static org.awaitility.Awaitility.await;

import io.mirrorctl.cli.command.Cli;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.format.MdUuid;
import io.mirrorctl.node.daemon.DiskScanResult;
import io.mirrorctl.node.daemon.DiskScanResult.Outcome;
import io.mirrorctl.node.daemon.NodeConfig;
import io.mirrorctl.node.daemon.NodeRequest;
import io.mirrorctl.node.daemon.ScanConfig;
import io.mirrorctl.node.daemon.WantedArray;
import io.mirrorctl.node.daemon.process.NodeDaemon;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.ArrayDeque;
import java.util.List;
import java.util.Optional;
import java.util.Queue;
import java.util.UUID;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.Executor;
import java.util.concurrent.TimeUnit;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

/** Tests a configuration that lists a writable array, and then a read-only view of that array. */
class TwoNamesForOneArrayTest {
  @TempDir Path directory;

  /** The delays of the next tasks that the test's thread submits. */
  private final Queue<Long> delaysMillis = new ArrayDeque<>();

  private String disk;
  private Optional<UUID> uuid;

  @BeforeEach
  void createArray() throws Exception {
    disk = Files.write(directory.resolve("a"), new byte[16 << 20]).toString();
    Cli.Run run = Cli.run("create", "vol", disk);
    assertThat(run.code()).as(run.err()).isZero();
    try (NodeDaemon node = NodeDaemon.start(NodeConfig.of("n1"), Env.system())) {
      String text = node.execute(NodeRequest.Assemble.of("vol", List.of(disk))).uuid();
      uuid = Optional.of(MdUuid.parse(text));
    }
  }

  private NodeDaemon start() throws Exception {
    var writable = new WantedArray("vol", List.of(), uuid, false, false, false);
    var view = new WantedArray("view", List.of(), uuid, false, true, false);
    var scan = new ScanConfig(List.of(disk), List.of(writable, view));
    return NodeDaemon.start(NodeConfig.of("n1").withScan(scan), delayingEnv());
  }

  private Env delayingEnv() {
    Env system = Env.system();
    Thread test = Thread.currentThread();
    Executor io =
        task -> {
          Long delay = Thread.currentThread().equals(test) ? delaysMillis.poll() : null;
          Executor executor =
              delay == null
                  ? system.io()
                  : CompletableFuture.delayedExecutor(delay, TimeUnit.MILLISECONDS, system.io());
          executor.execute(task);
        };
    return new Env(system.ticker(), system.wallClock(), system.random(), io, system.timer());
  }

  private static void assertBothRun(NodeDaemon node) {
    await()
        .atMost(Duration.ofSeconds(30))
        .ignoreExceptions()
        .until(() ->
            !node.execute(new NodeRequest.Detail("vol")).readOnly()
                && node.execute(new NodeRequest.Detail("view")).readOnly());
  }

  @Test
  void bothNamesStartWithTheNode() throws Exception {
    try (NodeDaemon node = start()) {
      assertBothRun(node);
    }
  }

  @Test
  void aScanStartsThemInTheConfiguredOrder() throws Exception {
    try (NodeDaemon node = start()) {
      assertBothRun(node);
      var _ = node.execute(new NodeRequest.Stop("view"));
      var _ = node.execute(new NodeRequest.Stop("vol"));
      // The scan submits one probe, and then the two starts.
      delaysMillis.addAll(List.of(0L, 1000L));
      assertThat(node.execute(new NodeRequest.Scan()).arrays())
          .map(DiskScanResult.Entry::outcome)
          .containsExactly(Outcome.ASSEMBLED, Outcome.ASSEMBLED);
    }
  }
}
