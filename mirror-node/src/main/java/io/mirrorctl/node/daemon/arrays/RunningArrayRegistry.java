package io.mirrorctl.node.daemon.arrays;

import io.mirrorctl.cluster.ClusterNode;
import io.mirrorctl.cluster.DiskPathLossReason;
import io.mirrorctl.cluster.reconcile.ArrayReconciler;
import io.mirrorctl.cluster.reconcile.ArrayState;
import io.mirrorctl.cluster.reconcile.ReconcilerTiming;
import io.mirrorctl.cluster.reconcile.StartPermission;
import io.mirrorctl.core.array.ArrayException;
import io.mirrorctl.core.array.MirrorArray;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.nbd.ExclusiveClientAttachLock;
import io.mirrorctl.node.cluster.ClusterMembership;
import io.mirrorctl.node.daemon.ArraySummary;
import io.mirrorctl.node.daemon.NodeRequest;
import io.mirrorctl.node.daemon.disks.DiskCatalog;
import io.mirrorctl.node.daemon.events.EventFeed;
import io.mirrorctl.node.daemon.events.NodeEventFactory;
import io.mirrorctl.node.daemon.meter.MeteredDisk;
import java.io.IOException;
import java.lang.System.Logger.Level;
import java.util.Collection;
import java.util.Comparator;
import java.util.List;
import java.util.Optional;
import java.util.Set;
import java.util.UUID;
import java.util.function.Consumer;
import java.util.stream.Stream;

/**
 * The arrays of this node, as its other components see them. An {@link ArrayReconciler} decides
 * which arrays run and holds all of their state. This class connects it to the node, and translates
 * the node's commands and queries.
 *
 * <p>Threading: safe to call from any thread. Queries do not wait for a start or a stop.
 */
public final class RunningArrayRegistry implements ClusterMembership.MembershipListener {
  private static final System.Logger LOG = System.getLogger(RunningArrayRegistry.class.getName());

  private final ArrayAssembler starter;
  private final RestartStateRecorder restartState;
  private final EventFeed events;
  private final Env env;
  private final NodeArrayHost host;
  private final ArrayReconciler<RunningArray> reconciler;
  private volatile Set<String> barred = Set.of();

  public RunningArrayRegistry(
      ArrayAssembler starter,
      DiskCatalog catalog,
      RestartStateRecorder restartState,
      EventFeed events,
      Env env) {
    this.starter = starter;
    this.restartState = restartState;
    this.events = events;
    this.env = env;
    this.host =
        new NodeArrayHost(starter, catalog, restartState, this::all, this::onPathLost, events, env);
    this.reconciler = new ArrayReconciler<>(host, ReconcilerTiming.DEFAULT, env);
    starter.degradedStartPolicy().followRecords();
  }

  /** Returns the reconciler, to which the sources of desired arrays report. */
  public ArrayReconciler<RunningArray> reconciler() {
    return reconciler;
  }

  /**
   * Registers a listener for arrays that start after this call. The listener is called before each
   * array is used, and may block on disk I/O.
   */
  public void addStartListener(Consumer<RunningArray> listener) {
    host.addStartListener(listener);
  }

  /** Sets the source of the volumes' files. Must be called before the first array is assembled. */
  public void setVolumes(VolumeDisks volumes) {
    host.setVolumes(volumes);
  }

  LocalFailureRecords failureRecords() {
    return host.failureRecords();
  }

  VolumeDisks volumes() {
    return host.volumes();
  }

  /** Returns whether this node runs an array, has its disks open, or is trying to start it. */
  public boolean uses(UUID array) {
    return table().stream()
            .filter(entry -> entry.state().isPending())
            .flatMap(entry -> entry.declaration().stream())
            .anyMatch(declared -> declared.uuid().equals(Optional.of(array)))
        || host.isOpen(array);
  }

  /** Returns the UUIDs of the volumes that have run on this node, even before it restarted. */
  public List<UUID> lastKnownVolumes() {
    return host.lastKnownVolumes();
  }

  /** Returns the disks of the array that has run last under a name. This method may block. */
  public List<String> lastKnownDisks(String name) {
    return host.lastKnownDisks(name);
  }

  /** Returns the claim that this node has recorded for an array that it does not share. */
  public ExclusiveClientAttachLock.Claim localClaim(UUID array) {
    return host.localClaim(array);
  }

  /** Removes what this node has recorded about the disks of an array that no longer exists. */
  public void erase(UUID array) throws IOException {
    host.erase(array);
  }

  /** Returns the arrays that are declared or not stopped, sorted by name. */
  public List<ArrayReconciler.Entry<RunningArray>> table() {
    return reconciler.entries();
  }

  /** Returns the state of an array. An unknown array is stopped. */
  public ArrayState<RunningArray> state(String name) {
    return reconciler.state(name);
  }

  /** Returns all running arrays, sorted by name. */
  public Collection<RunningArray> all() {
    return table().stream().flatMap(entry -> entry.state().running().stream()).toList();
  }

  /**
   * Returns all usable instances of the array with the given UUID. One array can be running under
   * several names. Writable instances come first.
   */
  public Stream<RunningArray> find(UUID uuid) {
    return host.openInstances(uuid).stream()
        .filter(array -> state(array.name()).running().equals(Optional.of(array)))
        .filter(array -> !array.isStoppedOrLost())
        .sorted(
            Comparator.comparing((RunningArray array) -> array.request().readOnly())
                .thenComparing(RunningArray::name));
  }

  /** Adds a front end. Must be called before the first array is assembled. */
  public void addFrontEnd(ProtocolFrontEnd frontEnd) {
    host.addFrontEnd(frontEnd);
  }

  /** Returns the front ends in the order in which they were added. */
  public List<ProtocolFrontEnd> frontEnds() {
    return host.frontEnds();
  }

  /** Returns the host that has attached the named array, if any. */
  public Optional<String> attachedBy(String name) throws IOException {
    for (ProtocolFrontEnd frontEnd : frontEnds()) {
      Optional<String> client = frontEnd.attachedBy(name);
      if (client.isPresent()) {
        return client;
      }
    }
    return Optional.empty();
  }

  /** Sets the names of the arrays that a command needs for itself. */
  public void setBarred(Set<String> names) {
    barred = Set.copyOf(names);
  }

  /**
   * Returns whether a LUN must not use an array now. Other clients are refused when they connect.
   */
  public boolean isBarred(String name) {
    return barred.contains(name);
  }

  /** Returns whether an array with this name is in use. */
  public boolean isRunning(String name) {
    return state(name).running().isPresent();
  }

  /** Returns whether an array that this node shares with other nodes is offline. */
  public boolean hasOfflineSharedArray() {
    return table().stream()
        .anyMatch(entry ->
            entry.state() instanceof ArrayState.Offline<RunningArray> offline
                && offline.last().isShared());
  }

  /** Returns the waiting and offline arrays, sorted by name. */
  public List<NotRunningArray> notRunningArrays() {
    return table().stream().flatMap(entry -> notRunning(entry).stream()).toList();
  }

  private Optional<NotRunningArray> notRunning(ArrayReconciler.Entry<RunningArray> entry) {
    return NotRunningArray.of(entry, reconciler.isInGracePeriod(), env.millis());
  }

  /** Returns what {@code status} shows for the waiting and offline arrays. */
  public List<ArraySummary> notRunningSummaries() {
    return table().stream()
        .filter(entry -> entry.state().isPending())
        .map(entry ->
            entry.state() instanceof ArrayState.Offline<RunningArray> offline
                ? offline
                    .last()
                    .lastSummary()
                    .unavailable(NotRunningArray.Cause.of(offline.cause()).state())
                : ArraySummary.waiting(entry.name()))
        .toList();
  }

  /**
   * Returns a notice if the node's configuration would not find the array's current disks after a
   * restart.
   */
  public Optional<String> configurationGap(RunningArray array) {
    return restartState.configurationGap(array);
  }

  /** Returns the open member disk with the given name. */
  public Optional<MeteredDisk> disk(String name) {
    return starter.disk(name);
  }

  /**
   * Updates the estimated age of the in-flight requests of every array and disk, so that slow
   * requests can be detected.
   */
  public void advanceInFlightGenerations() {
    all().forEach(array -> array.clientDevice().inFlight().advanceGeneration());
    starter.openDisks().forEach(disk -> disk.inFlight().advanceGeneration());
  }

  /**
   * Returns a running array.
   *
   * @throws ArrayException if the array is not running; the message gives its state
   */
  public RunningArray find(String name) throws ArrayException {
    ArrayState<RunningArray> state = state(name);
    return state.running().orElseThrow(() -> notRunningError(name, state));
  }

  private ArrayException notRunningError(String name, ArrayState<RunningArray> state) {
    Optional<NotRunningArray> pending =
        notRunning(new ArrayReconciler.Entry<>(name, reconciler.declaration(name), state));
    if (pending.isPresent()) {
      return ArrayException.failed(pending.get().describe());
    }
    List<String> running = all().stream().map(RunningArray::name).toList();
    return ArrayException.failed(
        running.isEmpty()
            ? "no array %s: this node has none; assemble it first".formatted(name)
            : "no array %s: this node has %s".formatted(name, String.join(", ", running)));
  }

  /**
   * Assembles an array on an operator's command.
   *
   * @param expectedUuid the UUID of the array, if the caller knows it
   */
  public RunningArray assemble(NodeRequest.Assemble request, Optional<UUID> expectedUuid)
      throws IOException, InterruptedException {
    return reconciler.start(
        DesiredArrays.commanded(request, expectedUuid),
        StartPermission.of(request.run(), request.force()));
  }

  /** Throws an exception if an array of this node already has the given name. */
  public void checkNameAvailable(String name) throws ArrayException {
    reconciler.checkNameAvailable(name);
  }

  /** Reports that this node has lost access to an array's disks. */
  private void onPathLost(RunningArray array, DiskPathLossReason why) {
    Optional<String> node =
        why.reachedBy().isPresent()
            ? Optional.of(
                starter.nameOf(why.reachedBy().getAsInt())) // This may wait for ZooKeeper.
            : Optional.empty();
    String reason = why.text(_ -> node.orElseThrow());
    if (state(array.name()).running().equals(Optional.of(array))) {
      LOG.log(Level.WARNING, "path-lost: {0}: {1}", array.name(), reason);
      events.publish(
          NodeEventFactory.pathLost(events.now(), array.name(), why.disk(), node, reason));
      reconciler.onPathLost(array.name(), array, reason);
    }
  }

  /** Checks whether an array can be shared; see {@link ArrayAssembler#checkShareable}. */
  public void checkShareable(RunningArray array, boolean force) throws IOException {
    starter.checkShareable(array, force);
  }

  /** Opens a disk that is to be added to the array; see {@link ArrayAssembler#openFor}. */
  public BlockDevice openFor(RunningArray array, String disk, boolean force) throws IOException {
    host.checkNotRunning(disk);
    return starter.openFor(array, disk, force);
  }

  /**
   * Notifies all arrays that they are about to be stopped, so that unresponsive disks do not cause
   * long delays.
   */
  public void prepareToStop() {
    all().forEach(RunningArray::prepareToStop);
  }

  /**
   * Stops an array on an operator's command, unless clients depend on it. This method completes the
   * pending NBD requests for the array, and then disconnects the NBD clients.
   */
  public void stop(String name) throws IOException, InterruptedException {
    if (!reconciler.stop(name)) {
      throw notRunningError(name, new ArrayState.Stopped<>());
    }
  }

  /**
   * Stops an array, applies a change during the stop, and reassembles the array. The array's NBD
   * clients are disconnected.
   *
   * @param reason the reason that is reported to clients
   */
  public RunningArray restartWithChange(String name, String reason, StopChange change)
      throws IOException, InterruptedException {
    return reconciler
        .restart(name, reason, array -> change.schedule(array.mirror()))
        .orElseThrow(() -> notRunningError(name, state(name)));
  }

  /** A callback that schedules a change to an array, to take effect when the array stops. */
  @FunctionalInterface
  public interface StopChange {
    void schedule(MirrorArray array) throws IOException;
  }

  /** Stops the clustered arrays. */
  public void stopShared() throws IOException, InterruptedException {
    reconciler.stopShared();
  }

  @Override
  public void onHalted(String reason) {
    reconciler.onHalted(reason);
  }

  /** Restarts the clustered arrays, and waits for them so that their LUNs can resume next. */
  @Override
  public void onRejoined(ClusterNode node) {
    starter.degradedStartPolicy().followRecords();
    reconciler.onRejoined();
    try {
      reconciler.awaitAttempts(() -> node.endReason().isPresent());
    } catch (InterruptedException e) {
      Thread.currentThread().interrupt();
    }
  }

  /**
   * Stops all arrays and accepts no new ones. The caller must ensure that no client is still using
   * the arrays' exports.
   */
  public void shutDown() throws IOException {
    try {
      reconciler.shutDown();
    } finally {
      restartState.awaitWritten();
    }
  }
}
