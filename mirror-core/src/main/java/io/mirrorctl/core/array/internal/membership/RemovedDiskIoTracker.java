package io.mirrorctl.core.array.internal.membership;

import io.mirrorctl.core.array.ArrayException;
import io.mirrorctl.core.array.internal.member.IoTask;
import io.mirrorctl.core.array.internal.member.Member;
import io.mirrorctl.core.array.internal.member.MirrorLeg;
import io.mirrorctl.core.block.BlockDevice;
import java.io.IOException;
import java.util.ArrayList;
import java.util.List;
import java.util.Optional;
import java.util.UUID;
import java.util.concurrent.Executor;
import java.util.stream.Stream;

/**
 * A list of the disks that were removed from the array while they still had requests in flight. An
 * outstanding request could take effect after its disk has been added again. The array therefore
 * does not accept a removed disk until the disk's requests have completed.
 *
 * <p>Threading: safe to call from any thread.
 */
public final class RemovedDiskIoTracker {
  private final List<Member> removedMembers = new ArrayList<>();

  /** Records that a disk is no longer a member, and closes it. */
  public void release(Member member) throws IOException {
    add(member);
    member.close();
  }

  /**
   * Records that a disk is no longer a member, and closes it in the background so that the caller
   * does not block.
   */
  public void releaseAsync(Member member, Executor io) {
    add(member);
    io.execute(() -> IoTask.closeQuietly(member::close, member.disk()));
  }

  private void add(Member member) {
    synchronized (this) {
      removedMembers.add(member);
    }
    member.device().excludeFromDrain();
  }

  /**
   * Returns a disk that requests in flight could still modify, if there is one. This method checks
   * both the disks in the given set and those that were removed from the array earlier.
   */
  public synchronized Optional<Member> findWithPendingWrites(MemberSet set) {
    return Stream.concat(set.legs().stream().map(MirrorLeg::member), removedMembers.stream())
        .filter(member -> member.device().pendingWritesError().isPresent())
        .findFirst();
  }

  /**
   * Refuses a disk if requests in flight may still modify it. The disk is recognized by its name or
   * by its superblock.
   *
   * @param uuid the device UUID, or null if the disk has none
   */
  public synchronized void checkNoPendingWrites(BlockDevice disk, UUID uuid) throws ArrayException {
    for (Member member : List.copyOf(removedMembers)) {
      Optional<ArrayException> error = member.device().pendingWritesError();
      if (error.isEmpty()) {
        removedMembers.remove(member);
      } else if (member.disk().equals(disk.name()) || member.uuid().equals(uuid)) {
        throw error.get();
      }
    }
  }
}
