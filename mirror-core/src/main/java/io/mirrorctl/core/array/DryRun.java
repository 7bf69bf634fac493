package io.mirrorctl.core.array;

import io.mirrorctl.core.array.internal.assembly.RollbackDetection;
import io.mirrorctl.core.array.internal.management.NewMemberDiskInitializer;
import io.mirrorctl.core.array.internal.management.ReAddEligibility;
import io.mirrorctl.core.array.internal.management.RemovalGuard;
import io.mirrorctl.core.array.internal.member.CandidateDisk;
import io.mirrorctl.core.array.internal.member.Member;
import io.mirrorctl.core.array.internal.member.MirrorLeg;
import io.mirrorctl.core.array.internal.membership.ArrayAccessMode;
import io.mirrorctl.core.array.internal.membership.MemberSetManager;
import io.mirrorctl.core.array.internal.metadata.MemberIdentityCheck;
import io.mirrorctl.core.block.BlockDevice;
import java.io.IOException;
import java.util.List;
import java.util.Optional;

/**
 * A dry run of changes to an array's members. A dry run shows whether a change would currently be
 * refused, and why. It performs the same checks as the real change, but writes nothing and does not
 * consult the other nodes that use the array. Each method throws the same exception as the
 * corresponding {@link Members} method.
 *
 * <p>Threading: thread-safe; the methods read from disks.
 */
public final class DryRun {
  private final Members disks;
  private final NewMemberDiskInitializer diskInitializer;
  private final ReAddEligibility reAddEligibility;
  private final RemovalGuard removalGuard;
  private final MemberSetManager members;
  private final ArrayAccessMode access;

  DryRun(
      Members disks,
      NewMemberDiskInitializer diskInitializer,
      ReAddEligibility reAddEligibility,
      RemovalGuard removalGuard,
      ArrayAccessMode access,
      MemberSetManager members) {
    this.disks = disks;
    this.diskInitializer = diskInitializer;
    this.reAddEligibility = reAddEligibility;
    this.removalGuard = removalGuard;
    this.members = members;
    this.access = access;
  }

  /** The ways in which a disk can join the array. */
  public enum Entry {
    /** The disk joins as a new disk and is overwritten. */
    NEW,
    /** The disk rejoins as a former member, and receives a copy of only the changed chunks. */
    KNOWN_TO_BITMAP,
    /** The disk is a former member, and needs a full rebuild when it rejoins. */
    FILLED_ANEW
  }

  /**
   * Checks whether {@link Members#add(BlockDevice, boolean)} would be refused, and returns how the
   * disk would join.
   */
  public Entry add(BlockDevice device, boolean force) throws IOException {
    if (!force && reAddEligibility.formerMember(device).isPresent()) {
      return reAdd(device);
    }
    checkNewDisk(device, force);
    return Entry.NEW;
  }

  /**
   * Checks whether adding a disk at the address of a faulty member would be refused. The check
   * assumes that the faulty member has been removed.
   *
   * @param device the disk to add, which may be open read-only
   */
  public Entry addInPlace(BlockDevice device, boolean force) throws IOException {
    access.checkWritable();
    Member old = disks.find(device.name()).member();
    Optional<ArrayException> writesInFlight = old.device().pendingWritesError();
    if (writesInFlight.isPresent()) {
      throw writesInFlight.get();
    }
    disks.checkNotInArray(device, members.current().minus(old));
    diskInitializer.checkCapacity(device);
    Optional<CandidateDisk> former = reAddEligibility.formerMember(device);
    if (former.isPresent() && !force) {
      int _ = reAddEligibility.checkReAdd(former.get(), null);
      return entry(former.get());
    }
    diskInitializer.checkOverwritable(device, force);
    return Entry.NEW;
  }

  private void checkNewDisk(BlockDevice device, boolean force) throws IOException {
    access.checkWritable();
    disks.checkNotInArray(device);
    diskInitializer.checkOverwritable(device, force);
    diskInitializer.checkCapacity(device);
  }

  /**
   * Checks whether {@link Members#reAdd(BlockDevice)} would be refused, and returns how the disk
   * would join.
   */
  public Entry reAdd(BlockDevice device) throws IOException {
    access.checkWritable();
    disks.checkNotInArray(device);
    CandidateDisk former = reAddEligibility.checkFormerMember(device);
    int _ = reAddEligibility.checkReAdd(former, null);
    diskInitializer.checkCapacity(device);
    return entry(former);
  }

  /**
   * Checks whether {@link Members#reAdd(String)} would be refused, and returns how the disk would
   * join.
   */
  public Entry reAdd(String disk) throws IOException {
    access.checkWritable();
    MirrorLeg leg = disks.findFaulty(disk);
    CandidateDisk candidate = MemberIdentityCheck.read(leg.member(), members.current());
    int _ = reAddEligibility.checkReAdd(candidate, leg.member());
    return entry(candidate);
  }

  private Entry entry(CandidateDisk former) throws IOException {
    return diskInitializer.canRebuildFromBitmap(former, RollbackDetection.read(List.of(former)))
        ? Entry.KNOWN_TO_BITMAP
        : Entry.FILLED_ANEW;
  }

  /** Checks whether {@link Members#replace(String, BlockDevice, boolean)} would be refused. */
  public void replace(String oldDisk, BlockDevice device, boolean force) throws IOException {
    MirrorLeg old = disks.find(oldDisk);
    Members.checkReplaceable(old, oldDisk);
    Members.checkNotBeingReplaced(members.current(), old);
    checkNewDisk(device, force);
  }

  /** Checks whether {@link Members#replaceWithSpare} would be refused. */
  public void replaceWithSpare(String oldDisk, String spare) throws IOException {
    access.checkWritable();
    MirrorLeg old = disks.find(oldDisk);
    Members.checkReplaceable(old, oldDisk);
    var _ = Members.withReplacement(members.current(), old, disks.find(spare).member());
  }

  /** Checks whether {@link Members#remove} would be refused. */
  public void remove(String disk) throws IOException {
    access.checkWritable();
    Optional<MirrorLeg> leg = members.current().find(disks.identify(disk).uuid());
    if (leg.isPresent()) {
      var _ = Members.without(members.current(), leg.get());
    }
  }

  /** Checks whether {@link Members#removeReplaced} would be refused. */
  public void removeReplaced(String oldDisk, String newDisk) throws IOException {
    access.checkWritable();
    removalGuard.checkNow(removalGuard.isReplaced(oldDisk, newDisk), members.current());
    if (members.current().findFirst(member -> member.disk().equals(oldDisk)).isPresent()) {
      remove(oldDisk);
    }
  }

  /** Checks whether {@link Members#growMembers} would be refused. */
  public void growMembers(int count) throws IOException {
    access.checkWritable();
    Members.checkCount(count);
    var _ = Members.withRaidDisks(members.current(), count);
  }

  /** Checks whether {@link Members#growSize} would be refused. */
  public void growSize(long sectors, boolean force) throws IOException {
    access.checkWritable();
    var _ = disks.resizer().checkSize(members.current(), sectors, force);
  }
}
