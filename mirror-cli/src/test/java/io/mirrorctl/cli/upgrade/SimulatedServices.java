package io.mirrorctl.cli.upgrade;

import io.mirrorctl.attach.AttachmentReloader.Supervisor;
import io.mirrorctl.cli.host.HostSystem;
import io.mirrorctl.core.env.BuildIdentity;
import io.mirrorctl.node.answer.CommandException;
import io.mirrorctl.node.answer.ExitCode;
import io.mirrorctl.node.daemon.ArraySummary;
import io.mirrorctl.node.daemon.DamageReport;
import io.mirrorctl.node.daemon.NodeRequest;
import io.mirrorctl.node.daemon.ServiceKind;
import io.mirrorctl.node.daemon.control.NodeClient;
import io.mirrorctl.node.daemon.versions.HostService;
import io.mirrorctl.node.targets.TargetStatus;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.TreeMap;
import java.util.function.Supplier;

/** The units, processes and clock of a simulated host, whose services begin as outdated. */
final class SimulatedServices implements HostProcesses {
  /** A service. A restart takes a second. */
  static final class Unit {
    final ServiceKind kind;
    final String command;
    String state = "active";
    String enablement = "enabled";
    String environmentFile = "";
    boolean installed;
    long jobEnd = -1;
    long activeSince = 1;

    /** The state in which a restart ends: active, failed, auto-restart or start. */
    String afterRestart = "active";

    boolean restartsOldProgram;
    boolean rejectsSettings;
    String rejection = "unknown key colour";

    Unit(ServiceKind kind, String command) {
      this.kind = kind;
      this.command = command;
    }
  }

  final HostSystem host;
  final Map<String, Unit> units = new TreeMap<>();
  final List<HostService> others = new ArrayList<>();
  final List<Supervisor> supervisors = new ArrayList<>();

  /** Everything that has changed the host, in order. */
  final List<String> events = new ArrayList<>();

  final List<List<String>> checks = new ArrayList<>();
  Supplier<List<TargetStatus>> targets = List::of;
  Optional<String> reloadFailure = Optional.empty();

  /** Whether the command dies at its next pause. */
  boolean kill;

  /** The processes that run release 0.5, if they are added later. All units have the ID 7. */
  final Set<Long> unsupported = new HashSet<>();

  boolean storesDescriptors = true;
  boolean nodeResponds = true;
  boolean verifiesReads;
  Optional<String> nbdDefect = Optional.empty();

  /** The node's arrays, each with a finding that covers eight sectors. */
  final Map<String, DamageReport.Kind> findings = new TreeMap<>();

  private long now;

  SimulatedServices(Path root) throws IOException {
    Files.createDirectories(root.resolve("run/systemd/system"));
    host = new HostSystem(root, this::run);
  }

  Unit add(String name, ServiceKind kind, String arguments) {
    var unit = new Unit(kind, "/usr/bin/mirrorctl " + arguments);
    units.put(name + ".service", unit);
    return unit;
  }

  void addProcess(ServiceKind kind, long pid, long parent) {
    addProcess(kind, pid, parent, false);
  }

  void addProcess(ServiceKind kind, long pid, long parent, boolean installed) {
    others.add(new HostService(kind, pid, parent, Optional.empty(), "", build(pid), installed));
  }

  void attach(String array, long pid, ServiceKind supervisor, boolean hasWorker) {
    supervisors.add(
        new Supervisor(
            pid, supervisor == ServiceKind.ATTACH_SERVICE, List.of(array), Optional.empty()));
    addProcess(supervisor, pid, 1);
    if (hasWorker) {
      addProcess(ServiceKind.ATTACH_WORKER, pid + 1, pid);
    }
  }

  private String run(List<String> command) throws IOException {
    if (command.getFirst().equals("systemd-run")) {
      checks.add(command);
      String checked = String.join(" ", command);
      for (Unit unit : units.values()) {
        if (unit.rejectsSettings
            && checked.contains(unit.command.replace("/usr/bin/mirrorctl", ""))) {
          host.write(
              "/run/mirrorctl-upgrade.check", "mirrorctl: " + unit.rejection + "\nUsage: ...\n");
          throw new IOException("exit status 1");
        }
      }
      return "";
    }
    String name = command.getLast();
    if (command.get(1).equals("is-active")) {
      return "";
    }
    if (command.get(1).equals("show")) {
      return name.contains("*")
          ? String.join(
              "\n",
              units.keySet().stream()
                  .filter(
                      one -> command.contains("--all") || !units.get(one).state.equals("inactive"))
                  .map(this::show)
                  .toList())
          : show(name);
    }
    events.add(command.get(1) + " " + name.replace(".service", ""));
    units.get(name).state = "deactivating";
    units.get(name).jobEnd = now + 1000;
    return "";
  }

  private String show(String name) {
    Unit unit = units.get(name);
    if (unit == null) {
      return "Id=%s\nLoadState=not-found\nActiveState=inactive\n".formatted(name);
    }
    return """
    Id=%s
    LoadState=loaded
    ActiveState=%s
    SubState=%s
    UnitFileState=%s
    Job=%s
    NRestarts=%s
    ActiveEnterTimestampMonotonic=%s
    ExecStart={ path=/usr/bin/mirrorctl ; argv[]=%s ; ignore_errors=no ; pid=7 ; status=0/0 }
    MainPID=7
    EnvironmentFiles=%s
    """
        .formatted(
            name,
            List.of("auto-restart", "start").contains(unit.state) ? "activating" : unit.state,
            unit.state,
            unit.enablement,
            unit.jobEnd >= 0 || unit.state.equals("start") ? "17" : "",
            unit.state.equals("auto-restart") ? now / 2000 : 0,
            unit.activeSince,
            unit.command,
            unit.environmentFile.isEmpty() ? "" : unit.environmentFile + " (ignore_errors=no)");
  }

  @Override
  public List<HostService> scan() {
    List<HostService> all = new ArrayList<>(others);
    units.forEach((name, unit) -> {
      if (List.of("active", "deactivating", "start").contains(unit.state)) {
        all.add(new HostService(unit.kind, 7, 1, Optional.of(name), "", build(7), unit.installed));
      }
    });
    return all;
  }

  private Optional<BuildIdentity> build(long pid) {
    return Optional.of(new BuildIdentity(unsupported.contains(pid) ? "0.5.0" : "0.6.0"));
  }

  @Override
  public List<HostService> scanSystem() {
    return scan();
  }

  @Override
  public List<Supervisor> supervisors() {
    return List.copyOf(supervisors);
  }

  @Override
  public boolean attachmentsSurviveRestart() {
    return storesDescriptors;
  }

  @Override
  public Optional<String> whyNbdMustBeRequested() {
    return nbdDefect;
  }

  @Override
  public void reload(Supervisor supervisor) {
    events.add("reload " + supervisor.arrays().getFirst());
    supervisors.set(
        supervisors.indexOf(supervisor),
        new Supervisor(
            supervisor.pid(), supervisor.isService(), supervisor.arrays(), reloadFailure));
    others.removeIf(one -> reloadFailure.isEmpty() && one.parentPid() == supervisor.pid());
  }

  @Override
  @SuppressWarnings("unchecked") // Each response has the type that its request declares.
  public <A> A ask(NodeClient node, NodeRequest<A> request) throws IOException {
    if (!nodeResponds) {
      throw new CommandException(ExitCode.NO_NODE, "no node answers");
    }
    Object response =
        switch (request) {
          case NodeRequest.Targets _ -> targets.get();
          case NodeRequest.VerifiesReads _ when verifiesReads -> true;
          case NodeRequest.Status _ ->
              findings.keySet().stream().map(SimulatedServices::summary).toList();
          case NodeRequest.Damage damage ->
              new DamageReport(
                  List.of(new DamageReport.Entry(findings.get(damage.array()), 8, 15)),
                  Map.of(),
                  0,
                  Optional.empty());
          default -> throw new CommandException(ExitCode.USAGE, "the node runs an older release");
        };
    return (A) response;
  }

  private static ArraySummary summary(String name) {
    return new ArraySummary(
        name,
        Optional.empty(),
        "clean",
        false,
        1 << 20,
        2,
        2,
        "UU",
        List.of(),
        Optional.empty(),
        Optional.empty());
  }

  @Override
  public long millis() {
    return now;
  }

  @Override
  public void pause() {
    if (kill) {
      kill = false;
      throw new IllegalStateException("killed");
    }
    now += 500;
    for (Unit unit : units.values()) {
      if (unit.jobEnd >= 0 && now >= unit.jobEnd) {
        unit.jobEnd = -1;
        unit.state = unit.afterRestart;
        unit.activeSince = unit.state.equals("active") ? now : unit.activeSince;
        unit.installed = !unit.restartsOldProgram;
      }
    }
  }
}
