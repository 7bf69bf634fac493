package io.mirrorctl.node.daemon.iscsi;

import io.mirrorctl.core.env.Env;
import io.mirrorctl.node.daemon.EventKind;
import io.mirrorctl.node.daemon.NodeEvent;
import io.mirrorctl.node.daemon.events.EventFeed;
import io.mirrorctl.node.targets.WantedTargets;
import java.io.Closeable;
import java.io.IOException;
import java.lang.System.Logger.Level;
import java.util.Set;

/**
 * Makes the targets that the node's configuration names; arrays that are not in use yet become LUNs
 * when they are.
 */
final class WantedLuns {
  private static final System.Logger LOG = System.getLogger(WantedLuns.class.getName());

  private WantedLuns() {}

  /** Returns what ends the waiting for arrays. */
  static Closeable make(WantedTargets wanted, EventFeed events, Env env) throws IOException {
    Set<String> missing = wanted.applyOnce();
    if (missing.isEmpty()) {
      return () -> {};
    }
    LOG.log(Level.WARNING, "no LUNs until they are in use: {0}", String.join(", ", missing));
    Closeable luns = events.tellAll(event -> arrived(event, missing, wanted), env.io());
    for (String array : missing) {
      wanted.arrived(array); // it may have come before anybody listened
    }
    return luns;
  }

  private static void arrived(NodeEvent event, Set<String> missing, WantedTargets wanted) {
    if (EventKind.ARRAY_ASSEMBLED.matches(event) && missing.contains(event.array())) {
      try {
        wanted.arrived(event.array());
      } catch (IOException e) {
        LOG.log(Level.ERROR, "{0} is no LUN: {1}", event.array(), e.getMessage());
      }
    }
  }
}
