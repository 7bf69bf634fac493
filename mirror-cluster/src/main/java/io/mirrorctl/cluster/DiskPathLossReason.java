package io.mirrorctl.cluster;

import java.util.Optional;
import java.util.OptionalInt;
import java.util.function.IntFunction;

/**
 * The reason why this node has stopped using an array that other nodes still use.
 *
 * @param disk the member that this node cannot reach, if only one member is affected
 * @param reachedBy the number of a node that can reach the member, if this node asked another node
 * @param reason a human-readable description of what failed on this node
 */
public record DiskPathLossReason(Optional<String> disk, OptionalInt reachedBy, String reason) {

  /**
   * Returns the reason as one sentence.
   *
   * @param names maps a node's number to its name
   */
  public String text(IntFunction<String> names) {
    String what =
        disk.map(d -> "this node cannot reach " + d)
            .orElse("this node cannot apply a change made by the other nodes");
    String who =
        reachedBy.isPresent() ? ", but node " + names.apply(reachedBy.getAsInt()) + " can" : "";
    return what + who + ": " + reason;
  }
}
