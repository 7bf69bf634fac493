package io.mirrorctl.cli.command;

import io.mirrorctl.node.daemon.NodeEvent;
import java.util.HashSet;
import java.util.Set;

/**
 * Troubles already shown, so that they are not reported again when a node is back.
 *
 * <p>Threading: one thread.
 */
final class ToldTroubles {
  /** After these an array may get into the same trouble anew. */
  private static final Set<String> BETTER =
      Set.of("member-in-sync", "member-removed", "array-stopped");

  private final Set<Trouble> told = new HashSet<>();

  private record Trouble(String event, String array, String disk, String node) {}

  /** Whether an event is news; changes always are. */
  boolean isNew(NodeEvent event) {
    if (BETTER.contains(event.event())) {
      told.removeIf(trouble -> trouble.array().equals(event.array()));
    }
    boolean first =
        told.add(
            new Trouble(
                event.event(), event.array(), event.disk().orElse(""), event.node().orElse("")));
    return first || !event.state();
  }
}
