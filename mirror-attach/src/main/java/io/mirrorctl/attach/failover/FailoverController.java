package io.mirrorctl.attach.failover;

import com.google.common.base.Ticker;
import io.mirrorctl.attach.AttachmentStatus;
import io.mirrorctl.attach.failover.FailoverDirectory.File;
import io.mirrorctl.attach.failover.FailoverDirectory.Request;
import io.mirrorctl.attach.failover.GuardedServices.Fault;
import io.mirrorctl.attach.failover.GuardedServices.Snapshot;
import io.mirrorctl.core.env.Await;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.nbd.ExclusiveClientAttachLock.Client;
import io.mirrorctl.nbd.failover.FailoverLease;
import io.mirrorctl.nbd.failover.FailoverLease.Checkpoint;
import io.mirrorctl.nbd.failover.FailoverSettings;
import io.mirrorctl.nbd.failover.InactiveUnit;
import io.mirrorctl.node.answer.CommandException;
import io.mirrorctl.node.daemon.FileSystemUsage;
import io.mirrorctl.node.host.Systemd;
import io.mirrorctl.node.host.SystemdUnit;
import java.io.IOException;
import java.lang.System.Logger.Level;
import java.time.Duration;
import java.util.List;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;

/**
 * Carries out the decisions of one array's {@link FailoverLease} on this host. The array is
 * attached, mounted unless it is used raw, guarded and served in that order, and stopped in the
 * reverse order.
 *
 * <p>Every action can be repeated from its beginning, which is how it continues after an error or a
 * restart of the supervisor. The guard, not this class, stops the services at the lease's deadline.
 *
 * <p>Threading: the actions run one at a time in an {@link ActionSequence}. An action can block on
 * the device, so an abort begins on other threads.
 */
final class FailoverController implements HostRole {
  private static final System.Logger LOG = System.getLogger(FailoverController.class.getName());

  private static final Duration STEP_INTERVAL = Duration.ofMillis(100);
  private static final Duration ATTACH_INTERVAL = Duration.ofMillis(250);
  private static final Duration WATCH_INTERVAL = Duration.ofSeconds(1);

  /** The attempts to unmount, which give a program that is about to exit the time to do so. */
  private static final int UNMOUNT_ATTEMPTS = 3;

  private static final Duration UNMOUNT_INTERVAL = Duration.ofMillis(500);

  private static final Duration KILL_TIMEOUT = Duration.ofSeconds(3);

  /** The attempts to start the guard. One can fail because the lease was renewed too late. */
  private static final int GUARD_ATTEMPTS = 3;

  /** The reports to the lease; see the methods of {@link FailoverLease}. */
  interface Reports {
    void started();

    void inactive(List<InactiveUnit> units);

    void failed(String reason);

    void stopped();

    void stopFailed(String reason);

    void refused(String reason);

    void installed(FailoverSettings settings);

    void installFailed(FailoverSettings settings, String reason);
  }

  private final String array;
  private final FailoverDirectory files;
  private final HeldDevice device;
  private final Systemd systemd;
  private final GuardedServices units;
  private final InactiveUnitFinder inactiveUnits;
  private final ServiceStarter starter;
  private final HealthCheck health;
  private final SettingsInstaller installer;
  private final Reports lease;
  private final ActionSequence actions;
  private final Env env;
  private volatile boolean guardRuns;
  private volatile boolean paused;

  /** Only the loop of the lease uses these two. */
  private boolean standsBy;

  private boolean installsAsStandby;

  FailoverController(
      FailoverConfig config,
      FailoverDirectory files,
      HeldDevice device,
      Systemd systemd,
      Installation installation,
      HealthCheck.Runner healthCommand,
      Reports lease,
      Ticker clock,
      Env env) {
    this.array = config.array();
    this.files = files;
    this.device = device;
    this.systemd = systemd;
    this.units = new GuardedServices(config, files, systemd, clock);
    this.inactiveUnits = new InactiveUnitFinder(systemd, clock);
    this.starter = new ServiceStarter(units, clock, env);
    this.health = new HealthCheck(healthCommand, device, clock);
    this.installer = new SettingsInstaller(installation, files, starter, health, lease);
    this.lease = lease;
    this.actions = new ActionSequence(config.array(), env);
    this.env = env;
  }

  @Override
  public void restore(Checkpoint checkpoint) throws IOException {
    if (checkpoint.phase().isHolder()) {
      units.restore(checkpoint.deadlineNanos());
    }
    // In the other phases, the lease repeats its last request or makes the next one.
    if (checkpoint.phase() == FailoverLease.Phase.FAILED) {
      actions.begin(this::awaitRepair);
    }
  }

  @Override
  public Optional<ServiceAddress> activeAddress() {
    return units.config().address().filter(_ -> guardRuns && units.hasValidLease());
  }

  @Override
  public void setPaused(boolean now) {
    paused = now;
  }

  @Override
  public void save(Checkpoint checkpoint) {
    try {
      files.write(File.LEASE, checkpoint.encode());
      units.setDeadline(checkpoint.deadlineNanos());
    } catch (IOException e) {
      log(Level.ERROR, "cannot store the lease, so the services will be stopped: " + e);
    }
    standsBy = checkpoint.phase() == FailoverLease.Phase.STANDBY;
    updateStandbyAction();
  }

  @Override
  public void install(FailoverSettings settings) {
    installer.request(settings);
    updateStandbyAction();
  }

  /** The actions of a holder install the settings themselves, but a standby has no action. */
  private void updateStandbyAction() {
    if (standsBy && !installsAsStandby && installer.isPending()) {
      installsAsStandby = true;
      actions.begin(action -> {
        while (true) {
          installer.installIfDue(false, action);
          action.pause(ATTACH_INTERVAL);
        }
      });
    } else if (!standsBy && installsAsStandby) {
      installsAsStandby = false;
      actions.cancel();
    }
  }

  @Override
  public void expectTakeover() {
    device.prepare();
  }

  @Override
  public boolean mayAcquire() {
    try {
      return files.request().equals(Optional.of(Request.RUN))
          && !device.isAttachedWithoutFailover();
    } catch (IOException e) {
      return false;
    }
  }

  @Override
  public void start(Client client) {
    actions.begin(action -> {
      if (files.read(File.STARTED).isEmpty() || units.snapshot().hasLostGuard()) {
        files.delete(File.STARTED);
        log(Level.WARNING, "this host holds the array, and starts its services");
        try {
          attach(client, action);
          startUnits(action);
        } catch (RuntimeException | Error e) {
          // Waiting for a repair needs the device and its state, so this action ends instead.
          String reason = logDefect(e, action);
          action.report(() -> lease.failed(reason));
          return;
        }
      }
      reportInactive(units.snapshot(), action);
      action.report(lease::started);
      watch(action);
    });
  }

  private void attach(Client client, ActionSequence.Action action) throws IOException {
    String logged = "";
    while (true) {
      awaitUnlessStopping(action);
      try {
        device.attach(client);
        return;
      } catch (IOException e) {
        String reason = String.valueOf(e.getMessage());
        if (!reason.equals(logged)) {
          log(Level.WARNING, "waiting to attach: " + reason);
          logged = reason;
        }
        action.pause(ATTACH_INTERVAL);
      }
    }
  }

  /** A host that is shutting down starts nothing, and will soon be asked to leave. */
  private void awaitUnlessStopping(ActionSequence.Action action) throws IOException {
    while (systemd.isHostStopping()) {
      action.pause(WATCH_INTERVAL);
    }
    action.check();
  }

  /** Starts the mount, the guard and the services, or waits until an operator has done so. */
  private void startUnits(ActionSequence.Action action) throws IOException {
    Optional<Fault> failure = tryStartUnits(action);
    for (int attempt = 1; failure.isPresent() && isGuardToBlame(attempt); attempt++) {
      action.pause(WATCH_INTERVAL);
      failure = tryStartUnits(action);
    }
    if (failure.isPresent()) {
      fail(failure.get(), action);
    }
    action.check();
    files.write(File.STARTED, "");
  }

  private boolean isGuardToBlame(int attempts) throws IOException {
    Snapshot now = units.snapshot();
    return !units.hasValidLease()
        || (attempts < GUARD_ATTEMPTS
            && now.mount().stream().allMatch(SystemdUnit::isActive)
            && !installer.isPending()
            && !now.guard().isActive());
  }

  private Optional<Fault> tryStartUnits(ActionSequence.Action action) throws IOException {
    try {
      return startUnitsInOrder(action);
    } catch (RuntimeException | Error e) {
      return Optional.of(Fault.of(logDefect(e, action)));
    }
  }

  /**
   * Returns the reason to report. A defect counts as a failed start, because endless retries would
   * keep the standbys waiting.
   */
  private String logDefect(Throwable defect, ActionSequence.Action action) {
    action.check();
    LOG.log(Level.ERROR, array + ": cannot start the services", defect);
    return "the supervisor has failed; see journalctl -u mirrorctl-attachments";
  }

  private Optional<Fault> startUnitsInOrder(ActionSequence.Action action) throws IOException {
    guardRuns = false;
    while (!isReadyToStart(action)) {
      action.pause(STEP_INTERVAL);
    }
    awaitUnlessStopping(action);
    Optional<Fault> outdated = installer.installBeforeStart(action);
    if (outdated.isPresent()) {
      return outdated;
    }
    FailoverConfig config = units.config();
    units.resetFailures();
    inactiveUnits.reset(config.units());
    try {
      units.prepareGuard();
    } catch (IOException e) {
      return Optional.of(Fault.of(String.valueOf(e.getMessage())));
    }
    units.permit(true);
    if (config.mount().isPresent()) {
      FailoverConfig.Mount mount = config.mount().get();
      if (!starter.startOnce(mount.unit(), action) || !device.isMountedAt(mount.directory())) {
        return Optional.of(Fault.of(mount.unit(), "has not mounted the array"));
      }
    }
    if (!starter.startOnce(units.guard(), action)) {
      return Optional.of(Fault.of(units.guard(), "did not start"));
    }
    guardRuns = true;
    Optional<Fault> fault = starter.start(config.units(), action);
    if (fault.isPresent() || config.health().isEmpty()) {
      return fault;
    }
    fault = health.awaitSuccess(config.health().get(), () -> awaitsHealth(action), action);
    return fault.isPresent() ? fault : units.findFailure(units.snapshot());
  }

  private boolean awaitsHealth(ActionSequence.Action action) throws IOException {
    var _ = checkDevice(action);
    return !paused && units.snapshot().isServingSoon();
  }

  /** Processes that were killed end only when their I/O completes, and must not meet new ones. */
  private boolean isReadyToStart(ActionSequence.Action action) throws IOException {
    if (!units.hasValidLease() || !checkDevice(action).isServing()) {
      return false;
    }
    Snapshot now = units.snapshot();
    if (now.isDown() && now.services().stream().anyMatch(SystemdUnit::hasProcesses)) {
      units.kill();
      return false;
    }
    return now.guard().isActive() || now.isDown();
  }

  /** Returns the state of the attachment, and reports it to the lease if it cannot recover. */
  private AttachmentStatus.State checkDevice(ActionSequence.Action action) throws IOException {
    Optional<AttachmentStatus> status = device.status();
    AttachmentStatus.State state =
        status.map(AttachmentStatus::state).orElse(AttachmentStatus.State.DEAD);
    if (state == AttachmentStatus.State.FAILED) {
      action.report(() -> lease.refused(status.orElseThrow().detail()));
    } else if (state == AttachmentStatus.State.DEAD) {
      action.report(() -> lease.refused("the device has been removed"));
    }
    return state;
  }

  /** Watches the running services until the lease requests another action. */
  private void watch(ActionSequence.Action action) throws IOException {
    while (true) {
      var _ = checkDevice(action);
      Snapshot now = units.snapshot();
      guardRuns = now.guard().isActive();
      Optional<Fault> failure = units.findFailure(now);
      if (failure.isEmpty()) {
        failure = checkHealth(now);
      }
      if (failure.isPresent()) {
        fail(failure.get(), action);
      } else if (now.hasLostGuard()) {
        awaitUnlessStopping(action);
        log(Level.WARNING, "the guard has ended, so the services are started again");
        List<InactiveUnit> starting =
            now.config().units().stream()
                .map(unit -> new InactiveUnit(unit, InactiveUnit.State.STARTING, List.of()))
                .toList();
        action.report(() -> lease.inactive(starting));
        files.delete(File.STARTED);
        startUnits(action);
      } else {
        reportInactive(now, action);
        installer.installIfDue(now.guard().isActive(), action);
      }
      action.pause(WATCH_INTERVAL);
    }
  }

  /** Services that an operator has stopped, or is working on, need not answer. */
  private Optional<Fault> checkHealth(Snapshot now) throws IOException {
    if (now.config().health().isEmpty() || paused || !now.isServing()) {
      health.reset();
      return Optional.empty();
    }
    return health.poll(now.config().health().get());
  }

  /** A shutdown stops the units before it asks this host to leave, which is no reason to alert. */
  private void reportInactive(Snapshot now, ActionSequence.Action action) throws IOException {
    List<InactiveUnit> found = inactiveUnits.find(now);
    if (found.isEmpty() || !systemd.isHostStopping()) {
      action.report(() -> lease.inactive(found));
    }
  }

  /** Reports a failure, and returns if an operator repairs it while this host keeps the array. */
  private void fail(Fault failure, ActionSequence.Action action) throws IOException {
    String reason = failure.reason() + describeLackOfSpace();
    List<InactiveUnit> bystanders =
        units.config().units().stream()
            .filter(unit -> failure.unit().filter(cause -> !cause.equals(unit)).isPresent())
            .map(unit -> new InactiveUnit(unit, InactiveUnit.State.STOPPED, List.of()))
            .toList();
    awaitUnlessStopping(action);
    var _ = checkDevice(action); // A service also fails if its host has been displaced.
    log(Level.ERROR, reason);
    files.delete(File.STARTED);
    action.report(() -> lease.inactive(bystanders));
    action.report(() -> lease.failed(reason));
    stopServices(action);
    awaitServices(action);
  }

  /**
   * The file system may move on before a node has reported it, and a holder need not have a node.
   */
  private String describeLackOfSpace() {
    return device.fileSystems().stream()
        .filter(usage -> usage.reaches(FileSystemUsage.WARNING_PERCENT))
        .findFirst()
        .map(usage ->
            "; %s %s, which may be the cause: delete files in it, or enlarge it"
                .formatted(usage.directory(), usage.describeShortage()))
        .orElse("");
  }

  private void awaitRepair(ActionSequence.Action action) throws IOException {
    awaitServices(action);
    watch(action);
  }

  private void awaitServices(ActionSequence.Action action) throws IOException {
    do {
      action.pause(WATCH_INTERVAL);
      var _ = checkDevice(action);
      installer.installIfDue(false, action);
    } while (!units.areAllActive(units.snapshot()));
    health.reset();
    files.write(File.STARTED, "");
    reportInactive(units.snapshot(), action);
    action.report(lease::started);
  }

  @Override
  public void lapse() {
    log(Level.WARNING, "the lease has run out, because no node has confirmed its renewal");
    guardRuns = false;
  }

  @Override
  public void stop(boolean force) {
    actions.begin(action -> {
      log(Level.WARNING, "stopping the services to release the array");
      files.delete(File.STARTED);
      device.thaw();
      stopServices(action);
      units.permit(false);
      units.stopMount();
      Optional<String> busy = unmount(force, action);
      if (busy.isPresent() && !force) {
        log(Level.WARNING, "keeping the array: " + busy.get());
        action.report(() -> lease.stopFailed(busy.get()));
        return;
      }
      busy.ifPresent(why -> log(Level.WARNING, "writing back and failing the device: " + why));
      // A user that has not been found keeps the kernel from writing its cache back on its own.
      writeBack(device::sync);
      if (busy.isEmpty()) {
        writeBack(device::detach);
      }
      device.abort();
      log(Level.WARNING, "released the array");
      action.report(lease::stopped);
    });
  }

  private void writeBack(Step step) {
    try {
      step.run();
    } catch (IOException e) {
      log(Level.ERROR, "data that was not synced may have been lost: " + e.getMessage());
    }
  }

  private void stopServices(ActionSequence.Action action) throws IOException {
    health.reset();
    for (String unit : units.config().units().reversed()) {
      var _ = action.await(inBackground(() -> units.stop(unit)));
    }
    // This also stops a service that a socket or an operator has started again.
    var _ = action.await(inBackground(() -> units.stop(units.guard())));
    while (!units.snapshot().isDown()) {
      action.pause(STEP_INTERVAL);
      units.beginStop();
    }
    guardRuns = false;
  }

  /** Unmounts the device, and returns the obstacle if that fails. */
  private Optional<String> unmount(boolean force, ActionSequence.Action action) throws IOException {
    for (int attempt = 1; ; attempt++) {
      try {
        device.unmount();
        return Optional.empty();
      } catch (CommandException e) {
        if (attempt == UNMOUNT_ATTEMPTS) {
          return Optional.of(String.valueOf(e.getMessage()));
        }
        if (force) {
          log(Level.WARNING, "killing the programs that use the array: " + e.getMessage());
          device.killUsers();
        }
        action.pause(UNMOUNT_INTERVAL);
      }
    }
  }

  @Override
  public void abort(String reason) {
    log(Level.WARNING, "giving up the array, and its unsynced data: " + reason);
    actions.cancel(); // The previous action must not report what the abort does to the device.
    guardRuns = false;
    // These calls also unblock the previous action. Neither waits for the other.
    CompletableFuture<?> aborted =
        inBackground(() -> {
          try {
            killWritersOfRawDevice();
          } finally {
            device.abort();
          }
        });
    CompletableFuture<?> killed =
        inBackground(() -> {
          units.permit(false);
          units.kill();
        });
    actions.begin(action -> {
      var _ = action.await(CompletableFuture.allOf(aborted, killed).handle((_, _) -> true));
      // The previous action may have attached the array or started a unit in the meantime.
      health.reset();
      files.delete(File.STARTED);
      units.permit(false);
      device.abort();
      while (!units.snapshot().isDown()) {
        units.kill();
        action.pause(STEP_INTERVAL);
      }
      units.stopMount();
      units.resetFailures();
      action.report(lease::stopped);
    });
  }

  /**
   * A guest that was still being created is outside its unit, and has survived the guard. It can be
   * identified only while the device exists, but the search must not hold up the abort.
   */
  private void killWritersOfRawDevice() {
    try {
      if (units.config().mount().isEmpty()) {
        boolean _ = Await.completesWithin(inBackground(device::killWriters), KILL_TIMEOUT);
      }
    } catch (InterruptedException e) {
      Thread.currentThread().interrupt();
    }
  }

  private interface Step {
    void run() throws IOException;
  }

  private CompletableFuture<?> inBackground(Step step) {
    return Await.start(
        env::ioWhenPossible,
        () -> {
          step.run();
          return true;
        });
  }

  private void log(Level level, String text) {
    LOG.log(level, "{0}: {1}", array, text);
  }
}
