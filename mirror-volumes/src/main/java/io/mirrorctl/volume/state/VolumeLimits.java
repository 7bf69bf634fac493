package io.mirrorctl.volume.state;

import java.time.Duration;

/**
 * The limits of volumes and snapshots. The counts apply to a whole cluster, or to a single host.
 */
public final class VolumeLimits {
  /** The number of nodes that can run a volume, which is the number of its bitmap slots. */
  public static final int MAX_NODES = 8;

  public static final int MAX_VOLUMES = 200;

  public static final int MAX_SNAPSHOTS = 2000;

  /** The number of snapshots that all policies together may need. The rest is for manual ones. */
  public static final int MAX_SCHEDULED = MAX_SNAPSHOTS - 200;

  /** How long a member may be lost before it is replaced, unless the operator has chosen a time. */
  public static final Duration DEFAULT_REPLACE_AFTER = Duration.ofMinutes(30);

  private VolumeLimits() {}
}
