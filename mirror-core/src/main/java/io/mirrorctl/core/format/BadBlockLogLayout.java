package io.mirrorctl.core.format;

import io.mirrorctl.core.block.SectorRange;
import java.util.List;
import java.util.Optional;

/**
 * The location of the bad-block log on the members of a clustered array. This layout applies to
 * clustered arrays that were created with a bad-block log. The Linux md tools never create a
 * clustered array with a log. The log alternates between two adjacent locations just before the
 * ownership record. An update is written to the inactive location, and takes effect when the
 * superblock points to that location. The active log is therefore always complete and always
 * matches the member's superblock.
 *
 * <p>A clustered array that was created without a log can still get a <em>temporary</em> log. A
 * member gets a temporary log if its rebuild finds sectors that are unreadable on all members. The
 * temporary log is removed once it is empty. Such a log is recognized by its position, just before
 * the space that a permanent log would occupy. Like a permanent log, a temporary log alternates
 * between two locations. Earlier releases of mirrorctl treat a temporary log like any other log.
 *
 * <p>When mdadm adds a disk to a clustered array, it also creates a log on that disk, always a
 * short distance after the superblock. A log that mdadm created must stay empty, because Linux
 * nodes would not notify each other of new entries.
 *
 * <p>Units: sectors. Offsets are relative to the superblock.
 */
public final class BadBlockLogLayout {
  static final int SECTORS = 8;

  /** The smallest data offset that mdadm uses by default. */
  private static final long MIN_DATA_OFFSET = 2048;

  private BadBlockLogLayout() {}

  /**
   * Returns the initial offset of the bad-block log on a new member. Updates alternate between this
   * location and a second one.
   */
  static long firstOffset(long dataOffset, int slots) {
    long end = dataOffset - OwnershipClaimArea.sectors(slots) - Superblock.SUPER_OFFSET;
    return (end / (2 * SECTORS) - 1) * (2 * SECTORS);
  }

  /**
   * Returns whether this member has a bad-block log that all nodes use. The log records the sectors
   * that cannot be written on the member.
   */
  public static boolean hasClusteredLog(Superblock member) {
    return member.has(SuperblockFeature.CLUSTERED)
        && member.bblogSize() == SECTORS
        && member.dataOffset() >= MIN_DATA_OFFSET
        && member.superOffset() + member.bblogOffset() >= member.dataOffset() / 2;
  }

  /**
   * Returns the member's superblock with a temporary log, or empty if there is no room for the log.
   *
   * @param bitmap the location of the member's bitmap slots
   */
  public static Optional<Superblock> withTemporaryLog(Superblock member, BitmapArea bitmap) {
    int offset = temporaryOffset(member, bitmap.slots());
    Superblock withLog = member.toBuilder().bblogSize(SECTORS).bblogOffset(offset).build();
    if (!hasClusteredLog(withLog)) {
      return Optional.empty();
    }
    var bothCopies = SectorRange.ofLength(member.superOffset() + offset, 2 * SECTORS);
    boolean isFree =
        !bothCopies.overlaps(bitmap.range())
            && ArrayNoteArea.of(member, List.of(bitmap.range())).stream()
                .noneMatch(notes -> notes.range().overlaps(bothCopies));
    return isFree ? Optional.of(withLog) : Optional.empty();
  }

  /**
   * Returns whether the member's bad-block log is temporary. A temporary log is removed once it is
   * empty.
   */
  public static boolean isTemporary(Superblock member, int slots) {
    return hasClusteredLog(member)
        && (member.bblogOffset() & ~SECTORS) == temporaryOffset(member, slots);
  }

  private static int temporaryOffset(Superblock member, int slots) {
    return (int) firstOffset(member.dataOffset(), slots) - 2 * SECTORS;
  }

  /** Given the offset of one of the two log locations, returns the offset of the other. */
  public static int alternateOffset(int offset) {
    return offset ^ SECTORS;
  }
}
