package io.mirrorctl.node.cluster;

import io.mirrorctl.dlm.member.Diagnostics;
import java.lang.System.Logger.Level;
import java.time.Duration;
import java.util.Optional;
import java.util.function.IntFunction;

/** Logs where the rules of the cluster override the node's configuration. */
final class ClusterRules {
  private static final System.Logger LOG = System.getLogger(ClusterRules.class.getName());

  private ClusterRules() {}

  /** Of a node that has just joined. */
  static void tell(ClusterConfig config, Diagnostics joined, IntFunction<String> names) {
    tellTimeout(config, joined.sessionTimeout());
    tellFencing(config, FencingReport.of(joined, names));
    QuorumReport.of(joined, names)
        .trouble()
        .ifPresent(
            trouble -> LOG.log(Level.WARNING, "cluster {0}: {1}", config.cluster(), trouble));
  }

  private static void tellTimeout(ClusterConfig config, Duration granted) {
    long counts = granted.toMillis();
    LOG.log(
        Level.INFO,
        "node {0}: the session timeout is {1} ms",
        config.node(),
        Long.toString(counts));
    Optional<Duration> wanted = config.sessionTimeout();
    // a tick more or less is what rounding makes of it
    if (wanted.isPresent() && Math.abs(counts - wanted.get().toMillis()) > counts / 50) {
      LOG.log(
          Level.WARNING,
          "node {0}: the session timeout is {1} ms, not {2} ms as asked for: that of the cluster counts,"
              + " within the limits of ZooKeeper",
          config.node(),
          Long.toString(counts),
          Long.toString(wanted.get().toMillis()));
    }
  }

  private static void tellFencing(ClusterConfig config, FencingReport fencing) {
    if (fencing.required() && config.fence().isEmpty()) {
      LOG.log(
          Level.WARNING,
          "node {0} has no --fence; fencing in cluster {1}: {2}",
          config.node(),
          config.cluster(),
          fencing.text());
    } else {
      fencing
          .trouble()
          .ifPresent(
              trouble -> LOG.log(Level.WARNING, "cluster {0}: {1}", config.cluster(), trouble));
    }
  }
}
