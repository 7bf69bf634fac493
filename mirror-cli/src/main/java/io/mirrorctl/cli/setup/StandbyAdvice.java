package io.mirrorctl.cli.setup;

import io.mirrorctl.core.env.Await;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.node.daemon.NodeRequest;
import io.mirrorctl.node.daemon.Problem;
import io.mirrorctl.node.daemon.ProblemCode;
import io.mirrorctl.node.daemon.control.NodeClient;
import java.io.IOException;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;

/** Tells a reinstalled host how to become a standby again. */
final class StandbyAdvice {
  private static final Duration TIMEOUT = Duration.ofSeconds(3);

  private StandbyAdvice() {}

  /** Returns the lines to print. A node that does not answer in time reports them in its status. */
  static List<String> lines(NodeClient node, String host) {
    try {
      var health = Await.start(Env.system().io(), () -> query(node));
      return lines(Await.response(health, TIMEOUT, "querying the node"), host);
    } catch (IOException _) {
      return List.of();
    }
  }

  private static List<Problem> query(NodeClient node) throws IOException {
    try {
      return node.call(new NodeRequest.Problems()).problems();
    } catch (InterruptedException _) {
      Thread.currentThread().interrupt();
      return List.of();
    }
  }

  private static List<String> lines(List<Problem> problems, String host) {
    List<String> lines = new ArrayList<>();
    for (Problem problem : problems) {
      if (ProblemCode.FAILOVER_HOST_MISSING.matches(problem) && problem.subject().equals(host)) {
        lines.add(problem.headline() + " " + problem.advice());
        problem.command().ifPresent(command -> lines.add("  " + command));
      }
    }
    return lines;
  }
}
