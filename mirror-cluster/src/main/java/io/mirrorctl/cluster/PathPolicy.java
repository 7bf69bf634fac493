package io.mirrorctl.cluster;

import static com.google.common.base.Preconditions.checkArgument;

import io.mirrorctl.core.env.Timeouts;
import java.time.Duration;

/**
 * Determines what a node does when it can no longer access a disk of a clustered array
 * (docs/protocols/array.md, A lost path).
 *
 * @param leaves whether this node first asks if another node can reach the member. If another node
 *     can reach the member, this node stops using the array instead of failing the member for all
 *     nodes
 * @param limit how long a node tries to reach a member before reporting the member as unreachable
 * @param picksSide whether the nodes pick one side of a network partition if no node that the
 *     clients can use reaches every copy. The other side then stops using the array, and its disks
 *     are failed. A side is picked only if all nodes of the array have this setting
 */
public record PathPolicy(boolean leaves, Duration limit, boolean picksSide) {

  private static final Duration MAX_LIMIT = Duration.ofSeconds(10);

  /**
   * The policy of a node without {@code --on-path-loss}. It works like {@link #LEAVE}, but picks
   * the side of a network partition that serves the most clients.
   */
  public static final PathPolicy DEFAULT = new PathPolicy(true, Timeouts.PATH_PROBE, true);

  /**
   * The policy under which a node stops using the array if it cannot reach a disk that another node
   * can reach.
   */
  public static final PathPolicy LEAVE = new PathPolicy(true, Timeouts.PATH_PROBE);

  /**
   * The policy that fails a member on all nodes as soon as one node cannot reach that member. Linux
   * md behaves the same way.
   */
  public static final PathPolicy FAIL = new PathPolicy(false, Timeouts.PATH_PROBE);

  /**
   * Validates the time limit for reaching a member. The limit must be short enough that a node can
   * probe a member and still answer another node's query in time.
   */
  public PathPolicy {
    checkArgument(
        limit.isPositive() && limit.compareTo(MAX_LIMIT) <= 0,
        "invalid time limit of %s for reaching a member",
        limit);
    checkArgument(leaves || !picksSide, "a policy that picks a side must let nodes leave");
  }

  /** Creates a policy that picks no side of a network partition. */
  public PathPolicy(boolean leaves, Duration limit) {
    this(leaves, limit, false);
  }
}
