package io.mirrorctl.core.block;

import java.util.Map;
import java.util.concurrent.ConcurrentHashMap;

/**
 * The fence requests that have not been delivered to a disk yet. They are delivered before the disk receives any other request. The methods identify nodes with a map: each
 * key is a node number, and its value is the last incarnation of that node to fence.
 *
 * <p>Threading: thread-safe.
 */
public final class PendingFenceRequests {
  private final Map<Integer, Long> incarnations = new ConcurrentHashMap<>();
  private final Map<Integer, Long> refused = new ConcurrentHashMap<>();

  public void add(Map<Integer, Long> victims) {
    victims.forEach((node, incarnation) -> incarnations.merge(node, incarnation, Math::max));
  }

  /**
   * Adds a fence request for each given node that the disk has not fenced yet. Returns whether at
   * least one of the nodes still needs fencing.
   */
  public boolean addNew(Map<Integer, Long> victims) {
    boolean any = false;
    for (Map.Entry<Integer, Long> victim : victims.entrySet()) {
      if (refused.getOrDefault(victim.getKey(), -1L) < victim.getValue()) {
        incarnations.merge(victim.getKey(), victim.getValue(), Math::max);
        any = true;
      }
    }
    return any;
  }

  /** Records that the disk has fenced the given nodes. */
  public void markDelivered(Map<Integer, Long> victims) {
    victims.forEach((node, incarnation) -> {
      refused.merge(node, incarnation, Math::max);
      incarnations.computeIfPresent(node, (_, owed) -> owed <= incarnation ? null : owed);
    });
  }

  public boolean any() {
    return !incarnations.isEmpty();
  }

  /** Returns the nodes that the disk still has to fence. */
  public Map<Integer, Long> pending() {
    return Map.copyOf(incarnations);
  }
}
