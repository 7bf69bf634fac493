package io.mirrorctl.core.array.internal.management;

import static java.util.stream.Collectors.toSet;

import io.mirrorctl.core.array.ArrayException;
import io.mirrorctl.core.array.ClusterPort;
import io.mirrorctl.core.array.MemberState;
import io.mirrorctl.core.array.internal.assembly.RollbackDetection;
import io.mirrorctl.core.array.internal.assembly.SplitBrainDetection;
import io.mirrorctl.core.array.internal.member.CandidateDisk;
import io.mirrorctl.core.array.internal.member.Member;
import io.mirrorctl.core.array.internal.member.MirrorLeg;
import io.mirrorctl.core.array.internal.membership.MemberSet;
import io.mirrorctl.core.array.internal.membership.MemberSetManager;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.format.Superblock;
import io.mirrorctl.core.format.content.ExistingDataDetector;
import java.io.IOException;
import java.util.List;
import java.util.Optional;
import java.util.Set;
import java.util.UUID;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.concurrent.atomic.AtomicReference;

/** Decides whether and how a former member of the array can be re-added. */
public final class ReAddEligibility {
  private final MemberSetManager members;
  private final UUID uuid;
  private final ClusterPort cluster;
  private final NewMemberDiskInitializer diskInitializer;

  public ReAddEligibility(
      UUID uuid,
      MemberSetManager members,
      ClusterPort cluster,
      NewMemberDiskInitializer diskInitializer) {
    this.members = members;
    this.uuid = uuid;
    this.cluster = cluster;
    this.diskInitializer = diskInitializer;
  }

  /**
   * Returns the membership change that re-adds a disk. When the change runs, it checks one last
   * time that the bitmap covers all writes that the disk missed. No other node can change the
   * members during that check. The result of the check stays valid afterwards, because no bit is
   * cleared while the disk's role is vacant.
   *
   * @param attached the faulty member that corresponds to the disk, or null if the disk has been
   *     removed from the array
   */
  public MemberSetManager.Step prepareReAdd(
      CandidateDisk candidate, Member attached, ReAddPreconditionCheck precondition)
      throws IOException {
    int role = checkReAdd(candidate, attached);
    // Read the disk's write counters (traces) first, because they are overwritten below.
    RollbackDetection traces = RollbackDetection.read(List.of(candidate));
    boolean byBitmap = diskInitializer.canRebuildFromBitmap(candidate, traces);
    precondition.inspect(candidate, byBitmap);
    boolean resumes = diskInitializer.resumeOffset(candidate, traces) > 0;
    Member member = diskInitializer.prepareReturningDisk(candidate, attached, byBitmap || resumes);
    var bitmapCovers = new AtomicReference<Boolean>();
    return now -> {
      boolean vacant =
          vacantRole(now, role) == role
              && (!cluster.isShared() || vacantRole(members.current(), role) == role);
      if (!vacant) {
        throw ArrayException.failed("role " + role + " was taken meanwhile");
      }
      MemberSet without = now.minus(attached);
      checkNumberFree(without, member);
      checkUnchanged(candidate);
      if (bitmapCovers.get() == null) {
        precondition.confirm();
        bitmapCovers.set(diskInitializer.canRebuildFromBitmap(candidate, traces));
        member.resumeOffset(resumes ? diskInitializer.resumeOffset(candidate, traces) : 0);
        // The disk is marked only now, because another node may have been using it until this
        // point.
        if (cluster.isShared() && !bitmapCovers.get() && member.resumeOffset() == 0) {
          NewMemberDiskInitializer.markForFullRebuild(candidate);
        }
      }

      return without.plus(
          new MirrorLeg(member, role, new MemberState.Recovering(0, bitmapCovers.get(), false)));
    };
  }

  /**
   * Returns the membership change that makes a former member or spare a spare. The disk's
   * superblock is the last one that the change writes, so after a crash the disk is either still a
   * stale member or a spare that all members list.
   *
   * @param attached the faulty member that corresponds to the disk, or null if there is none
   */
  public MemberSetManager.Step prepareSpare(
      CandidateDisk candidate, Member attached, ReAddPreconditionCheck precondition)
      throws IOException {
    if (!candidate.superblock().setUuid().equals(uuid)) {
      throw ArrayException.refused(candidate.disk() + " belongs to another array");
    }
    boolean holdsData = candidate.superblock().isActive();
    checkNoForeignData(candidate, attached);
    if (holdsData) {
      checkNotDiverged(candidate, attached);
    }
    precondition.inspect(candidate, false);
    Member member = diskInitializer.prepareReturningDisk(candidate, attached, false);
    var confirmed = new AtomicBoolean();
    return now -> {
      if (holdsData && !now.isComplete()) {
        throw ArrayException.failed("a member has failed meanwhile");
      }
      MemberSet without = now.minus(attached);
      if (without.has(member.uuid())) {
        throw ArrayException.failed(candidate.disk() + " was added by another node meanwhile");
      }
      checkNumberFree(without, member);
      if (!confirmed.get()) {
        checkUnchanged(candidate);
        precondition.confirm();
        confirmed.set(true);
      }
      return without.plus(new MirrorLeg(member, -1, new MemberState.Spare()));
    };
  }

  private static void checkNumberFree(MemberSet set, Member member) throws ArrayException {
    if (set.findByNumber(member.devNumber()).isPresent()) {
      throw ArrayException.failed(
          "another disk was assigned device number %d while this disk was being added; try again"
              .formatted(member.devNumber()));
    }
  }

  private void checkUnchanged(CandidateDisk candidate) throws IOException {
    if (cluster.isShared() && !isSuperblockUnchanged(candidate)) {
      throw ArrayException.failed(candidate.disk() + " was changed by another node meanwhile");
    }
  }

  /**
   * Returns the role that the disk would have after a re-add. Rejects the disk if it cannot be
   * re-added.
   */
  public int checkReAdd(CandidateDisk candidate, Member attached) throws IOException {
    checkNoForeignData(candidate, attached);
    checkNotDiverged(candidate, attached);
    int role = vacantRole(members.current(), candidate.superblock().role());
    if (role < 0) {
      throw ArrayException.failed(
          candidate.disk()
              + ": no role is vacant; make room for it with grow --members, or run"
              + " zero-superblock on it and add it as a spare, in which case its old contents"
              + " are lost");
    }
    return role;
  }

  private void checkNoForeignData(CandidateDisk candidate, Member attached) throws IOException {
    Optional<String> foreignData =
        candidate.findForeignData(
            attached != null // A disk that is still attached has never left the array's control.
                ? List.of()
                : members.current().inSync().stream().map(MirrorLeg::member).toList());
    if (foreignData.isPresent()) {
      throw ArrayException.refused(
              ("%s has %s, which may be newer than its md superblock. To keep that data, use another"
                      + " disk. Otherwise, %sadd --force overwrites this disk, and that data is lost")
                  .formatted(
                      candidate.disk(),
                      foreignData.get(),
                      attached == null ? "" : "remove the disk, then "))
          .offering(ArrayException.Option.FORCE);
    }
  }

  private void checkNotDiverged(CandidateDisk candidate, Member attached) throws IOException {
    Superblock superblock = candidate.superblock();
    MemberSet set = members.current();
    Set<Integer> roles = set.inSync().stream().map(MirrorLeg::role).collect(toSet());
    boolean leftByThisArray = attached != null && attached.isOwnSuperblock(superblock);
    if (!leftByThisArray
        && (superblock.events() > set.events()
            || (SplitBrainDetection.mayHaveDiverged(superblock, roles)
                && !SplitBrainDetection.isMerelyOld(superblock, members.failureLog().read())))) {
      throw ArrayException.refused(
          candidate.disk()
              + " was used without this array's members and may hold newer data; to save that"
              + " data, stop the array, assemble the disk alone with --readonly --run, and copy"
              + " the data. If you run zero-superblock on the disk and add it, that data is lost");
    }
  }

  private static boolean isSuperblockUnchanged(CandidateDisk candidate) throws IOException {
    Superblock before = candidate.superblock();
    Superblock now = CandidateDisk.read(candidate.device()).superblock();
    return now.events() == before.events()
        && now.setUuid().equals(before.setUuid())
        && now.deviceUuid().equals(before.deviceUuid());
  }

  /**
   * Returns the preferred role if it is vacant, and otherwise the first vacant role. Returns -1 if
   * no role is vacant.
   */
  private static int vacantRole(MemberSet set, int preferred) {
    boolean[] taken = new boolean[set.raidDisks()];
    set.writable().forEach(leg -> taken[leg.role()] = true);
    if (preferred >= 0 && preferred < taken.length && !taken[preferred]) {
      return preferred;
    }
    for (int role = 0; role < taken.length; role++) {
      if (!taken[role]) {
        return role;
      }
    }
    return -1;
  }

  /** Returns the disk's metadata if the disk is a former member of this array. */
  public Optional<CandidateDisk> formerMember(BlockDevice device) throws IOException {
    CandidateDisk candidate;
    try {
      candidate = CandidateDisk.read(device);
    } catch (ArrayException notAMember) {
      return Optional.empty();
    }
    boolean ours =
        candidate.superblock().setUuid().equals(uuid) && candidate.superblock().isActive();
    return ours ? Optional.of(candidate) : Optional.empty();
  }

  /**
   * Returns the disk's metadata like {@link #formerMember}, but throws an exception if the disk is
   * not a former member.
   */
  public CandidateDisk checkFormerMember(BlockDevice device) throws IOException {
    Optional<CandidateDisk> former = formerMember(device);
    // The superblock may be missing, or may describe more space than the disk has.
    if (former.isEmpty()) {
      throw ArrayException.failed(
          "%s cannot be re-added, because it has no usable superblock that identifies it as a former member of this array (it has %s); use add instead"
              .formatted(device.name(), ExistingDataDetector.find(device).orElse("no data")));
    }
    return former.get();
  }
}
