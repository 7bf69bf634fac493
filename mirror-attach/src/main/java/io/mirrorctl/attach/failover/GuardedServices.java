package io.mirrorctl.attach.failover;

import com.google.common.base.Ticker;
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
  record Snapshot(List<SystemdUnit> services, SystemdUnit guard, SystemdUnit mount) {
    /** Returns whether the guard and the services have no processes and no jobs left. */
    boolean isDown() {
      return guard.isDown() && services.stream().allMatch(SystemdUnit::isDown);
    }

    /** Returns whether the guard has ended although nothing is stopping the mount. */
    boolean hasLostGuard() {
      return guard.isDown() && mount.isActive() && !mount.hasJob();
    }
  }

  private final FailoverConfig config;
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
    names.add(config.mountUnit());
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
    return new Snapshot(units.subList(0, count), units.get(count), units.get(count + 1));
  }

  /** Starts a unit and waits for it. Returns false if it has failed, and will not be restarted. */
  boolean start(String name) throws IOException {
    Optional<String> earlierStop = files.lastStoppedRun(name);
    return systemd.apply(List.of("start"), List.of(name))
        || !systemd.show(List.of(name)).getFirst().isDown()
        || (!files.lastStoppedRun(name).equals(earlierStop) && snapshot().guard().isActive());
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
    names.add(config.mountUnit());
    var _ = systemd.apply(List.of("reset-failed"), names);
    restartCounts.clear();
    restartTimes.clear();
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
   * Returns a description of a failed service, if there is one. A service has not failed if an
   * operator has stopped it, or if the guard has killed it.
   */
  Optional<String> findFailure(Snapshot snapshot) throws IOException {
    if (!snapshot.guard().isActive() || snapshot.guard().hasJob()) {
      return Optional.empty();
    }
    for (SystemdUnit unit : snapshot.services()) {
      if (isOccasionalJob(unit)) {
        continue;
      }
      if (unit.hasFailed()
          && !files.lastStoppedRun(unit.name()).equals(Optional.of(unit.get("InvocationID")))) {
        return Optional.of(describe(unit.name(), "has failed (" + unit.get("Result") + ")"));
      }
      if (recentRestarts(unit) >= MAX_RESTARTS) {
        return Optional.of(describe(unit.name(), "keeps restarting"));
      }
    }
    return Optional.empty();
  }

  /** A failed backup that a timer has started is no reason to move the other services. */
  private boolean isOccasionalJob(SystemdUnit unit) {
    return !config.units().contains(unit.name())
        && unit.units("TriggeredBy").stream().anyMatch(name -> name.matches(".*\\.(timer|path)"));
  }

  static String describe(String unit, String problem) {
    return "%1$s %2$s; see journalctl -u %1$s".formatted(unit, problem);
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
