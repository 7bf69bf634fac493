package io.mirrorctl.attach.failover;

import com.google.common.base.Ticker;
import io.mirrorctl.nbd.failover.InactiveUnit;
import io.mirrorctl.nbd.failover.InactiveUnit.State;
import io.mirrorctl.node.host.Systemd;
import io.mirrorctl.node.host.SystemdUnit;
import java.io.IOException;
import java.time.Duration;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.regex.Pattern;

/**
 * Finds the units of an array that do not run. An active unit runs, unless it is an
 * <em>umbrella</em> without an active part. An umbrella is a service that has parts and does no
 * work of its own.
 *
 * <p>Threading: the controller's thread.
 */
final class InactiveUnitFinder {
  /** How long a unit may be starting or stopping, so that an ordinary restart raises no alert. */
  static final Duration TRANSITION_LIMIT = Duration.ofSeconds(30);

  private static final Pattern CONDITION = Pattern.compile("(?m)^\\h*(Exec)?Condition\\w*\\h*=");
  private static final Pattern PROGRAM = Pattern.compile("\\{ path=(\\S+)");

  private final Systemd systemd;
  private final Ticker clock;
  private final Set<String> neverActive = new HashSet<>();
  private final Map<String, Long> inactiveSince = new HashMap<>();
  private final Map<String, Boolean> hasDeclaredParts = new HashMap<>();

  InactiveUnitFinder(Systemd systemd, Ticker clock) {
    this.systemd = systemd;
    this.clock = clock;
  }

  /** Forgets the earlier observations, because the units are started again. */
  void reset(List<String> units) {
    neverActive.addAll(units);
    inactiveSince.clear();
    hasDeclaredParts.clear();
  }

  /** Returns the mount and the listed units that do not run, in their starting order. */
  List<InactiveUnit> find(GuardedServices.Snapshot now) throws IOException {
    List<InactiveUnit> found = new ArrayList<>();
    FailoverConfig config = now.config();
    if (now.mount().isPresent()) {
      check(now.mount().get(), config).ifPresent(found::add);
    }
    for (String name : config.units()) {
      check(now.services().get(config.boundUnits().indexOf(name)), config).ifPresent(found::add);
    }
    return List.copyOf(found);
  }

  private Optional<InactiveUnit> check(SystemdUnit unit, FailoverConfig config) throws IOException {
    boolean isUmbrella = isActiveUmbrella(unit);
    List<SystemdUnit> workers = isUmbrella ? systemd.show(unit.units("ConsistsOf")) : List.of(unit);
    if (workers.stream().anyMatch(SystemdUnit::isActive) || (isUmbrella && doesOwnWork(unit))) {
      neverActive.remove(unit.name());
      inactiveSince.remove(unit.name());
      return Optional.empty();
    }
    long since = inactiveSince.computeIfAbsent(unit.name(), _ -> clock.read());
    if (!workers.stream().allMatch(SystemdUnit::isDown)) {
      State state =
          workers.stream().anyMatch(SystemdUnit::isStopping) ? State.STOPPING : State.STARTING;
      return Optional.of(new InactiveUnit(unit.name(), state, List.of()))
          .filter(_ -> clock.read() - since >= TRANSITION_LIMIT.toNanos());
    }
    if (isUmbrella) {
      // A part that is not bound to the guard would outlive the lease.
      List<String> parts =
          unit.units("ConsistsOf").stream().filter(config.boundUnits()::contains).sorted().toList();
      return Optional.of(new InactiveUnit(unit.name(), State.EMPTY, parts));
    }
    State state = whyDown(unit);
    return Optional.of(
        new InactiveUnit(
            unit.name(), state, state == State.EXITED ? List.of() : List.of(unit.name())));
  }

  private boolean isActiveUmbrella(SystemdUnit unit) throws IOException {
    if (!unit.get("SubState").equals("exited") || unit.hasProcesses()) {
      return false;
    }
    if (!hasDeclaredParts.containsKey(unit.name())) {
      hasDeclaredParts.put(
          unit.name(), UnitParts.areDeclared(unit.name(), systemd.unitDirectories()));
    }
    return !unit.units("ConsistsOf").isEmpty() || hasDeclaredParts.getOrDefault(unit.name(), false);
  }

  /** A one-shot service such as nfs-server works without its parts, which are optional. */
  private boolean doesOwnWork(SystemdUnit unit) throws IOException {
    return PROGRAM
        .matcher(systemd.property(unit.name(), "ExecStart"))
        .results()
        .anyMatch(program -> !program.group(1).matches("(.*/)?(true|echo)"));
  }

  private State whyDown(SystemdUnit unit) throws IOException {
    boolean hasResult = unit.number("ConditionTimestampMonotonic") != 0;
    if (unit.get("Result").equals("exec-condition")
        || (hasResult && unit.get("ConditionResult").equals("no"))) {
      return State.SKIPPED;
    }
    if (unit.get("Type").equals("oneshot") && unit.get("RemainAfterExit").equals("no")) {
      return State.EXITED;
    }
    // systemd forgets the result when it unloads an inactive unit.
    boolean wasSkipped =
        !hasResult
            && neverActive.contains(unit.name())
            && CONDITION.matcher(systemd.definition(unit.name())).find();
    return wasSkipped ? State.SKIPPED : State.STOPPED;
  }
}
