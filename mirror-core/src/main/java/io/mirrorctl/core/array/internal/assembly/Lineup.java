package io.mirrorctl.core.array.internal.assembly;

import static java.util.stream.Collectors.toSet;

import io.mirrorctl.core.array.ArrayException;
import io.mirrorctl.core.array.MemberState;
import io.mirrorctl.core.array.internal.member.Candidate;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.format.MdUuid;
import io.mirrorctl.core.format.Superblock;
import java.io.IOException;
import java.util.ArrayList;
import java.util.List;
import java.util.Set;
import java.util.UUID;

/**
 * The opened disks that an assembly may take, and those that it leaves out, whatever is wrong with
 * them, as it is to start without what is missing. This reads the disks; {@link AssemblyPlan}
 * decides what each is in the array.
 */
final class Lineup {
  private final List<Candidate> candidates = new ArrayList<>();
  private final List<BlockDevice> leftOut = new ArrayList<>();
  private final List<String> notices = new ArrayList<>();

  private Lineup(List<? extends BlockDevice> devices, boolean run, boolean force)
      throws IOException {
    for (BlockDevice device : devices) {
      try {
        Candidate candidate = Candidate.admit(device, force);
        if (run) {
          var _ = candidate.badBlocks(); // else refused when it is to be a member
        }
        candidates.add(candidate);
      } catch (IOException e) {
        leaveOut(device, e, run);
      }
    }
    List<Candidate> all = candidates();
    for (Candidate candidate : force ? List.<Candidate>of() : all) {
      try {
        candidate.compareWith(all);
      } catch (ArrayException e) {
        candidates.remove(candidate);
        leaveOut(candidate.device(), e, run);
      }
    }
  }

  /**
   * Reads the disks.
   *
   * @param name of the array: if disks of several are there, those are meant whose superblocks call
   *     theirs so
   * @param run leave out what cannot be a member, instead of refusing it
   * @param force take disks that somebody else may have taken since they were members; if others
   *     are to be left out these are, too, unless there is nothing else
   */
  static Lineup read(String name, List<? extends BlockDevice> devices, boolean run, boolean force)
      throws IOException {
    Lineup all = new Lineup(devices, run, force && !run);
    if (all.candidates().isEmpty() && force) {
      all = new Lineup(devices, run, true);
    } else if (all.candidates().isEmpty()) {
      var _ = new Lineup(devices, false, false); // says what is wrong with the first
    }
    if (all.candidates().isEmpty()) {
      throw ArrayException.failed("none of its disks can be read as a member of it")
          .after(all.notices());
    }
    if (run) {
      all.leaveOutOtherArrays(name);
    }
    return all;
  }

  List<Candidate> candidates() {
    return List.copyOf(candidates);
  }

  List<BlockDevice> leftOut() {
    return List.copyOf(leftOut);
  }

  /** Why each disk was left out. */
  List<String> notices() {
    return List.copyOf(notices);
  }

  private void leaveOut(BlockDevice device, IOException why, boolean run) throws IOException {
    if (!run) {
      throw why;
    }
    leaveOut(device, why.getMessage());
  }

  private void leaveOut(BlockDevice device, String why) {
    leftOut.add(device);
    notices.add("left out: " + (why.startsWith(device.name()) ? why : device.name() + ": " + why));
  }

  /** Only if the name says which those are; else the plan refuses several arrays. */
  private void leaveOutOtherArrays(String name) {
    Set<UUID> meant =
        candidates.stream()
            .map(Candidate::superblock)
            .filter(own -> own.arrayName().equals(name))
            .map(Superblock::setUuid)
            .collect(toSet());
    for (Candidate candidate : candidates()) {
      Superblock own = candidate.superblock();
      if (meant.size() == 1 && !meant.contains(own.setUuid())) {
        candidates.remove(candidate);
        leaveOut(
            candidate.device(),
            "it belongs to another array, %s (%s)"
                .formatted(own.setName(), MdUuid.format(own.setUuid())));
      }
    }
  }

  /**
   * Has disks filled again that are taken by force and hold somebody else's data, if others do not.
   * To be asked while no node writes.
   */
  static AssemblyPlan fillTaken(AssemblyPlan plan) throws IOException {
    List<Candidate> all = plan.placed().stream().map(AssemblyPlan.Placed::candidate).toList();
    List<AssemblyPlan.Placed> placed = new ArrayList<>();
    List<String> notices = new ArrayList<>(plan.notices());
    for (AssemblyPlan.Placed place : plan.placed()) {
      if (place.isInSync() && place.candidate().isTaken(all)) {
        placed.add(
            new AssemblyPlan.Placed(
                place.candidate(), place.role(), new MemberState.Recovering(0, false, false)));
        notices.add(
            "filled again: %s has a partition with data that no other member has"
                .formatted(place.candidate().disk()));
      } else {
        placed.add(place);
      }
    }
    return plan.with(placed, notices);
  }
}
