package io.mirrorctl.core.array.internal.assembly;

import static java.util.stream.Collectors.toSet;

import io.mirrorctl.core.array.ArrayException;
import io.mirrorctl.core.array.MemberState;
import io.mirrorctl.core.array.internal.member.CandidateDisk;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.format.MdUuid;
import io.mirrorctl.core.format.Superblock;
import java.io.IOException;
import java.util.ArrayList;
import java.util.List;
import java.util.Set;
import java.util.UUID;

/**
 * The open disks that are candidates for assembling an array, together with the disks that were
 * excluded. Unusable disks are excluded only if the array is allowed to start without them. This
 * class reads the disks, and {@link AssemblyPlan} determines the role and state of each.
 */
final class CandidateDisks {
  private final List<CandidateDisk> candidates = new ArrayList<>();
  private final List<BlockDevice> excluded = new ArrayList<>();
  private final List<AssemblyNotice> notices = new ArrayList<>();

  private CandidateDisks(List<? extends BlockDevice> devices, boolean run, boolean force)
      throws IOException {
    for (BlockDevice device : devices) {
      try {
        CandidateDisk candidate = CandidateDisk.readForAssembly(device, force);
        if (run) {
          // Detect a corrupt bad-block log now. Otherwise the disk would be refused when it becomes
          // a member.
          var _ = candidate.badBlocks();
        }
        candidates.add(candidate);
      } catch (IOException e) {
        exclude(device, e, run);
      }
    }
    List<CandidateDisk> all = candidates();
    for (CandidateDisk candidate : force ? List.<CandidateDisk>of() : all) {
      try {
        candidate.checkNoForeignData(all);
      } catch (ArrayException e) {
        candidates.remove(candidate);
        exclude(candidate.device(), e, run);
      }
    }
  }

  /**
   * Reads the disks.
   *
   * @param name the name of the array. If disks of several arrays are present, the method selects
   *     the disks whose superblocks have this name
   * @param run whether to exclude disks that cannot be members, instead of failing with an error
   * @param force whether to accept former members that might have been reused for another purpose.
   *     With {@code run}, possibly reused disks are still excluded unless no other disk remains
   */
  static CandidateDisks read(
      String name, List<? extends BlockDevice> devices, boolean run, boolean force)
      throws IOException {
    CandidateDisks all = new CandidateDisks(devices, run, force && !run);
    if (all.candidates().isEmpty() && force) {
      all = new CandidateDisks(devices, run, true);
    } else if (all.candidates().isEmpty()) {
      // This throws an exception that describes the problem with the first disk.
      var _ = new CandidateDisks(devices, false, false);
    }
    if (all.candidates().isEmpty()) {
      throw ArrayException.failed("none of the array's disks can be read as a member")
          .after(all.notices().stream().map(AssemblyNotice::text).toList());
    }
    if (run) {
      all.excludeOtherArrays(name);
    }
    return all;
  }

  List<CandidateDisk> candidates() {
    return List.copyOf(candidates);
  }

  List<BlockDevice> excluded() {
    return List.copyOf(excluded);
  }

  /** Returns the reason why each disk was excluded. */
  List<AssemblyNotice> notices() {
    return List.copyOf(notices);
  }

  private void exclude(BlockDevice device, IOException reason, boolean run) throws IOException {
    if (!run) {
      throw reason;
    }
    // CandidateDisk names the disk when it rejects one, but an I/O error might not.
    exclude(
        device,
        reason instanceof ArrayException
            ? reason.getMessage()
            : "%s: cannot be read: %s".formatted(device.name(), reason.getMessage()));
  }

  private void exclude(BlockDevice device, String reason) {
    excluded.add(device);
    notices.add(new AssemblyNotice.Excluded(reason));
  }

  /**
   * If exactly one of the arrays on the disks has the given name, excludes the disks that do not
   * belong to that array. If the name is ambiguous, {@link AssemblyPlan} later refuses the disks
   * because they belong to different arrays.
   */
  private void excludeOtherArrays(String name) {
    Set<UUID> matchingUuids =
        candidates.stream()
            .map(CandidateDisk::superblock)
            .filter(superblock -> superblock.arrayName().equals(name))
            .map(Superblock::setUuid)
            .collect(toSet());
    for (CandidateDisk candidate : candidates()) {
      Superblock superblock = candidate.superblock();
      if (matchingUuids.size() == 1 && !matchingUuids.contains(superblock.setUuid())) {
        candidates.remove(candidate);
        exclude(
            candidate.device(),
            "%s: it belongs to another array, %s (%s)"
                .formatted(
                    candidate.disk(), superblock.setName(), MdUuid.format(superblock.setUuid())));
      }
    }
  }

  /**
   * Schedules a rebuild of each disk that contains a partition whose data is on no other member.
   * Only a forced assembly accepts such a disk. Nothing is scheduled if no in-sync member would
   * remain as the source for the rebuild. No node may write to the array during this call.
   */
  static AssemblyPlan rebuildReusedDisks(AssemblyPlan plan) throws IOException {
    List<CandidateDisk> all =
        plan.placements().stream().map(AssemblyPlan.Placement::candidate).toList();
    List<AssemblyPlan.Placement> placements = new ArrayList<>();
    List<AssemblyNotice> notices = new ArrayList<>(plan.notices());
    for (AssemblyPlan.Placement placement : plan.placements()) {
      if (placement.isInSync() && placement.candidate().hasForeignPartition(all)) {
        placements.add(
            new AssemblyPlan.Placement(
                placement.candidate(),
                placement.role(),
                new MemberState.Recovering(0, false, false)));
        notices.add(
            new AssemblyNotice.Remark(
                "rebuilding: %s has a partition with data that no other member has"
                    .formatted(placement.candidate().disk())));
      } else {
        placements.add(placement);
      }
    }
    return plan.with(placements, notices);
  }
}
