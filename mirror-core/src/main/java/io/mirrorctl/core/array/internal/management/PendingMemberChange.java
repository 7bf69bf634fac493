package io.mirrorctl.core.array.internal.management;

import com.google.common.collect.ImmutableList;
import io.mirrorctl.core.array.ArrayException;
import io.mirrorctl.core.array.internal.io.RangeLock;
import io.mirrorctl.core.array.internal.member.CandidateDisk;
import io.mirrorctl.core.array.internal.member.DiskSizeCompatibilityChecker;
import io.mirrorctl.core.array.internal.member.DiskWatchdog;
import io.mirrorctl.core.array.internal.member.IoTask;
import io.mirrorctl.core.array.internal.member.Member;
import io.mirrorctl.core.array.internal.membership.MemberSet;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.format.Superblock;
import java.io.IOException;
import java.util.ArrayList;
import java.util.HashSet;
import java.util.List;
import java.util.Optional;
import java.util.Set;
import java.util.UUID;
import java.util.concurrent.TimeUnit;

/**
 * The state that this node prepares before another node changes the array's members or size. An
 * instance holds the disks to be added, the device numbers of the members to be removed, and the
 * new end of the array. A disk to be added (an incoming disk) is already open on this node but is
 * not a member yet.
 *
 * <p>Threading: may be used from any thread.
 */
public final class PendingMemberChange {

  /**
   * The maximum time that a shrink waits for in-flight writes beyond the array's new end. The wait
   * is short, so that this node responds before the other nodes stop waiting for it.
   */
  private static final long WRITE_DRAIN_TIMEOUT_NANOS = TimeUnit.SECONDS.toNanos(2);

  private final DiskWatchdog watchdog;
  private final Env env;
  private final List<Member> incoming = new ArrayList<>();
  private final Set<Integer> leaving = new HashSet<>();

  /** The range lock that blocks writes beyond the array's new end. */
  private Optional<RangeLock.Hold> shrinkHold = Optional.empty();

  private boolean closed;

  public PendingMemberChange(DiskWatchdog watchdog, Env env) {
    this.watchdog = watchdog;
    this.env = env;
  }

  /**
   * Takes ownership of a disk that will become a member of the array.
   *
   * @param unit the size in bytes of the array's smallest request
   * @throws IOException if the disk is not the one that the other node is adding, is incompatible
   *     with the array, or cannot be read; after an exception, the caller still owns the disk
   */
  public void attach(int number, UUID device, BlockDevice disk, MemberSet set, int unit)
      throws IOException {
    CandidateDisk candidate = CandidateDisk.read(disk);
    Superblock superblock = candidate.superblock();
    Superblock any = set.legs().getFirst().member().superblock();
    if (!superblock.setUuid().equals(any.setUuid()) || !superblock.deviceUuid().equals(device)) {
      throw ArrayException.failed(disk.name() + " is not the disk that was announced");
    }
    DiskSizeCompatibilityChecker.checkSectorSize(disk, any.logicalBlockSize());
    DiskSizeCompatibilityChecker.checkCapacity(
        disk, superblock.dataOffset(), set.sizeSectors(), unit);
    boolean taken =
        set.legs().stream()
            .anyMatch(leg -> leg.member().devNumber() == number && leg.receivesWrites());
    if (taken) {
      throw ArrayException.failed(
          "device number %d belongs to another member on this node".formatted(number));
    }
    Member member = Member.of(candidate, watchdog);
    member.superblock(superblock.toBuilder().devNumber(number).build());
    List<Member> dropped = new ArrayList<>();
    synchronized (this) {
      if (closed) {
        throw ArrayException.failed("the array is closed");
      }
      // Drop disks that were announced earlier but never became members.
      for (Member other : List.copyOf(incoming)) {
        if (other.devNumber() == number || other.uuid().equals(device)) {
          incoming.remove(other);
          dropped.add(other);
        }
      }
      incoming.add(member);
    }
    close(dropped);
  }

  /**
   * Returns whether the disk has been passed to {@link #attach} with the given device number and is
   * not yet in the set of members.
   */
  public synchronized boolean hasIncoming(int number, UUID device) {
    return incoming.stream()
        .anyMatch(member -> member.devNumber() == number && member.uuid().equals(device));
  }

  public synchronized ImmutableList<Member> incoming() {
    return ImmutableList.copyOf(incoming);
  }

  public synchronized void markLeaving(int number) {
    leaving.add(number);
  }

  public synchronized boolean isLeaving(int number) {
    return leaving.contains(number);
  }

  /**
   * Blocks writes to the range beyond the array's new end.
   *
   * @throws IOException if the writes in flight in that range do not complete in time
   */
  public void blockWritesBeyondEnd(RangeLock rangeLock, SectorRange removedRange)
      throws IOException {
    unblockWrites();
    RangeLock.Hold hold =
        rangeLock
            .acquire(removedRange, WRITE_DRAIN_TIMEOUT_NANOS, env)
            .orElseThrow(() ->
                ArrayException.failed(
                    "timed out waiting for writes beyond the new end of the array (sector %d)"
                        .formatted(removedRange.start())));
    synchronized (this) {
      if (!closed) {
        shrinkHold = Optional.of(hold);
        return;
      }
    }
    hold.close();
  }

  /**
   * Resumes the writes that were blocked because they lie beyond the end of the shrinking array.
   */
  public void unblockWrites() {
    Optional<RangeLock.Hold> held;
    synchronized (this) {
      held = shrinkHold;
      shrinkHold = Optional.empty();
    }
    held.ifPresent(RangeLock.Hold::close);
  }

  /**
   * Clears the prepared state after the membership change has been applied. Disks that were opened
   * for the change but did not become members are closed.
   */
  public void onApplied(MemberSet set) {
    List<Member> dropped;
    synchronized (this) {
      incoming.removeIf(member -> set.find(member).isPresent());
      dropped = clearPending();
    }
    close(dropped);
    unblockWrites();
  }

  /** Discards the prepared state, because the proposed change will not be applied. */
  public void discard() {
    List<Member> dropped;
    synchronized (this) {
      dropped = clearPending();
    }
    close(dropped);
    unblockWrites();
  }

  /** Discards the prepared state and rejects further disks. Called when the array is closed. */
  public void close() {
    synchronized (this) {
      closed = true;
    }
    discard();
  }

  /**
   * Clears the pending state and returns the disks that were to be added. The caller must hold this
   * object's lock.
   */
  private List<Member> clearPending() {
    List<Member> dropped = List.copyOf(incoming);
    incoming.clear();
    leaving.clear();
    return dropped;
  }

  private static void close(List<Member> members) {
    members.forEach(member -> IoTask.closeQuietly(member::close, member.disk()));
  }
}
