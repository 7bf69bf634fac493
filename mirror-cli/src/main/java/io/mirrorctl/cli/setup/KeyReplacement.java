package io.mirrorctl.cli.setup;

import static com.google.common.base.Preconditions.checkArgument;

import com.google.common.collect.Sets;
import io.mirrorctl.cli.host.HostSystem;
import io.mirrorctl.node.answer.CommandException;
import io.mirrorctl.node.answer.ExitCode;
import io.mirrorctl.node.daemon.health.KeyRecord;
import java.io.IOException;
import java.util.ArrayList;
import java.util.List;
import java.util.Optional;
import java.util.Set;
import java.util.function.Consumer;

/**
 * The checks with which {@code setup} takes a host through one pass of {@link ClusterKeys}, and its
 * reports to the {@link KeyRecord}. A host begins a pass only after all hosts have reported the
 * previous one, and reports its own only after its services have restarted.
 */
final class KeyReplacement {
  private static final String REFUSAL = "this host cannot make its next pass yet";

  private final HostSystem host;
  private final HostNetwork network;
  private final RunningServices services;
  private final KeyRecordAccess record;
  private final HostRestart restart;
  private final Consumer<String> notes;
  private boolean inPass;

  /** The dropped hosts that this run lists again. */
  private Set<String> relisted = Set.of();

  KeyReplacement(
      HostSystem host,
      HostNetwork network,
      RunningServices services,
      KeyRecordAccess record,
      Consumer<String> notes) {
    this.host = host;
    this.network = network;
    this.services = services;
    this.record = record;
    this.restart = new HostRestart(host, services, notes);
    this.notes = notes;
  }

  /**
   * Checks the pass, if any, that a joined file has brought, or that {@code --new-key} asks for.
   *
   * @param state what is installed
   * @return the settings to install
   * @throws CommandException if the pass is not safe now
   */
  HostSetupSettings begin(
      HostSetupSettings settings, SetupState state, boolean newKey, boolean force, boolean dryRun)
      throws IOException, InterruptedException {
    ClusterDefinition cluster = settings.cluster().orElseThrow();
    ClusterKeys keys = cluster.keys();
    HostSetupSettings running = state.settings();
    ClusterKeys installed = running.cluster().orElseThrow().keys();
    relisted =
        Set.copyOf(
            Sets.filter(
                installed.history().dropped().keySet(), name -> cluster.host(name).isPresent()));
    if (!keys.progress().equals(installed.progress())) {
      inPass = true;
      // A host that is further behind is locked out, so nothing depends on its services.
      if (keys.step() <= installed.step() + 1) {
        checkRestart(running);
      }
      return settings;
    }
    if (keys.step() > 0 && wasInterrupted(settings, newKey)) {
      inPass = true;
      if (!state.pendingRestarts().isEmpty()) {
        checkRestart(running);
      }
      return settings;
    }
    if (!newKey) {
      return settings;
    }
    inPass = true;
    if (!cluster.tls()) {
      throw new CommandException(
          ExitCode.PROTECTED,
          "this host still serves clients without TLS, so a new key would lock out nobody; first finish mirrorctl upgrade on all hosts");
    }
    restart.require(REFUSAL, () -> obstacles(settings, record.read()));
    if (keys.pass() == 1 && !force && !settings.witness() && !restart.isNodeStopped()) {
      restart.require(REFUSAL, this::outdatedClients);
    }
    checkRestart(running);
    if (cluster.zookeeper().isPresent() && keys.pass() > 0 && !dryRun) {
      // All hosts use this host's passwords now: both after the first pass, and then the new one.
      record.restrictEntries();
    }
    ClusterKeys next = keys.afterNextPass();
    return settings.with(
        cluster.with(next),
        next.authority().equals(keys.authority())
            ? settings.identity()
            : settings.self().newIdentity(next.authority()));
  }

  private boolean wasInterrupted(HostSetupSettings settings, boolean mustKnow)
      throws IOException, InterruptedException {
    try {
      return !record
          .read()
          .progressOf(settings.name())
          .equals(settings.cluster().orElseThrow().keys().progress());
    } catch (IOException e) {
      if (mustKnow) {
        throw e;
      }
      return false; // The operator may be running setup to repair ZooKeeper.
    }
  }

  private static List<String> obstacles(HostSetupSettings settings, KeyRecord reported) {
    ClusterKeys keys = settings.cluster().orElseThrow().keys();
    List<String> withoutKey = new ArrayList<>();
    List<String> behind = new ArrayList<>();
    for (ClusterHost other : settings.cluster().orElseThrow().hosts()) {
      KeyRecord.Progress progress = reported.progressOf(other.name());
      if (keys.pass() == 0 && progress.step() > keys.step()) {
        return List.of(
            "%1$s has already made a new key; copy the cluster file from %1$s, and run mirrorctl setup --join FILE here instead"
                .formatted(other.name()));
      }
      if (keys.step() > 0 && !progress.key().equals(keys.progress().key())) {
        withoutKey.add(other.name());
      } else if (progress.step() < keys.step()) {
        behind.add(other.name());
      }
    }
    return instructions(settings, withoutKey, behind);
  }

  private static List<String> instructions(
      HostSetupSettings settings, List<String> withoutKey, List<String> behind) {
    List<String> steps = new ArrayList<>();
    if (!withoutKey.isEmpty()) {
      steps.add(
          "copy the secret file %s to %s, and run mirrorctl setup --join FILE there, one host at a time"
              .formatted(settings.cluster().orElseThrow().file(), String.join(", ", withoutKey)));
    }
    if (!behind.isEmpty()) {
      steps.add(
          "run mirrorctl setup --new-key, one host at a time, on %s"
              .formatted(String.join(", ", behind)));
    }
    return steps;
  }

  private List<String> outdatedClients() throws IOException, InterruptedException {
    return services.outdatedClients().stream()
        .map(text -> text + " With --force, such a client is locked out until it has them")
        .toList();
  }

  private void checkRestart(HostSetupSettings running) throws IOException, InterruptedException {
    if (!running.witness()) {
      restart.check(running, running.self().votes());
    }
    // Without a node, nothing else checks ZooKeeper.
    if (host.runsSystemd() && running.self().votes()) {
      restart.require(
          REFUSAL,
          () ->
              running.cluster().orElseThrow().voters().stream()
                  .filter(voter -> !network.acceptsConnections(voter.address(), voter.firstPort()))
                  .filter(voter -> !voter.equals(running.self()))
                  .map(
                      voter -> "ZooKeeper on %s does not respond; start it".formatted(voter.name()))
                  .toList());
    }
  }

  /**
   * Reports the installed settings, and returns what the operator has to do next.
   *
   * @param erased the hosts that the operator has erased
   * @param joined whether the host has just joined, so that the record may describe its predecessor
   */
  List<String> finish(HostSetupSettings settings, List<String> erased, boolean joined)
      throws IOException, InterruptedException {
    ClusterDefinition cluster = settings.cluster().orElseThrow();
    boolean isRequired = inPass || !erased.isEmpty();
    if (!isRequired && !joined && relisted.isEmpty() && cluster.history().isEmpty()) {
      return List.of();
    }
    if (inPass && host.runsSystemd()) {
      host.systemd().run("try-restart", "mirrorctl-shutdown.service"); // It has a session too.
    }
    restart.awaitRedundancy();
    ClusterKeys keys = cluster.keys();
    List<String> names = cluster.hosts().stream().map(ClusterHost::name).toList();
    KeyRecord reported;
    try {
      reported =
          record.update(old ->
              old.withReport(settings.name(), keys.progress(), names, keys.history().dropped())
                  .withReturned(relisted)
                  .withErased(erased));
    } catch (IOException e) {
      String text =
          "this host is set up, but cannot report the state of its key: %s; repeat this command when ZooKeeper is available"
              .formatted(e.getMessage());
      if (isRequired) {
        throw new CommandException(ExitCode.FAILED, text, e);
      }
      if (cluster.history().isPresent()) {
        notes.accept(text);
      }
      return List.of();
    }
    return advice(settings, reported);
  }

  private List<String> advice(HostSetupSettings settings, KeyRecord reported) {
    List<String> lines = new ArrayList<>();
    int step = settings.cluster().orElseThrow().keys().step();
    if (inPass) {
      lines.add(
          "%s has completed pass %d of %d."
              .formatted(settings.name(), (step - 1) % KeyRecord.PASSES + 1, KeyRecord.PASSES));
      if (!host.runsSystemd()) {
        lines.add("Run mirrorctl ok-to-stop --wait, and restart all services before you continue.");
      }
    }
    for (ClusterHost other : settings.cluster().orElseThrow().hosts()) {
      if (reported.dropped().containsKey(other.name())) {
        lines.add(
            "This host lists %s, which other hosts have dropped. Pass the current list with --hosts."
                .formatted(other.name()));
      }
    }
    List<String> next = reported.nextHosts();
    if (!next.isEmpty()) {
      boolean needKey = reported.commonStep() % KeyRecord.PASSES == 0;
      instructions(settings, needKey ? next : List.of(), needKey ? List.of() : next).stream()
          .filter(_ -> step > reported.commonStep() || !needKey)
          .forEach(text -> lines.add("Next, %s.".formatted(text)));
      return lines;
    }
    if (inPass) {
      lines.add(
          "The key is replaced, and no host accepts the old one. Delete all copies of the cluster file, and replace generated CHAP secrets with mirrorctl target secret. Give any replicas of this site new grants.");
    }
    for (String name : reported.exposingHosts()) {
      lines.add(
          "%1$s may still have the cluster's key. When all hosts have the new list, run mirrorctl setup --new-key, or if you have erased %1$s, mirrorctl setup --erased %1$s."
              .formatted(name));
    }
    return lines;
  }

  /** Rejects a host that is not dropped, because its key would be exposed unnoticed later. */
  static void checkDropped(List<String> erased, Optional<ClusterDefinition> cluster) {
    for (String name : erased) {
      checkArgument(
          cluster.filter(own -> own.keys().history().dropped().containsKey(name)).isPresent(),
          "--erased %s names no host that has left with the current key; first omit it from --hosts",
          name);
    }
  }

  /** Reports that this host is about to delete its key, if the cluster goes on without it. */
  void reportRemoval(HostSetupSettings settings) throws InterruptedException {
    try {
      var _ = record.update(old -> old.withErased(List.of(settings.name())));
    } catch (IOException _) {
      notes.accept(
          "the other hosts cannot be told that this host deletes its key; if the cluster goes on, add --erased %s when you omit it from --hosts"
              .formatted(settings.name()));
    }
  }
}
