package io.mirrorctl.node.daemon;

import io.mirrorctl.core.block.SectorRange;
import java.util.List;
import java.util.Map;
import java.util.Optional;

/**
 * A report of the problem sectors that are recorded on an array's members. Each listed sector is
 * damaged, differs between the members, or has uncertain contents.
 *
 * @param wrongBlocks for each current member's path, the total number of corrupt 4096-byte blocks
 *     that the member has returned
 * @param checkPositionBytes the offset at which an interrupted check resumes, or 0
 * @param savedCopies the directory in which this node has saved discarded copies, if the node has
 *     saved any
 */
public record DamageReport(
    List<Entry> entries,
    Map<String, Long> wrongBlocks,
    long checkPositionBytes,
    Optional<String> savedCopies) {
  /**
   * The empty report. This report is used when a node runs a release that does not record damage.
   */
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
