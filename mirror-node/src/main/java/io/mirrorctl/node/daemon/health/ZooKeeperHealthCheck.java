package io.mirrorctl.node.daemon.health;

import io.mirrorctl.core.env.Await;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.node.daemon.ProblemCode;
import java.io.IOException;
import java.util.List;
import java.util.Map;

/**
 * A check that finds ZooKeeper servers that are not serving clients. The ZooKeeper client uses one
 * server at a time, so it would not notice that the ensemble has lost its redundancy.
 *
 * <p>Threading: used by one thread at a time. The {@link #find} method blocks.
 */
final class ZooKeeperHealthCheck {
  /**
   * The interval between probes when all ZooKeeper servers are up. The interval is long because the
   * servers log each connection.
   */
  private static final long HEALTHY_INTERVAL_MILLIS = 60_000;

  private final Await.Task<Map<String, Boolean>> serving;
  private final Env env;
  private long completeMillis;

  /**
   * Creates the check.
   *
   * @param serving queries whether each server is serving
   */
  ZooKeeperHealthCheck(Await.Task<Map<String, Boolean>> serving, Env env) {
    this.serving = serving;
    this.env = env;
    this.completeMillis = env.millis();
  }

  List<HealthFinding> find() throws IOException {
    if (env.millis() - completeMillis < HEALTHY_INTERVAL_MILLIS) {
      return List.of();
    }
    List<HealthFinding> found =
        serving.run().entrySet().stream()
            .filter(server -> !server.getValue())
            .map(server -> down(server.getKey()))
            .toList();
    if (found.isEmpty()) {
      completeMillis = env.millis();
    }
    return found;
  }

  /**
   * Returns the finding for a ZooKeeper server that is down. The server may only be rebooting, so
   * the finding always gets the grace period for planned work.
   */
  private static HealthFinding down(String server) {
    return new HealthFinding(
            ProblemCode.ZOOKEEPER_SERVER_DOWN,
            "",
            server,
            "The ZooKeeper server %s is not serving clients".formatted(server))
        .planned(true);
  }
}
