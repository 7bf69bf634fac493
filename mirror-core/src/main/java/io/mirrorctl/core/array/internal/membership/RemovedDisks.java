package io.mirrorctl.core.array.internal.membership;

import io.mirrorctl.core.array.ArrayException;
import io.mirrorctl.core.array.internal.member.IoTask;
import io.mirrorctl.core.array.internal.member.Leg;
import io.mirrorctl.core.array.internal.member.Member;
import io.mirrorctl.core.block.BlockDevice;
import java.io.IOException;
import java.util.ArrayList;
import java.util.List;
import java.util.Optional;
import java.util.UUID;
import java.util.concurrent.Executor;
import java.util.stream.Stream;

/**
 * Disks that the array has let go of while something that was sent to them was still out: it could
 * land on them after they have come back, so they do not come back before. Threading: any thread.
 */
public final class RemovedDisks {
  private final List<Member> members = new ArrayList<>();

  /** The disk is no member any more: it is closed. */
  public void letGo(Member member) throws IOException {
    add(member);
    member.close();
  }

  /** The same for a caller that cannot wait until the disk is closed. */
  public void letGoLater(Member member, Executor io) {
    add(member);
    io.execute(() -> IoTask.closeQuietly(member::close, member.disk()));
  }

  private void add(Member member) {
    synchronized (this) {
      members.add(member);
    }
    member.device().leaveBehind();
  }

  /** A disk of this set, or a removed one, that what was sent to it may still change. */
  public synchronized Optional<Member> stillOut(MemberSet set) {
    return Stream.concat(set.legs().stream().map(Leg::member), members.stream())
        .filter(member -> member.device().stillOut().isPresent())
        .findFirst();
  }

  /**
   * Refuses such a disk, by its name or by what its superblock says.
   *
   * @param uuid of the device; null if it has none
   */
  public synchronized void check(BlockDevice disk, UUID uuid) throws ArrayException {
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
