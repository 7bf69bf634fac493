package io.mirrorctl.node.daemon;

import java.util.List;
import java.util.Optional;

/**
 * Whether a node's host can be stopped now.
 *
 * @param reasons why it must keep running; empty if it can be stopped
 * @param notes consequences of a stop that no amount of waiting would avoid
 */
public record StopReport(List<Reason> reasons, List<String> notes) {
  /**
   * One reason to keep the host running.
   *
   * @param kind last-copy, last-node, array-unavailable, zookeeper or cluster
   * @param text a human-readable explanation with advice
   */
  public record Reason(String kind, Optional<String> array, String text) {}
}
