package io.mirrorctl.dlm.volume;

import io.mirrorctl.core.array.ArrayStatus;
import io.mirrorctl.core.array.ArrayStatus.MemberStatus;
import io.mirrorctl.core.array.MemberState;
import io.mirrorctl.core.array.MirrorArray;
import io.mirrorctl.core.array.internal.assembly.SplitBrainDetection;
import io.mirrorctl.core.array.internal.metadata.SuperblockWriter;
import io.mirrorctl.core.format.Superblock;
import io.mirrorctl.core.format.SuperblockReadResult;
import java.io.IOException;
import java.util.List;
import java.util.Optional;
import java.util.stream.Collectors;

/**
 * Decides whether a replaced file may be removed. Its pool can return weeks later with the only
 * good copy of the data, so the decision is made at the time of the removal.
 */
final class ReplacedFileRule {
  private ReplacedFileRule() {}

  /**
   * Returns why the state of the array requires the file to be kept. This method does not block.
   */
  static Optional<String> obstacle(VolumeFile file, Optional<RunningVolume> running) {
    Optional<MemberSnapshot> members = running.map(volume -> MemberSnapshot.of(volume.array()));
    return lackOfCopies(members)
        .or(() ->
            members.orElseThrow().member(file).map(_ -> "it is still a member of its volume"));
  }

  /** Returns the part of the {@link #obstacle} that the next automatic step does not resolve. */
  static Optional<String> lackOfCopies(Optional<MemberSnapshot> members) {
    if (members.isEmpty()) {
      return Optional.of("its volume is not running on this node");
    }
    return members.get().status().degraded()
        ? Optional.of("its volume does not have all copies in sync")
        : Optional.empty();
  }

  /**
   * Returns why the file must be kept, or empty if the array provably does not need it now. This
   * method accesses all members, because an idle array has not noticed that they are unreachable.
   *
   * @param own the file's superblock
   */
  static Optional<String> verify(
      VolumeFile file, SuperblockReadResult own, Optional<RunningVolume> running)
      throws IOException {
    Optional<String> obstacle = obstacle(file, running);
    if (obstacle.isPresent()) {
      return obstacle;
    }
    MirrorArray array = running.orElseThrow().array();
    ArrayStatus status = array.status();
    if (mayHaveDiverged(own, status)) {
      return Optional.of("it may hold writes that the other copies lack");
    }
    for (MemberStatus member : status.members()) {
      if (member.state() instanceof MemberState.InSync) {
        array.control().probe(member.devNumber());
      }
    }
    if (!array.reAdd().holdsAllData()) {
      return Optional.of("its volume has damaged sectors or bad blocks, or needs a resync");
    }
    return obstacle(file, running);
  }

  /** Returns whether a file has ever had a role, and may therefore hold data. */
  static boolean wasMember(SuperblockReadResult own) {
    return switch (own) {
      case SuperblockReadResult.Absent _ -> false;
      case SuperblockReadResult.Valid(Superblock superblock) ->
          !SuperblockWriter.isAnnouncement(superblock);
      default -> true;
    };
  }

  /**
   * Returns whether a file may have been used without the current members. A file is merely old if
   * it was last used together with a member that is in sync now.
   */
  static boolean mayHaveDiverged(SuperblockReadResult own, ArrayStatus status) {
    if (!wasMember(own)) {
      return false;
    }
    if (!(own instanceof SuperblockReadResult.Valid(Superblock superblock))
        || !superblock.setUuid().equals(status.uuid())
        || superblock.events() > status.events()) {
      return true;
    }
    List<MemberStatus> inSync =
        status.members().stream()
            .filter(member -> member.state() instanceof MemberState.InSync)
            .toList();
    return superblock.isActive()
        && (SplitBrainDetection.mayHaveDiverged(
                superblock, inSync.stream().map(MemberStatus::role).collect(Collectors.toSet()))
            || inSync.stream()
                .map(MemberStatus::devNumber)
                .noneMatch(number ->
                    number != superblock.devNumber()
                        && superblock.roleOf(number) < superblock.raidDisks()));
  }
}
