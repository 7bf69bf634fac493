package io.mirrorctl.cli.setup;

import io.mirrorctl.cli.host.HostSystem;
import io.mirrorctl.nbd.NbdClientTls;
import io.mirrorctl.nbd.NbdTls;
import io.mirrorctl.nbd.NbdUri;
import io.mirrorctl.nbd.client.PlainClientQuery.Support;
import io.mirrorctl.net.Endpoint;
import io.mirrorctl.node.answer.CommandException;
import java.io.IOException;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;
import java.util.Optional;
import java.util.function.Consumer;

/**
 * The steps that turn TLS on in a running cluster that an earlier release has created without it.
 * Each run of {@code upgrade} or {@code setup --tls} takes one host through its next pass:
 *
 * <ol>
 *   <li>The host's servers accept clients with and without TLS, and its clients use TLS wherever a
 *       server offers it. The host can therefore still work with hosts that have not begun.
 *   <li>The host's servers and clients require TLS. This pass is refused until the first one has
 *       taken effect for every server and client of the cluster.
 * </ol>
 *
 * <p>Both passes restart the host's node and disk servers, so they begin only if the arrays can do
 * without this host, and end when redundancy has returned.
 */
final class TlsRollout {
  private final HostSystem host;
  private final RunningServices services;
  private final Consumer<String> notes;
  private final HostRestart restart;

  private boolean inPass;

  /** Whether the attachments must reconnect, so that no connection outlasts the old policy. */
  private boolean reloads;

  TlsRollout(HostSystem host, RunningServices services, Consumer<String> notes) {
    this.host = host;
    this.services = services;
    this.notes = notes;
    this.restart = new HostRestart(host, services, notes);
  }

  /**
   * Returns the settings of this host's next pass, or the same settings if it needs none.
   *
   * @throws CommandException if the pass is not safe now
   */
  HostSetupSettings begin(HostSetupSettings settings, Optional<SetupState> previous)
      throws IOException, InterruptedException {
    ClusterDefinition cluster = settings.cluster().orElseThrow();
    if (previous.flatMap(state -> state.settings().cluster()).isEmpty()) {
      // A joining host serves nothing yet, and cannot reach the others until they list it.
      return settings;
    }
    boolean interrupted = isInterrupted(host, previous.orElseThrow());
    if (cluster.tls() && !interrupted) {
      return settings;
    }
    HostSetupSettings next = interrupted ? settings : settings.with(cluster.withNextTlsMode());
    if (cluster.tlsMode() == NbdTls.Mode.ALLOW && !interrupted) {
      checkSecondPass(settings);
    }
    if (!settings.witness()) {
      restart.check(previous.orElseThrow().settings(), false);
      inPass = true;
    }
    reloads = true;
    return next;
  }

  /** Returns whether a host has the files of a pass, but has not restarted all their services. */
  static boolean isInterrupted(HostSystem host, SetupState state) {
    return state.settings().cluster().filter(ClusterDefinition::tlsAddedLater).isPresent()
        && host.runsSystemd()
        && !state.pendingRestarts().isEmpty();
  }

  /**
   * Checks that no server or client of the cluster needs plain connections.
   *
   * @throws CommandException if one does
   */
  void checkSecondPass(HostSetupSettings settings) throws IOException, InterruptedException {
    restart.require(
        "TLS cannot be required yet",
        () ->
            settings.witness() ? obstaclesForWitness(settings) : obstaclesToRequiringTls(settings));
  }

  /** A witness has no node that lists the cluster's servers, so it asks each host for its node. */
  private List<String> obstaclesForWitness(HostSetupSettings settings) {
    List<String> obstacles = new ArrayList<>();
    boolean answered = false;
    for (ClusterHost other : settings.cluster().orElseThrow().hosts()) {
      var node =
          new NbdUri(
              false,
              new Endpoint.Tcp(other.address(), ClusterHost.NODE_PORT),
              "",
              Optional.empty());
      try {
        if (!other.name().equals(settings.name())) {
          if (services.query(node, clientTls(host)).support() == Support.NONE) {
            obstacles.add(
                "on %s, install this release, and run mirrorctl upgrade".formatted(other.name()));
          }
          answered = true;
        }
      } catch (IOException _) {
        // The host may be another witness.
      }
    }
    return answered ? obstacles : List.of("no node of the cluster responds; start the other hosts");
  }

  private List<String> obstaclesToRequiringTls(HostSetupSettings settings)
      throws IOException, InterruptedException {
    return restart.isNodeStopped()
        ? List.of(
            "the node on this host is not running, so the other hosts cannot be checked; run systemctl start "
                + HostConfigFileGenerator.NODE_UNIT)
        : survey(settings).obstacles();
  }

  /** Completes the pass, if one has begun, after the new settings have been installed. */
  void finish() throws IOException, InterruptedException {
    if (reloads) {
      reloadAttachments();
    }
    restart.awaitRedundancy();
  }

  /**
   * A failure does not end the pass, because the second pass names each attachment that is left.
   */
  private void reloadAttachments() throws InterruptedException {
    try {
      services.reloadAttachments();
    } catch (IOException e) {
      notes.accept("the attachments of this host cannot be reloaded: " + e.getMessage());
    }
  }

  /**
   * Describes the progress of this host, and what the operator has to do next.
   *
   * @param askOthers whether to query the other hosts, which refuse a host that has just joined
   */
  List<String> advice(HostSetupSettings settings, boolean askOthers)
      throws IOException, InterruptedException {
    ClusterDefinition cluster = settings.cluster().orElseThrow();
    String own =
        settings.name()
            + switch (cluster.tlsMode()) {
              case OFF -> " still serves clients without a certificate, and does not offer TLS.";
              case ALLOW ->
                  " has completed the first of two passes, and works with and without TLS.";
              case REQUIRE -> " has completed both passes, and requires TLS.";
            };
    if (!askOthers || settings.witness() || !host.runsSystemd() || restart.isNodeStopped()) {
      return List.of(
          own,
          host.runsSystemd()
              ? "Run mirrorctl upgrade on each host, until every host requires TLS."
              : inPass
                  ? "Run mirrorctl ok-to-stop --wait, and restart the node and the disk servers. Then"
                      + " continue with mirrorctl setup --tls on the next host."
                  : "Run mirrorctl setup --tls on one host at a time, until every host requires TLS.");
    }
    try {
      // A reloaded attachment takes a moment to reconnect.
      TlsSurvey survey = survey(settings);
      for (int i = 0; i < HostRestart.SETTLE_SECONDS && survey.waitsOnlyForClients(); i++) {
        services.pause();
        survey = survey(settings);
      }
      return List.of(own, survey.nextStep());
    } catch (IOException e) {
      return List.of(own, "The other hosts cannot be checked: " + e.getMessage());
    }
  }

  private TlsSurvey survey(HostSetupSettings settings) throws IOException, InterruptedException {
    return TlsSurvey.take(settings, clientTls(host), services);
  }

  static NbdClientTls clientTls(HostSystem host) {
    Path identity = host.path(HostConfigFileGenerator.IDENTITY);
    return NbdClientTls.trusting(host.path(HostConfigFileGenerator.CA))
        .presenting(identity, identity);
  }
}
