package io.mirrorctl.core.format;

import com.google.common.collect.Comparators;

/**
 * Which checksums an array produces; see docs/protocols/checksums.md. While checksums are on, a
 * node's kind only advances, in the order of the constants.
 */
public enum ChecksumKind {
  /** The array has no values yet. The first node that starts it chooses the kind. */
  UNDECIDED,

  /** CRC-32C, which misses a lost write to a block that ends in its own CRC-32C. */
  CRC32C,

  /** New values are combined, but some stored values may still be CRC-32C. */
  CONVERTING,

  /** CRC-32C combined with CRC-32. */
  COMBINED;

  /** Returns whether new values are combined ones, which earlier releases must never read. */
  public boolean combines() {
    return this == CONVERTING || this == COMBINED;
  }

  /** Returns the later of the two kinds. */
  public ChecksumKind atLeast(ChecksumKind other) {
    return Comparators.max(this, other);
  }
}
