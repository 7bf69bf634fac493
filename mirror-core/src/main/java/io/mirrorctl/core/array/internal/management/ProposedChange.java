package io.mirrorctl.core.array.internal.management;

import com.google.common.collect.ImmutableList;
import io.mirrorctl.core.array.ArrayException;
import io.mirrorctl.core.array.internal.io.RangeLock;
import io.mirrorctl.core.array.internal.member.Candidate;
import io.mirrorctl.core.array.internal.member.DiskFit;
import io.mirrorctl.core.array.internal.member.DiskWatch;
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
 * What another node is about to do to the set of members: incoming disks, open here and not in the
 * set yet, numbers of members that are to leave, and where the array is to end. Threading: any
 * thread.
 */
public final class ProposedChange {

  /** Shorter than other nodes wait for an answer. */
  private static final long WRITES_END_NANOS = TimeUnit.SECONDS.toNanos(2);

  private final DiskWatch watch;
  private final Env env;
  private final List<Member> incoming = new ArrayList<>();
  private final Set<Integer> leaving = new HashSet<>();

  /** Blocks writes past the end that the array is about to get. */
  private Optional<RangeLock.Hold> cut = Optional.empty();

  private boolean closed;

  public ProposedChange(DiskWatch watch, Env env) {
    this.watch = watch;
    this.env = env;
  }

  /**
   * Takes a disk that is to become a member of the array.
   *
   * @param unit bytes of the array's smallest request
   * @throws IOException if it is another disk, does not fit, or cannot be read; it is still the
   *     caller's then
   */
  public void attach(int number, UUID device, BlockDevice disk, MemberSet set, int unit)
      throws IOException {
    Candidate candidate = Candidate.read(disk);
    Superblock own = candidate.superblock();
    Superblock any = set.legs().getFirst().member().superblock();
    if (!own.setUuid().equals(any.setUuid()) || !own.deviceUuid().equals(device)) {
      throw ArrayException.failed(disk.name() + " is not the disk that was announced");
    }
    DiskFit.checkBlocks(disk, any.logicalBlockSize());
    DiskFit.checkRoom(disk, own.dataOffset(), set.sizeSectors(), unit);
    boolean taken =
        set.legs().stream().anyMatch(leg -> leg.member().devNumber() == number && leg.receives());
    if (taken) {
      throw ArrayException.failed(
          "number %d belongs to another member on this node".formatted(number));
    }
    Member member = Member.of(candidate, watch);
    member.superblock(own.toBuilder().devNumber(number).build());
    List<Member> left = new ArrayList<>();
    synchronized (this) {
      if (closed) {
        throw ArrayException.failed("the array is closed");
      }
      for (Member other : List.copyOf(incoming)) { // announced before, and never made a member
        if (other.devNumber() == number || other.uuid().equals(device)) {
          incoming.remove(other);
          left.add(other);
        }
      }
      incoming.add(member);
    }
    close(left);
  }

  /** Whether this disk was attached with this number, and is in no set yet. */
  public synchronized boolean has(int number, UUID device) {
    return incoming.stream()
        .anyMatch(member -> member.devNumber() == number && member.uuid().equals(device));
  }

  public synchronized ImmutableList<Member> incoming() {
    return ImmutableList.copyOf(incoming);
  }

  public synchronized void leave(int number) {
    leaving.add(number);
  }

  public synchronized boolean isLeaving(int number) {
    return leaving.contains(number);
  }

  /**
   * The array is about to end where this range begins.
   *
   * @throws IOException if writes there do not end soon
   */
  public void cut(RangeLock ranges, SectorRange behind) throws IOException {
    release();
    RangeLock.Hold hold =
        ranges
            .acquire(behind, WRITES_END_NANOS, env)
            .orElseThrow(() ->
                ArrayException.failed(
                    "writes beyond sector %d did not complete in time".formatted(behind.start())));
    synchronized (this) {
      if (!closed) {
        cut = Optional.of(hold);
        return;
      }
    }
    hold.close();
  }

  /** Lets writes past the proposed end continue. */
  public void release() {
    Optional<RangeLock.Hold> held;
    synchronized (this) {
      held = cut;
      cut = Optional.empty();
    }
    held.ifPresent(RangeLock.Hold::close);
  }

  /** The change is made: disks that it did not take in are let go. */
  public void made(MemberSet set) {
    List<Member> left;
    synchronized (this) {
      incoming.removeIf(member -> set.find(member).isPresent());
      left = drop();
    }
    close(left);
    release();
  }

  /** The change will not be made. */
  public void withdrawn() {
    List<Member> left;
    synchronized (this) {
      left = drop();
    }
    close(left);
    release();
  }

  /** The array is closed: no disk is taken any more. */
  public void close() {
    synchronized (this) {
      closed = true;
    }
    withdrawn();
  }

  /** Lock held. */
  private List<Member> drop() {
    List<Member> left = List.copyOf(incoming);
    incoming.clear();
    leaving.clear();
    return left;
  }

  private static void close(List<Member> members) {
    members.forEach(member -> IoTask.closeQuietly(member::close, member.disk()));
  }
}
