package io.mirrorctl.cluster.simulation;

import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.DiskServerSessionRecovery;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.block.LostSession;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.dlm.simulation.Simulation;
import java.io.IOException;
import java.time.Duration;
import java.util.LinkedHashSet;
import java.util.List;
import java.util.Optional;
import java.util.Set;
import java.util.UUID;

/**
 * The simulated sessions between a {@link SimulatedDiskPath} and its disk server. A node can send a
 * request on a failed path before it notices the failure. The request then reaches the disk when
 * the path is restored, unless the server has terminated the session by then.
 */
final class SimulatedDiskServerSessions implements DiskServerSessionRecovery {
  private static final UUID STORAGE = new UUID(0, 0);

  private final SimulatedSharedDisk disk;
  private final HostDiskConnectivity connectivity;
  private final Env env;
  private final Simulation simulation;
  private final UUID device;
  private final Set<Request> waiting = new LinkedHashSet<>();
  private long terminatedUpTo = -1;
  private Optional<LostSession> abandoned = Optional.empty();

  SimulatedDiskServerSessions(
      SimulatedSharedDisk disk, HostDiskConnectivity connectivity, Env env, Simulation simulation) {
    this.disk = disk;
    this.connectivity = connectivity;
    this.env = env;
    this.simulation = simulation;
    this.device = new UUID(0, disk.sessions().size());
    disk.sessions().add(this);
  }

  /** A request on this path. Only the first response to the request is delivered. */
  final class Request implements SimulatedSharedDisk.ResultCallback {
    private final boolean wasSent = connectivity.isConnected(disk);
    private final SectorRange changes;
    private final SimulatedSharedDisk.ResultCallback callback;
    private boolean expired;

    /**
     * Creates a request.
     *
     * @param changes the sectors that it may modify
     */
    Request(SectorRange changes, SimulatedSharedDisk.ResultCallback callback) {
      this.changes = changes;
      this.callback = callback;
      waiting.add(this);
    }

    /** Returns whether the request is dropped. Called when the request is about to take effect. */
    boolean isDropped() {
      if (expired) {
        return true;
      }
      if (abandoned.isEmpty()) {
        // If the request's session was terminated, the next session has resent the request.
        return false;
      }
      if (wasSent && terminatedUpTo < abandoned.get().number() && !changes.isEmpty()) {
        simulation.fail(
            new AssertionError(
                "P4: a write reaches sectors %s of %s after its node has abandoned it"
                    .formatted(changes, disk.name())));
      }
      return true;
    }

    @Override
    public void onResult(IOException failure) {
      if (waiting.remove(this)) {
        callback.onResult(failure);
      }
    }
  }

  boolean isAbandoned() {
    return abandoned.isPresent();
  }

  @Override
  public Optional<LostSession> lostSession() {
    return connectivity.isConnected(disk) || isAbandoned()
        ? Optional.empty()
        : Optional.of(new LostSession(STORAGE, device, connectivity.reconnects(disk)));
  }

  @Override
  public Optional<LostSession> disconnect() {
    connectivity.detectDisconnection(disk);
    return lostSession();
  }

  /** Fails the waiting requests as the retry limit does, if this path belongs to the given host. */
  void expireRequestsOf(HostDiskConnectivity host) {
    if (connectivity.equals(host)) {
      for (Request request : List.copyOf(waiting)) {
        request.expired = true;
        disk.recordFailedRequest();
        request.onResult(new DeviceException(IoFailure.GONE, disk.name() + " is unreachable"));
      }
    }
  }

  @Override
  public void terminate(LostSession session) throws IOException {
    if (!connectivity.isConnected(disk)) {
      throw new DeviceException(IoFailure.GONE, "there is no connection");
    }
    sleepUpTo(Duration.ofMillis(20));
    SimulatedDiskServerSessions victim =
        disk.sessions().get((int) session.device().getLeastSignificantBits());
    if (connectivity.isStalled(disk) || victim.connectivity.isDiskBusy(disk)) {
      sleepUpTo(Duration.ofSeconds(2));
      throw new DeviceException(IoFailure.TIMEOUT, "the server has not terminated the session");
    }
    victim.terminatedUpTo = Math.max(victim.terminatedUpTo, session.number());
  }

  @Override
  public boolean abandon(LostSession cut) {
    sleepUpTo(Duration.ofSeconds(1));
    if (!lostSession().equals(Optional.of(cut))) {
      return false;
    }
    abandoned = Optional.of(cut);
    disk.recordFailedRequest();
    var failure = new DeviceException(IoFailure.GONE, disk.name() + " is unreachable");
    simulation.afterNanos(
        0, () -> List.copyOf(waiting).forEach(request -> request.onResult(failure)));
    return true;
  }

  private void sleepUpTo(Duration max) {
    try {
      env.sleep(Duration.ofNanos(simulation.randomBetween(0, max.toNanos())));
    } catch (InterruptedException e) {
      throw new IllegalStateException("unexpected interrupt", e);
    }
  }
}
