package io.mirrorctl.node.daemon;

import static com.google.common.base.Preconditions.checkArgument;

import io.mirrorctl.core.env.Api;
import java.time.Duration;
import java.util.HashSet;
import java.util.List;
import java.util.Optional;
import java.util.Set;

/**
 * A node's settings for volumes.
 *
 * @param pools the pools of the node's own host; a cluster node also uses those of the other nodes
 * @param replaceAfter how long a member of a volume may be unreachable or out of space before it is
 *     replaced in another pool; empty if members are never replaced automatically
 */
@Api
public record VolumeConfig(List<PoolConfig> pools, Optional<Duration> replaceAfter) {
  /** No pools, and replacement after 30 minutes. */
  public static final VolumeConfig DEFAULT =
      new VolumeConfig(List.of(), Optional.of(Duration.ofMinutes(30)));

  public VolumeConfig {
    pools = List.copyOf(pools);
    Set<String> names = new HashSet<>();
    Set<String> locations = new HashSet<>();
    for (PoolConfig pool : pools) {
      checkArgument(names.add(pool.name()), "two pools are named %s", pool.name());
      checkArgument(locations.add(pool.location()), "two pools are at %s", pool.location());
    }
    replaceAfter.ifPresent(
        time -> checkArgument(!time.isNegative(), "the time before a replacement is negative"));
  }

  /** Returns the default settings with the given pools. */
  public static VolumeConfig of(PoolConfig... pools) {
    return new VolumeConfig(List.of(pools), DEFAULT.replaceAfter);
  }

  /** Returns a copy with another {@link #replaceAfter}. */
  public VolumeConfig withReplaceAfter(Optional<Duration> time) {
    return new VolumeConfig(pools, time);
  }

  /** Checks that a cluster node has only served pools, and a standalone node only directories. */
  void checkPools(boolean inCluster) {
    for (PoolConfig pool : pools) {
      checkArgument(
          pool.isServed() == inCluster,
          inCluster
              ? "pool %s is a directory, which other nodes cannot reach; serve it with mirrorctl serve-disk, and specify its url"
              : "pool %s is served, which requires a cluster; specify its path instead",
          pool.name());
    }
  }
}
