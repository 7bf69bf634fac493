package io.mirrorctl.core.array;

import java.util.List;

/**
 * What a scrub has found in a range, and what a repair has done about it.
 *
 * @param mismatches the ranges that differed before any correction, with their members
 * @param repairedSectors the number of differing sectors that a repair has made equal
 * @param undecidedSectors the number of differing sectors that a repair has left to the operator,
 *     without those of damaged blocks
 * @param acceptedSectors the number of damaged sectors that have become uncertain
 */
public record ScrubOutcome(
    List<Mismatch> mismatches, long repairedSectors, long undecidedSectors, long acceptedSectors) {
  static final ScrubOutcome CLEAN = new ScrubOutcome(List.of(), 0, 0, 0);

  /** Returns the outcome for several ranges together. */
  static ScrubOutcome sum(List<ScrubOutcome> parts) {
    return new ScrubOutcome(
        parts.stream().flatMap(part -> part.mismatches.stream()).toList(),
        parts.stream().mapToLong(ScrubOutcome::repairedSectors).sum(),
        parts.stream().mapToLong(ScrubOutcome::undecidedSectors).sum(),
        parts.stream().mapToLong(ScrubOutcome::acceptedSectors).sum());
  }
}
