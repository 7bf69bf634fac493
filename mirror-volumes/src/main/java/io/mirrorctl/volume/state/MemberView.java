package io.mirrorctl.volume.state;

import io.mirrorctl.core.array.ArrayStatus;
import io.mirrorctl.core.array.ArrayStatus.MemberStatus;
import io.mirrorctl.core.array.MemberState;
import io.mirrorctl.core.array.MirrorArray;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.readd.DiskFailureCause;
import io.mirrorctl.core.readd.DiskFailureHistory;
import java.io.IOException;
import java.util.Comparator;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.TreeMap;

/**
 * The members of a running volume at one moment, by file.
 *
 * @param availableDisks the disks that are in use and connected
 * @param failures the recorded causes of failures, by the name of the disk
 */
public record MemberView(
    ArrayStatus status, List<String> availableDisks, Map<String, DiskFailureCause> failures) {

  /** Creates a view without blocking. The causes can be a second old, or incomplete. */
  public static MemberView of(MirrorArray array) {
    Map<String, DiskFailureCause> failures = new TreeMap<>();
    array.reAdd().unusedDisks().forEach(disk -> failures.put(disk.disk(), disk.cause()));
    return new MemberView(array.status(), array.availableDisks(), failures);
  }

  /** Creates a view with the causes that are recorded now. */
  public static MemberView read(MirrorArray array) throws IOException {
    ArrayStatus status = array.status();
    Map<String, DiskFailureCause> failures = new TreeMap<>();
    for (DiskFailureHistory entry : array.reAdd().failureRecord().disks()) {
      if (entry.cause() != DiskFailureCause.NONE) {
        failures.merge(entry.disk().name(), entry.cause(), DiskFailureCause::combinedWith);
      }
    }
    // A member that was re-added in the meantime would appear to have failed without a cause.
    return array.status().events() == status.events()
        ? new MemberView(status, array.availableDisks(), failures)
        : read(array);
  }

  public long sizeBytes() {
    return status.sizeSectors() * SectorRange.SECTOR_BYTES;
  }

  /** Returns the member that a file is, even if that member is faulty. */
  public Optional<MemberStatus> member(VolumeFile file) {
    return status.members().stream()
        .filter(member -> file.matches(member.disk()))
        .min(Comparator.comparing(member -> member.state() instanceof MemberState.Faulty));
  }

  /** Returns whether a file is in sync or is being rebuilt. */
  public boolean isInUse(VolumeFile file) {
    return member(file).filter(member -> member.state().receives()).isPresent();
  }

  public boolean isInSync(VolumeFile file) {
    return member(file).filter(member -> member.state() instanceof MemberState.InSync).isPresent();
  }

  /** Returns whether a member is being copied to a file, or has given up its role to a copy. */
  public boolean isMoved(VolumeFile file, VolumeFile target) {
    if (isInSync(file)) {
      return member(target).map(MemberStatus::role).equals(member(file).map(MemberStatus::role));
    }
    return isInSync(target)
        && member(file).filter(old -> old.state().equals(MemberState.Faulty.REPLACED)).isPresent();
  }

  /** Returns the device numbers of the in-sync members. */
  public List<Integer> inSyncNumbers() {
    return status.members().stream()
        .filter(member -> member.state() instanceof MemberState.InSync)
        .map(MemberStatus::devNumber)
        .toList();
  }

  public boolean isSpare(VolumeFile file) {
    return member(file).filter(member -> member.state() instanceof MemberState.Spare).isPresent();
  }

  /** Returns why a file is not in use, if a cause is recorded. */
  public Optional<DiskFailureCause> cause(VolumeFile file) {
    return failures.entrySet().stream()
        .filter(entry -> file.matches(entry.getKey()))
        .map(Map.Entry::getValue)
        .reduce(DiskFailureCause::combinedWith);
  }

  public boolean ranOutOfSpace(VolumeFile file) {
    return !isInUse(file) && cause(file).equals(Optional.of(DiskFailureCause.NO_SPACE));
  }

  /** Returns the name by which the array knows a file that it has not removed. */
  public Optional<String> knownDisk(VolumeFile file) {
    return member(file)
        .map(MemberStatus::disk)
        .or(() ->
            failures.entrySet().stream()
                .filter(entry -> entry.getValue() != DiskFailureCause.REMOVED)
                .map(Map.Entry::getKey)
                .filter(file::matches)
                .findFirst());
  }

  /** Returns whether some role has neither an in-sync member nor one that is being rebuilt. */
  public boolean hasVacantRole() {
    return status.members().stream()
            .filter(member -> member.state().receives())
            .map(MemberStatus::role)
            .distinct()
            .count()
        < status.raidDisks();
  }

  /** Returns whether an in-sync member is available as the source of a rebuild. */
  public boolean hasSource() {
    return status.members().stream()
        .anyMatch(member ->
            member.state() instanceof MemberState.InSync && availableDisks.contains(member.disk()));
  }

  /** Returns whether a member is being rebuilt, or a spare is about to be. */
  public boolean isRebuilding() {
    return status.members().stream()
        .anyMatch(member ->
            member.state() instanceof MemberState.Recovering
                || (member.state() instanceof MemberState.Spare && hasVacantRole()));
  }
}
