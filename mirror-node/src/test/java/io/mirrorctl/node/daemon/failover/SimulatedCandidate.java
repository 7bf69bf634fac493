package io.mirrorctl.node.daemon.failover;

import com.google.common.base.Ticker;
import io.mirrorctl.core.env.Timeouts;
import io.mirrorctl.dlm.simulation.SimulatedNode;
import io.mirrorctl.nbd.ExclusiveClientAttachLock.Client;
import io.mirrorctl.nbd.failover.FailoverHost;
import io.mirrorctl.nbd.failover.FailoverLease;
import io.mirrorctl.nbd.failover.FailoverLease.Checkpoint;
import io.mirrorctl.nbd.failover.FailoverLeases;
import io.mirrorctl.nbd.failover.FailoverRequest.Enrollment;
import io.mirrorctl.nbd.failover.FailoverSettings;
import io.mirrorctl.nbd.failover.HostProfile;
import io.mirrorctl.node.simulation.SimulatedNodeProcess;
import java.io.IOException;
import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.stream.IntStream;
import java.util.stream.Stream;

/**
 * A host with a node and a supervisor that runs the production lease. The mount, the services and
 * the guard are modelled. They belong to the kernel, so they continue while the supervisor is
 * frozen or dead.
 */
final class SimulatedCandidate implements FailoverHost {
  private static final Duration STEP = Duration.ofMillis(100);

  final String name;
  String kernelName = "localhost";

  /** Whether the next supervisor identifies the host by its kernel name. */
  boolean hasOldSupervisor;

  SimulatedNode kernel;
  SimulatedNode supervisor;
  FailoverLease lease;
  SimulatedAttachment attachment;

  /** The index of the node that this host tries first. */
  int firstNode;

  Map<String, String> settings = Map.of("--at", "/data");

  /** Whether the next supervisor is of release 0.6, which ignores changes of the settings. */
  boolean ignoresChanges;

  Duration installTime = Duration.ofSeconds(1);
  boolean installFails;
  Duration attachDelay = Duration.ZERO;
  Duration stopTime = Duration.ofMillis(500);
  boolean sends = true;
  boolean receives = true;
  boolean dataPathBroken;
  boolean serviceBroken;
  boolean startHangs;
  boolean mountBusy;
  boolean shuttingDown;

  /** How often the services have started, and have been killed. */
  int starts;

  int kills;
  int aborts;

  /** When the last renewal was sent. It is later if the clock has stopped since. */
  Duration renewedAt = Duration.ZERO;

  /** The time until which the services may overlap with others, because the clock has stopped. */
  long excusedUntil;

  private final FailoverSimulation world;
  private final int number;
  private Optional<String> saved = Optional.empty();
  private long guardDeadline;
  private Optional<FailoverSettings> pending = Optional.empty();
  private boolean servicesRun;
  private boolean isStaged;
  private boolean frozen;
  private long bootTicks;

  /** Identifies the latest action, which supersedes the earlier ones. */
  private int action;

  private final Ticker bootClock =
      new Ticker() {
        @Override
        public long read() {
          return kernel.env().ticker().read() - bootTicks;
        }
      };

  SimulatedCandidate(FailoverSimulation world, int number) {
    this.world = world;
    this.number = number;
    this.name = "h" + number;
    this.firstNode = number - 1;
  }

  void boot() {
    if (kernel != null && !kernel.isKilled()) {
      return;
    }
    kernel = world.simulation.node(name);
    kernel.drift(world.random.nextInt(-1000, 1000));
    bootTicks = kernel.env().ticker().read();
    saved = Optional.empty();
    isStaged = false;
    attachment = null;
    frozen = false;
    shuttingDown = false;
    restartNode();
    startSupervisor();
  }

  SimulatedNodeProcess node() {
    return world.cluster.node(number);
  }

  /** Restarts the node if it has ended, as systemd does. */
  void restartNode() {
    if (kernel.isRunning()) {
      world.cluster.restart(number);
      if (!sends || !receives) {
        node().process().cut();
      }
    }
  }

  /** Asks for the volume as a kubelet does. The request ends with the lease, or with a reboot. */
  void stage() {
    settings = FailoverSettings.FOR_PODS;
    shuttingDown = false;
    if (!isStaged) {
      isStaged = true;
      supervisor.kill();
      restartSupervisor();
    }
  }

  boolean isStaged() {
    return isStaged;
  }

  void restartSupervisor() {
    if (kernel.isRunning() && supervisor.isKilled()) {
      startSupervisor();
    }
  }

  private void startSupervisor() {
    supervisor = world.simulation.node(name + "-supervisor");
    pending = Optional.empty();
    if (settings.equals(FailoverSettings.FOR_PODS) && !isStaged) {
      return;
    }
    int count = world.hosts.size();
    var leases =
        new FailoverLeases(
            IntStream.range(0, count)
                .mapToObj(i -> world.client(this, world.hosts.get((firstNode + i) % count)))
                .toList(),
            bootClock,
            supervisor.loop(),
            supervisor.env());
    try {
      lease =
          leases.add(
              enrollment(),
              number,
              saved.isPresent() ? Optional.of(Checkpoint.decode(saved.get())) : Optional.empty(),
              this);
    } catch (IOException e) {
      throw new AssertionError(e);
    }
    reportAttachment();
  }

  private Enrollment enrollment() {
    return hasOldSupervisor
        ? new Enrollment(world.array, world.volume, kernelName, settings)
        : new Enrollment(
            world.array,
            world.volume,
            name,
            settings,
            Optional.of(
                new HostProfile(
                    Optional.of(kernelName),
                    List.of(),
                    Optional.of(new HostProfile.Adoption(revision(), Optional.empty()))
                        .filter(_ -> !ignoresChanges))));
  }

  long revision() {
    return FailoverSettings.of(settings).revision();
  }

  private List<SimulatedNode> processes() {
    return Stream.of(kernel, supervisor, node().process()).toList();
  }

  void powerOff() {
    processes().forEach(SimulatedNode::kill);
    servicesRun = false;
  }

  /**
   * Freezes the whole host for a while.
   *
   * @param stopsClock whether its boot clock misses that time, as in a paused virtual machine
   */
  void freeze(Duration time, boolean stopsClock) {
    if (frozen || kernel.isKilled()) {
      return;
    }
    frozen = true;
    List<SimulatedNode> paused = processes();
    paused.forEach(SimulatedNode::pause);
    long ticks = kernel.env().ticker().read();
    world.simulation.after(
        time,
        () -> {
          if (!paused.getFirst().isKilled()) {
            frozen = false;
            if (stopsClock) {
              bootTicks += kernel.env().ticker().read() - ticks;
              excusedUntil =
                  world.simulation.nanos()
                      + Timeouts.failoverLease(world.cluster.timing().session()).toNanos();
            }
            paused.forEach(SimulatedNode::resume);
          }
        });
  }

  /** Returns whether a process is paused together with this host, which will also resume it. */
  boolean hasFrozen(SimulatedNode process) {
    return frozen && processes().contains(process);
  }

  void setNetwork(boolean out, boolean in) {
    sends = out;
    receives = in;
    if (out && in) {
      node().process().restore();
    } else {
      node().process().cut();
    }
  }

  /** Returns whether the services are executing now. The guard kills them at the deadline. */
  boolean runsServices() {
    if (servicesRun && !frozen && bootClock.read() >= guardDeadline) {
      kill();
    }
    return servicesRun && !frozen;
  }

  /** Returns whether the services run and can write. */
  boolean serves() {
    return runsServices() && attachment != null && attachment.connected;
  }

  void failService() {
    servicesRun = false;
    lease.failed("the unit has failed");
  }

  void reportAttachment() {
    if (attachment != null) {
      lease.connected(attachment.connected);
      attachment.permanentRefusal.ifPresent(lease::refused);
    }
  }

  private void kill() {
    kills += servicesRun ? 1 : 0;
    servicesRun = false;
  }

  /** Runs the next step of the current action, unless another action has begun by then. */
  private void after(Duration delay, Runnable step) {
    int current = action;
    var _ =
        kernel
            .loop()
            .after(
                delay,
                () -> {
                  if (action == current) {
                    step.run();
                  }
                });
  }

  @Override
  public void save(Checkpoint checkpoint) {
    boolean _ = runsServices();
    isStaged &= checkpoint.phase() != FailoverLease.Phase.LEFT;
    saved = Optional.of(checkpoint.encode());
    if (checkpoint.deadlineNanos() > guardDeadline) {
      long sent =
          checkpoint.deadlineNanos() - Duration.ofMillis(checkpoint.leaseMillis()).toNanos();
      renewedAt = world.simulation.time().minusNanos(bootClock.read() - sent);
    }
    guardDeadline = checkpoint.deadlineNanos();
  }

  @Override
  public void start(Client client) {
    action++;
    after(
        attachDelay,
        () -> {
          if (attachment == null) {
            attachment = new SimulatedAttachment(world, this, client);
          }
          world.check(
              attachment.client.id().equals(client.id()), "%s still has an old attachment", name);
          startServices();
        });
  }

  private void startServices() {
    if (!runsServices() && !(attachment.connected && bootClock.read() < guardDeadline)) {
      after(STEP, this::startServices);
    } else if (!servicesRun && pending.isPresent()) {
      after(STEP, installFails ? this::failService : this::startServices);
    } else if (serviceBroken) {
      failService();
    } else if (!startHangs) {
      if (!servicesRun && !isStaged) {
        world.checkSettings(this);
      }
      starts += servicesRun ? 0 : 1;
      servicesRun = true;
      world.checkOverlap();
      lease.started();
    }
  }

  @Override
  public void install(FailoverSettings next) {
    if (ignoresChanges || hasOldSupervisor) {
      return;
    }
    pending = Optional.of(next);
    var _ = supervisor.loop().after(installTime, () -> finishInstall(next));
  }

  private void finishInstall(FailoverSettings next) {
    if (!pending.equals(Optional.of(next))) {
      return;
    }
    if (installFails) {
      lease.installFailed(next, "a unit is missing");
      install(next);
    } else {
      pending = Optional.empty();
      settings = next.toMap();
      lease.installed(next);
    }
  }

  @Override
  public void lapse() {
    action++;
    kill();
  }

  @Override
  public void stop(boolean force) {
    action++;
    after(
        stopTime,
        () -> {
          servicesRun = false;
          if (mountBusy && !force) {
            lease.stopFailed("a shell uses /data");
          } else {
            detach(attachment != null && attachment.connected);
          }
        });
  }

  @Override
  public void abort(String reason) {
    action++;
    aborts++;
    kill();
    after(STEP, () -> detach(false));
  }

  private void detach(boolean cleanly) {
    SimulatedAttachment old = attachment;
    attachment = null;
    if (old != null) {
      old.end(cleanly);
    }
    lease.stopped();
  }

  @Override
  public boolean mayAcquire() {
    return !shuttingDown;
  }

  @Override
  public String toString() {
    return name;
  }
}
