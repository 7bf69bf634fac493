package io.mirrorctl.core.block;

import io.mirrorctl.core.env.Api;
import java.util.Set;

/** An option that controls how a {@link BlockDevice} is modified. */
@Api
public enum WriteOption {
  /** The change is on stable storage when the call returns (NBD and SCSI call it FUA). */
  DURABLE,
  /** The range stays allocated when it is zeroed; no hole is punched. */
  KEEP_ALLOCATED,
  /**
   * The range is zeroed only if that is faster than writing zeroes. Otherwise the call fails
   * immediately with {@link IoFailure#NOT_SUPPORTED}.
   */
  FAST_ONLY;

  /** The empty set of options. */
  public static final Set<WriteOption> NONE = Set.of();

  /** The set that contains only {@link #DURABLE}. */
  public static final Set<WriteOption> ONLY_DURABLE = Set.of(DURABLE);
}
