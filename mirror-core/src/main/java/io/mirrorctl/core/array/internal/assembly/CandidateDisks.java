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
 * The opened disks from which an array may be assembled, together with the disks that were
 * excluded. Unusable disks are excluded only if the array is allowed to start without them. This
 * class reads the disks, and {@link AssemblyPlan} determines the role and state of each.
 */
final class CandidateDisks {
  private final List<CandidateDisk> candidates = new ArrayList<>();
  private final List<BlockDevice> leftOut = new ArrayList<>();
  private final List<String> notices = new ArrayList<>();

  private CandidateDisks(List<? extends BlockDevice> devices, boolean run, boolean force)
      throws IOException {
    for (BlockDevice device : devices) {
      try {
        CandidateDisk candidate = CandidateDisk.admit(device, force);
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
        candidate.compareWith(all);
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
   * @param force whether to accept former members that may have been reused for another purpose.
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
          .after(all.notices());
    }
    if (run) {
      all.excludeOtherArrays(name);
    }
    return all;
  }

  List<CandidateDisk> candidates() {
    return List.copyOf(candidates);
  }

  List<BlockDevice> leftOut() {
    return List.copyOf(leftOut);
  }

  /** Returns the reason why each disk was excluded. */
  List<String> notices() {
    return List.copyOf(notices);
  }

  private void exclude(BlockDevice device, IOException why, boolean run) throws IOException {
    if (!run) {
      throw why;
    }
    exclude(device, why.getMessage());
  }

  private void exclude(BlockDevice device, String why) {
    leftOut.add(device);
    notices.add("left out: " + (why.startsWith(device.name()) ? why : device.name() + ": " + why));
  }

  /**
   * Excludes the disks of other arrays if the name identifies exactly one array. If the name is
   * ambiguous, {@link AssemblyPlan} later refuses the mix of disks.
   */
  private void excludeOtherArrays(String name) {
    Set<UUID> meant =
        candidates.stream()
            .map(CandidateDisk::superblock)
            .filter(own -> own.arrayName().equals(name))
            .map(Superblock::setUuid)
            .collect(toSet());
    for (CandidateDisk candidate : candidates()) {
      Superblock own = candidate.superblock();
      if (meant.size() == 1 && !meant.contains(own.setUuid())) {
        candidates.remove(candidate);
        exclude(
            candidate.device(),
            "it belongs to another array, %s (%s)"
                .formatted(own.setName(), MdUuid.format(own.setUuid())));
      }
    }
  }

  /**
   * Schedules a rebuild of the disks that contain foreign data and were accepted only because the
   * assembly was forced. A rebuild needs a source, so it is scheduled only if at least one member
   * has no foreign data. No node may write to the array during this call.
   */
  static AssemblyPlan rebuildReusedDisks(AssemblyPlan plan) throws IOException {
    List<CandidateDisk> all = plan.placed().stream().map(AssemblyPlan.Placed::candidate).toList();
    List<AssemblyPlan.Placed> placed = new ArrayList<>();
    List<String> notices = new ArrayList<>(plan.notices());
    for (AssemblyPlan.Placed place : plan.placed()) {
      if (place.isInSync() && place.candidate().hasForeignPartition(all)) {
        placed.add(
            new AssemblyPlan.Placed(
                place.candidate(), place.role(), new MemberState.Recovering(0, false, false)));
        notices.add(
            "rebuilding: %s has a partition with data that no other member has"
                .formatted(place.candidate().disk()));
      } else {
        placed.add(place);
      }
    }
    return plan.with(placed, notices);
  }
}
