package io.mirrorctl.attach.failover;

import com.google.common.base.Ticker;
import io.mirrorctl.attach.failover.ActionSequence.Action;
import io.mirrorctl.attach.failover.GuardedServices.Fault;
import io.mirrorctl.core.env.Await;
import io.mirrorctl.nbd.failover.FailoverSettings;
import io.mirrorctl.nbd.failover.FailoverSettings.Health;
import io.mirrorctl.node.host.SystemdUnit;
import java.io.IOException;
import java.lang.System.Logger.Level;
import java.time.Duration;
import java.util.ArrayList;
import java.util.LinkedHashSet;
import java.util.List;
import java.util.Optional;
import java.util.Set;

/**
 * Brings this host to the cluster's settings. While the services run, it stops only the removed
 * units and starts only the added ones, and it returns to the earlier settings if that fails. The
 * configuration is stored last, so an interrupted change is repeated.
 *
 * <p>Threading: any thread may call {@link #request} and {@link #isPending}. The other methods
 * belong to the controller's thread.
 */
final class SettingsInstaller {
  private static final System.Logger LOG = System.getLogger(SettingsInstaller.class.getName());
  static final Duration RETRY_INTERVAL = Duration.ofSeconds(15);

  private record Failure(long revision, String reason, long retryNanos) {}

  private final Installation installation;
  private final FailoverDirectory files;
  private final GuardedServices units;
  private final ServiceStarter starter;
  private final HealthCheck health;
  private final FailoverController.Reports lease;
  private final Ticker clock;

  private volatile FailoverConfig stored;
  private volatile FailoverSettings wanted;
  private Optional<Failure> failure = Optional.empty();

  SettingsInstaller(
      Installation installation,
      FailoverDirectory files,
      ServiceStarter starter,
      HealthCheck health,
      FailoverController.Reports lease) {
    this.installation = installation;
    this.files = files;
    this.units = starter.units();
    this.starter = starter;
    this.health = health;
    this.lease = lease;
    this.clock = starter.clock();
    this.stored = units.config();
    this.wanted = stored.settings();
  }

  void request(FailoverSettings settings) {
    wanted = settings;
  }

  boolean isPending() {
    return wanted.revision() > stored.revision();
  }

  /** Installs pending settings before a start, and returns why the start must not happen. */
  Optional<Fault> installBeforeStart(Action action) throws IOException {
    failure = Optional.empty();
    installIfDue(false, action);
    return failure.map(
        one -> Fault.of("the changed settings cannot be installed: " + one.reason()));
  }

  /**
   * Installs pending settings, unless that has failed recently.
   *
   * @param live whether the services run
   */
  void installIfDue(boolean live, Action action) throws IOException {
    FailoverSettings settings = wanted;
    if (settings.revision() <= stored.revision()
        || failure
            .filter(last -> last.revision() == settings.revision())
            .filter(last -> clock.read() < last.retryNanos())
            .isPresent()) {
      return;
    }
    FailoverConfig next;
    try {
      // What the host already runs needs no check, which might fail by now and reject an undo.
      next =
          isUndo(settings)
              ? stored.with(settings, stored.boundUnits())
              : installation.prepare(stored, settings);
      if (live && !stored.address().equals(next.address()) && !files.hasOwnGuard()) {
        throw new IOException(
            "the guard was started before an upgrade, and may not follow a change of the address; first run mirrorctl move "
                + stored.array());
      }
    } catch (IOException e) {
      fail(settings, String.valueOf(e.getMessage()), clock.read() + RETRY_INTERVAL.toNanos());
      return;
    }
    List<String> active = live ? activeUnits() : List.of();
    List<String> added = new ArrayList<>(live ? next.units() : List.of());
    added.removeAll(stored.units());
    Optional<Fault> fault;
    try {
      fault = switchUnits(stored, next, added, action);
      if (fault.isEmpty()) {
        fault = findCollateralStop(active, next);
      }
      if (fault.isEmpty() && live) {
        fault = checkHealth(next, action);
      }
      if (fault.isEmpty()) {
        action.check();
        installation.store(next);
      }
    } catch (IOException e) {
      fault = Optional.of(Fault.of(String.valueOf(e.getMessage())));
    }
    if (fault.isPresent()) {
      // Each further attempt would interrupt the removed units again.
      long retry = live ? Long.MAX_VALUE : clock.read() + RETRY_INTERVAL.toNanos();
      try {
        var _ = switchUnits(next, stored, active, action);
      } finally {
        health.reset();
        fail(settings, fault.get().reason(), retry);
      }
      return;
    }
    stored = next;
    failure = Optional.empty();
    LOG.log(Level.INFO, "{0}: installed the changed failover settings", next.array());
    lease.installed(settings);
  }

  /** Returns whether settings differ from the stored ones only in their revision. */
  private boolean isUndo(FailoverSettings settings) {
    return settings.withRevision(stored.revision()).equals(stored.settings());
  }

  private void fail(FailoverSettings settings, String reason, long retryNanos) {
    if (!failure.map(Failure::reason).equals(Optional.of(reason))) {
      LOG.log(Level.ERROR, "{0}: cannot install the changed settings: {1}", stored.array(), reason);
    }
    failure = Optional.of(new Failure(settings.revision(), reason, retryNanos));
    lease.installFailed(settings, reason);
  }

  private List<String> activeUnits() throws IOException {
    return units.snapshot().lasting().stream()
        .filter(SystemdUnit::isActive)
        .map(SystemdUnit::name)
        .toList();
  }

  /** systemd also stops the units that require a removed one. */
  private Optional<Fault> findCollateralStop(List<String> wereActive, FailoverConfig next)
      throws IOException {
    return units.snapshot().lasting().stream()
        .filter(unit -> unit.isDown() && wereActive.contains(unit.name()))
        .findFirst()
        .filter(_ -> !next.units().containsAll(stored.units()))
        .map(unit -> Fault.of(unit.name() + " needs a removed unit, and has stopped with it"));
  }

  private Optional<Fault> switchUnits(
      FailoverConfig from, FailoverConfig to, List<String> toStart, Action action)
      throws IOException {
    Set<String> removed = new LinkedHashSet<>(from.units().reversed());
    removed.addAll(installation.boundUnits(to.array()));
    to.boundUnits().forEach(removed::remove);
    for (String unit : removed) {
      stop(unit, action);
    }
    Optional<String> remaining = units.findActive(List.copyOf(removed));
    if (remaining.isPresent()) {
      return Optional.of(Fault.of(remaining.get(), "has not stopped"));
    }
    units.resetFailures(List.copyOf(removed));
    action.check();
    installation.bind(to);
    units.use(to);
    units.resetFailures(toStart);
    return starter.start(toStart, action);
  }

  private void stop(String unit, Action action) throws IOException {
    action.check();
    var _ =
        action.await(
            Await.start(
                starter.env()::ioWhenPossible,
                () -> {
                  units.stop(unit);
                  return true;
                }));
  }

  /** A command that cannot succeed would otherwise make the services fail on every host. */
  private Optional<Fault> checkHealth(FailoverConfig next, Action action) throws IOException {
    if (next.health().isEmpty() || isUndo(next.settings()) || !units.snapshot().isServing()) {
      return Optional.empty();
    }
    Health command = next.health().get();
    return next.units().equals(stored.units()) && next.address().equals(stored.address())
        ? health.test(command, action)
        : health.awaitSuccess(command, () -> units.snapshot().isServingSoon(), action);
  }
}
