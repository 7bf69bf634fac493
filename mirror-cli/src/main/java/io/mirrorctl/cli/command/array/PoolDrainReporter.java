package io.mirrorctl.cli.command.array;

import io.mirrorctl.cli.output.CommandOutputReport;
import io.mirrorctl.cli.output.Console;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.node.answer.CommandException;
import io.mirrorctl.node.answer.ExitCode;
import io.mirrorctl.node.daemon.NodeRequest;
import io.mirrorctl.node.daemon.PoolOverview;
import io.mirrorctl.node.daemon.Problem;
import io.mirrorctl.node.daemon.ProblemCode;
import io.mirrorctl.node.daemon.Severity;
import io.mirrorctl.node.daemon.SnapshotCopying;
import io.mirrorctl.node.daemon.SnapshotDetail;
import io.mirrorctl.node.daemon.control.NodeClient;
import java.io.IOException;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Optional;

/**
 * Reports what remains in a pool after {@code replace --pool}, and optionally waits for the members
 * and the snapshots to leave it.
 *
 * @param typed the name of the pool, as the operator gave it
 */
record PoolDrainReporter(NodeClient node, String typed, Console console) {
  private static final Duration POLL_INTERVAL = Duration.ofMillis(250);

  /** How long the wait continues although nothing is being copied. */
  private static final Duration STALL_TIMEOUT = Duration.ofSeconds(20);

  /**
   * How long the wait continues for kept files after the last member has left. The node that
   * removes them may know more than this one, for example because it runs their volume.
   */
  private static final Duration KEPT_TIMEOUT = Duration.ofSeconds(5);

  /**
   * What a pool contains.
   *
   * @param obstacle why its snapshots cannot leave it
   */
  private record Contents(
      PoolOverview.Pool pool,
      List<PoolOverview.Volume> volumes,
      List<PoolOverview.UnusedFile> files,
      List<SnapshotDetail> snapshots,
      Optional<String> obstacle) {
    List<String> volumeNames() {
      return volumes.stream().map(PoolOverview.Volume::name).toList();
    }

    boolean isCopying() {
      return volumes.isEmpty()
          ? hasSnapshots() && obstacle.isEmpty()
          : volumes.stream().anyMatch(volume -> volume.obstacle().isEmpty());
    }

    /** The snapshots in an unavailable pool are removed when it returns. */
    boolean hasSnapshots() {
      return pool.fault().isEmpty() && !snapshots.isEmpty();
    }

    /** Returns how long to wait for a change while nothing is being copied. */
    Duration timeout() {
      boolean isAvailable = pool.fault().isEmpty();
      if (!volumes.isEmpty()
          || hasSnapshots()
          || (isAvailable && has(PoolOverview.UnusedFile.TRASH))) {
        return STALL_TIMEOUT;
      }
      return isAvailable && has(PoolOverview.UnusedFile.KEPT) ? KEPT_TIMEOUT : Duration.ZERO;
    }

    private boolean has(String state) {
      return files.stream().anyMatch(file -> file.state().equals(state));
    }
  }

  ExitCode report(String outcome, boolean wait) throws IOException, InterruptedException {
    Contents contents = wait ? await() : read();
    String pool = contents.pool().name();
    boolean isEmptied = wait && contents.volumes().isEmpty();
    console.print(
        CommandOutputReport.builder()
            .data("done", outcome)
            .data("pool", pool)
            .data("draining", contents.pool().draining())
            .data("volumes", contents.volumeNames())
            .line(isEmptied ? pool + " no longer holds a member of any volume" : outcome)
            .items("files", contents.files().stream().map(PoolDrainReporter::item).toList())
            .items("snapshots", contents.snapshots().stream().map(one -> item(one, pool)).toList())
            .build());
    if (wait && !isEmptied) {
      PoolOverview.Volume first = contents.volumes().getFirst();
      throw new CommandException(
          ExitCode.FAILED,
          "%s still holds members of %s, because %s; the move continues when that is resolved, and mirrorctl status shows how"
              .formatted(
                  pool,
                  PoolOverview.abbreviate(contents.volumeNames()),
                  first.obstacle().map(PoolOverview.Obstacle::reason).orElse("it was cancelled")));
    }
    if (wait && contents.hasSnapshots()) {
      throw new CommandException(
          ExitCode.FAILED,
          "%s still holds snapshots: %s. They move when that is resolved"
              .formatted(pool, contents.obstacle().orElse("mirrorctl status shows why")));
    }
    return ExitCode.DONE;
  }

  private static CommandOutputReport item(PoolOverview.UnusedFile file) {
    return CommandOutputReport.builder()
        .data("name", file.name())
        .data("state", file.state())
        .data("reason", file.reason())
        .line("%s remains (%s): %s".formatted(file.name(), file.state(), file.reason()))
        .build();
  }

  private static CommandOutputReport item(SnapshotDetail snapshot, String pool) {
    boolean isLast = snapshot.dependsOn(List.of(pool));
    return CommandOutputReport.builder()
        .data("name", snapshot.name())
        .data("lastCopy", isLast)
        .line(
            "%s copy of the snapshot %s remains until the snapshot has its copies in other pools"
                .formatted(isLast ? "the last available" : "a", snapshot.name()))
        .build();
  }

  private Contents await() throws IOException, InterruptedException {
    Env env = Env.system();
    long lastCopying = env.millis();
    while (true) {
      Contents contents = read();
      if (contents.isCopying()) {
        lastCopying = env.millis();
      }
      if (!contents.pool().draining()
          || env.millis() - lastCopying >= contents.timeout().toMillis()) {
        return contents;
      }
      env.sleep(POLL_INTERVAL);
    }
  }

  private Contents read() throws IOException, InterruptedException {
    PoolOverview overview = node.call(new NodeRequest.Pools());
    List<String> names = PoolArguments.matching(overview, typed);
    Optional<PoolOverview.Pool> found =
        overview.pools().stream().filter(pool -> names.contains(pool.name())).findFirst();
    PoolOverview.Pool pool =
        found.orElseThrow(() ->
            new CommandException(ExitCode.FAILED, "the pool %s no longer exists".formatted(typed)));
    List<SnapshotDetail> snapshots = pool.draining() ? overview.snapshotsIn(pool) : List.of();
    return new Contents(
        pool,
        overview.volumes().stream().filter(one -> one.pools().contains(pool.name())).toList(),
        overview.files().stream().filter(file -> file.pool().equals(pool.name())).toList(),
        snapshots,
        snapshots.isEmpty() ? Optional.empty() : obstacle(pool, snapshots, overview));
  }

  /** Returns why the snapshots stay in a pool, unless those of some volume are moving. */
  private Optional<String> obstacle(
      PoolOverview.Pool pool, List<SnapshotDetail> snapshots, PoolOverview overview)
      throws IOException, InterruptedException {
    // Only the node that copies them knows its failures.
    List<Problem> failures =
        node.call(new NodeRequest.Problems()).problems().stream()
            .filter(ProblemCode.SNAPSHOT_DEGRADED::matches)
            .filter(problem -> problem.severity() != Severity.INFO)
            .toList();
    boolean isAway =
        overview.pools().stream()
            .anyMatch(other ->
                other.lasting() && snapshots.stream().anyMatch(one -> one.hasCopyIn(other.name())));
    List<String> reasons = new ArrayList<>();
    for (String volume : snapshots.stream().map(SnapshotDetail::volume).distinct().toList()) {
      Optional<SnapshotCopying> work =
          overview.copying().stream()
              .filter(one -> one.volume().equals(volume) && one.leaving().contains(pool.name()))
              .findFirst();
      Optional<String> reason =
          work.isEmpty()
              ? Optional.of(
                  "those of %s need all their copies in other pools first".formatted(volume))
              : work.filter(one -> one.blocked() || isAway)
                  .map(SnapshotCopying::state)
                  .or(() ->
                      failures.stream()
                          .filter(problem -> problem.subject().equals(volume))
                          .flatMap(problem -> problem.details().stream())
                          .findFirst());
      if (reason.isEmpty()) {
        return Optional.empty();
      }
      reasons.add(reason.get());
    }
    return reasons.stream().findFirst();
  }
}
