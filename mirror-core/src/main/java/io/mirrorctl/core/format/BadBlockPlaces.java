package io.mirrorctl.core.format;

import io.mirrorctl.core.block.SectorRange;
import java.util.List;
import java.util.Optional;

/**
 * Where members of a clustered array have a bad-block log if it was made with one, which Linux's
 * tools do not do: two places side by side before the claim blocks. A change of the log goes to the
 * place that does not count, and counts with the superblock that points to that place: so there is
 * no half of a log, nor one that is older or newer than its superblock.
 *
 * <p>A member of any other clustered array gets a <em>temporary</em> log when it is filled and no
 * member can read some sectors. It has the log until that is empty again. The two places before the
 * usual ones mark a log as temporary; earlier releases use it like any other.
 *
 * <p>mdadm gives a log to disks that it adds to a clustered array, too, always shortly after the
 * superblock. Nothing is to be logged there, as Linux's nodes would not notify each other.
 *
 * <p>Units: sectors; offsets count from the superblock.
 */
public final class BadBlockPlaces {
  static final int SECTORS = 8;

  /** The least that mdadm leaves before the data by default. */
  private static final long LEAST_DATA_OFFSET = 2048;

  private BadBlockPlaces() {}

  /** The first of the two on a new member. */
  static long first(long dataOffset, int slots) {
    long end = dataOffset - ClaimArea.sectors(slots) - Superblock.SUPER_OFFSET;
    return (end / (2 * SECTORS) - 1) * (2 * SECTORS);
  }

  /** Whether places that this member cannot write are logged, for all nodes. */
  public static boolean areOn(Superblock member) {
    return member.has(Feature.CLUSTERED)
        && member.bblogSize() == SECTORS
        && member.dataOffset() >= LEAST_DATA_OFFSET
        && member.superOffset() + member.bblogOffset() >= member.dataOffset() / 2;
  }

  /**
   * The superblock of a member with a temporary log; empty if there is no room for one.
   *
   * @param bitmap where the slots of the member lie
   */
  public static Optional<Superblock> withTemporaryLog(Superblock member, BitmapArea bitmap) {
    int offset = temporary(member, bitmap.slots());
    Superblock with = member.toBuilder().bblogSize(SECTORS).bblogOffset(offset).build();
    if (!areOn(with)) {
      return Optional.empty();
    }
    var places = SectorRange.ofLength(member.superOffset() + offset, 2 * SECTORS);
    boolean isFree =
        !places.overlaps(bitmap.range())
            && NoteArea.of(member, List.of(bitmap.range())).stream()
                .noneMatch(notes -> notes.range().overlaps(places));
    return isFree ? Optional.of(with) : Optional.empty();
  }

  /** Whether this member has a log only until it is empty. */
  public static boolean isTemporary(Superblock member, int slots) {
    return areOn(member) && (member.bblogOffset() & ~SECTORS) == temporary(member, slots);
  }

  private static int temporary(Superblock member, int slots) {
    return (int) first(member.dataOffset(), slots) - 2 * SECTORS;
  }

  /** The place beside this one. */
  public static int other(int offset) {
    return offset ^ SECTORS;
  }
}
