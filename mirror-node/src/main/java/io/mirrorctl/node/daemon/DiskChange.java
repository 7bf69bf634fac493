package io.mirrorctl.node.daemon;

import io.mirrorctl.core.block.ShellQuoter;
import io.mirrorctl.core.env.Api;
import io.mirrorctl.core.env.ByteSize;
import io.mirrorctl.node.answer.ReportedState.OfArray;
import io.mirrorctl.node.answer.ReportedState.OfMember;
import java.util.Optional;

/**
 * The result of an operation on a disk of an array.
 *
 * @param disk the name under which the node knows the disk
 * @param sentence a human-readable description of what happened to the disk
 * @param array the state of the array after the operation
 */
@Api
public record DiskChange(String disk, String sentence, ArrayDetail array) {

  /** Returns the result of adding a disk to the array. */
  public static DiskChange given(ArrayDetail array, String disk) {
    return new DiskChange(disk, describeState(array, disk), array);
  }

  private static String describeState(ArrayDetail array, String disk) {
    Optional<ArrayDetail.Member> member =
        array.members().stream().filter(m -> m.path().equals(disk)).findFirst();
    if (member.isEmpty()) {
      return disk + " is no longer in the array";
    }
    String state = member.get().state();
    if (OfMember.SPARE.matches(state)) {
      return OfArray.DEGRADED.matches(array.state())
          ? disk + " takes the place of a missing member"
          : "%s is a spare and holds no data until it replaces a member; mirrorctl grow %s --members %d makes it a member"
              .formatted(disk, array.name(), array.raidDisks() + 1);
    }
    if (OfMember.RECOVERING.matches(state) || OfMember.REPLACING.matches(state)) {
      return disk + " is being rebuilt";
    }
    return OfMember.IN_SYNC.matches(state)
        ? disk + " holds all data" + badBytesSuffix(member.get().badBytes())
        : disk + " has failed: " + member.get().cause().orElse("see the log of the node");
  }

  private static String badBytesSuffix(long badBytes) {
    return badBytes == 0 ? "" : " except " + ByteSize.format(badBytes);
  }

  /** Returns the result of marking a disk as faulty. */
  public static DiskChange failed(ArrayDetail array, String disk) {
    boolean replaced =
        array.members().stream()
            .anyMatch(
                m -> OfMember.SPARE.matches(m.state()) || OfMember.RECOVERING.matches(m.state()));
    return new DiskChange(
        disk,
        "%s is no longer used%s; mirrorctl remove %s %s removes it from the array"
            .formatted(
                disk,
                replaced ? ", and another disk takes its place" : "",
                array.name(),
                ShellQuoter.quote(disk)),
        array);
  }

  /** Returns the result of removing a disk from the array. */
  public static DiskChange removed(ArrayDetail array, String disk) {
    return new DiskChange(disk, disk + " is closed and is no longer part of the array", array);
  }
}
