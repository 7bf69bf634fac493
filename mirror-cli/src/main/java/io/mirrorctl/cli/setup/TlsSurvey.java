package io.mirrorctl.cli.setup;

import io.mirrorctl.nbd.NbdClientTls;
import io.mirrorctl.nbd.NbdUri;
import io.mirrorctl.nbd.client.PlainClientQuery;
import io.mirrorctl.net.Endpoint;
import java.io.IOException;
import java.util.ArrayList;
import java.util.HashSet;
import java.util.List;
import java.util.Optional;
import java.util.Set;
import java.util.TreeSet;

/**
 * The use of TLS by all nodes and disk servers on the hosts of a cluster, as they report it. The
 * survey asks the servers instead of keeping a record, so it also notices a host that was
 * reinstalled or downgraded.
 */
final class TlsSurvey {
  private final Set<String> withoutTls = new TreeSet<>();
  private final Set<String> acceptingBoth = new TreeSet<>();
  private final Set<String> faults = new TreeSet<>();
  private final Set<String> plainClients = new TreeSet<>();

  private TlsSurvey() {}

  static TlsSurvey take(HostSetupSettings settings, NbdClientTls tls, RunningServices services)
      throws IOException, InterruptedException {
    var survey = new TlsSurvey();
    List<NbdUri> servers = new ArrayList<>(services.servers());
    var ownNode = new Endpoint.Tcp(settings.self().address(), ClusterHost.NODE_PORT);
    servers.add(new NbdUri(false, ownNode, "", Optional.empty()));
    Set<Endpoint> asked = new HashSet<>();
    for (ClusterHost host : settings.cluster().orElseThrow().hosts()) {
      for (NbdUri server : servers) {
        if (host.runs(server.address()) && asked.add(server.address())) {
          try {
            survey.add(host.name(), server, services.query(server, tls));
          } catch (IOException e) {
            survey.faults.add(
                ("%s cannot be checked (%s); start its services, or remove what is gone for good"
                        + " with setup --hosts or --remove-disk")
                    .formatted(host.name(), e.getMessage()));
            break; // Each further server of a dead host would cost another timeout.
          }
        }
      }
    }
    return survey;
  }

  private void add(String host, NbdUri server, PlainClientQuery.Report report) {
    plainClients.addAll(report.plainClients());
    switch (report.support()) {
      case NONE -> withoutTls.add(host);
      case UNREPORTED ->
          faults.add(
              "%s runs an earlier release at %s; upgrade it, and restart that service"
                  .formatted(host, server.address()));
      case OPTIONAL -> acceptingBoth.add(host);
      case REQUIRED -> {}
    }
  }

  /** Returns the reasons why TLS cannot be required yet, each with advice. */
  List<String> obstacles() {
    List<String> obstacles = new ArrayList<>();
    if (!withoutTls.isEmpty()) {
      obstacles.add(
          ("a node or disk server does not offer TLS on %s; install this release there, and run"
                  + " mirrorctl upgrade")
              .formatted(String.join(", ", withoutTls)));
    }
    obstacles.addAll(faults);
    // A host that has not begun accounts for plain clients, which need no action of their own.
    if (withoutTls.isEmpty() && !plainClients.isEmpty()) {
      obstacles.add(
          ("these clients do not use TLS: %s. Upgrade an attachment with systemctl reload"
                  + " mirrorctl-attach@NAME, or detach it and attach it again. A host outside the"
                  + " cluster first needs client-tls.conf, cluster-ca.pem and host.pem from"
                  + " /etc/mirrorctl/")
              .formatted(String.join(", ", plainClients)));
    }
    return obstacles;
  }

  /** Returns whether all servers are ready for the second pass, but some clients are not. */
  boolean waitsOnlyForClients() {
    return withoutTls.isEmpty() && faults.isEmpty() && !plainClients.isEmpty();
  }

  /** Returns whether all servers require TLS. */
  boolean isComplete() {
    return obstacles().isEmpty() && acceptingBoth.isEmpty();
  }

  /** Returns what the operator has to do next. */
  String nextStep() {
    if (!obstacles().isEmpty()) {
      return "Next: %s.".formatted(String.join(". Also, ", obstacles()));
    }
    return acceptingBoth.isEmpty()
        ? "All nodes and disk servers of the cluster require TLS."
        : "Next: all connections use TLS. To require it, run the upgrade again on %s, with mirrorctl upgrade."
            .formatted(String.join(", ", acceptingBoth));
  }
}
