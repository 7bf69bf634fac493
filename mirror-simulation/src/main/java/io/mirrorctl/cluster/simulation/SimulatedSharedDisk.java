package io.mirrorctl.cluster.simulation;

import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.simulation.SimDisk;
import io.mirrorctl.core.simulation.SimFault;
import io.mirrorctl.dlm.simulation.Simulation;
import java.io.IOException;
import java.time.Duration;
import java.util.ArrayList;
import java.util.LinkedHashSet;
import java.util.List;
import java.util.Set;
import java.util.function.BooleanSupplier;
import java.util.function.Consumer;

/**
 * A simulated disk that several nodes access. Once a request is submitted, the disk executes it at
 * some later time, even if the sending node has crashed by then. Like a disk server, however, the
 * disk fences nodes that are no longer in the cluster, and ignores their requests.
 */
final class SimulatedSharedDisk {
  private static final long MIN_LATENCY_NANOS = 50_000;

  /**
   * Controls the frequency and size of latency spikes. On average, one request in {@code
   * OUTLIER_FACTOR} has its delay multiplied by this factor. The spikes let requests overtake each
   * other.
   */
  private static final int OUTLIER_FACTOR = 12;

  /** The factor by which the disk's response time increases when the disk reports a bad sector. */
  private static final int BAD_SECTOR_FACTOR = 10;

  /** The maximum delay in nanoseconds, regardless of any injected slowdown. */
  private static final long MAX_DELAY_NANOS = 6_000_000_000L;

  /**
   * The time for which a node waits for an unresponsive disk after being asked to fail that disk.
   * The node then abandons its requests to the disk.
   */
  private static final Duration ABANDON_TIMEOUT = Duration.ofMillis(500);

  /** A request that has not received a response yet. */
  private static final class PendingRequest {
    private final long since;

    PendingRequest(long since) {
      this.since = since;
    }
  }

  /** The operation that a request performs on the simulated disk. */
  interface Effect {
    void run(SimDisk disk) throws IOException;
  }

  private final String name;
  private final Simulation simulation;
  private final Runnable onFailure;
  private final Set<SimulatedDiskPath> paths = new LinkedHashSet<>();
  private final List<SimulatedDiskServerSessions> sessions = new ArrayList<>();
  private final List<Runnable> hungRequests = new ArrayList<>();
  private final Set<PendingRequest> pending = new LinkedHashSet<>();
  private final long timeoutNanos;
  private Consumer<SectorRange> listener = _ -> {};
  private SimDisk storage;
  private boolean hung;
  private long hangEndedAt = Long.MIN_VALUE;
  private boolean failed;
  private boolean everFailed;

  /** The first sector of the region in which some writes are very slow. */
  private long slowWritesFrom = Long.MAX_VALUE;

  private long maxLatencyNanos = MIN_LATENCY_NANOS;
  private long slowdownFactor = 1;
  private int powerCuts;

  /**
   * Creates a disk.
   *
   * @param timeout the time after which nodes fail an unresponsive disk
   * @param onFailure called when a request fails
   */
  SimulatedSharedDisk(
      String name, long bytes, Duration timeout, Simulation simulation, Runnable onFailure) {
    long minTimeout = Math.min(timeout.toNanos(), ABANDON_TIMEOUT.toNanos());
    this.timeoutNanos = minTimeout - minTimeout / 100; // The 1% margin covers clock drift.
    this.name = name;
    this.simulation = simulation;
    this.onFailure = onFailure;
    this.storage = new SimDisk(name, bytes);
  }

  /**
   * Sets the listener that is called after every write. The listener receives the sectors that may
   * have changed.
   */
  void onChange(Consumer<SectorRange> next) {
    listener = next;
  }

  String name() {
    return name;
  }

  /** Returns the underlying storage, which bypasses all simulated latency. */
  SimDisk storage() {
    return storage;
  }

  /**
   * Returns the sessions of every path that was ever opened, if the disk's server supports
   * sessions.
   */
  List<SimulatedDiskServerSessions> sessions() {
    return sessions;
  }

  void onOpened(SimulatedDiskPath path) {
    paths.add(path);
  }

  /**
   * Returns the given node's open paths to this disk. A path is included only after the node has
   * declared which disk it expects to find there.
   */
  List<SimulatedDiskPath> pathsOf(SimulatedDiskPath.NodeIncarnation incarnation) {
    return paths.stream()
        .filter(path -> path.incarnation().equals(incarnation) && path.hasAdmissionCheck())
        .toList();
  }

  void onClosed(SimulatedDiskPath path) {
    paths.remove(path);
  }

  /**
   * Submits a request.
   *
   * @param since the time at which the node began to wait for a response
   * @param changes the sectors that the request may change
   * @param isFenced evaluated just before the request takes effect
   * @param transport the path that delivers the request to the disk
   * @param callback called on the disk's side with the failure, or with null on success
   */
  void submit(
      long since,
      SectorRange changes,
      Effect effect,
      BooleanSupplier isFenced,
      Consumer<Runnable> transport,
      ResultCallback callback) {
    int powerCutsAtSubmit = powerCuts;
    var request = new PendingRequest(since);
    pending.add(request);
    boolean stuck =
        changes.start() >= slowWritesFrom
            && !changes.isEmpty()
            && simulation.random().nextInt(OUTLIER_FACTOR) == 0;
    after(
        stuck ? simulation.randomBetween(1, MAX_DELAY_NANOS / maxLatencyNanos) : 1,
        () ->
            deliver(
                transport,
                () -> {
                  IOException failure = null;
                  if (powerCutsAtSubmit != powerCuts) {
                    failure = new DeviceException(IoFailure.GONE, name + " lost power");
                  } else if (isFenced.getAsBoolean()) {
                    failure =
                        new DeviceException(
                            IoFailure.CLOSED, name + " rejected a request from a fenced node");
                  } else {
                    try {
                      effect.run(storage);
                    } catch (IOException e) {
                      failure = e;
                      recordFailedRequest();
                    }
                    if (!changes.isEmpty()) {
                      listener.accept(changes);
                    }
                  }
                  IOException reported = failure;
                  after(
                      isBadSector(reported) ? BAD_SECTOR_FACTOR : 1,
                      () -> {
                        failed |= isOverdue(request);
                        pending.remove(request);
                        callback.onResult(reported);
                      });
                }));
  }

  /** A callback that receives the result of a request. */
  interface ResultCallback {
    void onResult(IOException failure);
  }

  private static boolean isBadSector(IOException failure) {
    return failure != null && DeviceException.kindOf(failure) == IoFailure.MEDIUM;
  }

  private void after(long factor, Runnable task) {
    long outlierFactor = simulation.random().nextInt(OUTLIER_FACTOR) == 0 ? OUTLIER_FACTOR : 1;
    long nanos =
        simulation.randomBetween(MIN_LATENCY_NANOS, maxLatencyNanos)
            * outlierFactor
            * slowdownFactor
            * factor;
    simulation.afterNanos(Math.min(nanos, MAX_DELAY_NANOS), task);
  }

  private void deliver(Consumer<Runnable> transport, Runnable task) {
    transport.accept(() -> {
      if (hung) {
        hungRequests.add(task);
      } else {
        task.run();
      }
    });
  }

  /** Records that a request to this disk has failed. */
  void recordFailedRequest() {
    failed = true;
    everFailed = true;
    onFailure.run();
  }

  private boolean isOverdue(PendingRequest request) {
    return isOverdue(request.since);
  }

  /**
   * Returns whether a node may have timed out and marked the disk as failed. The argument is the
   * time at which the node started to wait for the disk.
   */
  boolean isOverdue(long since) {
    return simulation.nanos() - since >= timeoutNanos;
  }

  /**
   * Returns whether a request to this disk has failed or is overdue. In either case, a node may be
   * about to record the disk's failure on the other members.
   */
  boolean hasFailed() {
    return failed || pending.stream().anyMatch(this::isOverdue);
  }

  /**
   * Returns whether any request to this disk has ever failed. After a failure, bitmap bits may stay
   * set, because a node stops clearing bits when it is unsure whether a flush succeeded.
   */
  boolean hasEverFailed() {
    return everFailed;
  }

  /** Records that the disk is in sync again. */
  void onRecovered() {
    failed = false;
  }

  /** Makes the disk unresponsive until {@link #heal} is called. */
  void hang() {
    hung = true;
  }

  boolean isHanging() {
    return hung;
  }

  /** Returns whether the disk was hung at any time during the last {@code nanos} nanoseconds. */
  boolean hasHung(long nanos) {
    return hung || hangEndedAt > simulation.nanos() - nanos;
  }

  /**
   * Sets the maximum one-way latency, which applies separately to the request and to the response.
   */
  void setMaxLatency(int maxMicros) {
    maxLatencyNanos = 1000L * maxMicros;
  }

  void slowDown(int factor) {
    slowdownFactor = factor;
  }

  /** Makes some writes at or after the given sector very slow, until {@link #heal} is called. */
  void slowDownWrites(long sector) {
    slowWritesFrom = sector;
  }

  void inject(SimFault fault) {
    storage.inject(fault);
  }

  /** Clears all injected faults. */
  void heal() {
    if (hung) {
      hangEndedAt = simulation.nanos();
    }
    hung = false;
    slowdownFactor = 1;
    slowWritesFrom = Long.MAX_VALUE;
    storage.heal();
    List<Runnable> waiting = List.copyOf(hungRequests);
    hungRequests.clear();
    waiting.forEach(Runnable::run);
  }

  /** Simulates a power cut. Unflushed data may be lost, and requests in flight are always lost. */
  void powerCut() {
    powerCuts++;
    storage.powerCut(simulation.random());
    storage = storage.reopen();
  }
}
