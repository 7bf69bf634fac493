package io.mirrorctl.core.simulation;

import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.block.WriteOption;
import java.util.Optional;
import java.util.Set;

/**
 * A request to a {@link SimDisk}.
 *
 * @param offset the offset in bytes, or 0 for a flush
 * @param length the length in bytes, or 0 for a flush
 */
public record SimOperation(Kind kind, long offset, long length, Set<WriteOption> options) {

  /** The type of a request. */
  public enum Kind {
    READ,
    WRITE,
    FLUSH,
    DISCARD,
    ZERO
  }

  /** Returns whether the request modifies any byte of these sectors. */
  public boolean changes(SectorRange range) {
    return (kind == Kind.WRITE || kind == Kind.DISCARD || kind == Kind.ZERO) && touches(range);
  }

  /** Returns whether the request reads or modifies any byte of these sectors. */
  public boolean touches(SectorRange range) {
    return SectorRange.coveringBytes(offset, length).overlaps(range);
  }

  /**
   * An operation and its outcome.
   *
   * @param failure the failure, or empty if the operation succeeded
   */
  public record Logged(SimOperation operation, Optional<IoFailure> failure) {}
}
