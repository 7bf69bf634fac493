package io.mirrorctl.cli.attach;

import com.google.common.net.InetAddresses;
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
import io.mirrorctl.node.answer.CommandException;
import io.mirrorctl.node.answer.ExitCode;
import io.mirrorctl.node.daemon.NodeRequest;
import io.mirrorctl.node.daemon.control.NodeClient;
import io.mirrorctl.node.host.ExternalProgramRunner;
import java.io.IOException;
import java.net.NetworkInterface;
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
 * @param socket the control socket of the local node, or empty if the user has listed the nodes
 */
record FailoverAttach(
    HostSystem host,
    String array,
    Path directory,
    String mountOptions,
    FailoverOptions options,
    Optional<BlockDeviceBackend> via,
    Optional<Path> socket,
    Console console,
    Env env) {

  /** How long this host may take to stand by, or to find a holder. */
  private static final Duration JOIN_TIMEOUT = Duration.ofMinutes(2);

  private static final int PING_TIMEOUT_MILLIS = 1000;

  /** Rejects, with an {@link IllegalArgumentException}, what no host could accept. */
  FailoverAttach {
    var _ = options.units();
    var _ = options.address();
    var _ = SystemdUnitEscaper.mountUnit(directory);
    var _ = SystemdUnitEscaper.value(directory.toString());
    var _ = SystemdUnitEscaper.value(mountOptions);
  }

  /** Attaches the array without failover, formats and mounts it as requested, and detaches it. */
  interface Trial {
    void run() throws IOException, InterruptedException;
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
    checkHost(boot);
    Optional<FailoverConfig> installed = units.config();
    FailoverUnitCheck.Result services =
        new FailoverUnitCheck(host.systemd(), directory)
            .run(options.units(), installed.map(FailoverConfig::boundUnits).orElse(List.of()));
    var check = new FailoverClusterCheck(array, nodes, socket, console, env);
    UUID uuid = check.run();
    var config =
        new FailoverConfig(
            array,
            uuid,
            directory,
            SystemdUnitEscaper.mountUnit(directory),
            services.listed(),
            services.bound(),
            options.address(),
            via,
            nodes.forFailover(),
            socket.filter(_ -> rediscover),
            Optional.of(clusterName()));
    units.check(
        config, units.plan(config, check.mountOptions(mountOptions)), boot.installedFiles());
    var identity = new FailoverIdentity(host, config, HostName.local());
    var enroll = new FailoverRequest.Enroll(identity.enrollment());
    try (var cluster = new FailoverCluster(uuid, config.nodes(), env)) {
      FailoverRecord record = cluster.read();
      if (record.inUse() && !record.settings().equals(enroll.enrollment().settings())) {
        var _ = cluster.run(enroll); // The refusal names the difference.
      }
      if (installed.isEmpty()) {
        if (config.address().isPresent()) {
          checkAddress(config.address().get(), record.inUse());
        }
        replaceAttachment(boot, record.inUse() ? () -> {} : trial);
      }
      // The trial may have created the file system.
      Map<String, String> plan = units.plan(config, check.mountOptions(mountOptions));
      var _ = cluster.run(enroll);
      Files.createDirectories(directory);
      units.write(config, plan, this::note);
      units.enable();
      awaitRole(cluster, identity);
    }
  }

  private String clusterName() throws IOException, InterruptedException {
    return socket.isPresent()
        ? new NodeClient(socket.get()).call(new NodeRequest.Members()).self()
        : SetupHostName.read(host);
  }

  private void checkHost(SystemdMountConfig boot) throws IOException {
    if (!host.runsSystemd()) {
      throw new CommandException(
          ExitCode.FAILED, "--failover requires systemd, which is not running on this host");
    }
    if (!host.systemd().isInstalled(FailoverConfig.candidateUnit(array))) {
      throw new CommandException(
          ExitCode.FAILED,
          "--failover requires the unit mirrorctl-failover@.service; install the units from the directory systemd of this release");
    }
    if (options.address().isPresent() && !ExternalProgramRunner.exists("ip")) {
      throw new CommandException(
          ExitCode.FAILED, "--address requires the program ip; install the package iproute2");
    }
    boot.checkNotInFstab(directory);
    String device = "/run/mirrorctl/attach/%s/device".formatted(array);
    if (host.read("/etc/fstab")
        .orElse("")
        .lines()
        .anyMatch(line -> line.strip().startsWith(device))) {
      throw new CommandException(
          ExitCode.PROTECTED,
          "/etc/fstab has an entry for %s; remove it, because failover mounts the array"
              .formatted(device));
    }
    Optional<AttachmentStateRecord> attached = AttachmentStateRecord.find(array);
    if (!new FailoverUnits(host, array).exists()
        && (attached.isEmpty() || !attached.get().mounts().contains(directory))) {
      AttachCommand.checkMountPoint(directory);
    }
  }

  /** Checks that the address fits this host, and that nothing but the array's holder has it. */
  private void checkAddress(ServiceAddress address, boolean hasCandidates) throws IOException {
    boolean isLocal = NetworkInterface.getByInetAddress(address.address()) != null;
    if (!isLocal) {
      try {
        var _ = address.findInterface();
      } catch (IOException e) {
        throw new CommandException(ExitCode.FAILED, "--address: " + e.getMessage(), e);
      }
    }
    Optional<String> user = new FailoverUnits(host, array).otherArrayWith(address.address());
    if (isLocal) {
      user = user.or(() -> Optional.of("this host"));
    } else if (user.isEmpty()
        && !hasCandidates
        && address.address().isReachable(PING_TIMEOUT_MILLIS)) {
      user = Optional.of("another host");
    }
    if (user.isPresent()) {
      throw new CommandException(
          ExitCode.FAILED,
          "--address: %s already uses %s; choose an unused address"
              .formatted(user.get(), InetAddresses.toAddrString(address.address())));
    }
  }

  /** Ends an attachment without failover. A busy one is refused, and then nothing has changed. */
  private void replaceAttachment(SystemdMountConfig boot, Trial trial)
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
    if (!isKnownToMount) {
      trial.run();
    }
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
      if (holds && holder.orElseThrow().running()) {
        holder
            .orElseThrow()
            .inactive()
            .forEach(unit -> note(unit.describe() + "; see mirrorctl status"));
        print(record, self, "mounted at %s; this host holds the array".formatted(directory));
        return;
      }
      if (failure.isPresent() && (holds || starting)) {
        throw new CommandException(
            ExitCode.FAILED,
            "%1$s: failover is installed, but %2$s. Correct the cause, and run mirrorctl failover %1$s --resume"
                .formatted(array, failure.get().reason()));
      }
      if (!holds && online.isPresent() && (holder.isPresent() || record.paused())) {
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
                        : "this host has not reported to the cluster"));
      }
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
