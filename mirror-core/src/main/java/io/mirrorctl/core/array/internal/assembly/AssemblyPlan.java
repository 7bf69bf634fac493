package io.mirrorctl.core.array.internal.assembly;

import com.google.common.collect.ImmutableList;
import io.mirrorctl.core.array.ArrayException;
import io.mirrorctl.core.array.ArrayOptions;
import io.mirrorctl.core.array.MemberState;
import io.mirrorctl.core.array.internal.member.Candidate;
import io.mirrorctl.core.array.internal.metadata.Superblocks;
import io.mirrorctl.core.format.Feature;
import io.mirrorctl.core.format.MdUuid;
import io.mirrorctl.core.format.Superblock;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.LinkedHashSet;
import java.util.List;
import java.util.Map;
import java.util.OptionalInt;
import java.util.Set;
import java.util.UUID;

/**
 * What each available disk is in the array, decided from their superblocks alone. Pure: reads and
 * writes nothing.
 *
 * <p>Source of the rules: mdadm's Assemble.c and the kernel's super_1_validate; stricter where two
 * halves of an array went on alone.
 *
 * @param freshest the superblock that counts
 * @param placed every disk that belongs to the array with its role and state
 * @param superseded disks whose number is another one's by now: they are none of its members, and
 *     nothing that is said of that number is said of them
 * @param notices what people should know, for example which disks are stale
 */
public record AssemblyPlan(
    Superblock freshest,
    ImmutableList<Placed> placed,
    ImmutableList<Candidate> superseded,
    ImmutableList<String> notices) {

  /** A disk and what it is to the array; role -1 for none. */
  public record Placed(Candidate candidate, int role, MemberState state) {
    public boolean isInSync() {
      return state instanceof MemberState.InSync;
    }
  }

  /**
   * Whether nobody has written data since a superblock said that {@linkplain Superblock#keepsRedo
   * atomic writes are kept}: a program unaware of them writes all superblocks first.
   */
  public boolean keepsRedo() {
    return placed.stream()
        .anyMatch(place -> place.isInSync() && place.candidate().superblock().keepsRedo());
  }

  /**
   * The same for {@linkplain Superblock#keepsChecksums checksums}. Here all members have to say so:
   * one may be an older state of itself, and making checksums anew in vain does no harm.
   */
  public boolean keepsChecksums() {
    return placed.stream()
        .filter(Placed::isInSync)
        .allMatch(place -> place.candidate().superblock().keepsChecksums());
  }

  /**
   * @param candidates at least one
   * @param options whether the array is to start although members are missing
   * @param alone no other node has the array in use, so none writes to members that are missing
   *     here
   */
  public static AssemblyPlan of(List<Candidate> candidates, ArrayOptions options, boolean alone)
      throws ArrayException {
    checkOneArray(candidates);
    Superblock freshest =
        Superblock.freshest(candidates.stream().map(Candidate::superblock))
            .orElseThrow(() ->
                ArrayException.failed("none of the disks is an active member, all are spares"));
    List<String> notices = new ArrayList<>();
    List<Placed> placed = new ArrayList<>();
    Set<Candidate> superseded = new LinkedHashSet<>();
    for (Candidate candidate : candidates) {
      Placed place;
      if (isSuperseded(candidate, candidates)) {
        place = faulty(candidate, "stale: its number in the array was given to another disk");
        superseded.add(candidate);
      } else {
        place = place(candidate, freshest);
      }
      if (place.state() instanceof MemberState.Faulty faulty) {
        notices.add(candidate.disk() + ": " + faulty.cause());
      }
      placed.add(place);
    }
    settleReplacements(placed);
    checkRoles(placed);
    Halves.check(placed, freshest);
    if (placed.stream().noneMatch(Placed::isInSync)) {
      throw ArrayException.failed(
          "no in-sync member among the disks: " + String.join("; ", notices));
    }
    notices.addAll(Absentees.of(placed, freshest).check(options, alone));
    placed.removeIf(place -> superseded.contains(place.candidate()));
    return new AssemblyPlan(
        freshest,
        ImmutableList.copyOf(placed),
        ImmutableList.copyOf(superseded),
        ImmutableList.copyOf(notices));
  }

  /**
   * The same with other states and notices; unchanged if each disk was to be filled from another
   * one, as nothing can be concluded then.
   */
  AssemblyPlan with(List<Placed> next, List<String> told) {
    return next.stream().anyMatch(Placed::isInSync)
        ? new AssemblyPlan(
            freshest, ImmutableList.copyOf(next), superseded, ImmutableList.copyOf(told))
        : this;
  }

  private static void checkOneArray(List<Candidate> candidates) throws ArrayException {
    Superblock first = candidates.getFirst().superblock();
    Map<UUID, Candidate> byUuid = new HashMap<>();
    for (Candidate candidate : candidates) {
      Superblock own = candidate.superblock();
      if (!own.setUuid().equals(first.setUuid())) {
        throw ArrayException.failed(
            "members of different arrays: %s belongs to %s (%s), %s to %s (%s)"
                .formatted(
                    candidates.getFirst().disk(),
                    MdUuid.format(first.setUuid()),
                    first.setName(),
                    candidate.disk(),
                    MdUuid.format(own.setUuid()),
                    own.setName()));
      }
      if (own.level() != first.level()
          || own.layout() != first.layout()
          || own.chunksize() != first.chunksize()) {
        throw ArrayException.failed(
            candidate.disk() + ": level, layout or chunk size differ from the other members'");
      }
      Candidate twin = byUuid.put(own.deviceUuid(), candidate);
      if (twin != null) {
        throw ArrayException.failed(
            "%s and %s are copies of one member (device UUID %s); leave one out"
                .formatted(twin.disk(), candidate.disk(), MdUuid.format(own.deviceUuid())));
      }
    }
  }

  private static Placed place(Candidate candidate, Superblock freshest) {
    Superblock own = candidate.superblock();
    int role = freshest.roleOf(own.devNumber());
    boolean roleIsActive = role < freshest.raidDisks();
    if (!hasRoom(candidate, freshest)) {
      return faulty(
          candidate, "it has no room for the array's %d sectors".formatted(freshest.size()));
    }
    if (!own.isActive()) {
      return roleless(candidate, freshest);
    }
    if (!roleIsActive) {
      OptionalInt successor = successor(own, freshest);
      return faulty(
          candidate,
          successor.isPresent()
              ? "it was replaced: its role %d belongs to the disk with number %d by now"
                  .formatted(own.role(), successor.getAsInt())
              : "stale: it has events %d, the array went on without it to %d; re-add it"
                  .formatted(own.events(), freshest.events()));
    }
    if (!own.keepsUpWith(freshest)) {
      return faulty(
          candidate,
          "stale: it has events %d, the array has %d; re-add it"
              .formatted(own.events(), freshest.events()));
    }
    return new Placed(candidate, role, activeState(own));
  }

  /** The number of the disk that has got the role of a member that the array went on without. */
  static OptionalInt successor(Superblock own, Superblock freshest) {
    boolean isOut = own.isActive() && freshest.roleOf(own.devNumber()) >= freshest.raidDisks();
    return isOut ? freshest.holders(own.role()).findFirst() : OptionalInt.empty();
  }

  /**
   * A disk that knows of no role of its own. If it was let go of its number is called faulty; Linux
   * forgets that, and may have given the number to another disk: then events decide. Linux lets the
   * events of spares lag, so in an array that one host uses, a disk without a role stays a spare.
   */
  private static Placed roleless(Candidate candidate, Superblock freshest) {
    Superblock own = candidate.superblock();
    if (Superblocks.isAnnouncement(own)) {
      return faulty(candidate, "it was to be added, and never was; add it again");
    }
    int role = freshest.roleOf(own.devNumber());
    if (role == Superblock.ROLE_FAULTY) {
      return faulty(candidate, "it was a spare, and failed or was removed; add it again");
    }
    boolean hasRole = role < freshest.raidDisks();
    if (own.events() + 1 < freshest.events() && (hasRole || freshest.has(Feature.CLUSTERED))) {
      return faulty(
          candidate,
          "stale: it is a spare with events %d, the array went on without it to %d; add it again"
              .formatted(own.events(), freshest.events()));
    }
    return hasRole
        ? new Placed(candidate, role, activated(role, freshest))
        : new Placed(candidate, -1, new MemberState.Spare());
  }

  private static boolean hasRoom(Candidate candidate, Superblock freshest) {
    long sectors = candidate.metadata().deviceSectors() - candidate.superblock().dataOffset();
    return freshest.size() <= sectors;
  }

  /** A spare that was given a role and did not hear of it any more: it holds no data. */
  public static MemberState activated(int role, Superblock freshest) {
    return new MemberState.Recovering(0, false, freshest.holders(role).count() > 1);
  }

  /** Whether a fresher disk has the same number: this one was away when it was given. */
  private static boolean isSuperseded(Candidate candidate, List<Candidate> all) {
    Superblock own = candidate.superblock();
    return all.stream()
        .map(Candidate::superblock)
        .anyMatch(other ->
            other.devNumber() == own.devNumber()
                && other.events() > own.events()
                && !other.deviceUuid().equals(own.deviceUuid()));
  }

  /** What a member that has a role says of its own data. */
  public static MemberState activeState(Superblock own) {
    boolean unfinished =
        own.has(Feature.RECOVERY_OFFSET)
            && Long.compareUnsigned(own.recoveryOffset(), own.size()) < 0;
    boolean replacement = own.has(Feature.REPLACEMENT);
    if (!unfinished && !replacement) {
      return new MemberState.InSync();
    }
    long offset = unfinished ? own.recoveryOffset() : own.size();
    boolean byBitmap = unfinished && own.has(Feature.RECOVERY_BITMAP);
    return new MemberState.Recovering(byBitmap ? 0 : offset, byBitmap, replacement);
  }

  private static Placed faulty(Candidate candidate, String cause) {
    return new Placed(candidate, -1, new MemberState.Faulty(cause));
  }

  /** A replacement whose original is not there is a member like any other. */
  private static void settleReplacements(List<Placed> placed) {
    placed.replaceAll(place -> {
      if (!(place.state() instanceof MemberState.Recovering r) || !r.replacement()) {
        return place;
      }
      boolean original =
          placed.stream()
              .anyMatch(other ->
                  other.role() == place.role()
                      && other.state().receives()
                      && !(other.state() instanceof MemberState.Recovering o && o.replacement()));
      if (original) {
        return place;
      }
      long size = place.candidate().superblock().size();
      return new Placed(
          place.candidate(),
          place.role(),
          r.recoveryOffset() >= size
              ? new MemberState.InSync()
              : new MemberState.Recovering(r.recoveryOffset(), r.byBitmap(), false));
    });
  }

  private static void checkRoles(List<Placed> placed) throws ArrayException {
    Map<Integer, Placed> holders = new HashMap<>();
    for (Placed place : placed) {
      boolean replacement = place.state() instanceof MemberState.Recovering r && r.replacement();
      if (place.role() < 0 || replacement) {
        continue;
      }
      Placed twin = holders.put(place.role(), place);
      if (twin != null) {
        throw ArrayException.failed(
            "%s and %s both claim role %d; leave one out"
                .formatted(twin.candidate().disk(), place.candidate().disk(), place.role()));
      }
    }
  }
}
