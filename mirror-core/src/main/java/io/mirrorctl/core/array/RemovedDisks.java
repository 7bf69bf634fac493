package io.mirrorctl.core.array;

import io.mirrorctl.core.block.BlockDevice;
import java.util.ArrayList;
import java.util.List;
import java.util.Optional;
import java.util.UUID;

/**
 * Disks that the array has let go of while something that was sent to them was still out: it could
 * land on them after they have come back, so they do not come back before. Threading: any thread.
 */
final class RemovedDisks {
  private final List<Member> members = new ArrayList<>();

  synchronized void add(Member member) {
    members.add(member);
  }

  synchronized List<Member> all() {
    return List.copyOf(members);
  }

  /**
   * Refuses such a disk, by its name or by what its superblock says.
   *
   * @param uuid of the device; null if it has none
   */
  synchronized void check(BlockDevice disk, UUID uuid) throws ArrayException {
    for (Member member : List.copyOf(members)) {
      Optional<ArrayException> out = member.device().stillOut();
      if (out.isEmpty()) {
        members.remove(member);
      } else if (member.disk().equals(disk.name()) || member.uuid().equals(uuid)) {
        throw out.get();
      }
    }
  }
}
