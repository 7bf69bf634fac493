package io.mirrorctl.node.daemon;

import io.mirrorctl.core.env.ByteSize;
import java.util.ArrayList;
import java.util.List;
import java.util.Optional;

/**
 * What a repair has found, changed and left.
 *
 * @param repairedBytes the number of differing bytes that are now equal
 * @param undecidedBytes the number of bytes that still differ, without those of damaged blocks
 * @param acceptedBytes the number of bytes that were damaged and are now uncertain
 * @param recorded the findings that are recorded after the repair
 */
public record RepairResult(
    ScrubResult found,
    long repairedBytes,
    long undecidedBytes,
    long acceptedBytes,
    DamageReport recorded) {

  public long damagedBytes() {
    return recorded.bytes(DamageReport.Kind.DAMAGED);
  }

  /**
   * Says what a repair that accepts no damage has left unchanged, and how to proceed. The result is
   * empty if nothing is left.
   *
   * @param source the disk that the operator has chosen
   */
  public Optional<String> describeRemainder(String array, Optional<String> source) {
    List<String> parts = new ArrayList<>();
    if (undecidedBytes > 0 && source.isPresent()) {
      parts.add(
          "%s still differ, because a checksum or a majority of the disks contradicts %s; to keep those copies, run mirrorctl repair %s without a source disk. Adding --force copies that disk anyway, and the other copies are lost"
              .formatted(ByteSize.format(undecidedBytes), source.get(), array));
    } else if (undecidedBytes > 0) {
      parts.add(
          "%s still differ, because no checksum or majority shows which copy is correct; decide which disk to keep, and run mirrorctl repair %s --from DISK"
              .formatted(ByteSize.format(undecidedBytes), array));
    }
    if (damagedBytes() > 0) {
      parts.add(
          "%s remain damaged, so reads of these sectors fail; bring back any missing copy, or restore the affected files from a backup. To salvage the damaged data instead, with --force if a copy is still missing, run mirrorctl repair %s --accept"
              .formatted(ByteSize.format(damagedBytes()), array));
    }
    return parts.isEmpty() ? Optional.empty() : Optional.of(String.join(". Also, ", parts));
  }
}
