package io.mirrorctl.cli.setup;

import static java.util.stream.Collectors.joining;

import io.mirrorctl.cli.host.HostSystem;
import io.mirrorctl.core.env.BuildIdentity;
import io.mirrorctl.node.answer.CommandException;
import io.mirrorctl.node.answer.ExitCode;
import io.mirrorctl.node.daemon.ClusterVersions;
import io.mirrorctl.node.daemon.RunningVersion;
import io.mirrorctl.node.daemon.ServiceKind;
import java.io.IOException;
import java.util.List;

/** Checks that a mirrorctl cluster is fit for the first start of a host's CSI driver. */
record KubernetesClusterCheck(HostSystem host, RunningServices services) {
  /** No earlier build has the requests of the driver, or holds volumes for pods. */
  private static final BuildIdentity FIRST_BUILD = new BuildIdentity("0.6.0+20270106062000.g0");

  void check(SetupState state) throws IOException, InterruptedException {
    ClusterDefinition cluster = state.settings().cluster().orElseThrow();
    if (!cluster.tls() || TlsRollout.isInterrupted(host, state)) {
      throw withoutTls("Run mirrorctl upgrade on each host, until every host requires TLS.");
    }
    // A node that still waits for ZooKeeper would never reply.
    if (host.runsSystemd() && !host.systemd().isActive(HostConfigFileGenerator.NODE_UNIT)) {
      throw new CommandException(
          ExitCode.NO_NODE,
          "the cluster cannot be checked, because the node on this host is not ready; set up and start the other hosts, and see systemctl status "
              + HostConfigFileGenerator.NODE_UNIT);
    }
    if (cluster.tlsAddedLater()) {
      TlsSurvey survey = TlsSurvey.take(state.settings(), TlsRollout.clientTls(host), services);
      if (!survey.isComplete()) {
        throw withoutTls(survey.nextStep());
      }
    }
    checkBuilds(services.versions());
  }

  private static CommandException withoutTls(String advice) {
    return new CommandException(
        ExitCode.PROTECTED,
        "every pod could read all volumes, because the cluster does not require TLS on all hosts. "
            + advice);
  }

  private static void checkBuilds(ClusterVersions versions) throws CommandException {
    List<RunningVersion> old =
        versions.services().stream()
            .filter(one ->
                one.hasKind(ServiceKind.NODE)
                    || (one.hasKind(ServiceKind.ATTACH_SERVICE)
                        && one.host().equals(versions.node())))
            .filter(one ->
                one.build()
                    .map(text -> new BuildIdentity(text).isOlderThan(FIRST_BUILD))
                    .orElse(true))
            .toList();
    if (!old.isEmpty()) {
      throw new CommandException(
          ExitCode.FAILED,
          "these services run a release without support for Kubernetes: %s; on each of those hosts, install this release, run mirrorctl upgrade, and follow its advice"
              .formatted(
                  old.stream()
                      .map(one -> "the %s of %s".formatted(one.label(), one.host()))
                      .collect(joining(", "))));
    }
  }
}
