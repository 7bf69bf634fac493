package io.mirrorctl.core.array.internal.assembly;

import com.google.common.collect.ImmutableList;
import com.google.common.collect.ImmutableSortedSet;
import io.mirrorctl.core.array.ArrayException;
import io.mirrorctl.core.array.ArrayOptions;
import io.mirrorctl.core.array.MemberState;
import io.mirrorctl.core.array.internal.assembly.StartEvidence.PlacedDisk;
import io.mirrorctl.core.array.internal.member.CandidateDisk;
import io.mirrorctl.core.array.internal.metadata.SuperblockWriter;
import io.mirrorctl.core.format.MdUuid;
import io.mirrorctl.core.format.Superblock;
import io.mirrorctl.core.format.SuperblockFeature;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.LinkedHashSet;
import java.util.List;
import java.util.Map;
import java.util.OptionalInt;
import java.util.Set;
import java.util.UUID;

/**
 * The role and state of each available disk in an array, determined from the superblocks alone.
 * This class performs no I/O.
 *
 * <p>The rules come from mdadm's Assemble.c and the kernel's super_1_validate, but are stricter
 * about split brain.
 *
 * @param freshest the authoritative superblock
 * @param placements every disk that belongs to the array, with its role and state
 * @param superseded the disks whose number now belongs to another disk; these disks are not
 *     members, and the role recorded for their old number does not apply to them
 * @param notices notices for the operator, for example about stale disks
 */
public record AssemblyPlan(
    Superblock freshest,
    ImmutableList<Placement> placements,
    ImmutableList<CandidateDisk> superseded,
    ImmutableList<AssemblyNotice> notices) {

  /** A disk with its role and state in the array. The role is -1 if the disk has no role. */
  public record Placement(CandidateDisk candidate, int role, MemberState state) {
    public boolean isInSync() {
      return state instanceof MemberState.InSync;
    }
  }

  /**
   * Returns whether any in-sync member still has the {@linkplain Superblock#keepsRedo keepsRedo}
   * flag, which means that the redo area is maintained. A program that is unaware of the redo area
   * clears the flag on all superblocks before writing data. If the flag is still set, every program
   * that has written to the array supports the redo area.
   */
  public boolean keepsRedo() {
    return placements.stream()
        .anyMatch(
            placement -> placement.isInSync() && placement.candidate().superblock().keepsRedo());
  }

  /**
   * Returns whether the superblocks still record that {@linkplain Superblock#keepsChecksums
   * checksums are maintained}. Unlike {@link #keepsRedo}, this method returns true only if all
   * in-sync members have the flag. The flag on a single member is not enough, because that member
   * might have been rolled back to an older state. At worst, requiring the flag on all members
   * causes the checksums to be recomputed unnecessarily, which does no harm.
   */
  public boolean keepsChecksums() {
    return placements.stream()
        .filter(Placement::isInSync)
        .allMatch(placement -> placement.candidate().superblock().keepsChecksums());
  }

  /**
   * Determines the role and state of each disk.
   *
   * @param candidates the disks, of which there must be at least one
   * @param options the options that determine whether the array is allowed to start with missing
   *     members
   * @param alone whether no other node is using the array, so that no node writes to the members
   *     that are missing on this node
   */
  public static AssemblyPlan of(List<CandidateDisk> candidates, ArrayOptions options, boolean alone)
      throws ArrayException {
    checkOneArray(candidates);
    Superblock freshest =
        Superblock.freshest(candidates.stream().map(CandidateDisk::superblock))
            .orElseThrow(() ->
                ArrayException.failed("none of the disks is an active member; all are spares"));
    List<AssemblyNotice> notices = new ArrayList<>();
    List<Placement> placements = new ArrayList<>();
    Set<CandidateDisk> superseded = new LinkedHashSet<>();
    for (CandidateDisk candidate : candidates) {
      Placement placement;
      if (isSuperseded(candidate, candidates)) {
        placement = faulty(candidate, "stale: its number in the array was given to another disk");
        superseded.add(candidate);
      } else {
        placement = place(candidate, freshest);
      }
      if (placement.state() instanceof MemberState.Faulty faulty) {
        notices.add(new AssemblyNotice.FaultyMember(candidate.disk(), faulty.cause()));
      }
      placements.add(placement);
    }
    promoteOrphanedReplacements(placements);
    checkRoles(placements);
    var consent = new StartEvidence.Consent(options.run(), options.force(), options.readOnly());
    var evidence = new StartEvidence.Superblocks(consent, asEvidence(placements), freshest, alone);
    notices.addAll(StartRules.decide(evidence).orThrow());
    placements.removeIf(placement -> superseded.contains(placement.candidate()));
    return new AssemblyPlan(
        freshest,
        ImmutableList.copyOf(placements),
        ImmutableList.copyOf(superseded),
        ImmutableList.copyOf(notices));
  }

  /**
   * Returns the numbers of the members that have a role in the authoritative superblock, but whose
   * disks are unavailable or unusable.
   */
  public ImmutableSortedSet<Integer> missingNumbers() {
    return PlacedDisk.missingNumbers(asEvidence(placements), freshest);
  }

  private static List<PlacedDisk> asEvidence(List<Placement> placements) {
    return placements.stream()
        .map(one ->
            new PlacedDisk(
                one.candidate().disk(), one.candidate().superblock(), one.role(), one.state()))
        .toList();
  }

  /**
   * Returns a copy of this plan with the given disk states and notices. If no disk would remain in
   * sync, this method returns the plan unchanged. A plan without an in-sync disk is implausible,
   * and would leave no disk to rebuild from.
   */
  AssemblyPlan with(List<Placement> next, List<AssemblyNotice> newNotices) {
    return next.stream().anyMatch(Placement::isInSync)
        ? new AssemblyPlan(
            freshest, ImmutableList.copyOf(next), superseded, ImmutableList.copyOf(newNotices))
        : this;
  }

  private static void checkOneArray(List<CandidateDisk> candidates) throws ArrayException {
    Superblock first = candidates.getFirst().superblock();
    Map<UUID, CandidateDisk> byUuid = new HashMap<>();
    for (CandidateDisk candidate : candidates) {
      Superblock superblock = candidate.superblock();
      if (!superblock.setUuid().equals(first.setUuid())) {
        throw ArrayException.failed(
            "members of different arrays: %s belongs to %s (%s), %s to %s (%s)"
                .formatted(
                    candidates.getFirst().disk(),
                    MdUuid.format(first.setUuid()),
                    first.setName(),
                    candidate.disk(),
                    MdUuid.format(superblock.setUuid()),
                    superblock.setName()));
      }
      if (superblock.level() != first.level()
          || superblock.layout() != first.layout()
          || superblock.chunksize() != first.chunksize()) {
        throw ArrayException.failed(
            candidate.disk() + ": level, layout or chunk size differ from the other members'");
      }
      CandidateDisk duplicate = byUuid.put(superblock.deviceUuid(), candidate);
      if (duplicate != null) {
        throw ArrayException.failed(
            "%s and %s are copies of one member (device UUID %s); omit one of them"
                .formatted(
                    duplicate.disk(), candidate.disk(), MdUuid.format(superblock.deviceUuid())));
      }
    }
  }

  private static Placement place(CandidateDisk candidate, Superblock freshest) {
    Superblock superblock = candidate.superblock();
    int role = freshest.roleOf(superblock.devNumber());
    boolean roleIsActive = role < freshest.raidDisks();
    if (!hasRoom(candidate, freshest)) {
      return faulty(
          candidate, "it has no room for the array's %d sectors".formatted(freshest.size()));
    }
    if (!superblock.isActive()) {
      return placeWithoutRole(candidate, freshest);
    }
    if (!roleIsActive) {
      OptionalInt successor = successor(superblock, freshest);
      return faulty(
          candidate,
          successor.isPresent()
              ? "it was replaced: its role %d now belongs to the disk with number %d"
                  .formatted(superblock.role(), successor.getAsInt())
              : "stale: its event count is %d, but the array continued without it and reached %d; re-add it"
                  .formatted(superblock.events(), freshest.events()));
    }
    if (!superblock.keepsUpWith(freshest)) {
      return faulty(
          candidate,
          "stale: its event count is %d, but the array's is %d; re-add it"
              .formatted(superblock.events(), freshest.events()));
    }
    return new Placement(candidate, role, activeState(superblock));
  }

  /** Returns the number of the disk that has taken over the role of a removed member. */
  static OptionalInt successor(Superblock superblock, Superblock freshest) {
    return isRemoved(superblock, freshest)
        ? freshest.holders(superblock.role()).findFirst()
        : OptionalInt.empty();
  }

  /** Returns whether a disk has a role in its own superblock but none in the authoritative one. */
  public static boolean isRemoved(Superblock superblock, Superblock freshest) {
    return superblock.isActive() && freshest.roleOf(superblock.devNumber()) >= freshest.raidDisks();
  }

  /**
   * Determines the state of a disk whose own superblock records no role. When a disk is removed,
   * the other superblocks record its device number as faulty. However, Linux erases this entry from
   * the superblocks and can reuse the device number for another disk. If the number is no longer
   * recorded as faulty, the event counts determine the disk's state. Linux does not keep the event
   * counts of spares up to date, and no change waits for an absent spare. A disk without a role
   * therefore remains a spare even if its event count is old, unless it has missed the creation of
   * the bitmap.
   */
  private static Placement placeWithoutRole(CandidateDisk candidate, Superblock freshest) {
    Superblock superblock = candidate.superblock();
    if (SuperblockWriter.isAnnouncement(superblock)) {
      return faulty(candidate, "adding this disk was never completed; add it again");
    }
    int role = freshest.roleOf(superblock.devNumber());
    if (role == Superblock.ROLE_FAULTY) {
      return faulty(candidate, "it was a spare, and failed or was removed; add it again");
    }
    boolean hasRole = role < freshest.raidDisks();
    boolean missedBitmap =
        freshest.has(SuperblockFeature.CLUSTERED)
            ? !superblock.has(SuperblockFeature.CLUSTERED)
                || superblock.bitmapOffset() != freshest.bitmapOffset()
            : freshest.has(SuperblockFeature.BITMAP_OFFSET)
                && !superblock.has(SuperblockFeature.BITMAP_OFFSET);
    if (superblock.events() + 1 < freshest.events() && (hasRole || missedBitmap)) {
      return faulty(
          candidate,
          "stale: it is a spare with event count %d, but the array continued without it and reached %d; add it again"
              .formatted(superblock.events(), freshest.events()));
    }
    return hasRole
        ? new Placement(candidate, role, activatedSpareState(role, freshest))
        : new Placement(candidate, -1, new MemberState.Spare());
  }

  private static boolean hasRoom(CandidateDisk candidate, Superblock freshest) {
    long sectors = candidate.metadata().deviceSectors() - candidate.superblock().dataOffset();
    return freshest.size() <= sectors;
  }

  /**
   * Returns the state of a spare that has just been given a role. The spare's own superblock does
   * not record the role yet. The spare holds no data yet.
   */
  public static MemberState activatedSpareState(int role, Superblock freshest) {
    return new MemberState.Recovering(0, false, freshest.holders(role).count() > 1);
  }

  /**
   * Returns whether a more up-to-date disk took over this disk's device number while this disk was
   * absent.
   */
  private static boolean isSuperseded(CandidateDisk candidate, List<CandidateDisk> all) {
    Superblock superblock = candidate.superblock();
    return all.stream()
        .map(CandidateDisk::superblock)
        .anyMatch(other ->
            other.devNumber() == superblock.devNumber()
                && other.events() > superblock.events()
                && !other.deviceUuid().equals(superblock.deviceUuid()));
  }

  /**
   * Returns a member's state, either in sync or being rebuilt, according to its own superblock. The
   * member must have a role.
   */
  public static MemberState activeState(Superblock superblock) {
    boolean unfinished =
        superblock.has(SuperblockFeature.RECOVERY_OFFSET)
            && Long.compareUnsigned(superblock.recoveryOffset(), superblock.size()) < 0;
    boolean replacement = superblock.has(SuperblockFeature.REPLACEMENT);
    if (!unfinished && !replacement) {
      return new MemberState.InSync();
    }
    long offset = unfinished ? superblock.recoveryOffset() : superblock.size();
    boolean byBitmap = unfinished && superblock.has(SuperblockFeature.RECOVERY_BITMAP);
    return new MemberState.Recovering(byBitmap ? 0 : offset, byBitmap, replacement);
  }

  private static Placement faulty(CandidateDisk candidate, String cause) {
    return new Placement(candidate, -1, new MemberState.Faulty(cause));
  }

  /** Turns a replacement disk into an ordinary member if the disk being replaced is absent. */
  private static void promoteOrphanedReplacements(List<Placement> placements) {
    placements.replaceAll(placement -> {
      if (!(placement.state() instanceof MemberState.Recovering r) || !r.replacement()) {
        return placement;
      }
      boolean hasOriginal =
          placements.stream()
              .anyMatch(other ->
                  other.role() == placement.role()
                      && other.state().receives()
                      && !(other.state() instanceof MemberState.Recovering o && o.replacement()));
      if (hasOriginal) {
        return placement;
      }
      long size = placement.candidate().superblock().size();
      return new Placement(
          placement.candidate(),
          placement.role(),
          r.recoveryOffset() >= size
              ? new MemberState.InSync()
              : new MemberState.Recovering(r.recoveryOffset(), r.byBitmap(), false));
    });
  }

  private static void checkRoles(List<Placement> placements) throws ArrayException {
    Map<Integer, Placement> holders = new HashMap<>();
    for (Placement placement : placements) {
      boolean replacement =
          placement.state() instanceof MemberState.Recovering r && r.replacement();
      if (placement.role() < 0 || replacement) {
        continue;
      }
      Placement duplicate = holders.put(placement.role(), placement);
      if (duplicate != null) {
        throw ArrayException.failed(
            "%s and %s both claim role %d; omit one of them"
                .formatted(
                    duplicate.candidate().disk(), placement.candidate().disk(), placement.role()));
      }
    }
  }
}
