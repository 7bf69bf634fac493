package io.mirrorctl.core.block;

import java.util.Map;
import java.util.concurrent.ConcurrentHashMap;

/**
 * Nodes that a disk has to refuse and has not been notified of yet: it is notified before it gets
 * another request. Nodes come by number, with the last incarnation that is meant. Threading: any
 * thread.
 */
public final class OwedFences {
  private final Map<Integer, Long> incarnations = new ConcurrentHashMap<>();
  private final Map<Integer, Long> refused = new ConcurrentHashMap<>();

  public void add(Map<Integer, Long> victims) {
    victims.forEach((node, incarnation) -> incarnations.merge(node, incarnation, Math::max));
  }

  /** The same for those that the disk was not notified of before; whether there were any. */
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

  /** The disk refuses them. */
  public void paid(Map<Integer, Long> victims) {
    victims.forEach((node, incarnation) -> {
      refused.merge(node, incarnation, Math::max);
      incarnations.computeIfPresent(node, (_, owed) -> owed <= incarnation ? null : owed);
    });
  }

  public boolean any() {
    return !incarnations.isEmpty();
  }

  /** Those that the disk has to be notified of. */
  public Map<Integer, Long> owed() {
    return Map.copyOf(incarnations);
  }
}
