package io.mirrorctl.core.block;

import io.mirrorctl.core.env.Api;

/** A capability of a {@link BlockDevice} beyond reading, writing and flushing. */
@Api
public enum DeviceFeature {
  /** Writes of every kind are refused with {@link IoFailure#READ_ONLY}. */
  READ_ONLY,
  /** {@link BlockDevice#discard} has an effect. */
  DISCARD,
  /** A discarded range reads as zeroes from then on. */
  DISCARD_ZEROES,
  /** {@link BlockDevice#writeZeroes} can be faster than writing a buffer of zeroes. */
  FAST_ZEROES,
  /**
   * A flush covers the writes of every user of the storage, not only the writes made through this
   * object.
   */
  SHARED_FLUSH,
  /**
   * The storage accepts writes only from nodes that are registered with it; see {@link
   * ReservationFencedDisk}.
   */
  REGISTERED_WRITERS,
  /** {@link BlockDevice#writeAtomically} accepts up to 256 blocks of at most 4096 bytes each. */
  ATOMIC_WRITES
}
