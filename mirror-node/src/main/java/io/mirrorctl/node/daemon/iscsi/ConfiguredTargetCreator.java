package io.mirrorctl.node.daemon.iscsi;

import io.mirrorctl.core.env.Env;
import io.mirrorctl.node.daemon.EventKind;
import io.mirrorctl.node.daemon.NodeEvent;
import io.mirrorctl.node.daemon.events.EventFeed;
import io.mirrorctl.node.targets.TargetConfigApplier;
import java.io.Closeable;
import java.io.IOException;
import java.lang.System.Logger.Level;
import java.util.Set;

/**
 * A utility that creates the targets from the node's configuration. An array that is not running
 * yet becomes a LUN once it is assembled.
 */
final class ConfiguredTargetCreator {
  private static final System.Logger LOG =
      System.getLogger(ConfiguredTargetCreator.class.getName());

  private ConfiguredTargetCreator() {}

  /**
   * Creates the configured targets. An array that is not running yet is mapped as a LUN when it
   * starts. Close the returned handle to stop waiting for such arrays.
   */
  static Closeable create(TargetConfigApplier configApplier, EventFeed events, Env env)
      throws IOException {
    Set<String> missing = configApplier.applyOnce();
    if (missing.isEmpty()) {
      return () -> {};
    }
    LOG.log(
        Level.WARNING,
        "these arrays will be mapped as LUNs once they are running: {0}",
        String.join(", ", missing));
    Closeable subscription =
        events.listen(event -> mapIfAssembled(event, missing, configApplier), env.io());
    for (String array : missing) {
      // The array may have been assembled before the listener was registered.
      configApplier.mapPendingLuns(array);
    }
    return subscription;
  }

  private static void mapIfAssembled(
      NodeEvent event, Set<String> missing, TargetConfigApplier configApplier) {
    if (EventKind.ARRAY_ASSEMBLED.matches(event) && missing.contains(event.array())) {
      try {
        configApplier.mapPendingLuns(event.array());
      } catch (IOException e) {
        LOG.log(Level.ERROR, "{0} cannot be mapped as a LUN: {1}", event.array(), e.getMessage());
      }
    }
  }
}
