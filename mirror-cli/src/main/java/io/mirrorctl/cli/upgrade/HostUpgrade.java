package io.mirrorctl.cli.upgrade;

import static java.util.Comparator.comparingInt;
import static java.util.stream.Collectors.toSet;

import io.mirrorctl.attach.AttachmentReloader.Supervisor;
import io.mirrorctl.cli.host.HostSystem;
import io.mirrorctl.cli.setup.PoolRisks;
import io.mirrorctl.cli.setup.SetupFileRefresher;
import io.mirrorctl.cli.setup.TlsUpgrade;
import io.mirrorctl.cli.turn.UpgradeTurn;
import io.mirrorctl.node.answer.CommandException;
import io.mirrorctl.node.answer.ExitCode;
import io.mirrorctl.node.daemon.ServiceKind;
import io.mirrorctl.node.daemon.SnapshotName;
import io.mirrorctl.node.daemon.control.NodeClient;
import io.mirrorctl.node.daemon.versions.HostService;
import io.mirrorctl.node.host.SystemdUnit;
import java.io.IOException;
import java.nio.file.Path;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.function.Consumer;
import java.util.function.Predicate;

/**
 * The steps that switch the services of this host to the installed version.
 *
 * <p>Threading: one thread.
 */
final class HostUpgrade {
  private static final String SHUTDOWN_UNIT = "mirrorctl-shutdown.service";

  /** The services that other hosts depend on, and which therefore restart only during a turn. */
  private static final Map<ServiceKind, UpgradeTurn.Service> SERVERS =
      Map.of(
          ServiceKind.ZOOKEEPER, UpgradeTurn.Service.ZOOKEEPER,
          ServiceKind.DISK_SERVER, UpgradeTurn.Service.DISK_SERVER,
          ServiceKind.NODE, UpgradeTurn.Service.NODE);

  private static final Set<ServiceKind> AUXILIARIES =
      Set.of(ServiceKind.MONITOR, ServiceKind.SHUTDOWN, ServiceKind.CSI_DRIVER);

  /** The order of restarts. A node comes last, because it needs the other servers to start. */
  private static final List<ServiceKind> ORDER =
      List.of(
          ServiceKind.ZOOKEEPER,
          ServiceKind.DISK_SERVER,
          ServiceKind.NODE,
          ServiceKind.SHUTDOWN,
          ServiceKind.CSI_DRIVER,
          ServiceKind.MONITOR);

  /** A step, which is reported when it begins. A dry run only reports it. */
  record Step(String action, String target) {}

  /**
   * What the command has left to the operator.
   *
   * @param supervisors the outdated supervisors of attachments
   * @param unmanaged the outdated services that no unit of mirrorctl runs, in the order of restarts
   * @param tlsAdvice the next steps for a cluster that does not require TLS on all hosts
   */
  record Remainder(
      List<Supervisor> supervisors, List<HostService> unmanaged, List<String> tlsAdvice) {
    boolean hasServer() {
      return unmanaged.stream().anyMatch(service -> SERVERS.containsKey(service.kind()));
    }
  }

  /** An outdated service, and the unit of mirrorctl that runs it. */
  private record Outdated(HostService service, Optional<SystemdUnit> unit) {}

  private record Server(UpgradeTurn.Service kind, SystemdUnit unit) {}

  private final HostSystem host;
  private final HostProcesses processes;
  private final boolean dryRun;
  private final Consumer<Step> steps;
  private final Consumer<String> notes;
  private final InstallationCheck installation;
  private final List<NodeUnit> nodeUnits;
  private final ServerCheck settings;
  private final TlsUpgrade tls;
  private final ReadErrorCheck damage;
  private final UnitRestarter restarter;
  private final AttachmentUpgrade attachments;

  /** On a host without a cluster, that service exits immediately, so one start is enough. */
  private boolean startedShutdownService;

  /**
   * Prepares an upgrade.
   *
   * @param home the directory of the installed program
   * @param timeout the limit for each wait
   */
  HostUpgrade(
      HostSystem host,
      HostProcesses processes,
      List<NodeUnit> nodeUnits,
      TlsUpgrade tls,
      Path home,
      Optional<Duration> timeout,
      boolean dryRun,
      boolean acceptsReadErrors,
      Consumer<Step> steps,
      Consumer<String> notes) {
    this.host = host;
    this.processes = processes;
    this.dryRun = dryRun;
    this.steps = steps;
    this.notes = notes;
    this.installation = new InstallationCheck(host, home);
    this.nodeUnits = nodeUnits;
    this.settings = new ServerCheck(host, nodeUnits, notes);
    this.tls = tls;
    this.damage = new ReadErrorCheck(processes, acceptsReadErrors, notes);
    this.restarter = new UnitRestarter(host, processes, timeout);
    this.attachments = new AttachmentUpgrade(processes, timeout);
  }

  /** Performs the steps that are still needed. */
  Remainder run(UpgradeTurn turn) throws IOException, InterruptedException {
    List<NodeClient> nodes = NodeUnit.clients(nodeUnits);
    loadInstallation();
    Optional<SystemdUnit> unfinished = restarter.unfinished();
    Optional<Set<String>> pass = tls.plan();
    check(unfinished);
    PoolRisks.checkUpgrade(host);
    if (unfinished.isPresent()) {
      resume(unfinished.get());
    } else if (!dryRun) {
      restarter.clear();
    }
    if (kinds(outdatedServers()).contains(UpgradeTurn.Service.NODE)) {
      damage.check(nodes);
    }
    PoolRisks.excludeFromCleaning(host, dryRun).ifPresent(this::reportWrite);
    Optional<CommandException> postponed =
        pass.isPresent() ? beginPass(turn, pass.get()) : Optional.empty();
    noteAttachedSnapshots();
    if (dryRun) {
      previewServers(turn, unfinished);
    } else {
      restartServers(turn, nodes);
    }
    // A worker that fails to reload harms no other host, so it must not keep the turn reserved.
    Optional<CommandException> failure = reloadAttachments();
    tls.finish();
    if (!dryRun) {
      turn.finish();
    }
    refreshSetupFiles();
    restartAuxiliaries();
    if (failure.isPresent()) {
      throw failure.get();
    }
    if (postponed.isPresent()) {
      throw postponed.get();
    }
    return new Remainder(
        attachments.outdated(),
        outdated(_ -> false).stream()
            .filter(one -> one.unit().isEmpty())
            .map(Outdated::service)
            .toList(),
        tls.advice());
  }

  /**
   * Begins the host's next pass towards TLS. It checks the other hosts during the turn, because
   * none of them restarts then.
   *
   * @return why the pass must wait, unless the host has services to upgrade anyway
   */
  private Optional<CommandException> beginPass(UpgradeTurn turn, Set<String> units)
      throws IOException, InterruptedException {
    List<Server> servers = outdatedServers(units::contains);
    if (!servers.isEmpty() && !dryRun) {
      turn.awaitPermission(kinds(servers));
    }
    boolean hasOutdatedProcess =
        !outdatedServers().isEmpty() || !attachments.reloadable().isEmpty();
    try {
      tls.begin(this::reportWrite);
      return Optional.empty();
    } catch (CommandException refusal) {
      // The advice at the end repeats the reason.
      return Optional.of(refusal).filter(_ -> !hasOutdatedProcess);
    }
  }

  private void reportWrite(String file) {
    steps.accept(new Step("write", file));
  }

  /** Checks the installation, and makes systemd read its units. */
  private void loadInstallation() throws IOException {
    if (!host.runsSystemd()) {
      return;
    }
    List<SystemdUnit> units = ServiceUnits.all(host);
    for (SystemdUnit unit : units) {
      if (!unit.isInactive()) {
        installation.checkLauncher(unit);
      }
    }
    installation.checkCopiedUnits();
    if (units.stream().anyMatch(unit -> unit.get("NeedDaemonReload").equals("yes"))) {
      steps.accept(new Step("reload", "systemd"));
      if (!dryRun) {
        host.systemd().run("daemon-reload");
      }
    }
  }

  private void check(Optional<SystemdUnit> unfinished) throws IOException, InterruptedException {
    List<SystemdUnit> servers = outdatedServers().stream().map(Server::unit).toList();
    for (SystemdUnit unit : servers) {
      settings.check(unit);
    }
    if (unfinished.isPresent() && ServiceUnits.isServer(host, unfinished.get())) {
      settings.check(unfinished.get());
    }
    if (!servers.isEmpty()) {
      // A server that is down now would be refused at the next boot.
      for (SystemdUnit unit : ServiceUnits.all(host)) {
        if (unit.isInactive() && ServiceUnits.isInUse(unit) && ServiceUnits.isServer(host, unit)) {
          settings.checkAuthentication(unit);
        }
      }
      new AccessCheck(processes, notes).check(nodeUnits);
    }
    if (!servers.isEmpty() || !attachments.reloadable().isEmpty()) {
      new BackendCheck(host, processes).check();
      // A reload does not read these files, so a fault would appear only at the next boot.
      for (SystemdUnit unit : ServiceUnits.all(host)) {
        if (unit.name().startsWith("mirrorctl-attach@") && !unit.isInactive()) {
          settings.checkEnvironmentFiles(unit);
        }
      }
    }
  }

  private void noteAttachedSnapshots() throws IOException {
    List<String> snapshots =
        processes.supervisors().stream()
            .flatMap(one -> one.arrays().stream())
            .filter(SnapshotName::isSnapshot)
            .toList();
    if (!snapshots.isEmpty() && kinds(outdatedServers()).contains(UpgradeTurn.Service.NODE)) {
      snapshots.forEach(name ->
          notes.accept(
              "the attached snapshot %1$s becomes unreadable when the node restarts; afterwards, run mirrorctl detach %1$s, and attach it again"
                  .formatted(name)));
    }
  }

  /** Starting a service that is down needs no permission, and the turn cannot end without it. */
  private void resume(SystemdUnit unit) throws IOException, InterruptedException {
    steps.accept(new Step("start", unit.name()));
    if (dryRun) {
      return;
    }
    if (unit.hasJob()) {
      restarter.await(unit.name());
    } else {
      restarter.restart(unit);
    }
    tls.restarted(unit.name());
    startShutdownService();
  }

  private void previewServers(UpgradeTurn turn, Optional<SystemdUnit> unfinished)
      throws IOException, InterruptedException {
    List<Server> servers = outdatedServers();
    if (!servers.isEmpty() && unfinished.isEmpty()) {
      turn.preview(kinds(servers)).forEach(reason -> notes.accept("it would wait: " + reason));
    }
    servers.forEach(server -> steps.accept(new Step("restart", server.unit().name())));
    if (!servers.isEmpty()) {
      startShutdownService();
    }
  }

  private void restartServers(UpgradeTurn turn, List<NodeClient> nodes)
      throws IOException, InterruptedException {
    for (List<Server> left = outdatedServers(); !left.isEmpty(); left = outdatedServers()) {
      Server next = left.getFirst();
      turn.awaitPermission(kinds(left));
      // The operator may have stopped or restarted the service during the wait.
      if (isOutdated(next.unit())) {
        if (next.kind() == UpgradeTurn.Service.NODE) {
          checkDamageAgain(turn, nodes);
        }
        InitiatorPaths paths =
            InitiatorPaths.of(
                processes, next.kind() == UpgradeTurn.Service.NODE ? nodes : List.of());
        restart(next.unit());
        startShutdownService();
        paths.awaitReturn(notes);
      }
    }
  }

  /** The wait for the turn can be long, and a refusal must not keep the other hosts waiting. */
  private void checkDamageAgain(UpgradeTurn turn, List<NodeClient> nodes)
      throws IOException, InterruptedException {
    try {
      damage.check(nodes);
    } catch (CommandException refusal) {
      turn.finish();
      throw refusal;
    }
  }

  private void restart(SystemdUnit unit) throws IOException, InterruptedException {
    steps.accept(new Step("restart", unit.name()));
    if (dryRun) {
      return;
    }
    restarter.restart(unit);
    tls.restarted(unit.name());
    if (isOutdated(unit)) {
      throw new CommandException(
          ExitCode.FAILED,
          ("%1$s has restarted, but does not run the same program as this command; check its"
                  + " command with systemctl cat %1$s, and then run mirrorctl upgrade to continue")
              .formatted(unit.name()));
    }
  }

  /** Reloads all attachments that can be reloaded, and returns the first failure. */
  private Optional<CommandException> reloadAttachments() throws IOException, InterruptedException {
    List<CommandException> failures = new ArrayList<>();
    // After a pass, no connection may outlast the old TLS policy.
    for (Supervisor supervisor :
        tls.isInPass() ? attachments.withWorker() : attachments.reloadable()) {
      supervisor.arrays().forEach(array -> steps.accept(new Step("reload", "attachment " + array)));
      try {
        if (!dryRun) {
          attachments.reload(supervisor);
        }
      } catch (CommandException e) {
        failures.add(e);
      }
    }
    failures.stream().skip(1).forEach(later -> notes.accept(String.valueOf(later.getMessage())));
    return failures.stream().findFirst();
  }

  private void refreshSetupFiles() {
    try {
      SetupFileRefresher.refresh(host, dryRun).forEach(this::reportWrite);
      PoolRisks.find(host).forEach(notes);
    } catch (IOException e) {
      notes.accept("the files of setup were not updated: " + e.getMessage());
    }
  }

  private void restartAuxiliaries() throws IOException, InterruptedException {
    for (Outdated one : outdated(_ -> false)) {
      if (AUXILIARIES.contains(one.service().kind()) && one.unit().isPresent()) {
        restart(one.unit().get());
      }
    }
  }

  /** Every server wants this unit, but the restarts ignore such dependencies. */
  private void startShutdownService() throws IOException {
    if (startedShutdownService) {
      return;
    }
    startedShutdownService = true;
    SystemdUnit unit = ServiceUnits.named(host, SHUTDOWN_UNIT);
    if (unit.isInactive() && !unit.hasJob() && unit.get("LoadState").equals("loaded")) {
      steps.accept(new Step("start", SHUTDOWN_UNIT));
      if (!dryRun) {
        host.systemd().run("start", "--no-block", SHUTDOWN_UNIT);
      }
    }
  }

  private static Set<UpgradeTurn.Service> kinds(List<Server> servers) {
    return servers.stream().map(Server::kind).collect(toSet());
  }

  private boolean isOutdated(SystemdUnit unit) throws IOException {
    return outdated(tls::needsRestart).stream()
        .flatMap(one -> one.unit().stream())
        .anyMatch(current -> current.name().equals(unit.name()));
  }

  private List<Server> outdatedServers() throws IOException {
    return outdatedServers(tls::needsRestart);
  }

  private List<Server> outdatedServers(Predicate<String> hasNewSettings) throws IOException {
    List<Server> servers = new ArrayList<>();
    for (Outdated one : outdated(hasNewSettings)) {
      UpgradeTurn.Service kind = SERVERS.get(one.service().kind());
      if (kind != null) {
        one.unit().ifPresent(unit -> servers.add(new Server(kind, unit)));
      }
    }
    return servers;
  }

  /** Returns the outdated services in the order of their restarts, except those that stop. */
  private List<Outdated> outdated(Predicate<String> hasNewSettings) throws IOException {
    List<HostService> services = processes.scan();
    List<SystemdUnit> units = ServiceUnits.all(host);
    return services.stream()
        .filter(service -> ORDER.contains(service.kind()))
        .filter(service ->
            !service.runsInstalled() || service.unit().filter(hasNewSettings).isPresent())
        .sorted(
            comparingInt((HostService service) -> ORDER.indexOf(service.kind()))
                .thenComparing(service -> service.unit().orElse("")))
        .map(service ->
            new Outdated(
                service,
                units.stream()
                    .filter(unit -> service.unit().equals(Optional.of(unit.name())))
                    .findAny()))
        .filter(one -> one.unit().filter(unit -> unit.isStopping() || unit.isInactive()).isEmpty())
        .toList();
  }
}
