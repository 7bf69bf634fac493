package io.mirrorctl.cli.turn;

import io.mirrorctl.core.env.Await;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.dlm.zookeeper.EnsembleProbe;
import io.mirrorctl.dlm.zookeeper.ServerStatus;
import io.mirrorctl.node.answer.CommandException;
import io.mirrorctl.node.answer.ExitCode;
import io.mirrorctl.node.daemon.control.NodeClient;
import io.mirrorctl.node.daemon.health.PublishedHealth;
import java.io.IOException;
import java.nio.file.Path;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.FutureTask;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.TimeoutException;

/** Takes a {@link HostSurvey} from the host's nodes, the ZooKeeper servers and their data. */
record HostSurveyor(Optional<ClusterConnection> cluster, List<NodeClient> nodes, Env env) {
  /** A node that is waiting for ZooKeeper accepts a connection, but never responds. */
  private static final Duration NODE_TIMEOUT = Await.DEFAULT_TIMEOUT;

  /**
   * Takes a survey.
   *
   * @param withObjections whether the nodes run {@code ok-to-stop}
   */
  HostSurvey take(boolean withObjections) throws IOException, InterruptedException {
    List<NodeSurvey> responding = new ArrayList<>();
    List<Path> silent = new ArrayList<>();
    for (NodeClient node : nodes) {
      var query = new FutureTask<>(() -> NodeSurvey.take(node, withObjections));
      env.io().execute(query);
      try {
        responding.add(query.get(NODE_TIMEOUT.toMillis(), TimeUnit.MILLISECONDS));
      } catch (TimeoutException e) {
        silent.add(node.socket());
      } catch (ExecutionException e) {
        switch (e.getCause()) {
          case CommandException stopped when stopped.code() == ExitCode.NO_NODE -> {}
          case IOException _ -> silent.add(node.socket());
          case null, default -> throw new IllegalStateException(e);
        }
      } finally {
        query.cancel(true);
      }
    }
    if (cluster.isEmpty()) {
      return new HostSurvey(Map.of(), responding, silent, List.of());
    }
    Map<String, ServerStatus> servers = EnsembleProbe.statuses(cluster.get().options());
    List<PublishedHealth> peers =
        PublishedHealth.readAll(cluster.get().session().store()).stream()
            .filter(report ->
                responding.stream()
                    .noneMatch(node -> node.incarnations().contains(report.incarnation())))
            .toList();
    return new HostSurvey(servers, responding, silent, peers);
  }
}
