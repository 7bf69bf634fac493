package io.mirrorctl.node.cluster;

import io.mirrorctl.core.array.LateWriteRange;
import java.util.Optional;

/**
 * An event that concerns the node's cluster membership.
 *
 * @param name the name of one of the node's event types, on which scripts rely
 * @param node the node that the event is about
 * @param message a human-readable description
 * @param needsAttention whether the event needs an operator's attention
 */
public record ClusterEvent(
    String name, Optional<String> node, String message, boolean needsAttention) {
  /** The message for a node that left on request. */
  public static final String LEFT = "left";

  static ClusterEvent nodeUp(String node) {
    return new ClusterEvent("node-up", Optional.of(node), "is up", false);
  }

  static ClusterEvent nodeDown(String node, boolean clean) {
    return new ClusterEvent(
        "node-down", Optional.of(node), clean ? LEFT : "died or was ejected", !clean);
  }

  /**
   * Returns the event for a dead node that has not been fenced.
   *
   * @param advice how to resolve the situation
   */
  static ClusterEvent unfenced(String node, String reason, String advice) {
    return new ClusterEvent(
        "unfenced",
        Optional.of(node),
        "is dead, but the takeover is blocked: %s; %s".formatted(reason, advice),
        true);
  }

  static ClusterEvent ioHeld(String node, String cause, boolean needsAttention) {
    return new ClusterEvent("io-held", Optional.of(node), cause, needsAttention);
  }

  static ClusterEvent ioResumed(String node) {
    return new ClusterEvent("io-resumed", Optional.of(node), "resumed I/O", false);
  }

  static ClusterEvent halted(String node, String reason) {
    return new ClusterEvent("halted", Optional.of(node), reason, true);
  }

  static ClusterEvent lateWrite(String node, LateWriteRange write) {
    return new ClusterEvent(
        "late-write",
        Optional.of(node),
        ("a write to %s, sectors %s, was still in flight when the lease expired: it may"
                + " have reached the disk after other nodes wrote those sectors")
            .formatted(write.disk(), write.sectors()),
        true);
  }

  static ClusterEvent rejoined(String node, String message) {
    return new ClusterEvent("rejoined", Optional.of(node), message, false);
  }

  static ClusterEvent left(String node) {
    return new ClusterEvent("left", Optional.of(node), "left the cluster", false);
  }
}
