package io.mirrorctl.core.simulation;

import static com.google.common.base.Preconditions.checkState;

import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.block.SectorRange;
import java.util.ArrayList;
import java.util.EnumSet;
import java.util.List;
import java.util.Set;

/**
 * A fault for a {@link SimDisk}. A fault is created by a factory method of this class and activated
 * by {@link SimDisk#inject}. By default a fault is permanent.
 *
 * <p>Threading: configure a fault before injecting it; afterwards the disk's lock guards the fault.
 */
public final class SimFault {
  private static final SectorRange WHOLE_DISK = new SectorRange(0, Long.MAX_VALUE / 512);

  private final Set<SimOperation.Kind> kinds;
  private final SectorRange range;
  private final IoFailure failure;
  private long remaining = Long.MAX_VALUE;
  private boolean healedByRewrite;
  private boolean injected;

  private SimFault(Set<SimOperation.Kind> kinds, SectorRange range, IoFailure failure) {
    this.kinds = kinds;
    this.range = range;
    this.failure = failure;
  }

  /** Returns a fault that fails every read that overlaps the range. */
  public static SimFault reads(SectorRange range, IoFailure failure) {
    return new SimFault(EnumSet.of(SimOperation.Kind.READ), range, failure);
  }

  /**
   * Returns a fault that fails every write, zeroing or discard request that overlaps the range.
   * Data outside the range is still written, as on a disk that fails in the middle of a request.
   */
  public static SimFault writes(SectorRange range, IoFailure failure) {
    return new SimFault(
        EnumSet.of(SimOperation.Kind.WRITE, SimOperation.Kind.ZERO, SimOperation.Kind.DISCARD),
        range,
        failure);
  }

  /**
   * Returns a fault that makes flushes and durable writes fail. After a flush fails, the next power
   * cut may lose the unflushed data even if a later flush succeeds. Only rewriting the data removes
   * the risk.
   */
  public static SimFault flushes(IoFailure failure) {
    return new SimFault(EnumSet.of(SimOperation.Kind.FLUSH), WHOLE_DISK, failure);
  }

  /** Returns a fault that fails every request, as if the disk were offline. */
  public static SimFault everything(IoFailure failure) {
    return new SimFault(EnumSet.allOf(SimOperation.Kind.class), WHOLE_DISK, failure);
  }

  /** Limits the fault to the next {@code count} matching requests. */
  public SimFault times(long count) {
    checkState(!injected, "already injected");
    remaining = count;
    return this;
  }

  /** Limits the fault to the next matching request. */
  public SimFault once() {
    return times(1);
  }

  /**
   * Makes a read fault disappear from each sector that is rewritten, as when a disk remaps a bad
   * sector.
   */
  public SimFault healedByRewrite() {
    checkState(!injected, "already injected");
    healedByRewrite = true;
    return this;
  }

  /** Returns the parts of this fault that remain after the given sectors have been repaired. */
  List<SimFault> without(SectorRange good) {
    List<SimFault> rest = new ArrayList<>(2);
    if (range.start() < good.start()) {
      rest.add(copyFor(new SectorRange(range.start(), Math.min(range.end(), good.start()))));
    }
    if (good.end() < range.end()) {
      rest.add(copyFor(new SectorRange(Math.max(range.start(), good.end()), range.end())));
    }
    return rest;
  }

  private SimFault copyFor(SectorRange part) {
    SimFault copy = new SimFault(kinds, part, failure);
    copy.remaining = remaining;
    copy.healedByRewrite = healedByRewrite;
    return copy.markInjected();
  }

  SimFault markInjected() {
    injected = true;
    return this;
  }

  boolean appliesTo(SimOperation.Kind kind) {
    return remaining > 0 && kinds.contains(kind);
  }

  boolean isHealedByRewrite() {
    return healedByRewrite;
  }

  void countHit() {
    if (remaining != Long.MAX_VALUE) {
      remaining--;
    }
  }

  SectorRange range() {
    return range;
  }

  IoFailure failure() {
    return failure;
  }
}
