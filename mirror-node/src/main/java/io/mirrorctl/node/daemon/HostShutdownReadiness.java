package io.mirrorctl.node.daemon;

import java.util.List;
import java.util.Optional;

/**
 * A report of whether a node's host can be stopped now.
 *
 * @param reasons the reasons why the host must keep running; empty if the host can be stopped
 * @param notes the side effects of stopping the host. The operator cannot avoid these side effects
 *     by waiting
 */
public record HostShutdownReadiness(List<Reason> reasons, List<String> notes) {
  /**
   * One reason to keep the host running.
   *
   * @param kind last-copy, last-node, no-standby, array-unavailable, zookeeper, cluster, upgrade or
   *     rollback
   * @param text a human-readable explanation with advice
   */
  public record Reason(String kind, Optional<String> array, String text) {}
}
