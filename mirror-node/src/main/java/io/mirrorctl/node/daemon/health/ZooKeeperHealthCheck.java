package io.mirrorctl.node.daemon.health;

import io.mirrorctl.core.env.Await;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.dlm.zookeeper.ServerStatus;
import io.mirrorctl.dlm.zookeeper.StorageFault;
import io.mirrorctl.node.daemon.ProblemCode;
import java.io.IOException;
import java.util.List;
import java.util.Map;
import java.util.function.UnaryOperator;

/**
 * A check that finds ZooKeeper servers that are not serving clients or cannot store data. The
 * ZooKeeper client uses one server at a time, so it would not notice that the ensemble has lost its
 * redundancy.
 *
 * <p>Threading: used by one thread at a time. The {@link #findProblems} method blocks.
 */
final class ZooKeeperHealthCheck {
  /**
   * The interval between probes when all ZooKeeper servers are up. The interval is long because the
   * servers log each connection.
   */
  private static final long HEALTHY_INTERVAL_MILLIS = 30_000;

  private final Await.Task<Map<String, ServerStatus>> serverProbe;
  private final UnaryOperator<String> hostOf;
  private final Env env;
  private long lastAllUpMillis;

  /**
   * Creates the check.
   *
   * @param serverProbe queries the status of each server
   * @param hostOf returns the name of a server's host
   */
  ZooKeeperHealthCheck(
      Await.Task<Map<String, ServerStatus>> serverProbe, UnaryOperator<String> hostOf, Env env) {
    this.hostOf = hostOf;
    this.serverProbe = serverProbe;
    this.env = env;
    this.lastAllUpMillis = env.millis();
  }

  List<HealthFinding> findProblems() throws IOException {
    if (env.millis() - lastAllUpMillis < HEALTHY_INTERVAL_MILLIS) {
      return List.of();
    }
    List<HealthFinding> found =
        serverProbe.run().entrySet().stream()
            .filter(server -> !server.getValue().serving())
            .map(server -> finding(server.getKey(), server.getValue()))
            .toList();
    if (found.isEmpty()) {
      lastAllUpMillis = env.millis();
    }
    return found;
  }

  private HealthFinding finding(String server, ServerStatus status) {
    return status
        .fault()
        .map(fault -> notStoring(server, fault))
        .orElseGet(() -> down(server))
        .detail("Address: " + server);
  }

  private HealthFinding notStoring(String server, StorageFault fault) {
    return new HealthFinding(
        ProblemCode.ZOOKEEPER_SERVER_NOT_STORING,
        "",
        server,
        "The ZooKeeper server on %s cannot store data, because %s"
            .formatted(hostOf.apply(server), fault.description()));
  }

  /**
   * Returns the finding for a ZooKeeper server that is down. The server might just be rebooting, so
   * the outage always counts as planned work and raises no alarm during the grace period.
   */
  private HealthFinding down(String server) {
    return new HealthFinding(
            ProblemCode.ZOOKEEPER_SERVER_DOWN,
            "",
            server,
            "The ZooKeeper server on %s is not serving clients".formatted(hostOf.apply(server)))
        .awaits(List.of(hostOf.apply(server)))
        .planned(true);
  }
}
