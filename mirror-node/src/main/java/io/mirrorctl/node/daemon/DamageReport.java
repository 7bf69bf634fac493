package io.mirrorctl.node.daemon;

import io.mirrorctl.core.block.SectorRange;
import java.util.List;
import java.util.Map;
import java.util.Optional;

/**
 * A report of the damaged, differing and uncertain sectors that are recorded on an array's members.
 *
 * @param wrongBlocks the number of corrupt 4096-byte blocks that each current member has ever
 *     returned, by path
 * @param checkPositionBytes the offset at which an interrupted check continues, or 0
 * @param savedCopies the directory in which this node has saved discarded copies, if it has any
 */
public record DamageReport(
    List<Entry> entries,
    Map<String, Long> wrongBlocks,
    long checkPositionBytes,
    Optional<String> savedCopies) {
  /** The empty report, which is used for a node whose release does not record damage. */
  public static final DamageReport EMPTY =
      new DamageReport(List.of(), Map.of(), 0, Optional.empty());

  /** The reason why sectors are listed. */
  public enum Kind {
    /** No member matched the checksum. */
    DAMAGED,
    /** The members differ and have not been repaired. */
    DIFFERING,
    /**
     * A recovery had to choose between differing copies and could not verify which copy was
     * correct.
     */
    UNCERTAIN
  }

  /** A range of 512-byte sectors of the array, including both ends. */
  public record Entry(Kind kind, long firstSector, long lastSector) {}

  /** Returns the total size of the entries of one kind. */
  public long bytes(Kind kind) {
    return entries.stream()
        .filter(entry -> entry.kind() == kind)
        .mapToLong(
            entry -> (entry.lastSector() - entry.firstSector() + 1) * SectorRange.SECTOR_BYTES)
        .sum();
  }
}
