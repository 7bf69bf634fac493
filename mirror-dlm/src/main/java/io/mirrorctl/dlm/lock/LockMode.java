package io.mirrorctl.dlm.lock;

import io.mirrorctl.core.env.Api;
import java.util.stream.Stream;

/**
 * The six lock modes of the Linux DLM, from weakest to strongest, and their compatibility matrix.
 *
 * <p>Source: the DLM's {@code __dlm_compat_matrix}. The tests of this module contain a copy of that
 * matrix.
 */
@Api
public enum LockMode {
  /**
   * The null mode, which conflicts with no other mode. A lock in this mode keeps the resource and
   * its value block alive.
   */
  NL(1 << 0, 0b111111),
  /** Concurrent read: conflicts only with EX. */
  CR(1 << 1, 0b011111),
  /** Concurrent write. */
  CW(1 << 2, 0b000111),
  /** Protected read: shared among readers. */
  PR(1 << 3, 0b001011),
  /** Protected write: one writer, concurrent readers allowed. */
  PW(1 << 4, 0b000011),
  /** Exclusive. */
  EX(1 << 5, 0b000001);

  private final int bit;
  private final int compatibilityMask;

  LockMode(int bit, int compatibilityMask) {
    this.bit = bit;
    this.compatibilityMask = compatibilityMask;
  }

  /**
   * Returns the strongest mode that is {@linkplain #includes included} in both this mode and {@code
   * other}.
   */
  LockMode strongestCommonMode(LockMode other) {
    int either = compatibilityMask | other.compatibilityMask;
    return Stream.of(values())
        .filter(mode -> (mode.compatibilityMask & either) == either)
        .reduce(NL, (_, stronger) -> stronger);
  }

  /**
   * Returns whether one owner is allowed to hold this mode while another owner holds {@code other}.
   * The relation is symmetric.
   */
  public boolean isCompatibleWith(LockMode other) {
    return (compatibilityMask & other.bit) != 0;
  }

  /**
   * Returns whether this mode is at least as restrictive as {@code other}. In other words, this
   * mode conflicts with every mode that {@code other} conflicts with.
   */
  public boolean includes(LockMode other) {
    return (compatibilityMask & ~other.compatibilityMask) == 0;
  }
}
