package io.mirrorctl.it;

import static org.assertj.core.api.Assertions.assertThat;
import static org.awaitility.Awaitility.await;

import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.core.block.HostPrerequisites;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.it.PoolHosts.Host;
import io.mirrorctl.node.answer.ReportedState;
import io.mirrorctl.node.daemon.NodeRequest;
import io.mirrorctl.node.daemon.SnapshotDetail;
import io.mirrorctl.tiers.Shard;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.ArrayList;
import java.util.HashSet;
import java.util.List;
import java.util.Optional;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.TimeUnit;
import java.util.function.Predicate;
import java.util.stream.Stream;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.api.io.TempDir;

/**
 * Kills nodes and pool servers with SIGKILL during snapshots, while two nodes write dependent
 * blocks. The writes must continue, and every snapshot that is listed as ready must be consistent.
 */
class SnapshotsIT {
  /** The number of snapshots for which the pools have space, even if they share nothing. */
  private static final int MAX_KEPT = 5;

  private enum Victim {
    COMMANDING_NODE,
    POOL_SERVER,
    OTHER_NODE
  }

  /**
   * A kill. Its moment is defined by the file names that a snapshot adds to a pool as it advances,
   * so that it falls into the snapshot on a machine of any speed.
   *
   * @param names the number of new names after which the delay begins
   */
  private record Kill(Victim victim, int names, int delayMillis) {
    static Kill of(int round) {
      Victim victim = List.of(Victim.values()).get(round % 3);
      return new Kill(victim, 1 + (round + round / 3) % 3, (20 + round * 41) % 60);
    }
  }

  /** A ready snapshot, its images, and the last step of the writer that they contain. */
  private record Kept(String name, List<Path> images, long lastStep) {}

  @TempDir Path directory;

  private final List<Kept> kept = new ArrayList<>();

  @Tag("slow")
  @Test
  @Timeout(value = 4 * TestTimeout.SECONDS, threadMode = Timeout.ThreadMode.SEPARATE_THREAD)
  void readySnapshotsAreConsistentAndSurvive() throws Exception {
    run(0, 2);
  }

  @Tag("nightly")
  @Test
  @Timeout(value = 2, unit = TimeUnit.HOURS, threadMode = Timeout.ThreadMode.SEPARATE_THREAD)
  void readySnapshotsAreConsistentAfterKillsAtManyMoments() throws Exception {
    run((int) Shard.current().start(0, 54), (int) Shard.current().end(0, 54));
  }

  private void run(int firstRound, int endRound) throws Exception {
    HostPrerequisites.requireRoot();
    try (var cluster = new PoolHosts(directory)) {
      try {
        Host first = cluster.add("h1");
        Host second = cluster.add("h2");
        first.mirrorctl("create", "db", "--size", DependentWriter.VOLUME_BYTES).run();
        try (var writer = DependentWriter.start("db", first.node(), second.node())) {
          snapshotWithoutFault("db@first", writer, first, second);
          for (int round = firstRound; round < endRound; round++) {
            boolean even = round % 2 == 0;
            snapshotWithKill(
                "db@" + round,
                writer,
                even ? first : second,
                even ? second : first,
                Kill.of(round));
          }
          snapshotWithoutFault("db@last", writer, second, first);
        }

        cluster.restartEverything();
        awaitRedundancy(first, second);
        for (Kept snapshot : kept) {
          awaitReady(first, snapshot.name());
          assertExports(first, snapshot);
        }

        first.kill();
        for (Kept snapshot : kept) {
          if (snapshot.images().stream().anyMatch(image -> image.startsWith(second.pool()))) {
            assertExports(second, snapshot);
          }
        }
      } catch (Exception | AssertionError e) {
        System.out.println(cluster.logs());
        throw e;
      }
    }
  }

  private void snapshotWithoutFault(String name, DependentWriter writer, Host host, Host other)
      throws IOException {
    awaitRedundancy(host, other);
    long durable = writer.awaitProgress();
    Tool.Output output = beginSnapshot(host, name, writer, Integer.MAX_VALUE).join();
    if (output.status() != 0) { // A pause of the machine can make a pool abandon a snapshot.
      assertThat(awaitOutcome(host, name)).as("%s", output).isEmpty();
      output = beginSnapshot(host, name, writer, Integer.MAX_VALUE).join();
    }
    assertThat(output.status()).as("%s", output).isZero();
    verifyAndKeep(host, awaitReady(host, name), durable);
    assertThat(kept.getLast().images()).hasSize(2);
  }

  private void snapshotWithKill(
      String name, DependentWriter writer, Host host, Host other, Kill kill)
      throws IOException, InterruptedException {
    long durable = writer.awaitProgress();
    CompletableFuture<Tool.Output> command = beginSnapshot(host, name, writer, kill.names());
    Thread.sleep(kill.delayMillis());
    if (kill.victim() == Victim.POOL_SERVER) {
      other.server().kill();
      writer.awaitProgress();
      other.server().restart();
    } else {
      NodeProcess node = (kill.victim() == Victim.COMMANDING_NODE ? host : other).node();
      writer.abandon(node);
      node.kill();
      writer.awaitProgress();
      node.restart();
      writer.connect(node);
    }
    Tool.Output output = command.join();
    awaitRedundancy(host, other);

    Optional<SnapshotDetail> ready =
        output.status() == 0 ? Optional.of(awaitReady(host, name)) : awaitOutcome(host, name);
    System.out.printf("%s: ready=%s %s%n", kill, ready.isPresent(), output.err());
    if (ready.isPresent()) {
      verifyAndKeep(host, ready.get(), durable);
    }
  }

  /**
   * Starts the command, and waits until it has added file names to its host's pool or has ended.
   */
  private static CompletableFuture<Tool.Output> beginSnapshot(
      Host host, String name, DependentWriter writer, int names) throws IOException {
    Set<Path> seen = new HashSet<>(filesIn(host.pool()));
    int before = seen.size();
    var command =
        CompletableFuture.supplyAsync(
            host.mirrorctl("snapshot", name)::runUnchecked, Env.system().io());
    await("the files of " + name)
        .atMost(TestTimeout.AFTER)
        .pollInterval(Duration.ofMillis(5))
        .until(() -> {
          writer.speedUp();
          seen.addAll(filesIn(host.pool()));
          return command.isDone() || seen.size() - before >= names;
        });
    return command;
  }

  private static List<Path> filesIn(Path pool) throws IOException {
    try (Stream<Path> files = Files.list(pool)) {
      return files.toList();
    }
  }

  private static void awaitRedundancy(Host... hosts) {
    for (Host host : hosts) {
      ClusterNodes.eventually(
          "two copies are in sync",
          () ->
              ClusterNodes.detail(host.node(), "db").members().stream()
                      .filter(member -> ReportedState.OfMember.IN_SYNC.matches(member.state()))
                      .count()
                  == 2);
    }
  }

  /** Waits until a snapshot is no longer listed, or is ready with all its copies. */
  private static Optional<SnapshotDetail> awaitOutcome(Host host, String name) {
    return awaitListing(host, name, found -> found.map(SnapshotsIT::isComplete).orElse(true));
  }

  private static SnapshotDetail awaitReady(Host host, String name) {
    return awaitListing(host, name, found -> found.filter(SnapshotsIT::isComplete).isPresent())
        .orElseThrow();
  }

  private static Optional<SnapshotDetail> awaitListing(
      Host host, String name, Predicate<Optional<SnapshotDetail>> condition) {
    return await("the outcome of " + name)
        .ignoreExceptions()
        .atMost(TestTimeout.AFTER)
        .until(
            () ->
                ClusterNodes.ask(host.node(), new NodeRequest.Snapshots()).stream()
                    .filter(snapshot -> snapshot.name().equals(name))
                    .findAny(),
            condition);
  }

  private static boolean isComplete(SnapshotDetail snapshot) {
    return snapshot.state().equals(SnapshotDetail.READY)
        && snapshot.copies().stream().allMatch(SnapshotDetail.Copy::present);
  }

  /** Reads the images directly, because an export would hide a bad copy behind a good one. */
  private void verifyAndKeep(Host host, SnapshotDetail snapshot, long durable) throws IOException {
    String name = snapshot.name();
    List<Path> images =
        snapshot.copies().stream().map(copy -> Path.of(copy.path().orElseThrow())).toList();
    List<Long> steps = new ArrayList<>();
    for (Path image : images) {
      steps.add(DependentWriter.lastStepIn(Files.readAllBytes(image)));
    }
    assertThat(steps).as("the copies of %s", name).isNotEmpty().containsOnly(steps.getFirst());
    assertThat(steps.getFirst()).as("the last step in %s", name).isGreaterThanOrEqualTo(durable);
    kept.add(new Kept(name, images, steps.getFirst()));
    if (kept.size() > MAX_KEPT) {
      host.mirrorctl("delete", kept.remove(1).name(), "--force").run();
    }
  }

  private void assertExports(Host host, Kept snapshot) throws IOException {
    Path image = directory.resolve("exported.img");
    await("an export, which may meet a takeover")
        .atMost(TestTimeout.AFTER)
        .untilAsserted(() -> host.mirrorctl("export", snapshot.name(), image).run());
    assertThat(DependentWriter.lastStepIn(Files.readAllBytes(image)))
        .as("the last step in %s", snapshot.name())
        .isEqualTo(snapshot.lastStep());
    Files.delete(image);
  }
}
