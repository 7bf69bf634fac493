package io.mirrorctl.cli.attach;

import io.mirrorctl.attach.AttachmentStateRecord;
import io.mirrorctl.attach.BlockDeviceBackend;
import io.mirrorctl.attach.failover.FailoverConfig;
import io.mirrorctl.attach.failover.ServiceAddress;
import io.mirrorctl.cli.host.HostSystem;
import io.mirrorctl.cli.host.SystemdUnitEscaper;
import io.mirrorctl.cli.output.CommandOutputReport;
import io.mirrorctl.cli.output.Console;
import io.mirrorctl.cli.setup.SetupHostName;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.env.HostName;
import io.mirrorctl.nbd.failover.FailoverRecord;
import io.mirrorctl.nbd.failover.FailoverRecord.Candidate;
import io.mirrorctl.nbd.failover.FailoverRecord.Holder;
import io.mirrorctl.nbd.failover.FailoverRequest;
import io.mirrorctl.nbd.failover.FailoverSettings;
import io.mirrorctl.node.answer.CommandException;
import io.mirrorctl.node.answer.ExitCode;
import io.mirrorctl.node.daemon.NodeRequest;
import io.mirrorctl.node.daemon.control.NodeClient;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.UUID;

/**
 * The implementation of {@code attach --failover}, which makes this host a candidate for an array.
 * Everything that can be checked is checked before anything changes.
 *
 * @param requested empty if this host takes the settings of the cluster
 * @param socket the control socket of the local node, or empty if the user has listed the nodes
 */
record FailoverAttach(
    HostSystem host,
    String array,
    Optional<FailoverSettings> requested,
    Optional<String> mountOptions,
    Optional<BlockDeviceBackend> via,
    Optional<Path> socket,
    Console console,
    Env env) {

  /** How long this host may take to stand by, or to find a holder. */
  private static final Duration JOIN_TIMEOUT = Duration.ofMinutes(2);

  /** Rejects, with an {@link IllegalArgumentException}, what no host could accept. */
  FailoverAttach {
    requested.flatMap(FailoverSettings::directory).ifPresent(FailoverAttach::mountAt);
    mountOptions.ifPresent(SystemdUnitEscaper::value);
  }

  private static FailoverConfig.Mount mountAt(String directory) {
    var _ = SystemdUnitEscaper.value(directory);
    Path path = Path.of(directory);
    return new FailoverConfig.Mount(path, SystemdUnitEscaper.mountUnit(path));
  }

  /** Attaches the array without failover, formats and mounts it as requested, and detaches it. */
  interface Trial {
    void run(Optional<Path> directory) throws IOException, InterruptedException;
  }

  /**
   * Installs the units, and waits until this host runs the services or stands by.
   *
   * @param rediscover whether the supervisor keeps the nodes and certificates up to date
   * @param trial runs on the first host, to report errors that the supervisor would only log
   */
  void run(AttachNodeList nodes, boolean rediscover, Trial trial)
      throws IOException, InterruptedException {
    var units = new FailoverUnits(host, array);
    var boot = new SystemdMountConfig(host, array);
    checkHost();
    Optional<FailoverConfig> installed = units.config();
    var check = new FailoverClusterCheck(array, nodes, socket, console, env);
    UUID uuid = check.run();
    try (var cluster = new FailoverCluster(uuid, nodes.forFailover(), env)) {
      FailoverRecord record = cluster.read();
      if (installed.filter(own -> onlyRestarts(own, uuid, record)).isPresent()) {
        units.enable();
        awaitRole(cluster, new FailoverIdentity(host, installed.get(), HostName.local()));
        return;
      }
      FailoverSettings settings = requested.orElse(record.sharedSettings());
      if (!record.inUse()
          && (requested.isEmpty()
              || (settings.directory().isEmpty() && settings.units().isEmpty()))) {
        throw new CommandException(
            ExitCode.USAGE,
            "%s has no failover yet; on the first host, add --at DIR to mount it, or --start UNIT for a service that uses the raw device"
                .formatted(array));
      }
      FailoverConfig config = configure(settings, uuid, nodes, rediscover, record);
      Optional<Path> directory = config.mount().map(FailoverConfig.Mount::directory);
      String options =
          mountOptions
              .or(() ->
                  record.mountOptions(config.host().orElseThrow()).filter(_ -> requested.isEmpty()))
              .orElse("");
      if (directory.isPresent()) {
        checkMountPoint(boot, directory.get());
      } else if (mountOptions.isPresent()) {
        throw new CommandException(ExitCode.USAGE, "--mount-options requires --at");
      }
      units.check(config, units.plan(config, check.mountOptions(options)), boot.installedFiles());
      var identity = new FailoverIdentity(host, config, HostName.local());
      var enroll = new FailoverRequest.Enroll(identity.enrollment());
      if (config.settings().needCurrentRelease()) {
        cluster.requireCurrentRelease();
      }
      if (record.inUse() && !record.settings().equals(enroll.enrollment().settings())) {
        var _ = cluster.run(enroll); // The refusal names the difference.
      }
      if (installed.isEmpty()) {
        if (config.address().isPresent()) {
          new FailoverInstallation(host)
              .checkAddress(array, config.address().get(), !record.inUse());
        }
        if (!replaceAttachment(boot) && !record.inUse()) {
          trial.run(directory);
        }
      }
      // The trial may have created the file system.
      Map<String, String> plan = units.plan(config, check.mountOptions(options));
      var _ = cluster.run(enroll);
      if (directory.isPresent()) {
        Files.createDirectories(directory.get());
      }
      units.write(config, plan, this::note);
      units.enable();
      awaitRole(cluster, identity);
    }
  }

  /** Returns whether the supervisor needs nothing new, because it installs changes itself. */
  private boolean onlyRestarts(FailoverConfig own, UUID uuid, FailoverRecord record) {
    FailoverSettings shared = record.sharedSettings();
    if (!own.uuid().equals(uuid)) {
      return false;
    }
    return requested
        .map(settings ->
            record.inUse()
                && own.revision() < shared.revision()
                && settings.withRevision(shared.revision()).equals(shared))
        .orElseGet(() ->
            mountOptions.isEmpty()
                && via.isEmpty()
                && (!record.inUse()
                    || own.revision() < shared.revision()
                    || own.settings().equals(shared)));
  }

  /** Checks the units, and returns this host's configuration. */
  private FailoverConfig configure(
      FailoverSettings settings,
      UUID uuid,
      AttachNodeList nodes,
      boolean rediscover,
      FailoverRecord record)
      throws IOException, InterruptedException {
    Optional<FailoverConfig> installed = new FailoverUnits(host, array).config();
    Optional<FailoverConfig.Mount> mount = settings.directory().map(FailoverAttach::mountAt);
    FailoverUnitCheck.Result services =
        new FailoverUnitCheck(host.systemd(), mount.map(FailoverConfig.Mount::directory))
            .run(
                settings.units().stream()
                    .map(unit -> FailoverOptions.unitName(unit, mount.isEmpty()))
                    .toList(),
                installed.map(FailoverConfig::boundUnits).orElse(List.of()));
    var config =
        new FailoverConfig(
            array,
            uuid,
            mount,
            services.listed(),
            services.bound(),
            settings.address().map(ServiceAddress::parse),
            via,
            nodes.forFailover(),
            socket.filter(_ -> rediscover),
            Optional.of(clusterName()),
            settings.health(),
            0);
    // Other settings keep the revision 0, with which the cluster refuses them after a change.
    return (record.inUse()
            ? Optional.of(record.sharedSettings())
            : installed.map(FailoverConfig::settings))
        .filter(known -> known.withRevision(0).equals(config.settings()))
        .map(known -> config.with(known, services.bound()))
        .orElse(config);
  }

  private String clusterName() throws IOException, InterruptedException {
    return socket.isPresent()
        ? new NodeClient(socket.get()).call(new NodeRequest.Members()).self()
        : SetupHostName.read(host);
  }

  private void checkHost() throws IOException {
    if (!host.runsSystemd()) {
      throw new CommandException(
          ExitCode.FAILED, "--failover requires systemd, which is not running on this host");
    }
    if (!host.systemd().isInstalled(FailoverConfig.candidateUnit(array))) {
      throw new CommandException(
          ExitCode.FAILED,
          "--failover requires the unit mirrorctl-failover@.service; install the units from the directory systemd of this release");
    }
    String device = devicePath();
    if (host.read("/etc/fstab")
        .orElse("")
        .lines()
        .anyMatch(line -> line.strip().startsWith(device))) {
      throw new CommandException(
          ExitCode.PROTECTED,
          "/etc/fstab has an entry for %s; remove it, because failover attaches the array"
              .formatted(device));
    }
  }

  private String devicePath() {
    return "/run/mirrorctl/attach/%s/device".formatted(array);
  }

  private void checkMountPoint(SystemdMountConfig boot, Path directory) throws IOException {
    boot.checkNotInFstab(directory);
    Optional<AttachmentStateRecord> attached = AttachmentStateRecord.find(array);
    if (!new FailoverUnits(host, array).exists()
        && (attached.isEmpty() || !attached.get().mounts().contains(directory))) {
      AttachCommand.checkMountPoint(directory);
    }
  }

  /**
   * Ends an attachment without failover. A busy one is refused, and then nothing has changed.
   *
   * @return whether it was mounted
   */
  private boolean replaceAttachment(SystemdMountConfig boot)
      throws IOException, InterruptedException {
    Optional<AttachmentStateRecord> attached = AttachmentStateRecord.find(array);
    boolean isKnownToMount = attached.isPresent() && !attached.get().mounts().isEmpty();
    if (attached.isPresent()) {
      attached.get().detach(false, this::note, env);
      note("detached the array, to attach it again with failover");
    }
    if (boot.exists()) {
      boot.remove(this::note);
    }
    return isKnownToMount;
  }

  private void awaitRole(FailoverCluster cluster, FailoverIdentity identity)
      throws IOException, InterruptedException {
    long deadline = env.millis() + JOIN_TIMEOUT.toMillis();
    String enrolled = identity.enrollment().host();
    boolean starting = false;
    while (true) {
      FailoverRecord record = cluster.poll().record();
      Optional<Candidate> online =
          identity.currentEntry(record).filter(one -> one.state() == FailoverRecord.State.ONLINE);
      String self = online.map(Candidate::host).orElse(enrolled);
      if (!self.equals(enrolled) && record.candidate(enrolled).isPresent()) {
        // The supervisor keeps the kernel's host name until it restarts.
        var _ = cluster.run(new FailoverRequest.Withdraw(cluster.uuid(), enrolled));
      }
      Optional<Holder> holder = record.holder();
      Optional<FailoverRecord.Failure> failure = online.flatMap(Candidate::failure);
      boolean holds =
          online.isPresent() && holder.filter(one -> one.host().equals(self)).isPresent();
      if (online.isPresent()) {
        checkFollowsSettings(record, online.get(), identity.config());
      }
      if (holds && holder.orElseThrow().running()) {
        holder
            .orElseThrow()
            .inactive()
            .forEach(unit -> note(unit.describe() + "; see mirrorctl status"));
        String place =
            record
                .sharedSettings()
                .directory()
                .map("mounted at "::concat)
                .orElse("attached as " + devicePath());
        print(record, self, place + "; this host holds the array");
        return;
      }
      if (failure.isPresent() && (holds || starting)) {
        throw new CommandException(
            ExitCode.FAILED,
            "%1$s: failover is installed, but %2$s. Correct the cause, and run mirrorctl failover %1$s --resume"
                .formatted(array, failure.get().reason()));
      }
      if (!holds
          && online.filter(record::isUpToDate).isPresent()
          && (holder.isPresent() || record.paused())) {
        print(
            record,
            self,
            "this host stands by; "
                + holder
                    .map(one -> one.host() + " holds the array")
                    .orElse("takeovers are paused"));
        return;
      }
      if (holds && !starting) {
        starting = true;
        note("waiting for the mount and the services");
      }
      if (!holds && env.millis() > deadline) {
        throw new CommandException(
            ExitCode.FAILED,
            "%s: failover is installed, but %s; see mirrorctl status, or journalctl -u mirrorctl-attachments"
                .formatted(
                    array,
                    online.isPresent()
                        ? "no host has taken the array"
                        : "this host has not reported to the cluster"
                            + (identity.config().settings().needCurrentRelease()
                                ? ", which it cannot while mirrorctl upgrade lists an old attach service"
                                : "")));
      }
    }
  }

  private void checkFollowsSettings(FailoverRecord record, Candidate self, FailoverConfig config)
      throws CommandException {
    Optional<String> obstacle = record.obstacle(self);
    if (self.adoption().isEmpty()
        && (config.settings().needCurrentRelease() || !record.isUpToDate(self))) {
      obstacle =
          Optional.of(
              "the attach service still runs release 0.6; run mirrorctl upgrade, which explains how to restart it");
    }
    if (obstacle.isPresent()) {
      throw new CommandException(
          ExitCode.FAILED, "%s: failover is installed, but %s".formatted(array, obstacle.get()));
    }
  }

  private void print(FailoverRecord record, String self, String text) {
    Optional<String> holder = record.holder().map(Holder::host);
    console.print(
        CommandOutputReport.builder()
            .data("name", array)
            .data("role", holder.equals(Optional.of(self)) ? "holder" : "standby")
            .data("holder", holder.orElse(null))
            .line(array + ": " + text)
            .build());
  }

  private void note(String text) {
    console.note("%s: %s", array, text);
  }
}
