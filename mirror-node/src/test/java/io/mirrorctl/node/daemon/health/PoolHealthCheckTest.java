package io.mirrorctl.node.daemon.health;

import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.core.pool.MemberFileName;
import io.mirrorctl.core.readd.DiskFailureCause;
import io.mirrorctl.core.readd.DiskRemedy;
import io.mirrorctl.core.readd.ReAddStatus;
import io.mirrorctl.core.readd.UnusedDisk;
import io.mirrorctl.node.daemon.PoolOverview;
import io.mirrorctl.node.daemon.PoolOverview.Member;
import io.mirrorctl.node.daemon.PoolOverview.Obstacle;
import io.mirrorctl.node.daemon.PoolOverview.Pool;
import io.mirrorctl.node.daemon.PoolOverview.Space;
import io.mirrorctl.node.daemon.PoolOverview.UnusedFile;
import io.mirrorctl.node.daemon.PoolOverview.Volume;
import io.mirrorctl.node.daemon.Problem;
import io.mirrorctl.node.daemon.ProblemCode;
import io.mirrorctl.node.daemon.ShortDiskNames;
import io.mirrorctl.node.daemon.SnapshotDetail;
import io.mirrorctl.node.daemon.SnapshotSchedule;
import java.time.Instant;
import java.util.ArrayList;
import java.util.List;
import java.util.Optional;
import java.util.OptionalLong;
import java.util.Set;
import java.util.UUID;
import java.util.function.Function;
import java.util.stream.IntStream;
import org.junit.jupiter.api.Test;

/** Tests which problems remain when 50 volumes share the pools h1:a and h2:b. */
class PoolHealthCheckTest {
  private static final List<String> NAMES = IntStream.range(0, 50).mapToObj(n -> "v" + n).toList();

  private final List<HealthFinding> findings = new ArrayList<>();
  private Optional<String> fault = Optional.empty();
  private Optional<Obstacle> obstacle = Optional.empty();
  private List<UnusedFile> files = List.of();
  private long usedPercent;
  private boolean lasting;
  private boolean unreachable;
  private List<String> replacing = List.of();

  private List<HealthFinding> check() {
    var space = Optional.of(new Space(100, usedPercent, 0, 90));
    List<Pool> pools =
        List.of(
            new Pool("h1:a", new UUID(0, 1), space, Optional.empty(), false, false),
            new Pool(
                "h2:b",
                new UUID(0, 2),
                Optional.empty(),
                fault,
                false,
                false,
                lasting,
                unreachable));
    List<Volume> volumes =
        NAMES.stream()
            .map(name ->
                new Volume(
                    name,
                    List.of(new Member("h1:a", "/a/" + name), new Member("h2:b", "/b/" + name)),
                    obstacle,
                    replacing.contains(name),
                    false))
            .toList();
    return new PoolHealthCheck(new PoolOverview(pools, volumes, files), Set.of()).apply(findings);
  }

  private List<String> keys() {
    return check().stream().map(one -> one.key().code() + " " + one.key().subject()).toList();
  }

  private List<String> commands() {
    return check().stream()
        .flatMap(one -> one.toProblem("h1", Instant.EPOCH, false).command().stream())
        .toList();
  }

  private void forEachVolume(Function<String, HealthFinding> finding) {
    NAMES.stream().map(finding).forEach(findings::add);
  }

  private static HealthFinding degraded(String array, int missing, Optional<String> returning) {
    return new HealthFinding(ProblemCode.ARRAY_DEGRADED, array, array, "")
        .lacks(missing, returning);
  }

  /** Checks one volume whose snapshots have added the given amounts. */
  private static List<ProblemCode> spaceProblems(Space space, long next, long... added) {
    return spaceProblems(List.of(), space, next, added);
  }

  private static List<ProblemCode> spaceProblems(
      List<SnapshotSchedule> schedules, Space space, long next, long... added) {
    var pool = new Pool("h1:a", new UUID(0, 1), Optional.of(space), Optional.empty(), false, false);
    var volume =
        new Volume(
            "v", List.of(new Member("h1:a", "/a/v", OptionalLong.of(next))), Optional.empty());
    List<SnapshotDetail> snapshots = new ArrayList<>();
    for (long bytes : added) {
      var copy =
          new SnapshotDetail.Copy(
              "h1:a",
              Optional.empty(),
              Optional.empty(),
              SnapshotDetail.Copy.PRESENT,
              OptionalLong.of(bytes));
      snapshots.add(
          new SnapshotDetail(
              "v@s",
              "v",
              new UUID(1, bytes),
              Instant.EPOCH,
              40,
              512,
              SnapshotDetail.READY,
              true,
              List.of(copy)));
    }
    var overview =
        new PoolOverview(List.of(pool), List.of(volume), List.of(), snapshots, schedules);
    return new PoolHealthCheck(overview, Set.of())
        .apply(List.of()).stream().map(one -> one.key().code()).toList();
  }

  @Test
  void aSnapshotThatWouldNotFitIsAnnounced() {
    var space = new Space(100, 50, 80, 90);
    assertThat(spaceProblems(space, 30)).as("without snapshots").isEmpty();
    assertThat(spaceProblems(space, 10, 30)).isEmpty();
    assertThat(spaceProblems(space, 11, 30)).containsExactly(ProblemCode.SNAPSHOT_SPACE);
    assertThat(spaceProblems(space, 0, 20, 11)).containsExactly(ProblemCode.SNAPSHOT_SPACE);
    assertThat(spaceProblems(space, 0, 20, 11, 2)).isEmpty();
  }

  @Test
  void theFirstSnapshotOfAScheduleIsAnnouncedIfItWouldNotFit() {
    var space = new Space(100, 50, 80, 90);
    var schedule =
        new SnapshotSchedule(
            "v",
            Optional.of("daily=1"),
            SnapshotSchedule.ACTIVE,
            Optional.of(Instant.EPOCH),
            Optional.empty());
    assertThat(spaceProblems(List.of(schedule), space, 10)).isEmpty();
    assertThat(spaceProblems(List.of(schedule), space, 11))
        .containsExactly(ProblemCode.SNAPSHOT_SPACE);
  }

  @Test
  void promisesThatOtherFilesHaveBrokenAreOneProblem() {
    for (long used : List.of(50L, 86L)) {
      assertThat(spaceProblems(new Space(100, used, 80, 60, OptionalLong.of(15)), 0))
          .containsExactly(ProblemCode.POOL_SPACE_LOW);
    }
  }

  @Test
  void aDeadDiskIsSwappedOnItsHostWhateverItsCopiesDo() {
    fault = Optional.of("Input/output error");
    forEachVolume(name -> degraded(name, 1, Optional.empty()));
    assertThat(commands()).as("during a brief error").isEmpty();
    lasting = true;
    Problem waiting = check().getFirst().toProblem("h1", Instant.EPOCH, false);
    replacing = NAMES;
    Problem rebuilding = check().getFirst().toProblem("h1", Instant.EPOCH, false);

    assertThat(rebuilding.automatic()).isPresent().isNotEqualTo(waiting.automatic());
    for (Problem problem : List.of(waiting, rebuilding)) {
      assertThat(problem.command()).contains("mirrorctl setup --replace-pool b --with NEW");
      assertThat(problem.host()).contains("h2");
      assertThat(problem.headline()).doesNotContain(fault.get());
    }
  }

  @Test
  void aLostPoolIsOneProblem() {
    unreachable = true;
    fault = Optional.of("refused");
    forEachVolume(name -> degraded(name, 1, Optional.empty()));
    forEachVolume(name -> new HealthFinding(ProblemCode.DISK_UNRESPONSIVE, name, "/b/" + name, ""));

    assertThat(keys()).containsExactly("pool-degraded h2:b");
    assertThat(commands()).isEmpty();

    obstacle = Optional.of(new Obstacle(Obstacle.Kind.NO_POOL, "no pool"));
    assertThat(keys()).containsExactly("pool-degraded h2:b");
    assertThat(commands()).containsExactly("mirrorctl setup --pool NEW");
  }

  @Test
  void aLostPoolHidesNeitherCriticalNorUnrelatedProblems() {
    fault = Optional.of("refused");
    findings.add(new HealthFinding(ProblemCode.LAST_COPY_UNRESPONSIVE, "v1", "/b/v1", ""));
    findings.add(degraded("v2", 2, Optional.empty()));
    findings.add(degraded("plain", 1, Optional.of("/dev/sdb")));

    assertThat(keys())
        .containsExactlyInAnyOrder(
            "pool-degraded h2:b",
            "last-copy-unresponsive /b/v1",
            "array-degraded v2",
            "array-degraded plain");
  }

  @Test
  void theProblemLastsWhileTheCopiesReturn() {
    forEachVolume(name -> degraded(name, 1, Optional.of("/b/" + name)).planned(true));
    assertThat(keys()).containsExactly("pool-degraded h2:b");
    assertThat(check().getFirst().isPlanned()).isTrue();

    findings.set(0, degraded("v0", 1, Optional.of("/b/v0")));
    assertThat(check().getFirst().isPlanned()).isFalse();

    findings.set(0, degraded("v0", 1, Optional.empty()));
    assertThat(keys()).containsExactlyInAnyOrder("pool-degraded h2:b", "array-degraded v0");
  }

  @Test
  void aFillingPoolIsReportedOnceAndInAdvance() {
    forEachVolume(name -> new HealthFinding(ProblemCode.MEMBER_SPACE_LOW, name, "/a/" + name, ""));
    usedPercent = 84;
    assertThat(keys()).isEmpty();
    usedPercent = 85;
    assertThat(keys()).containsExactly("pool-space-low h1:a");
  }

  @Test
  void onlyAFullPoolNeedsMoreThanATrim() {
    usedPercent = 90;
    assertThat(commands()).isEmpty();
    usedPercent = 99;
    assertThat(commands()).containsExactly("mirrorctl help full-pool");
  }

  @Test
  void filesThatNeedADecisionAreReportedWithACommand() {
    files =
        List.of(
            new UnusedFile("h1:a", "old.1", "old", 0, UnusedFile.UNCLAIMED, ""),
            new UnusedFile("h2:b", "old.2", "old", 0, UnusedFile.UNCLAIMED, ""),
            new UnusedFile("h1:a", "v1.3", "v1", 0, UnusedFile.TRASH, ""),
            new UnusedFile("h1:a", "v2.4", "v2", 0, UnusedFile.KEPT, ""));

    assertThat(commands())
        .containsExactly("mirrorctl assemble old --remember", "mirrorctl delete h1:a/v2.4 --force");
  }

  private Problem firstProblem() {
    return check().getFirst().toProblem("h1", Instant.EPOCH, false);
  }

  @Test
  void theCopiesThatAreRebuiltAreToldFromThoseThatWait() {
    fault = Optional.of("Input/output error");
    forEachVolume(name -> degraded(name, 1, Optional.empty()));
    replacing = List.of("v7");
    assertThat(firstProblem().automatic().orElseThrow()).contains("v7", "replace-after");
    replacing = NAMES;
    assertThat(firstProblem().automatic().orElseThrow()).doesNotContain("replace-after");
  }

  @Test
  void anIoErrorNeedsACommandOnlyIfTheVolumeIsStuck() {
    var disk =
        new UnusedDisk(
            "/b/v1",
            DiskFailureCause.DISK_ERROR,
            ReAddStatus.State.MANUAL,
            "errors",
            DiskRemedy.ADD_NEW,
            Optional.of("mirrorctl add v1 NEW"));
    findings.add(degraded("v1", 1, Optional.empty()).remedy(disk));
    obstacle = Optional.of(new Obstacle(Obstacle.Kind.OPERATOR, "off"));
    assertThat(commands()).hasSize(1);
    obstacle = Optional.empty();
    assertThat(commands()).isEmpty();
  }

  @Test
  void theCopyOnASwappedDiskHasNeitherAUrlNorACommand() {
    String old = "nbd://h2.invalid/" + new MemberFileName("v1", new UUID(1, 2), 1, false);
    replacing = NAMES;
    for (ProblemCode code : List.of(ProblemCode.ARRAY_DEGRADED, ProblemCode.DISK_FAILED)) {
      findings.clear();
      findings.add(
          new HealthFinding(code, "v1", old, "disk " + old)
              .lostDisks(List.of(old))
              .lacks(1, Optional.empty())
              .command("mirrorctl remove v1 %s", old));
      assertThat(firstProblem().headline()).doesNotContain(old);
      assertThat(commands()).isEmpty();
    }
  }

  @Test
  void onlyAnUnreachablePoolIsTheEffectOfItsDeadNode() {
    fault = Optional.of("refused");
    for (boolean value : List.of(false, true)) {
      unreachable = value;
      HealthFinding pool = check().getFirst();
      pool.attribute(List.of("h2"), ShortDiskNames.NONE);
      assertThat(pool.toProblem("h1", Instant.EPOCH, false).causedBy().isPresent())
          .isEqualTo(value);
    }
  }
}
