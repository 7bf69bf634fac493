package io.mirrorctl.node.daemon.health;

import static io.mirrorctl.node.daemon.PoolOverview.abbreviate;

import io.mirrorctl.core.env.ByteSize;
import io.mirrorctl.core.pool.PoolSpace;
import io.mirrorctl.node.daemon.PoolOverview;
import io.mirrorctl.node.daemon.PoolOverview.Obstacle;
import io.mirrorctl.node.daemon.PoolOverview.Pool;
import io.mirrorctl.node.daemon.PoolOverview.UnusedFile;
import io.mirrorctl.node.daemon.PoolOverview.Volume;
import io.mirrorctl.node.daemon.ProblemCode;
import io.mirrorctl.node.daemon.disks.PoolFileNames;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Set;

/**
 * The health check of pools and volumes. All volumes in a pool suffer from the same fault, so the
 * check also replaces their findings with one for the pool. It never replaces a critical finding.
 */
final class PoolHealthCheck {
  /** A file system refuses a large write while it still has some free space. */
  private static final long MAX_FREE_BYTES_WHEN_FULL = 64 << 20;

  private final PoolOverview overview;
  private final Set<String> rebootingNodes;
  private final Map<String, Pool> poolsByName = new HashMap<>();
  private final Map<String, Pool> poolsByDisk = new HashMap<>();

  /**
   * Creates the check for one overview.
   *
   * @param rebootingNodes the nodes that have left the cluster in an orderly way
   */
  PoolHealthCheck(PoolOverview overview, Set<String> rebootingNodes) {
    this.overview = overview;
    this.rebootingNodes = rebootingNodes;
    overview.pools().forEach(pool -> poolsByName.put(pool.name(), pool));
    for (Volume volume : overview.volumes()) {
      for (PoolOverview.Member member : volume.members()) {
        pool(member.pool()).ifPresent(pool -> poolsByDisk.put(member.disk(), pool));
      }
    }
  }

  /** Returns the findings of the pools, and those of the given ones that they do not replace. */
  List<HealthFinding> apply(List<HealthFinding> findings) {
    List<HealthFinding> result = new ArrayList<>();
    Map<Pool, List<HealthFinding>> symptoms = new HashMap<>();
    for (HealthFinding finding : findings) {
      overview.volume(finding.key().array()).ifPresent(volume -> accountForRepair(finding, volume));
      Optional<Pool> cause = causeOf(finding);
      if (cause.isPresent()) {
        symptoms.computeIfAbsent(cause.get(), _ -> new ArrayList<>()).add(finding);
      } else {
        adapt(finding).ifPresent(result::add);
      }
    }
    List<String> covered = new ArrayList<>();
    for (Pool pool : overview.pools()) {
      List<HealthFinding> own = symptoms.getOrDefault(pool, List.of());
      if (pool.fault().isPresent() || volumesOf(own).size() > 1) {
        result.add(degraded(pool, own));
        covered.addAll(volumesOf(own));
      } else {
        result.addAll(own);
      }
      if (pool.duplicate()) {
        result.add(
            new HealthFinding(
                ProblemCode.POOL_DUPLICATE,
                "",
                pool.name(),
                "Pool %s has the same UUID as another pool, so no file is created or removed in either"
                    .formatted(pool.name())));
      }
      shortfall(pool).ifPresent(result::add);
      pool.space()
          .filter(space -> space.usedShare() >= PoolSpace.WARNING_SHARE)
          .ifPresent(space -> result.add(adviseIfFull(spaceLow(pool, space), space)));
    }
    for (Volume volume : overview.volumes()) {
      boolean isCovered = covered.contains(volume.name());
      volume
          .obstacle()
          .flatMap(obstacle -> waiting(volume.name(), obstacle, isCovered))
          .ifPresent(result::add);
    }
    unclaimedFiles().ifPresent(result::add);
    keptFiles().ifPresent(result::add);
    result.addAll(SnapshotHealthCheck.of(overview));
    result.addAll(SnapshotDamageHealthCheck.of(overview));
    SnapshotHealthCheck.ofSpace(overview).ifPresent(result::add);
    result.addAll(ScheduleHealthCheck.of(overview));
    result.addAll(ReplicaHealthCheck.of(overview));
    return result;
  }

  /** Corrects the finding of an array, which does not know that its volume repairs it. */
  private void accountForRepair(HealthFinding finding, Volume volume) {
    HealthFinding.Key key = finding.key();
    if (key.code() == ProblemCode.ARRAY_DEGRADED) {
      finding.lostDisks().stream()
          .filter(disk -> hasLeft(disk, volume))
          .forEach(disk -> finding.describeDisk(disk, "an old copy"));
      if (finding.hasCommand()
          && finding.missingCopies() == 1
          && volume.obstacle().isEmpty()
          && !volume.flawed()) {
        if (volume.replacing()) {
          finding.onlyAutomatic("A new copy is rebuilt automatically");
        } else if (finding.isDefective()) {
          finding.onlyAutomatic("The copy is tried again or replaced automatically");
        }
      }
    } else if (key.code() == ProblemCode.DISK_FAILED && hasLeft(key.subject(), volume)) {
      finding.describeDisk(key.subject(), "an old copy");
      if (finding.hasCommand()
          && files(UnusedFile.KEPT).stream()
              .noneMatch(file -> key.subject().contains(file.file()))) {
        finding
            .onlyAutomatic("It leaves the volume automatically")
            .fallback("If it stays, run:", "mirrorctl remove %s %s", key.array(), key.subject())
            .planned(true);
      }
    }
  }

  /** Returns whether a member file has been discarded, or its pool no longer exists. */
  private static boolean hasLeft(String disk, Volume volume) {
    return PoolFileNames.isPoolFile(disk)
        && volume.members().stream()
            .noneMatch(member -> PoolFileNames.of(member.disk()).equals(PoolFileNames.of(disk)));
  }

  private Optional<Pool> pool(String name) {
    return Optional.ofNullable(poolsByName.get(name));
  }

  private Optional<Pool> poolOfDisk(String disk) {
    return Optional.ofNullable(poolsByDisk.get(disk));
  }

  private List<Pool> unavailablePoolsOf(String array) {
    return overview.volume(array).map(Volume::pools).orElse(List.of()).stream()
        .flatMap(name -> pool(name).stream())
        .filter(pool -> pool.fault().isPresent())
        .toList();
  }

  /** Returns the pool whose fault would explain a finding completely. */
  private Optional<Pool> causeOf(HealthFinding finding) {
    HealthFinding.Key key = finding.key();
    return switch (key.code()) {
      case ARRAY_DEGRADED -> {
        List<Pool> lost = unavailablePoolsOf(key.array());
        yield !lost.isEmpty() && finding.missingCopies() <= lost.size()
            ? Optional.of(lost.getFirst())
            : finding.returningDisk().flatMap(this::poolOfDisk);
      }
      case DISK_UNRESPONSIVE, SPARE_UNAVAILABLE -> poolOfDisk(key.subject());
      case DISK_FAILED -> poolOfDisk(key.subject()).filter(pool -> pool.fault().isPresent());
      default -> Optional.empty();
    };
  }

  /** Returns the form that a finding takes if it concerns a volume, or empty if it has none. */
  private Optional<HealthFinding> adapt(HealthFinding finding) {
    HealthFinding.Key key = finding.key();
    Optional<Pool> pool = poolOfDisk(key.subject());
    return switch (key.code()) {
      // A pool limits its promises itself, and may have been told to exceed its capacity.
      case MEMBER_SPACE_LOW -> Optional.of(finding).filter(_ -> pool.isEmpty());
      case STATE_SPACE_LOW, CERTIFICATE_EXPIRING ->
          Optional.of(pool.map(server -> finding.about(server.name())).orElse(finding));
      case ARRAY_WAITING ->
          Optional.of(
              unavailablePoolsOf(key.array()).isEmpty()
                  ? finding
                  : finding
                      .advice(
                          "Restore its pools. If a pool is lost for good, start the waiting volumes from their other copies, which loses any data that only that pool has:")
                      .command("mirrorctl assemble --volumes --run"));
      default -> Optional.of(finding);
    };
  }

  private static List<String> volumesOf(List<HealthFinding> findings) {
    return findings.stream().map(finding -> finding.key().array()).distinct().sorted().toList();
  }

  private boolean anyWaits(List<String> volumes, Obstacle.Kind kind) {
    return volumes.stream()
        .flatMap(name -> overview.volume(name).flatMap(Volume::obstacle).stream())
        .anyMatch(obstacle -> obstacle.kind() == kind);
  }

  /** Explains the wait of the first volume whose copy no pool can take. */
  private Optional<String> lackOfPool(List<String> volumes) {
    return volumes.stream()
        .flatMap(name ->
            overview.volume(name).flatMap(Volume::obstacle).stream()
                .filter(obstacle -> obstacle.kind() == Obstacle.Kind.NO_POOL)
                .map(obstacle -> "Volume %s waits, because %s".formatted(name, obstacle.reason())))
        .findFirst();
  }

  private HealthFinding degraded(Pool pool, List<HealthFinding> symptoms) {
    List<String> volumes =
        volumesOf(
            symptoms.stream().filter(one -> one.key().code() != ProblemCode.DISK_FAILED).toList());
    String effect =
        "%s a copy: %s"
            .formatted(count(volumes.size(), "volume lacks", "volumes lack"), abbreviate(volumes));
    String headline =
        pool.fault().isEmpty()
            ? "In pool %s, %s".formatted(pool.name(), effect)
            : "Pool %s is unavailable%s"
                .formatted(pool.name(), volumes.isEmpty() ? "" : ", and " + effect);
    var finding =
        new HealthFinding(ProblemCode.POOL_DEGRADED, "", pool.name(), headline)
            .awaits(pool.unreachable() ? List.of(hostOf(pool)) : List.of())
            .planned(
                symptoms.isEmpty()
                    ? rebootingNodes.contains(hostOf(pool))
                    : symptoms.stream().allMatch(HealthFinding::isPlanned));
    pool.fault().ifPresent(fault -> finding.detail("Cause: " + fault));
    Optional<String> lackOfPool = lackOfPool(volumes);
    lackOfPool.ifPresent(finding::detail);
    if (pool.fault().isPresent()) {
      return adviseUnavailable(finding.automatic(outlook(pool, volumes)), pool, volumes);
    }
    return lackOfPool.isPresent()
        ? finding
            .advice("Free space in a pool, or add one on a host or disk that holds no other copy:")
            .command("mirrorctl setup --pool NEW")
        : finding
            .automatic("The copies are restored automatically while the pool works and has space")
            .advice("Keep the other pools running until then.");
  }

  private boolean isReplacingAll(List<String> volumes) {
    return !volumes.isEmpty() && replacing(volumes).equals(volumes);
  }

  private List<String> replacing(List<String> volumes) {
    return volumes.stream()
        .flatMap(name -> overview.volume(name).stream())
        .filter(Volume::replacing)
        .map(Volume::name)
        .toList();
  }

  private static String hostOf(Pool pool) {
    return pool.name().substring(0, pool.name().lastIndexOf(':'));
  }

  /** Says what happens to the copies of an unavailable pool without an operator. */
  private String outlook(Pool pool, List<String> volumes) {
    if (overview.volumesIn(pool).isEmpty()) {
      return "No volume uses the pool";
    } else if (anyWaits(volumes, Obstacle.Kind.OPERATOR)) {
      return "Some of its copies are not replaced automatically";
    } else if (anyWaits(volumes, Obstacle.Kind.NO_POOL)) {
      return "Its copies are updated if it returns. The other pools cannot take all of them";
    } else if (isReplacingAll(volumes)) {
      return "Its copies are being rebuilt in other pools";
    } else if (!replacing(volumes).isEmpty()) {
      return "Its copies of %s are being rebuilt in other pools. The others are updated if it returns, or rebuilt after the time in replace-after"
          .formatted(abbreviate(replacing(volumes)));
    }
    return "Its copies are updated if it returns. Otherwise, they are rebuilt after the time in replace-after, if other pools can take them";
  }

  private HealthFinding adviseUnavailable(HealthFinding finding, Pool pool, List<String> volumes) {
    String host = hostOf(pool);
    String name = pool.name().substring(host.length() + 1);
    List<String> stranded = overview.snapshotsDependingOn(List.of(pool.name()));
    if (!stranded.isEmpty()) {
      finding.detail("No other copy of %s is available".formatted(abbreviate(stranded)));
      if (pool.unreachable() && overview.volumesIn(pool).isEmpty()) {
        return finding.advice(
            "Restore the pool. If it is lost for good, remove each of the snapshots %s with mirrorctl delete VOLUME@NAME --force."
                .formatted(abbreviate(stranded)));
      }
    }
    if (!pool.unreachable()) {
      String swap = "mirrorctl setup --replace-pool %s --with NEW";
      String condition = "If the disk is dead, connect a blank one, and write its path for NEW:";
      finding.host(host);
      return pool.lasting()
          ? finding
              .advice("If you have repaired the disk, mirrorctl setup tries it again. " + condition)
              .command(swap, name)
          : finding
              .advice("A disk that setup has formatted returns by itself after a brief error.")
              .fallback(condition, swap, name);
    }
    String check =
        "If the pool does not return, check %s, its service mirrorctl-disk@%s and its disk. "
            .formatted(host, name);
    if (overview.volumesIn(pool).isEmpty()) {
      return finding.advice(check + "If that host is gone, remove it from the cluster.");
    } else if (anyWaits(volumes, Obstacle.Kind.NO_POOL)) {
      return finding
          .advice(check + "If that host is gone, add a pool on a host that holds no other copy:")
          .command("mirrorctl setup --pool NEW");
    } else if (anyWaits(volumes, Obstacle.Kind.OPERATOR) && !pool.draining()) {
      return finding
          .advice(check + "If that host is gone, rebuild the copies in other pools:")
          .command("mirrorctl replace --pool %s", pool.name());
    }
    return finding.advice(
        isReplacingAll(volumes) || pool.draining()
            ? check.strip()
            : check
                + "If that host is gone, mirrorctl replace --pool %s ends the wait."
                    .formatted(pool.name()));
  }

  /** Replaces the advice to trim, because a trim waits behind the writes that wait for space. */
  private static HealthFinding adviseIfFull(HealthFinding finding, PoolOverview.Space space) {
    long freeBytes = space.capacityBytes() - space.usedBytes();
    return freeBytes > Math.min(MAX_FREE_BYTES_WHEN_FULL, space.capacityBytes() / 25)
        ? finding
        : finding
            .advice(
                "Delete any snapshots or foreign files that you do not need, or enlarge the pool. Trimming alone cannot free a full pool. For the steps, and for the use of the pool's reserve, run:")
            .command("mirrorctl help full-pool");
  }

  private static HealthFinding spaceLow(Pool pool, PoolOverview.Space space) {
    return new HealthFinding(
        ProblemCode.POOL_SPACE_LOW,
        "",
        pool.name(),
        "Pool %s is %d %% full, with %s left%s"
            .formatted(
                pool.name(),
                (int) (100 * space.usedShare()),
                ByteSize.format(Math.max(0, space.capacityBytes() - space.usedBytes())),
                space.usedShare() >= PoolSpace.LIMIT_SHARE
                    ? ", and accepts no new or larger volumes"
                    : ""));
  }

  /**
   * Returns the finding for an obstacle, unless another finding already gives the remedy.
   *
   * @param covered whether the finding of a pool names the volume
   */
  private static Optional<HealthFinding> waiting(
      String volume, Obstacle obstacle, boolean covered) {
    var finding =
        new HealthFinding(
                ProblemCode.VOLUME_WAITING,
                volume,
                volume,
                "Volume %s %s"
                    .formatted(
                        volume,
                        switch (obstacle.kind()) {
                          case NAMESAKE -> "does not start, because unclaimed files have its name";
                          case CREATE -> "is not completely created";
                          case NO_POOL -> "needs a pool for a new copy";
                          case GROW -> "has not finished growing";
                          case OPERATOR, FAILED_STEP -> "is waiting";
                        }))
            .detail("Cause: " + obstacle.reason());
    return switch (obstacle.kind()) {
      case NAMESAKE ->
          Optional.of(
              finding.advice(
                  "Decide which data is current. To use the unclaimed files, run mirrorctl stop %1$s --forget and mirrorctl assemble %1$s --remember, adding --uuid with the UUID in their names. Otherwise, remove each with mirrorctl delete POOL/FILE --force."
                      .formatted(volume)));
      case CREATE ->
          Optional.of(
              finding
                  .advice(
                      "Restore its pools, and it is completed automatically. To cancel it, run:")
                  .command("mirrorctl delete %s --force", volume));
      case NO_POOL ->
          Optional.of(
                  finding
                      .advice(
                          "Free space in a pool, or add one on a host or disk that holds no other copy:")
                      .command("mirrorctl setup --pool NEW"))
              .filter(_ -> !covered);
      case GROW ->
          Optional.of(finding.advice("Restore its missing copies, and it grows automatically."));
      case OPERATOR -> Optional.empty();
      case FAILED_STEP -> Optional.of(finding.planned(true)).filter(_ -> !covered);
    };
  }

  /** Reports a pool that is not nearly full yet, but can no longer keep its promises. */
  private static Optional<HealthFinding> shortfall(Pool pool) {
    return pool.space()
        .filter(space ->
            space.usedShare() < PoolSpace.WARNING_SHARE && space.shortfallBytes().isPresent())
        .map(space ->
            new HealthFinding(
                    ProblemCode.POOL_SPACE_LOW,
                    "",
                    pool.name(),
                    "Pool %s lacks %s of the space that it has promised, so writes to its volumes can fill it"
                        .formatted(
                            pool.name(), ByteSize.format(space.shortfallBytes().orElseThrow())))
                .advice(
                    "Remove other files from its file system, delete snapshots, or enlarge it. To accept the risk, run mirrorctl setup --overcommit N on its host."));
  }

  private List<UnusedFile> files(String state) {
    return overview.files().stream().filter(file -> file.state().equals(state)).toList();
  }

  private Optional<HealthFinding> unclaimedFiles() {
    List<UnusedFile> files = files(UnusedFile.UNCLAIMED);
    List<String> volumes = files.stream().map(UnusedFile::volume).distinct().sorted().toList();
    return volumes.stream()
        .findFirst()
        .map(first ->
            new HealthFinding(
                    ProblemCode.FILES_UNCLAIMED,
                    "",
                    "pools",
                    "%s to no volume, and may hold the data of %s"
                        .formatted(
                            count(files.size(), "file in a pool belongs", "files in pools belong"),
                            abbreviate(volumes)))
                .advice(
                    "If the data is not needed, remove each file with mirrorctl delete POOL/FILE --force. To use a volume again, run:")
                .command("mirrorctl assemble %s --remember", first));
  }

  private Optional<HealthFinding> keptFiles() {
    List<UnusedFile> files = files(UnusedFile.KEPT);
    return files.stream()
        .findFirst()
        .map(first ->
            new HealthFinding(
                    ProblemCode.FILES_KEPT,
                    "",
                    "pools",
                    "%s kept, and may hold data that is missing from %s"
                        .formatted(
                            count(files.size(), "replaced file is", "replaced files are"),
                            abbreviate(files.stream().map(UnusedFile::volume).distinct().toList())))
                .advice(
                    "mirrorctl status shows the reason for each file. When you are sure that a file is not needed, run:")
                .command("mirrorctl delete %s --force", first.name()));
  }

  private static String count(int number, String one, String many) {
    return number + " " + (number == 1 ? one : many);
  }
}
