package io.mirrorctl.node.daemon.health;

import io.mirrorctl.core.array.ArrayStatus;
import io.mirrorctl.core.array.MemberState;
import io.mirrorctl.core.block.DiskPathCheckCache;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.env.Timeouts;
import io.mirrorctl.core.readd.DiskFailureCause;
import io.mirrorctl.nbd.DiskServerHealthSource;
import io.mirrorctl.node.daemon.PoolOverview;
import io.mirrorctl.node.daemon.ProblemCode;
import io.mirrorctl.node.daemon.arrays.RunningArray;
import io.mirrorctl.node.daemon.meter.MeteredDisk;
import java.util.HashMap;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.UUID;
import java.util.function.Consumer;
import java.util.function.Function;
import java.util.function.Supplier;
import java.util.stream.Stream;

/**
 * Finds the problems of the disks that an array still uses, including its spares.
 *
 * <p>Threading: one thread at a time. No method blocks.
 */
final class MemberDiskHealthCheck {
  private static final long MIN_FREE_BYTES = 1 << 20;
  private static final long SLOW_THRESHOLD_MILLIS = 1_000;

  /**
   * The time without a completed request after which a disk can count as unresponsive. It is less
   * than the stall threshold, so that no disk counts as the working copy when all hang together.
   */
  private static final long MIN_SILENCE_MILLIS =
      ArrayHealthChecker.STALL_THRESHOLD_MILLIS - SLOW_THRESHOLD_MILLIS;

  private final RunningArray array;
  private final Function<String, Optional<MeteredDisk>> openDisks;
  private final Env env;
  private final Map<MeteredDisk, AsyncProbeResultCache<Inspection>> probes = new LinkedHashMap<>();
  private final Map<UUID, DiskErrorHistory> errors = new HashMap<>();
  private PoolOverview latestPools = PoolOverview.NONE;

  /**
   * The result of inspecting one disk. The inspection runs in the background, because its system
   * calls can block.
   *
   * @param report the text that a remote disk's server had sent when the inspection began
   */
  private record Inspection(
      Optional<String> report, Optional<String> fault, HostResourceStatus host) {}

  /** What is wrong with a disk, as a predicate, and the error that shows it, which may be blank. */
  private record Fault(String state, String error) {}

  MemberDiskHealthCheck(
      RunningArray array, Function<String, Optional<MeteredDisk>> openDisks, Env env) {
    this.array = array;
    this.openDisks = openDisks;
    this.env = env;
  }

  void findProblems(ArrayStatus status, PoolOverview pools, Consumer<HealthFinding> out) {
    latestPools = pools;
    refreshProbes(status);
    boolean hasWorkingCopy =
        status.members().stream()
            .anyMatch(member ->
                member.state() instanceof MemberState.InSync
                    && fault(member, SLOW_THRESHOLD_MILLIS).isEmpty());
    for (ArrayStatus.MemberStatus member : status.members()) {
      errors
          .computeIfAbsent(member.deviceUuid(), _ -> new DiskErrorHistory(env::millis))
          .update(member.readErrors(), corruptBlocks(member), isAway(member, pools));
      if (!(member.state() instanceof MemberState.Faulty)) {
        fault(member, ArrayHealthChecker.STALL_THRESHOLD_MILLIS)
            .map(fault -> unresponsive(member, fault.state(), hasWorkingCopy).cause(fault.error()))
            .or(() -> slow(member))
            .ifPresent(out);
        findErrors(member, out);
      }
    }
    array
        .risks()
        .all()
        .forEach(risk ->
            out.accept(
                new HealthFinding(
                        ProblemCode.MEMBER_AT_RISK,
                        array.name(),
                        risk.disk(),
                        risk.disk() + " " + risk.fault())
                    .advice(risk.advice())));
  }

  /**
   * Returns whether some in-sync disk shows no sign of a fault, so that a client's request would
   * succeed now. Call {@link #findProblems} first.
   */
  boolean hasSoundCopy(ArrayStatus status) {
    return status.members().stream()
        .anyMatch(member ->
            member.state() instanceof MemberState.InSync
                && fault(member, ArrayHealthChecker.STALL_THRESHOLD_MILLIS).isEmpty()
                && !hasErrors(member)
                && openDisks.apply(member.disk()).filter(this::refusesRequests).isEmpty());
  }

  private boolean refusesRequests(MeteredDisk disk) {
    return disk.failures().showsDefect(DiskErrorHistory.WINDOW)
        || Optional.ofNullable(probes.get(disk))
            .flatMap(probe -> probe.latest().host().member())
            .filter(space -> space.unallocatedBytes() > 0 && space.freeBytes() < MIN_FREE_BYTES)
            .isPresent();
  }

  private boolean hasErrors(ArrayStatus.MemberStatus member) {
    DiskErrorHistory history = errors.get(member.deviceUuid());
    return member.badSectors() > 0 || (history != null && history.hasRecentErrors());
  }

  /** Returns whether the whole disk is absent, as opposed to having unreadable sectors. */
  private boolean isAway(ArrayStatus.MemberStatus member, PoolOverview pools) {
    boolean lacksPool =
        pools.volume(array.name()).stream()
            .flatMap(volume -> volume.members().stream())
            .filter(copy -> copy.disk().equals(member.disk()))
            .anyMatch(copy ->
                pools.pools().stream()
                    .anyMatch(pool -> pool.name().equals(copy.pool()) && pool.fault().isPresent()));
    return lacksPool
        || (member.state() instanceof MemberState.Faulty
            && array.mirror().reAdd().unusedDisks().stream()
                .anyMatch(disk ->
                    disk.disk().equals(member.disk())
                        && disk.cause() == DiskFailureCause.UNREACHABLE));
  }

  private long corruptBlocks(ArrayStatus.MemberStatus member) {
    return array
        .mirror()
        .checksums()
        .status()
        .map(checksums -> checksums.wrongBlocks().getOrDefault(member.disk(), 0L))
        .orElse(0L);
  }

  /**
   * Returns the resource status (free space and certificates) of each disk's host, as of the last
   * call to {@link #findProblems}.
   */
  Stream<DiskSpaceAndCertExpiryCheck.Source> resources() {
    return probes.entrySet().stream()
        .map(probe ->
            new DiskSpaceAndCertExpiryCheck.Source(
                array.name(),
                probe.getKey().name(),
                "the server of " + probe.getKey().name(),
                probe.getValue().latest().host()));
  }

  /**
   * Starts a background inspection of each open disk of the array, if one is due. Faulty disks are
   * included, because a full file system may be the reason for their failure.
   */
  private void refreshProbes(ArrayStatus status) {
    List<MeteredDisk> disks =
        status.members().stream()
            .flatMap(member -> openDisks.apply(member.disk()).stream())
            .toList();
    probes.keySet().retainAll(disks);
    errors
        .keySet()
        .retainAll(status.members().stream().map(ArrayStatus.MemberStatus::deviceUuid).toList());
    for (MeteredDisk disk : disks) {
      AsyncProbeResultCache<Inspection> probe = probes.computeIfAbsent(disk, this::newProbe);
      Optional<String> report = serverReport(disk);
      if (report.isEmpty() || !report.equals(probe.latest().report())) {
        probe.refresh();
      }
    }
  }

  /** Returns the cached text that is the only input to the inspection of a remote disk. */
  private static Optional<String> serverReport(MeteredDisk disk) {
    return disk.isRemote() && disk.device() instanceof DiskServerHealthSource server
        ? Optional.of(server.hostReport())
        : Optional.empty();
  }

  private AsyncProbeResultCache<Inspection> newProbe(MeteredDisk disk) {
    return new AsyncProbeResultCache<>(
        disk.name(),
        new Inspection(Optional.empty(), Optional.empty(), HostResourceStatus.UNKNOWN),
        DiskPathCheckCache.POLL_INTERVAL,
        () ->
            new Inspection(
                serverReport(disk),
                disk.isRemote() ? Optional.empty() : disk.trouble(),
                HostResourceStatus.of(disk.device())),
        env);
  }

  private Optional<Fault> fault(ArrayStatus.MemberStatus member, long limitMillis) {
    return openDisks
        .apply(member.disk())
        .flatMap(disk -> {
          if (!disk.isConnected()) {
            return Optional.of(
                new Fault(
                    "is unreachable", disk.trouble().orElse("").replace(disk.name() + ": ", "")));
          }
          if (isUnresponsive(disk, () -> neighborsOf(member), limitMillis)) {
            return Optional.of(new Fault("does not respond", ""));
          }
          return Optional.ofNullable(probes.get(disk))
              .flatMap(probe -> probe.latest().fault())
              .map(error -> new Fault("is unusable", error));
        });
  }

  /**
   * Returns whether a disk completes no requests although one has waited for the given time, or
   * whether a request is stuck while others complete.
   *
   * @param neighbors the members that share the disk's pool, behind whose requests it may wait
   */
  static boolean isUnresponsive(
      MeteredDisk disk, Supplier<Stream<MeteredDisk>> neighbors, long limitMillis) {
    long silence = Math.max(limitMillis, MIN_SILENCE_MILLIS);
    return (disk.inFlight().oldestMillis() >= limitMillis
            && disk.millisSinceSuccess() >= silence
            && neighbors.get().allMatch(other -> other.millisSinceSuccess() >= silence))
        || disk.inFlight().stalledMillis() >= Timeouts.SLOW_DISK.toMillis();
  }

  private Stream<MeteredDisk> neighborsOf(ArrayStatus.MemberStatus member) {
    List<PoolOverview.Member> all =
        latestPools.volumes().stream().flatMap(volume -> volume.members().stream()).toList();
    return all.stream()
        .filter(own -> own.disk().equals(member.disk()))
        .flatMap(own -> all.stream().filter(other -> other.pool().equals(own.pool())))
        .flatMap(other -> openDisks.apply(other.disk()).stream());
  }

  /** Describes each disk that might be delaying client requests. */
  Stream<String> delays(ArrayStatus status) {
    return status.members().stream()
        .filter(member -> member.state().receives())
        .flatMap(member -> delay(member).stream());
  }

  private Optional<String> delay(ArrayStatus.MemberStatus member) {
    if (fault(member, SLOW_THRESHOLD_MILLIS).isPresent()) {
      return Optional.of("disk %s does not respond".formatted(member.disk()));
    }
    return hasWaited(member, SLOW_THRESHOLD_MILLIS)
        ? Optional.of("disk %s is slow".formatted(member.disk()))
        : Optional.empty();
  }

  private boolean hasWaited(ArrayStatus.MemberStatus member, long millis) {
    return openDisks
        .apply(member.disk())
        .filter(disk -> disk.inFlight().oldestMillis() >= millis)
        .isPresent();
  }

  private Optional<HealthFinding> slow(ArrayStatus.MemberStatus member) {
    return hasWaited(member, ArrayHealthChecker.STALL_THRESHOLD_MILLIS)
        ? Optional.of(
            new HealthFinding(
                ProblemCode.DISK_SLOW,
                array.name(),
                member.disk(),
                "Disk %s of %s is working, but slowly".formatted(member.disk(), array.name())))
        : Optional.empty();
  }

  private HealthFinding unresponsive(
      ArrayStatus.MemberStatus member, String fault, boolean hasWorkingCopy) {
    String name = array.name();
    String disk = member.disk();
    if (member.state() instanceof MemberState.Spare) {
      return new HealthFinding(
              ProblemCode.SPARE_UNAVAILABLE,
              name,
              disk,
              "Spare %s of %s %s".formatted(disk, name, fault))
          .planned(
              openDisks
                  .apply(disk)
                  .filter(open -> open.hasAnnouncedShutdown(NodeHealthMonitor.PLANNED_WORK_LIMIT))
                  .isPresent())
          .automatic("It is used again automatically when it responds.")
          .fallback("If it will not return, run:", "mirrorctl remove %s %s", name, disk);
    }
    if (member.state() instanceof MemberState.InSync && !hasWorkingCopy) {
      return new HealthFinding(
          ProblemCode.LAST_COPY_UNRESPONSIVE,
          name,
          disk,
          "%s has no working copy, because disk %s %s".formatted(name, disk, fault));
    }
    return new HealthFinding(
            ProblemCode.DISK_UNRESPONSIVE,
            name,
            disk,
            "Disk %s of %s %s".formatted(disk, name, fault))
        .advice("Check the disk and its connection.")
        .fallback(
            "To continue without it before its timeout expires, run:",
            "mirrorctl fail %s %s",
            name,
            disk);
  }

  private void findErrors(ArrayStatus.MemberStatus member, Consumer<HealthFinding> out) {
    if (hasErrors(member)) {
      out.accept(
          new HealthFinding(
                  ProblemCode.DISK_ERRORS,
                  array.name(),
                  member.disk(),
                  "Disk %s of %s is unreliable".formatted(member.disk(), array.name()))
              .detail(
                  "Read errors: %d, corrupt blocks: %d, bad sectors: %d"
                      .formatted(member.readErrors(), corruptBlocks(member), member.badSectors()))
              .fallback(
                  "If the errors continue, replace it with an empty disk:",
                  "mirrorctl replace %s %s --with NEW",
                  array.name(),
                  member.disk()));
    }
  }
}
