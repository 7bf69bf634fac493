package io.mirrorctl.attach.failover;

import io.mirrorctl.attach.AttachmentStatus;
import io.mirrorctl.nbd.ExclusiveClientAttachLock.Client;
import io.mirrorctl.nbd.failover.FailoverSettings;
import io.mirrorctl.node.answer.CommandException;
import io.mirrorctl.node.answer.ExitCode;
import io.mirrorctl.node.daemon.FileSystemUsage;
import io.mirrorctl.node.host.ExternalProgramRunner.ExitResult;
import io.mirrorctl.node.host.HostPrograms;
import java.io.IOException;
import java.nio.file.Path;
import java.time.Instant;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ConcurrentHashMap;
import java.util.stream.Collectors;

/**
 * A model of the units and the device of one array, which records what is done to them. The
 * scenarios of {@code packaging/try-cluster} run the same cases with a real systemd.
 */
final class ModelHost implements HostPrograms, HeldDevice, Installation, HealthCheck.Runner {
  static final String MOUNT = "data.mount";
  static final String GUARD = "mirrorctl-guard@vol.service";
  static final List<String> SERVICES = List.of("db.service", "web.service");

  private final List<String> events = new ArrayList<>();
  private final Map<String, String> subStates = new HashMap<>();
  private final Set<String> broken = new HashSet<>();
  private int restarts;
  private int queries;
  private boolean attached;

  volatile AttachmentStatus.State deviceState = AttachmentStatus.State.SERVING;

  /** A query of the device's status waits for this. */
  volatile CompletableFuture<Void> statusAnswer = CompletableFuture.completedFuture(null);

  /** Further lines of {@code systemctl show}, by unit. */
  final Map<String, String> properties = new ConcurrentHashMap<>();

  volatile String unitPath = "";
  volatile String program = "/bin/true";
  volatile List<String> bound = SERVICES;

  /** A unit that the last service requires. */
  volatile String required = "";

  volatile boolean unitCheckFails;
  volatile boolean hasRequests;
  volatile boolean healthy = true;

  /** The state in which a broken unit is after its start. */
  volatile String brokenState = "failed";

  volatile boolean stopping;
  volatile int blockedProcesses;
  volatile List<FileSystemUsage> fileSystems = List.of();
  volatile boolean busy;
  volatile boolean attachThrows;
  volatile boolean mountCheckThrows;
  volatile boolean nextThawThrows;
  volatile boolean statusThrows;
  volatile boolean usersCanBeKilled = true;

  /** An unmount waits for this future, which an abort completes. */
  volatile CompletableFuture<Void> io = CompletableFuture.completedFuture(null);

  /** Returns and forgets the actions so far. */
  synchronized List<String> takeEvents() {
    List<String> taken = List.copyOf(events);
    events.clear();
    return taken;
  }

  synchronized boolean hasEvent(String event) {
    return events.contains(event);
  }

  /** Returns how often the controller has queried systemd or the device. */
  synchronized int queries() {
    return queries;
  }

  synchronized void set(String subState, String... units) {
    List.of(units).forEach(unit -> subStates.put(unit, subState));
  }

  synchronized boolean runs(String unit) {
    return "running".equals(subStates.get(unit));
  }

  synchronized void breakUnit(String unit) {
    broken.add(unit);
  }

  synchronized void addRestarts(int count) {
    restarts += count;
  }

  @Override
  public String run(List<String> command) throws IOException {
    return systemctl(command.subList(1, command.size())).checkedOutput(command);
  }

  private synchronized ExitResult systemctl(List<String> arguments) {
    List<String> units = arguments.subList(arguments.indexOf("--") + 1, arguments.size());
    switch (arguments.getFirst()) {
      case "is-system-running" -> {
        queries++;
        return new ExitResult(stopping ? 1 : 0, stopping ? "stopping" : "running");
      }
      case "show" -> {
        if (arguments.contains("--property=UnitPath")) {
          return new ExitResult(0, unitPath);
        }
        if (arguments.contains("ExecStart")) {
          return new ExitResult(
              0, "{ path=%1$s ; argv[]=%1$s ; ignore_errors=no }".formatted(program));
        }
        queries++;
        return new ExitResult(0, units.stream().map(this::show).collect(Collectors.joining("\n")));
      }
      case "start" -> {
        String unit = units.getFirst();
        if (!runs(unit)) {
          events.add("start " + unit);
          set(broken.contains(unit) ? brokenState : "running", unit);
        }
        return new ExitResult(runs(unit) ? 0 : 1, "");
      }
      case "stop" -> units.forEach(unit -> end(unit, "stop", "dead"));
      case "kill" -> units.forEach(unit -> end(unit, "kill", "failed"));
      case "reset-failed" -> units.forEach(unit -> subStates.remove(unit, "failed"));
      default -> throw new AssertionError(arguments);
    }
    return new ExitResult(0, "");
  }

  private void end(String unit, String verb, String subState) {
    if ((runs(unit) || "auto-restart".equals(subStates.get(unit)))
        && !(unit.equals(MOUNT) && busy)) {
      events.add(verb + " " + unit);
      set(subState, unit);
      if (unit.equals(required)) {
        set("dead", SERVICES.getLast());
      }
    }
  }

  private String show(String unit) {
    return properties.getOrDefault(unit, "")
        + "Id=%s\nActiveState=%s\nSubState=%s\nJob=\nInvocationID=1\nNRestarts=%d\nTasksCurrent=%d\n"
            .formatted(
                unit,
                runs(unit) ? "active" : "inactive",
                subStates.getOrDefault(unit, "dead"),
                restarts,
                blockedProcesses);
  }

  @Override
  public Optional<AttachmentStatus> status() {
    statusAnswer.join();
    return currentStatus();
  }

  private synchronized Optional<AttachmentStatus> currentStatus() {
    queries++;
    if (statusThrows) {
      throw new NoClassDefFoundError("a defect");
    }
    return Optional.of(new AttachmentStatus("vol", deviceState, Instant.EPOCH, "revoked"))
        .filter(_ -> attached);
  }

  @Override
  public boolean isAttachedWithoutFailover() {
    return false;
  }

  @Override
  public synchronized void attach(Client client) {
    if (attachThrows) {
      throw new IllegalStateException("a defect");
    }
    if (!attached) {
      events.add("attach");
      attached = true;
    }
  }

  @Override
  public boolean isMountedAt(Path directory) {
    if (mountCheckThrows) {
      throw new IllegalStateException("a defect");
    }
    return runs(MOUNT);
  }

  @Override
  public CompletableFuture<Optional<String>> start(FailoverSettings.Health health) {
    return CompletableFuture.completedFuture(
        Optional.of("no response").filter(_ -> !healthy || runs("harmful.service")));
  }

  @Override
  public boolean isBusy() {
    return hasRequests;
  }

  @Override
  public void prepare() {}

  @Override
  public FailoverConfig prepare(FailoverConfig current, FailoverSettings next) throws IOException {
    if (next.units().contains("missing.service")) {
      throw new IOException("no such unit");
    }
    if (unitCheckFails) {
      throw new IOException("a unit starts at boot");
    }
    return current.with(next, next.units());
  }

  @Override
  public List<String> boundUnits(String array) {
    return bound;
  }

  @Override
  public void bind(FailoverConfig config) {
    bound = config.boundUnits();
  }

  @Override
  public synchronized void store(FailoverConfig config) {
    events.add("store " + config.revision());
  }

  @Override
  public List<FileSystemUsage> fileSystems() {
    return fileSystems;
  }

  @Override
  public void thaw() {
    if (nextThawThrows) {
      nextThawThrows = false;
      throw new AssertionError("a defect");
    }
  }

  @Override
  public void unmount() throws IOException {
    io.join();
    if (busy) {
      throw new CommandException(ExitCode.FAILED, "process 7");
    }
    set("dead", MOUNT);
  }

  @Override
  public synchronized void killUsers() {
    if (usersCanBeKilled) {
      events.add("kill users");
      busy = false;
    }
  }

  @Override
  public synchronized void killWriters() {
    if (attached) {
      events.add("kill writers");
    }
  }

  @Override
  public synchronized void sync() {
    if (attached) {
      events.add("sync");
    }
  }

  @Override
  public synchronized void detach() {
    remove("detach");
  }

  @Override
  public synchronized void abort() {
    remove("abort");
    io.complete(null);
  }

  private void remove(String event) {
    if (attached) {
      events.add(event);
      attached = false;
      set("dead", MOUNT);
    }
  }
}
