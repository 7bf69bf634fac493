package io.mirrorctl.dlm.cluster;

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
 */
public record PathPolicy(boolean leaves, Duration limit) {

  private static final Duration MAX_LIMIT = Duration.ofSeconds(10);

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
  }
}
