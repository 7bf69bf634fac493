package io.mirrorctl.attach.failover;

import com.google.common.base.Ticker;
import io.mirrorctl.attach.failover.FailoverConfig.Mount;
import io.mirrorctl.attach.failover.FailoverDirectory.File;
import io.mirrorctl.node.host.Systemd;
import io.mirrorctl.node.host.SystemdUnit;
import java.io.IOException;
import java.time.Duration;
import java.util.ArrayDeque;
import java.util.ArrayList;
import java.util.Deque;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;

/**
 * The systemd units of one array on this host: its mount, its guard, and the services that are
 * bound to the guard.
 *
 * <p>Threading: any thread may call {@link #setDeadline}, {@link #permit} and {@link #kill}. The
 * other methods belong to the controller's thread.
 */
final class GuardedServices {
  /**
   * The number of automatic restarts within {@link #RESTART_WINDOW} at which a service counts as
   * failed. With a {@code RestartSec=} of a few seconds, systemd itself would never give up.
   */
  static final int MAX_RESTARTS = 5;

  static final Duration RESTART_WINDOW = Duration.ofMinutes(5);

  /** The states of the units at one time. */
  record Snapshot(
      FailoverConfig config,
      List<SystemdUnit> services,
      SystemdUnit guard,
      Optional<SystemdUnit> mount) {
    /** Returns whether the guard and the services have no processes and no jobs left. */
    boolean isDown() {
      return guard.isDown()
          && services.stream().allMatch(unit -> unit.isDown() || isBusyMount(unit));
    }

    /** No signal ends a mount. One that stays keeps the device in use, which is reported there. */
    private static boolean isBusyMount(SystemdUnit unit) {
      return unit.name().endsWith(".mount") && unit.isActive() && !unit.hasJob();
    }

    /** Returns the listed units, except for one-shot services that do not remain active. */
    List<SystemdUnit> lasting() {
      return services.stream()
          .filter(unit -> config.units().contains(unit.name()))
          .filter(unit ->
              !(unit.get("Type").equals("oneshot") && unit.get("RemainAfterExit").equals("no")))
          .toList();
    }

    /** Returns whether the services should answer a health command now. */
    boolean isServing() {
      return guard.isActive() && lasting().stream().allMatch(SystemdUnit::isActive);
    }

    /** Returns whether the services should answer, at the latest after an automatic restart. */
    boolean isServingSoon() {
      return guard.isActive() && lasting().stream().noneMatch(SystemdUnit::isDown);
    }

    /** Returns whether the guard has ended although nothing is stopping the mount. */
    boolean hasLostGuard() {
      return guard.isDown() && mount.stream().allMatch(unit -> unit.isActive() && !unit.hasJob());
    }
  }

  /**
   * A failure of the services.
   *
   * @param unit the unit that has caused it, if it is a single one
   */
  record Fault(Optional<String> unit, String reason) {
    static Fault of(String unit, String problem) {
      return new Fault(
          Optional.of(unit), "%1$s %2$s; see journalctl -u %1$s".formatted(unit, problem));
    }

    static Fault of(String reason) {
      return new Fault(Optional.empty(), reason);
    }
  }

  private volatile FailoverConfig config;
  private final FailoverDirectory files;
  private final Systemd systemd;
  private final Ticker clock;
  private final Map<String, Integer> restartCounts = new HashMap<>();
  private final Map<String, Deque<Long>> restartTimes = new HashMap<>();
  private long deadlineNanos;
  private boolean permitted;

  GuardedServices(FailoverConfig config, FailoverDirectory files, Systemd systemd, Ticker clock) {
    this.config = config;
    this.files = files;
    this.systemd = systemd;
    this.clock = clock;
  }

  FailoverConfig config() {
    return config;
  }

  /** Switches to changed settings, and passes them to a running guard. */
  void use(FailoverConfig next) throws IOException {
    config = next;
    if (snapshot().guard().isActive()) {
      writeGuardSettings();
    }
  }

  String guard() {
    return FailoverConfig.guardUnit(config.array());
  }

  /** Takes over from the previous supervisor without disturbing a running guard. */
  synchronized void restore(long nanos) throws IOException {
    deadlineNanos = nanos;
    permitted = files.read(File.DEADLINE).isPresent();
  }

  /** Passes the end of the lease to the guard; 0 means that this host has no lease. */
  synchronized void setDeadline(long nanos) throws IOException {
    if (nanos != deadlineNanos) {
      deadlineNanos = nanos;
      publishDeadline();
    }
  }

  /** Sets whether the mount and the guard may start. A running guard exits without permission. */
  synchronized void permit(boolean allowed) throws IOException {
    permitted = allowed;
    publishDeadline();
  }

  private void publishDeadline() throws IOException {
    if (permitted && deadlineNanos != 0) {
      files.write(File.DEADLINE, Long.toString(BootClock.toUptimeMillis(clock, deadlineNanos)));
    } else {
      files.delete(File.DEADLINE);
    }
  }

  synchronized boolean hasValidLease() {
    return clock.read() < deadlineNanos;
  }

  /** Writes the files that the guard reads when it starts. */
  void prepareGuard() throws IOException {
    files.installGuard();
    writeGuardSettings();
  }

  private void writeGuardSettings() throws IOException {
    files.write(File.UNITS, String.join("\n", config.boundUnits()));
    if (config.address().isPresent()) {
      ServiceAddress address = config.address().get();
      files.write(File.ADDRESS, address + " " + address.findInterface().getName());
    } else {
      files.delete(File.ADDRESS);
    }
  }

  /** The guard is queried after the services, so a service that it has killed is seen with it. */
  Snapshot snapshot() throws IOException {
    List<String> names = new ArrayList<>(config.boundUnits());
    names.add(guard());
    config.mount().ifPresent(mount -> names.add(mount.unit()));
    List<SystemdUnit> units =
        systemd.show(
            names,
            "TasksCurrent",
            "TriggeredBy",
            "ConsistsOf",
            "Type",
            "RemainAfterExit",
            "ConditionResult",
            "ConditionTimestampMonotonic");
    int count = config.boundUnits().size();
    return new Snapshot(
        config,
        units.subList(0, count),
        units.get(count),
        config.mount().map(_ -> units.getLast()));
  }

  enum StartResult {
    /** The unit has started, or an operator has stopped it meanwhile. */
    DONE,
    /** The unit has failed, and systemd will restart it. */
    PENDING,
    FAILED
  }

  /** Starts a unit, and waits for the first attempt. */
  StartResult start(String name) throws IOException {
    Optional<String> earlierStop = files.lastStoppedRun(name);
    if (systemd.apply(List.of("start"), List.of(name))) {
      return StartResult.DONE;
    }
    if (!systemd.show(List.of(name)).getFirst().isDown()) {
      return StartResult.PENDING;
    }
    return !files.lastStoppedRun(name).equals(earlierStop) && snapshot().guard().isActive()
        ? StartResult.DONE
        : StartResult.FAILED;
  }

  /** Returns the first of the given units that is not down. */
  Optional<String> findActive(List<String> names) throws IOException {
    return systemd.show(names).stream()
        .filter(unit -> !unit.isDown())
        .map(SystemdUnit::name)
        .findFirst();
  }

  /** Stops the mount, if there is one. It can stay active. */
  void stopMount() throws IOException {
    var _ = systemd.apply(List.of("stop"), config.mount().map(Mount::unit).stream().toList());
  }

  /** Forgets that units have failed. */
  void resetFailures(List<String> names) throws IOException {
    var _ = systemd.apply(List.of("reset-failed"), names);
    names.forEach(restartCounts::remove);
    names.forEach(restartTimes::remove);
  }

  /** Begins to stop the services and the guard. */
  void beginStop() throws IOException {
    var _ = systemd.apply(List.of("stop", "--no-block"), guardAndServices());
  }

  /** Stops a unit and waits for the result, which can be that it is still active. */
  void stop(String name) throws IOException {
    var _ = systemd.apply(List.of("stop"), List.of(name));
  }

  /** Kills the guard, which removes the address, and the services. This does not wait for them. */
  void kill() throws IOException {
    var _ = systemd.apply(List.of("kill", "--signal=KILL"), guardAndServices());
    beginStop();
  }

  /** Forgets earlier failures, which would otherwise count against systemd's start limits. */
  void resetFailures() throws IOException {
    List<String> names = guardAndServices();
    config.mount().ifPresent(mount -> names.add(mount.unit()));
    resetFailures(names);
  }

  private List<String> guardAndServices() {
    List<String> names = new ArrayList<>(List.of(guard()));
    names.addAll(config.boundUnits());
    return names;
  }

  /** Returns whether all units that the user has listed are active. */
  boolean areAllActive(Snapshot snapshot) {
    return snapshot.guard().isActive()
        && snapshot.services().stream()
            .filter(unit -> config.units().contains(unit.name()))
            .allMatch(SystemdUnit::isActive);
  }

  /**
   * Returns a failed service, if there is one. A service has not failed if an operator has stopped
   * it, or if the guard has killed it.
   */
  Optional<Fault> findFailure(Snapshot snapshot) throws IOException {
    if (!snapshot.guard().isActive() || snapshot.guard().hasJob()) {
      return Optional.empty();
    }
    for (SystemdUnit unit : snapshot.services()) {
      if (isOccasionalJob(unit)) {
        continue;
      }
      if (unit.hasFailed()
          && !files.lastStoppedRun(unit.name()).equals(Optional.of(unit.get("InvocationID")))) {
        return Optional.of(Fault.of(unit.name(), "has failed (" + unit.get("Result") + ")"));
      }
      if (recentRestarts(unit) >= MAX_RESTARTS) {
        return Optional.of(Fault.of(unit.name(), "keeps restarting"));
      }
    }
    return Optional.empty();
  }

  /** A failed backup that a timer has started is no reason to move the other services. */
  boolean isOccasionalJob(SystemdUnit unit) {
    return !config.units().contains(unit.name())
        && unit.units("TriggeredBy").stream().anyMatch(name -> name.matches(".*\\.(timer|path)"));
  }

  private int recentRestarts(SystemdUnit unit) {
    long now = clock.read();
    Deque<Long> times = restartTimes.computeIfAbsent(unit.name(), _ -> new ArrayDeque<>());
    for (int seen = restartCounts.getOrDefault(unit.name(), unit.restarts());
        seen < unit.restarts();
        seen++) {
      times.add(now);
    }
    restartCounts.put(unit.name(), unit.restarts());
    times.removeIf(time -> now - time > RESTART_WINDOW.toNanos());
    return times.size();
  }
}
