package io.mirrorctl.cli.setup;

import io.mirrorctl.cli.host.HostSystem;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.node.daemon.NodeConfig;
import io.mirrorctl.node.daemon.Problem;
import io.mirrorctl.node.daemon.ProblemCode;
import io.mirrorctl.node.daemon.control.NodeClient;
import io.mirrorctl.node.daemon.health.AsyncProbeResultCache;
import java.io.IOException;
import java.io.InterruptedIOException;
import java.time.Duration;
import java.time.Instant;
import java.util.List;
import java.util.Optional;
import java.util.function.Supplier;

/**
 * The problem that a node of {@code setup} reports until it has made the second pass of the {@link
 * TlsRollout}. Its advice comes from a {@link TlsSurvey}, which runs in the background.
 */
public final class UnprotectedClusterCheck {
  private static final Duration INTERVAL = Duration.ofSeconds(15);

  private UnprotectedClusterCheck() {}

  /** Returns the query for a node's problem, which never blocks. */
  public static Supplier<List<Problem>> of(NodeConfig config, Env env) {
    HostSystem host = HostSystem.local();
    if (config.tls().clientAuthority().isPresent()
        || config.socket().isEmpty()
        || config.nbd().stream().noneMatch(one -> PlainListeners.includes(host, one.toString()))) {
      return List::of;
    }
    var services = new RunningServices.Live(new NodeClient(config.socket().get()), env);
    return of(host, config.name(), services, env);
  }

  static Supplier<List<Problem>> of(
      HostSystem host, String node, RunningServices services, Env env) {
    Instant since = env.wallClock().instant();
    var advice =
        new AsyncProbeResultCache<>(
            "the use of TLS",
            "On each host that does not require TLS yet, run mirrorctl upgrade.",
            INTERVAL,
            () -> nextStep(host, services),
            env);
    return () -> {
      advice.refresh();
      return List.of(problem(node, since, advice.latest()));
    };
  }

  private static String nextStep(HostSystem host, RunningServices services) throws IOException {
    SetupState state =
        SetupState.load(host).orElseThrow(() -> new IOException("setup has been removed"));
    try {
      return TlsSurvey.take(state.settings(), TlsRollout.clientTls(host), services).nextStep();
    } catch (InterruptedException _) {
      Thread.currentThread().interrupt();
      throw new InterruptedIOException();
    }
  }

  private static Problem problem(String node, Instant since, String advice) {
    ProblemCode code = ProblemCode.CLUSTER_UNPROTECTED;
    String headline = "Clients without a certificate can read and write the cluster's data.";
    return new Problem(
        code.toString(),
        code.severity(),
        "",
        "nbd",
        List.of(node),
        since,
        headline,
        advice,
        Optional.empty(),
        headline,
        Optional.empty(),
        Optional.empty(),
        List.of());
  }
}
