package io.mirrorctl.cli.setup;

import static com.google.common.base.Preconditions.checkArgument;
import static java.util.Objects.requireNonNull;

import io.mirrorctl.cli.command.base.Subcommand;
import io.mirrorctl.cli.host.HostSystem;
import io.mirrorctl.cli.output.CommandOutputReport;
import io.mirrorctl.cli.output.Console;
import io.mirrorctl.core.block.LockFile;
import io.mirrorctl.core.block.ShellQuoter;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.env.HostName;
import io.mirrorctl.node.answer.CommandException;
import io.mirrorctl.node.answer.ExitCode;
import io.mirrorctl.node.daemon.control.CommandWork;
import io.mirrorctl.node.daemon.control.NodeClient;
import java.io.IOException;
import java.net.UnixDomainSocketAddress;
import java.nio.channels.SocketChannel;
import java.nio.file.Files;
import java.nio.file.Path;
import java.nio.file.attribute.PosixFilePermissions;
import java.util.ArrayList;
import java.util.List;
import java.util.Optional;
import java.util.function.Consumer;
import picocli.CommandLine.Command;
import picocli.CommandLine.Mixin;
import picocli.CommandLine.Option;

/** The {@code setup} command, which configures and starts the services of this host. */
@Command(
    name = "setup",
    description = {
      "Configure and start the services of this host.",
      "Without options, a new host gets a standalone node. The command writes ordinary files to"
          + " /etc/mirrorctl/ and enables systemd units. It can be repeated, restarts only services"
          + " whose settings have changed, keeps your own settings in those files, and never overwrites a disk that holds data."
          + " It also grows a pool whose disk has grown."
    },
    footer = {
      "",
      "Example: mirrorctl setup --pool /dev/sdb --pool /dev/sdc",
      "         mirrorctl setup --cluster lab --hosts h1,h2,h3 --pool /dev/sdb",
      "         mirrorctl setup --join lab.cluster --pool /dev/sdb",
      "         mirrorctl setup --kubernetes --token-file token"
    })
public final class SetupCommand extends Subcommand {
  @Mixin private SetupOptions options;

  @Mixin private KubernetesOptions kubernetes;

  @Option(
      names = "--remove",
      description =
          "Stop and disable the services, and delete the unedited files that setup wrote."
              + " Edited files, disks and the data in /var/lib/mirrorctl/ are kept.")
  private boolean remove;

  @Option(
      names = "--force",
      description =
          "With --remove, continue even if this host has the last copy of a snapshot. With"
              + " --replace-pool, give up the data that only the dead pool has. With"
              + " --hosts, drop a host that is still running. With --new-key, continue although outside"
              + " clients have no new files. With --remove-kubernetes, continue although the kubelet"
              + " lists volumes. No file is erased.")
  private boolean force;

  @Mixin private DryRunOption dryRun;

  private final HostSystem host;
  private final HostNetwork network;
  private final RunningServices services;

  /** The next steps in turning on TLS, which are printed even if nothing has changed. */
  private List<String> tlsAdvice = List.of();

  private List<String> keyAdvice = List.of();

  SetupCommand() {
    this(HostSystem.local(), new HostNetwork.Sockets());
  }

  SetupCommand(HostSystem host, HostNetwork network) {
    this(host, network, new RunningServices.Live(nodeOf(host), Env.system()));
  }

  SetupCommand(HostSystem host, HostNetwork network, RunningServices services) {
    this.host = host;
    this.network = network;
    this.services = services;
  }

  @Override
  protected ExitCode run(Console console) throws IOException, InterruptedException {
    work().begin(new CommandWork(CommandWork.Kind.FOREGROUND, "the setup of this host", "status"));
    if (force
        && !remove
        && !kubernetes.remove
        && options.replacedPool.isEmpty()
        && options.hosts.isEmpty()
        && !options.newKey) {
      throw usage(
          "--force requires --remove, --replace-pool, --hosts, --new-key or --remove-kubernetes");
    }
    checkKubernetesOptions();
    if (!Files.isWritable(host.path("/etc"))) {
      throw new CommandException(ExitCode.FAILED, "setup cannot write to /etc; run it as root");
    }
    List<HostConfigInstaller.Step> steps = new ArrayList<>();
    List<String> summary;
    try (var _ =
        LockFile.tryAcquire(host.path("/run/mirrorctl-setup"))
            .orElseThrow(() ->
                new IOException(
                    "another setup is running on this host; wait until it has finished"))) {
      Optional<SetupState> state = SetupState.load(host);
      Consumer<HostConfigInstaller.Step> reporter =
          step -> {
            steps.add(step);
            if (console.isHumanReadable()) {
              console.print(
                  CommandOutputReport.builder()
                      .line("%-8s%s".formatted(step.action(), step.target()))
                      .build());
            }
          };
      var installer = new HostConfigInstaller(host, state, dryRun.isGiven(), reporter);
      var driver =
          new KubernetesSetup(
              host, installer, dryRun.isGiven(), reporter, note -> console.note("%s", note));
      Optional<HostSetupSettings> previous = state.map(SetupState::settings);
      var exports =
          new DiskExportPreparer(host, dryRun.isGiven(), note -> console.note("%s", note));
      if (kubernetes.enable) {
        summary = driver.enable(kubernetes, state, services);
      } else if (kubernetes.remove) {
        if (!force) {
          driver.checkDrained();
        }
        summary = driver.remove();
      } else if (remove) {
        summary = uninstall(previous, installer, driver, exports, console);
      } else {
        summary = install(state, installer, exports, console);
      }
    } catch (IllegalArgumentException e) {
      throw usage("%s", e.getMessage());
    }
    boolean changed = steps.stream().anyMatch(HostConfigInstaller.Step::isChange);
    var report =
        CommandOutputReport.builder()
            .data("dryRun", dryRun.isGiven())
            .data("changed", changed)
            .data(
                "steps", steps.stream().map(step -> step.action() + " " + step.target()).toList());
    if (dryRun.isGiven()) {
      report.line("This was a dry run. Nothing was changed.");
    } else if (!changed) {
      report.line("Nothing needed to be changed.");
    } else {
      summary.forEach(report::line);
    }
    for (HostConfigInstaller.Step step : steps) {
      if (step.action().equals(HostConfigInstaller.Step.MISSING)) {
        console.note(
            "the pool in %s is unavailable, because its disk is missing or not mounted, or lacks the pool's marker; repeat mirrorctl setup when it is back, or replace a dead disk with --replace-pool",
            step.target());
      } else if (step.action().equals(HostConfigInstaller.Step.BUSY)) {
        console.note(
            "%s is still mounted, because a program uses it; stop that program, and unmount it",
            step.target());
      } else if ((remove || kubernetes.remove) && step.action().equals("keep")) {
        console.note("%s is kept, because it was edited", step.target());
      }
    }
    tlsAdvice.forEach(report::line);
    keyAdvice.forEach(report::line);
    console.print(report.build());
    return ExitCode.DONE;
  }

  private void checkKubernetesOptions() {
    if (kubernetes.hasSettings() && !kubernetes.enable) {
      throw usage("--token-file, --kubeconfig and --kubelet-dir require --kubernetes");
    }
    if ((kubernetes.enable || kubernetes.remove)
        && (kubernetes.enable == kubernetes.remove || remove || describesHost())) {
      throw usage(
          "%s concerns only the CSI driver; run setup separately for the other options",
          kubernetes.enable ? "--kubernetes" : "--remove-kubernetes");
    }
  }

  /** Returns whether any of the {@link SetupOptions} is given. */
  private boolean describesHost() {
    return requireNonNull(spec().mixins().get("options")).options().stream()
        .anyMatch(spec().commandLine().getParseResult()::hasMatchedOption);
  }

  @Override
  protected NodeClient node() {
    return nodeOf(host);
  }

  static NodeClient nodeOf(HostSystem host) {
    return new NodeClient(host.path("/run/mirrorctl/node.sock"));
  }

  private List<String> uninstall(
      Optional<HostSetupSettings> previous,
      HostConfigInstaller installer,
      KubernetesSetup driver,
      DiskExportPreparer exports,
      Console console)
      throws IOException, InterruptedException {
    checkArgument(
        !describesHost(),
        "--remove removes all services, and can be combined only with --force and --dry-run; for one disk, use --remove-disk, and for one pool, --remove-pool");
    if (previous.isPresent()) {
      var guard = new ServiceRemovalGuard(host, network, node());
      if (!force) {
        driver.checkDrained();
      }
      guard.checkNoAttachments();
      guard.checkUnused(previous.get(), previous.get().disks());
      if (previous.get().cluster().isPresent()) {
        guard.checkPoolsUnused(previous.get(), previous.get().pools().entries());
        if (!force) {
          guard.checkSnapshotsSurvive(
              previous.get(),
              previous.get().pools().entries(),
              "; to remove the whole cluster and keep the files, add --force");
        }
      }
      if (previous.get().cluster().isPresent()
          && hasMajority(previous.get(), host.runsSystemd())
          && !dryRun.isGiven()) {
        keyReplacement(console).reportRemoval(previous.get());
      }
      var _ = driver.remove();
      installer.uninstall();
      exports.forgetExcept(previous.get().disks(), List.of());
    }
    return List.of(
        host.runsSystemd()
            ? "The services are removed."
            : "systemd is not running. Stop the services, and remove them from your init system.",
        "The disks and the data in /var/lib/mirrorctl/ are unchanged.");
  }

  private List<String> install(
      Optional<SetupState> state,
      HostConfigInstaller installer,
      DiskExportPreparer exports,
      Console console)
      throws IOException, InterruptedException {
    Optional<HostSetupSettings> previous = state.map(SetupState::settings);
    installer.unmountFailedPools();
    HostSetupSettings settings =
        new SetupPlanner(options, previous, network, exports, force).plan(HostName.local());
    Optional<HostSetupSettings> member = previous.filter(old -> old.cluster().isPresent());
    checkArgument(
        !options.newKey || member.isPresent(), "--new-key requires a host that is in a cluster");
    KeyReplacement.checkDropped(options.erased, settings.cluster());
    if (options.join.isPresent() && !dryRun.isGiven()) {
      makePrivate(options.join.get(), console);
    }
    if (previous.isPresent()) {
      List<HostSetupSettings.Export> removed = new ArrayList<>(previous.get().disks());
      removed.removeAll(settings.disks());
      var guard = new ServiceRemovalGuard(host, network, node());
      guard.checkUnused(previous.get(), removed);
      // The volumes of a standalone node do not move into a cluster with their pools.
      boolean joins = previous.get().cluster().isEmpty() && settings.cluster().isPresent();
      guard.checkPoolsUnused(
          previous.get(),
          previous.get().pools().removedIn(joins ? HostPools.NONE : settings.pools()));
      guard.checkSnapshotsSurvive(
          previous.get(), previous.get().pools().removedIn(settings.pools()), "");
      for (HostPools.Entry dead : previous.get().pools().replacedIn(settings.pools())) {
        checkLoss(settings.name(), dead, console);
      }
    } else if (isNodeRunning()) {
      throw new CommandException(
          ExitCode.PROTECTED,
          "a manually configured node is running on this host; keep using it without setup, or stop it first");
    }
    var rollout = new TlsRollout(host, services, note -> console.note("%s", note));
    if (options.tls && settings.cluster().isPresent()) {
      settings = rollout.begin(settings, state);
    }
    Optional<ClusterDefinition> known = member.flatMap(HostSetupSettings::cluster);
    if (known.isPresent() || options.join.isPresent()) {
      new HostDropCheck(network, new KeyRecordAccess(host, network, root()))
          .check(known.isPresent() ? known.get() : options.joinedCluster(), settings, force);
    }
    KeyReplacement keys = keyReplacement(console);
    if (member.isPresent()) {
      settings = keys.begin(settings, state.orElseThrow(), options.newKey, force, dryRun.isGiven());
    }
    boolean majority = hasMajority(settings, true) && !returnsAfterDrop(settings, member);
    List<HostSetupSettings.Export> before =
        previous.map(HostSetupSettings::disks).orElse(List.of());
    exports.record(settings.disks().stream().filter(disk -> !before.contains(disk)).toList());
    installer.install(
        settings, majority, lostAddresses(settings), note -> console.note("%s", note));
    exports.forgetExcept(before, settings.disks());
    if (!dryRun.isGiven()) {
      rollout.finish();
      // Once a host requires TLS, only --tls asks for the progress of the others.
      if (settings
          .cluster()
          .filter(own -> !own.tls() || (own.tlsAddedLater() && options.tls))
          .isPresent()) {
        boolean wasMember = previous.flatMap(HostSetupSettings::cluster).isPresent();
        tlsAdvice = rollout.advice(settings, options.tls && wasMember);
      }

      if (settings.cluster().isPresent()
          && (majority || options.newKey || !options.erased.isEmpty())) {
        // Without systemd, the ZooKeeper server of a new host has not started yet.
        boolean joined =
            member.isEmpty()
                && options.join.isPresent()
                && (host.runsSystemd() || hasMajority(settings, false));
        keyAdvice = keys.finish(settings, options.erased, joined);
      }
    }

    settings.cluster().ifPresent(cluster -> noteRenumberedNames(cluster, console));
    return summary(settings, previous, majority);
  }

  private KeyReplacement keyReplacement(Console console) {
    return new KeyReplacement(
        host,
        network,
        services,
        new KeyRecordAccess(host, network, root()),
        note -> console.note("%s", note));
  }

  /**
   * ZooKeeper refuses such a host until the other hosts list it again, so its node cannot start.
   */
  private boolean returnsAfterDrop(HostSetupSettings settings, Optional<HostSetupSettings> member)
      throws IOException {
    return member.isEmpty()
        && options.join.isPresent()
        && options.joinedCluster().keys().history().dropped().containsKey(settings.name());
  }

  private static void makePrivate(Path file, Console console) {
    try {
      if (Files.isRegularFile(file)) {
        Files.setPosixFilePermissions(file, PosixFilePermissions.fromString("rw-------"));
      }
    } catch (IOException _) {
      console.note("%s contains the cluster's key, and cannot be made private; delete it", file);
    }
  }

  private void checkLoss(String hostName, HostPools.Entry dead, Console console)
      throws IOException, InterruptedException {
    Optional<String> loss =
        new PoolLossCheck(host, node()).lossOf(hostName + ":" + dead.name(), dead.uuid());
    if (loss.isPresent() && !force) {
      throw new CommandException(
          ExitCode.PROTECTED,
          "%s; see mirrorctl status. To give that data up, run mirrorctl setup --replace-pool %s --with %s --force"
              .formatted(
                  loss.get(),
                  dead.name(),
                  options
                      .replacement
                      .map(path -> ShellQuoter.quote(path.toString()))
                      .orElse("DISK")));
    }
    loss.ifPresent(text -> console.note("%s; keep its old disk", text));
  }

  private List<String> lostAddresses(HostSetupSettings settings) throws IOException {
    List<String> lost = new ArrayList<>();
    if (settings.cluster().isPresent()) {
      for (String address : settings.self().earlierAddresses()) {
        if (!network.isLocal(address)) {
          lost.add(address);
        }
      }
    }
    return lost;
  }

  /**
   * Reports the names in {@code --hosts} that seem to have a new address. A name alone never moves
   * a host, because it may resolve to another of that host's networks.
   */
  private void noteRenumberedNames(ClusterDefinition cluster, Console console) {
    for (ClusterHost other : cluster.hosts()) {
      if (options.hosts.contains(other.name())) {
        network
            .resolve(other.name(), List.of())
            .filter(found ->
                !other.allAddresses().contains(found)
                    && !network.acceptsConnections(other.address(), other.firstPort()))
            .ifPresent(found ->
                console.note(
                    "%1$s does not respond at %2$s, and its name resolves to %3$s; if it has moved, list it as %1$s=%3$s",
                    other.name(), other.address(), found));
      }
    }
  }

  private boolean isNodeRunning() {
    try (var _ = SocketChannel.open(UnixDomainSocketAddress.of(node().socket()))) {
      return true;
    } catch (IOException e) {
      return false;
    }
  }

  private boolean hasMajority(HostSetupSettings settings, boolean ownServerRuns) {
    List<ClusterHost> voters = settings.cluster().map(ClusterDefinition::voters).orElse(List.of());
    return voters.isEmpty()
        || voters.stream()
                .filter(voter ->
                    (ownServerRuns && voter.equals(settings.self()))
                        || network.acceptsConnections(voter.address(), ClusterHost.ZOOKEEPER_PORT))
                .count()
            > voters.size() / 2;
  }

  private List<String> summary(
      HostSetupSettings settings, Optional<HostSetupSettings> previous, boolean majority) {
    List<String> lines = new ArrayList<>();
    if (!host.runsSystemd()) {
      lines.add(
          "systemd is not running. Have your init system run the commands above, in that order.");
    } else {
      lines.add(
          settings.name()
              + (majority
                  ? " is ready."
                  : " becomes ready when two of the three ZooKeeper hosts are running."));
    }
    settings
        .disks()
        .forEach(disk ->
            lines.add(
                "The disk %s is exported as %s:%s."
                    .formatted(disk.path(), settings.name(), disk.name())));
    for (HostPools.Entry pool : settings.pools().entries()) {
      lines.add(
          "The pool %s:%s is in %s.".formatted(settings.name(), pool.name(), pool.directory()));
    }
    Optional<ClusterDefinition> before = previous.flatMap(HostSetupSettings::cluster);
    if (options.cluster.isPresent() && before.isEmpty()) {
      lines.add(
          "Copy the secret file %s to each other host, and run there, with --pool or --disk for each of its disks:"
              .formatted(settings.cluster().orElseThrow().file()));
      lines.add("  mirrorctl setup --join %s.cluster".formatted(options.cluster.get()));
    } else if (!options.hosts.isEmpty() && !before.equals(settings.cluster())) {
      lines.add("On each host that still has the old host list, one at a time, run:");
      lines.add(
          "  mirrorctl setup --hosts %s%s"
              .formatted(settings.cluster().orElseThrow().hostList(), force ? " --force" : ""));
    } else if (previous
        .filter(old -> !old.pools().replacedIn(settings.pools()).isEmpty())
        .isPresent()) {
      lines.add(
          "The running volumes regain their copies automatically; mirrorctl status shows the progress.");
    } else if (!options.pools.isEmpty()) {
      lines.add(
          "When two %s have a pool, create a volume with:"
              .formatted(settings.cluster().isPresent() ? "hosts" : "disks"));
      lines.add("  mirrorctl create NAME --size 10G");
    } else if (previous.isEmpty() && !settings.witness()) {
      lines.add("To create a volume in pools, or an array of whole disks, run one of:");
      lines.add("  mirrorctl create NAME --size 10G");
      lines.add("  mirrorctl create NAME DISK DISK --start");
    }
    if (options.join.isPresent() && majority && !dryRun.isGiven()) {
      lines.addAll(StandbyAdvice.lines(node(), settings.name()));
    }
    return lines;
  }
}
