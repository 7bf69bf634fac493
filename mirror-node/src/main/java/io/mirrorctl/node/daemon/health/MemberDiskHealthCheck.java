package io.mirrorctl.node.daemon.health;

import io.mirrorctl.core.array.ArrayStatus;
import io.mirrorctl.core.array.MemberState;
import io.mirrorctl.core.block.DiskPathCheckCache;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.node.daemon.ProblemCode;
import io.mirrorctl.node.daemon.arrays.RunningArray;
import io.mirrorctl.node.daemon.meter.MeteredDisk;
import java.time.Duration;
import java.util.HashMap;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.UUID;
import java.util.function.Consumer;
import java.util.function.Function;
import java.util.stream.Stream;

/**
 * Finds the problems of the disks that an array still uses, including its spares.
 *
 * <p>Threading: one thread at a time. No method blocks.
 */
final class MemberDiskHealthCheck {
  private static final Duration ERROR_WINDOW = Duration.ofHours(1);
  private static final long MIN_FREE_BYTES = 1 << 20;
  private static final long SLOW_THRESHOLD_MILLIS = 1_000;

  private final RunningArray array;
  private final Function<String, Optional<MeteredDisk>> openDisks;
  private final Env env;
  private final Map<MeteredDisk, AsyncProbeResultCache<Inspection>> probes = new LinkedHashMap<>();
  private final Map<UUID, ErrorCount> errors = new HashMap<>();

  /**
   * The result of inspecting one disk. The inspection runs in the background, because its system
   * calls can block.
   */
  private record Inspection(Optional<String> fault, HostResourceStatus host) {}

  private record ErrorCount(long count, long changedMillis) {}

  MemberDiskHealthCheck(
      RunningArray array, Function<String, Optional<MeteredDisk>> openDisks, Env env) {
    this.array = array;
    this.openDisks = openDisks;
    this.env = env;
  }

  void findProblems(ArrayStatus status, Consumer<HealthFinding> out) {
    refreshProbes(status);
    boolean hasWorkingCopy =
        status.members().stream()
            .anyMatch(member ->
                member.state() instanceof MemberState.InSync
                    && fault(member, SLOW_THRESHOLD_MILLIS).isEmpty());
    for (ArrayStatus.MemberStatus member : status.members()) {
      if (!(member.state() instanceof MemberState.Faulty)) {
        fault(member, ArrayHealthChecker.STALL_THRESHOLD_MILLIS)
            .ifPresent(fault -> out.accept(unresponsive(member, fault, hasWorkingCopy)));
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
    return disk.failures().showsDefect(ERROR_WINDOW)
        || Optional.ofNullable(probes.get(disk))
            .flatMap(probe -> probe.latest().host().member())
            .filter(space -> space.unallocatedBytes() > 0 && space.freeBytes() < MIN_FREE_BYTES)
            .isPresent();
  }

  private boolean hasErrors(ArrayStatus.MemberStatus member) {
    ErrorCount last = errors.get(member.deviceUuid());
    return member.badSectors() > 0
        || (last != null
            && last.count() > 0
            && env.millis() - last.changedMillis() < ERROR_WINDOW.toMillis());
  }

  /** Returns the disks that might be delaying client requests. */
  Stream<String> slowDisks(ArrayStatus status) {
    return status.members().stream()
        .filter(
            member -> member.state().receives() && fault(member, SLOW_THRESHOLD_MILLIS).isPresent())
        .map(ArrayStatus.MemberStatus::disk);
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
    disks.forEach(disk -> probes.computeIfAbsent(disk, this::newProbe).refresh());
  }

  private AsyncProbeResultCache<Inspection> newProbe(MeteredDisk disk) {
    return new AsyncProbeResultCache<>(
        disk.name(),
        new Inspection(Optional.empty(), HostResourceStatus.UNKNOWN),
        DiskPathCheckCache.POLL_INTERVAL,
        () ->
            new Inspection(
                disk.isRemote() ? Optional.empty() : disk.trouble(),
                HostResourceStatus.of(disk.device())),
        env);
  }

  private Optional<String> fault(ArrayStatus.MemberStatus member, long limitMillis) {
    return openDisks
        .apply(member.disk())
        .flatMap(disk -> {
          if (!disk.isConnected()) {
            return Optional.of(
                "is unreachable"
                    + disk.trouble()
                        .map(text -> ": " + text.replace(disk.name() + ": ", ""))
                        .orElse(""));
          }
          if (disk.inFlight().oldestMillis() >= limitMillis) {
            return Optional.of("does not respond");
          }
          return Optional.ofNullable(probes.get(disk))
              .flatMap(probe -> probe.latest().fault())
              .map("is unusable: "::concat);
        });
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
          .advice("Restore the spare or its server. If it will not return, run:")
          .command("mirrorctl remove %s %s", name, disk);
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
        .advice(
            "Check the disk and its connection. To continue without it before its timeout expires, run:")
        .command("mirrorctl fail %s %s", name, disk);
  }

  private void findErrors(ArrayStatus.MemberStatus member, Consumer<HealthFinding> out) {
    long corrupt =
        array
            .mirror()
            .checksums()
            .status()
            .map(checksumStatus -> checksumStatus.wrongBlocks().getOrDefault(member.disk(), 0L))
            .orElse(0L);
    long count = member.readErrors() + corrupt;
    errors.merge(
        member.deviceUuid(),
        new ErrorCount(count, env.millis()),
        (old, now) -> old.count() == count ? old : now);
    if (hasErrors(member)) {
      out.accept(
          new HealthFinding(
                  ProblemCode.DISK_ERRORS,
                  array.name(),
                  member.disk(),
                  "Disk %s of %s is unreliable (read errors: %d, corrupt blocks: %d, bad sectors: %d)"
                      .formatted(
                          member.disk(),
                          array.name(),
                          member.readErrors(),
                          corrupt,
                          member.badSectors()))
              .advice("If the errors continue, replace it with an empty disk:")
              .command("mirrorctl replace %s %s --with NEW", array.name(), member.disk()));
    }
  }
}
