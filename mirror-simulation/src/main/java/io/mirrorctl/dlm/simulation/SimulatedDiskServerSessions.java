package io.mirrorctl.dlm.simulation;

import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.DiskServerSessionRecovery;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.block.LostSession;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.env.Env;
import java.io.IOException;
import java.time.Duration;
import java.util.LinkedHashSet;
import java.util.List;
import java.util.Optional;
import java.util.Set;
import java.util.UUID;

/**
 * The simulated sessions between a {@link SimulatedDiskPath} and its disk server. A node may send a
 * request before it notices that the path is lost. The request then reaches the disk when the path
 * is restored, unless the server has terminated the session by then.
 */
final class SimulatedDiskServerSessions implements DiskServerSessionRecovery {
  private static final UUID STORAGE = new UUID(0, 0);

  private final SimulatedSharedDisk disk;
  private final HostConnectivity ways;
  private final Env env;
  private final Simulation simulation;
  private final UUID device;
  private final Set<Request> waiting = new LinkedHashSet<>();
  private long cutUpTo = -1;
  private Optional<LostSession> abandoned = Optional.empty();

  SimulatedDiskServerSessions(
      SimulatedSharedDisk disk, HostConnectivity ways, Env env, Simulation simulation) {
    this.disk = disk;
    this.ways = ways;
    this.env = env;
    this.simulation = simulation;
    this.device = new UUID(0, disk.sessions().size());
    disk.sessions().add(this);
  }

  /** A request on this path. Only the first response to the request is delivered. */
  final class Request implements SimulatedSharedDisk.ResultCallback {
    private final boolean wasSent = ways.isConnected(disk);
    private final SectorRange changes;
    private final SimulatedSharedDisk.ResultCallback answer;

    /**
     * Creates a request.
     *
     * @param changes the sectors that it may modify
     */
    Request(SectorRange changes, SimulatedSharedDisk.ResultCallback answer) {
      this.changes = changes;
      this.answer = answer;
      waiting.add(this);
    }

    /** Returns whether the request is dropped. Called when the request is about to take effect. */
    boolean isDropped() {
      if (abandoned.isEmpty()) {
        // If the request's session was terminated, the next session has resent the request.
        return false;
      }
      if (wasSent && cutUpTo < abandoned.get().number() && !changes.isEmpty()) {
        simulation.fail(
            new AssertionError(
                "P4: a write reaches sectors %s of %s after its node has abandoned it"
                    .formatted(changes, disk.name())));
      }
      return true;
    }

    @Override
    public void with(IOException failure) {
      if (waiting.remove(this)) {
        answer.with(failure);
      }
    }
  }

  boolean isAbandoned() {
    return abandoned.isPresent();
  }

  @Override
  public Optional<LostSession> lost() {
    return ways.isConnected(disk) || isAbandoned()
        ? Optional.empty()
        : Optional.of(new LostSession(STORAGE, device, ways.reconnects(disk)));
  }

  @Override
  public void cut(LostSession session) throws IOException {
    if (!ways.isConnected(disk)) {
      throw new DeviceException(IoFailure.GONE, "there is no connection");
    }
    takeUpTo(Duration.ofMillis(20));
    SimulatedDiskServerSessions victim =
        disk.sessions().get((int) session.device().getLeastSignificantBits());
    if (ways.isClogged(disk) || victim.ways.isInDisk(disk)) {
      takeUpTo(Duration.ofSeconds(2));
      throw new DeviceException(IoFailure.TIMEOUT, "the server has not terminated the session");
    }
    victim.cutUpTo = Math.max(victim.cutUpTo, session.number());
  }

  @Override
  public boolean abandon(LostSession cut) {
    takeUpTo(Duration.ofSeconds(1));
    if (!lost().equals(Optional.of(cut))) {
      return false;
    }
    abandoned = Optional.of(cut);
    disk.recordFailedRequest();
    var failure = new DeviceException(IoFailure.GONE, disk.name() + " is unreachable");
    simulation.afterNanos(0, () -> List.copyOf(waiting).forEach(request -> request.with(failure)));
    return true;
  }

  private void takeUpTo(Duration most) {
    try {
      env.sleep(Duration.ofNanos(simulation.between(0, most.toNanos())));
    } catch (InterruptedException e) {
      throw new IllegalStateException("unexpected interrupt", e);
    }
  }
}
