package io.mirrorctl.core.block;

import java.util.Map;
import java.util.concurrent.ConcurrentHashMap;

/**
 * The fence requests that have not been delivered to a disk yet. These fence requests are delivered
 * before the disk receives any other request. Each fence request maps a node number to the highest
 * incarnation that must be fenced.
 *
 * <p>Threading: thread-safe.
 */
public final class PendingFenceRequests {
  private final Map<Integer, Long> pending = new ConcurrentHashMap<>();
  private final Map<Integer, Long> fenced = new ConcurrentHashMap<>();

  public void add(Map<Integer, Long> victims) {
    victims.forEach((node, incarnation) -> pending.merge(node, incarnation, Math::max));
  }

  /**
   * Adds a fence request for each given node that the disk has not fenced yet. Returns whether at
   * least one of the nodes still needs fencing.
   */
  public boolean addNew(Map<Integer, Long> victims) {
    boolean any = false;
    for (Map.Entry<Integer, Long> victim : victims.entrySet()) {
      if (fenced.getOrDefault(victim.getKey(), -1L) < victim.getValue()) {
        pending.merge(victim.getKey(), victim.getValue(), Math::max);
        any = true;
      }
    }
    return any;
  }

  /** Records that the disk has fenced the given nodes. */
  public void markDelivered(Map<Integer, Long> victims) {
    victims.forEach((node, incarnation) -> {
      fenced.merge(node, incarnation, Math::max);
      pending.computeIfPresent(node, (_, requested) -> requested <= incarnation ? null : requested);
    });
  }

  public boolean hasPending() {
    return !pending.isEmpty();
  }

  /** Returns the nodes that the disk still has to fence. */
  public Map<Integer, Long> pending() {
    return Map.copyOf(pending);
  }
}
