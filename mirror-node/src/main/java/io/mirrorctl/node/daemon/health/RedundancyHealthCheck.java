package io.mirrorctl.node.daemon.health;

import io.mirrorctl.core.array.ArrayStatus;
import io.mirrorctl.core.array.MemberState;
import io.mirrorctl.core.readd.DiskFailureCause;
import io.mirrorctl.core.readd.DiskId;
import io.mirrorctl.core.readd.DiskRemedy;
import io.mirrorctl.core.readd.ReAddStatus;
import io.mirrorctl.core.readd.UnusedDisk;
import io.mirrorctl.node.answer.ReportedState.OfMember;
import io.mirrorctl.node.daemon.ProblemCode;
import io.mirrorctl.node.daemon.Severity;
import io.mirrorctl.node.daemon.arrays.RunningArray;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Comparator;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.TreeMap;
import java.util.function.Consumer;
import java.util.stream.Stream;

/**
 * A health check that compares the number of an array's in-sync copies with the configured number.
 * If copies are missing, the check explains why.
 */
final class RedundancyHealthCheck {
  /** The time that a spare gets to appear after the node has started the array. */
  private static final Duration SPARE_START_TIME = Duration.ofSeconds(10);

  private static final String OUT_OF_SERVICE = "is out of service";

  private RedundancyHealthCheck() {}

  static void findProblems(RunningArray array, ArrayStatus status, Consumer<HealthFinding> out) {
    String name = array.name();
    if (inState(status, OfMember.IN_SYNC).isEmpty()) {
      out.accept(
          new HealthFinding(
              ProblemCode.ARRAY_FAILED, name, name, name + " has failed: no member is in sync"));
      return;
    }
    array.mirror().reAdd().missingSpares().forEach(spare -> out.accept(missingSpare(array, spare)));
    if (status.degraded()) {
      out.accept(degraded(array, status));
      return;
    }
    for (ArrayStatus.MemberStatus member : inState(status, OfMember.FAULTY)) {
      out.accept(unneeded(array, member));
    }
    if (!inState(status, OfMember.REPLACING).isEmpty()) {
      out.accept(
          new HealthFinding(
              ProblemCode.SYNC_RUNNING,
              name,
              name,
              "A disk of %s is being replaced".formatted(name)));
    } else if (status.neededChunks() > 0 && !status.readOnly()) {
      out.accept(
          new HealthFinding(
              ProblemCode.SYNC_RUNNING,
              name,
              name,
              "The disks of %s are being resynced".formatted(name)));
    }
  }

  private static HealthFinding missingSpare(RunningArray array, DiskId spare) {
    String name = array.name();
    var finding =
        new HealthFinding(
                ProblemCode.SPARE_UNAVAILABLE,
                name,
                spare.name(),
                "Spare %s of %s is missing".formatted(spare.name(), name))
            .automatic("It is added automatically when it returns.")
            .fallback("If it will not return, run:", "mirrorctl remove %s %s", name, spare.name());
    return array.uptime().compareTo(SPARE_START_TIME) < 0
        ? finding.severity(Severity.INFO)
        : finding;
  }

  private static HealthFinding unneeded(RunningArray array, ArrayStatus.MemberStatus member) {
    String name = array.name();
    var finding =
        new HealthFinding(
                ProblemCode.DISK_FAILED,
                name,
                member.disk(),
                "%s has all its copies and no longer uses disk %s".formatted(name, member.disk()))
            .detail(cause(array, member))
            .severity(
                ((MemberState.Faulty) member.state()).isPlanned()
                    ? Severity.INFO
                    : Severity.WARNING);
    Optional<String> reasonToKeep = array.members().reasonToKeep(member.disk());
    if (reasonToKeep.isPresent()) {
      return finding.advice("Keep the disk unchanged, because %s.".formatted(reasonToKeep.get()));
    }
    Optional<UnusedDisk> unused = lookUp(member, array.mirror().reAdd().unusedDisks());
    if (unused
        .filter(
            disk -> disk.cause() == DiskFailureCause.REPLACED && disk.remedy() == DiskRemedy.KEEP)
        .isPresent()) {
      return finding.remedy(unused.get());
    }
    if (array.mirror().reAdd().isActive()
        && unused.filter(disk -> disk.state() == ReAddStatus.State.WAITING).isPresent()) {
      // A host that a spare has replaced has exceeded the time for a planned reboot.
      return finding
          .severity(Severity.WARNING)
          .automatic("It becomes a spare automatically when it returns.")
          .fallback("If it will not return, run:", "mirrorctl remove %s %s", name, member.disk());
    }
    return finding
        .advice("To remove the disk from the array, run:")
        .command("mirrorctl remove %s %s", name, member.disk());
  }

  private static boolean hasBadSectors(ArrayStatus status) {
    return inState(status, OfMember.IN_SYNC).stream().anyMatch(member -> member.badSectors() > 0);
  }

  private static HealthFinding degraded(RunningArray array, ArrayStatus status) {
    String name = array.name();
    int copies = inState(status, OfMember.IN_SYNC).size();
    List<ArrayStatus.MemberStatus> rebuilding = inState(status, OfMember.RECOVERING);
    List<ArrayStatus.MemberStatus> failed =
        inState(status, OfMember.FAULTY).stream()
            .filter(member -> !member.state().equals(MemberState.Faulty.REPLACED))
            .toList();
    int vacant = status.raidDisks() - copies - rebuilding.size();
    List<UnusedDisk> unused =
        array.mirror().reAdd().unusedDisks().stream()
            .filter(disk -> disk.cause() != DiskFailureCause.REPLACED)
            .toList();
    List<UnusedDisk> missing =
        unused.stream()
            .filter(disk -> !array.hasDisk(disk.disk()) && isFault(disk.cause()))
            .toList();
    // A disk that is faulty on one node is missing on a node that has started since.
    Map<String, String> states = new TreeMap<>();
    failed.forEach(member ->
        states.put(
            member.disk(),
            lookUp(member, unused)
                .map(RedundancyHealthCheck::outOfService)
                .orElse(OUT_OF_SERVICE)));
    missing.forEach(disk -> states.put(disk.disk(), outOfService(disk)));
    List<String> lost = List.copyOf(states.keySet());
    rebuilding.forEach(member -> states.put(member.disk(), "is being rebuilt"));
    List<String> reasons = new ArrayList<>();
    states.forEach((disk, state) -> reasons.add("disk %s %s".formatted(disk, state)));
    boolean explained = vacant <= failed.size() + missing.size();
    if (!explained) {
      reasons.add("a disk is missing");
    }
    HealthFinding finding =
        new HealthFinding(
                ProblemCode.ARRAY_DEGRADED,
                name,
                name,
                "%s has %d of %d copies: %s"
                    .formatted(name, copies, status.raidDisks(), String.join("; ", reasons)))
            .lostDisks(lost)
            .lacks(status.raidDisks() - copies, returningDisk(status, unused))
            .planned(
                explained
                    && missing.stream().allMatch(RedundancyHealthCheck::isPlanned)
                    && failed.stream()
                        .allMatch(member ->
                            lookUp(member, unused)
                                .map(RedundancyHealthCheck::isPlanned)
                                .orElse(((MemberState.Faulty) member.state()).isPlanned())));
    failed.forEach(member -> finding.detail(cause(array, member)));
    if (status.readOnly()) {
      return finding.advice(
          "A read-only array is not rebuilt. Assemble it for writing to restore its redundancy.");
    }
    if (vacant <= 0) {
      return finding
          .automatic("The rebuild restores the missing copies.")
          .advice("Keep the other disks running until it has finished.");
    }
    Optional<UnusedDisk> next =
        unused.stream()
            .filter(disk -> disk.remedy() == DiskRemedy.KEEP_AND_ADD_NEW)
            .findFirst()
            .or(() ->
                failed.isEmpty()
                    ? missing.stream()
                        .min(Comparator.comparing(disk -> !disk.cause().isTransient()))
                    : lookUp(failed.getFirst(), unused));
    if (next.isPresent()) {
      return finding.remedy(next.get());
    }
    // The cause of the failure is not known, or not yet.
    if (hasBadSectors(status)
        || inState(status, OfMember.IN_SYNC).stream().anyMatch(member -> member.readErrors() > 0)) {
      return finding
          .advice("An in-sync disk has errors. Keep the old disk unchanged, and add an empty one:")
          .command("mirrorctl add %s NEW", name);
    }
    return failed.isEmpty()
        ? finding
            .advice("Reconnect and re-add the missing disk, or add an empty one:")
            .command("mirrorctl add %s NEW", name)
        : finding
            .advice("If the disk is defective, add a new one. If it works, run:")
            .command("mirrorctl re-add %s %s", name, failed.getFirst().disk());
  }

  /** Returns the disk of the only missing copy, if it is being rebuilt or will be re-added. */
  private static Optional<String> returningDisk(ArrayStatus status, List<UnusedDisk> unused) {
    if (status.raidDisks() - inState(status, OfMember.IN_SYNC).size() > 1) {
      return Optional.empty();
    }
    return Stream.concat(
            inState(status, OfMember.RECOVERING).stream().map(ArrayStatus.MemberStatus::disk),
            unused.stream()
                .filter(
                    disk -> disk.cause().isTransient() && disk.state() != ReAddStatus.State.MANUAL)
                .map(UnusedDisk::disk))
        .findFirst();
  }

  /**
   * Returns whether the given cause of a disk failure is a fault that can explain why the array
   * lacks a copy. A disk that an operator excluded does not count as a fault, because the disk
   * might have been removed long ago.
   */
  private static boolean isFault(DiskFailureCause cause) {
    return cause.isTransient()
        || cause == DiskFailureCause.FLAPPING
        || cause == DiskFailureCause.SOURCE_ERRORS
        || cause == DiskFailureCause.DISK_ERROR;
  }

  private static boolean isPlanned(UnusedDisk disk) {
    return disk.cause() == DiskFailureCause.SHUTDOWN && disk.state() != ReAddStatus.State.MANUAL;
  }

  private static Optional<UnusedDisk> lookUp(
      ArrayStatus.MemberStatus member, List<UnusedDisk> unused) {
    return unused.stream().filter(disk -> disk.disk().equals(member.disk())).findFirst();
  }

  private static String outOfService(UnusedDisk disk) {
    return disk.cause() == DiskFailureCause.UNKNOWN
        ? OUT_OF_SERVICE
        : "%s (%s)".formatted(OUT_OF_SERVICE, disk.cause().description());
  }

  private static String cause(RunningArray array, ArrayStatus.MemberStatus member) {
    String prefix = member.disk() + ": ";
    return array
        .account()
        .causeOf(member)
        .map(cause -> prefix + cause.replace(prefix, ""))
        .orElse("");
  }

  private static List<ArrayStatus.MemberStatus> inState(ArrayStatus status, OfMember state) {
    return status.members().stream()
        .filter(member -> state.matches(member.state().word()))
        .toList();
  }
}
