package io.mirrorctl.node.daemon.arrays;

import static java.util.stream.Collectors.toSet;

import io.mirrorctl.core.Mirror;
import io.mirrorctl.core.array.ArrayException;
import io.mirrorctl.core.array.MirrorArray;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.env.BackgroundTasks;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.dlm.cluster.ClusterNode;
import io.mirrorctl.dlm.cluster.CoherenceRequiredException;
import io.mirrorctl.dlm.cluster.DiskPathLossReason;
import io.mirrorctl.dlm.lock.SlotState;
import io.mirrorctl.node.cluster.ClusterMembership;
import io.mirrorctl.node.daemon.NodeEvent;
import io.mirrorctl.node.daemon.NodeRequest;
import io.mirrorctl.node.daemon.Severity;
import io.mirrorctl.node.daemon.disks.AssemblyDiskSelector;
import io.mirrorctl.node.daemon.disks.DiskCatalog;
import io.mirrorctl.node.daemon.disks.OpenDiskSet;
import io.mirrorctl.node.daemon.disks.ReassemblyParameters;
import io.mirrorctl.node.daemon.events.EventFeed;
import io.mirrorctl.node.daemon.events.NodeEventFactory;
import io.mirrorctl.node.daemon.meter.MeteredDisk;
import java.io.IOException;
import java.lang.System.Logger.Level;
import java.util.ArrayList;
import java.util.Collection;
import java.util.Comparator;
import java.util.List;
import java.util.Optional;
import java.util.Set;
import java.util.UUID;
import java.util.concurrent.ConcurrentSkipListMap;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.locks.ReentrantLock;
import java.util.function.BooleanSupplier;
import java.util.function.Consumer;
import java.util.stream.Stream;

/**
 * The arrays that this node runs, by name. Each array is offered to every {@link ProtocolFrontEnd}.
 *
 * <p>Threading: safe to call from any thread. Arrays are assembled and stopped one at a time, and
 * can be queried in the meantime.
 */
public final class RunningArrayRegistry implements ClusterMembership.MembershipListener {
  private static final System.Logger LOG = System.getLogger(RunningArrayRegistry.class.getName());

  private final ConcurrentSkipListMap<String, RunningArray> running = new ConcurrentSkipListMap<>();
  private final ConcurrentSkipListMap<String, OfflineArray> offlineArrays =
      new ConcurrentSkipListMap<>();

  private final List<ProtocolFrontEnd> frontEnds = new CopyOnWriteArrayList<>();
  private final ArrayAssembler starter;
  private final DiskCatalog catalog;
  private final RestartStateRecorder restartState;
  private final EventFeed events;
  private final Env env;
  private final ReassemblyBackoff backoff;
  private final Optional<ArrayNameConflictDetector> nameConflictDetector;

  /** The listeners that are called for each array before it becomes visible. */
  private final List<Consumer<RunningArray>> startListeners = new CopyOnWriteArrayList<>();

  /**
   * Guards {@link #shuttingDown}, and every addition or removal in {@link #running} and {@link
   * #offlineArrays}.
   */
  private final ReentrantLock lock = new ReentrantLock();

  private boolean shuttingDown;

  public RunningArrayRegistry(
      ArrayAssembler starter,
      DiskCatalog catalog,
      RestartStateRecorder restartState,
      EventFeed events,
      Env env) {

    this.starter = starter;
    this.catalog = catalog;
    this.restartState = restartState;
    this.events = events;
    this.env = env;
    this.backoff = new ReassemblyBackoff(env);
    this.nameConflictDetector = starter.newNameConflictDetector(running::values);
  }

  /**
   * Registers a listener for arrays that start after this call. The listener is called before each
   * array is used, and may block on disk I/O.
   */
  public void addStartListener(Consumer<RunningArray> listener) {
    startListeners.add(listener);
  }

  /** Returns all running arrays, sorted by name. */
  public Collection<RunningArray> all() {
    return running.values();
  }

  /**
   * Returns all usable instances of the array with the given UUID. One array can be running under
   * several names. Writable instances come first.
   */
  public Stream<RunningArray> find(UUID uuid) {
    return running.values().stream()
        .filter(array -> array.uuid().equals(uuid) && !array.isStoppedOrLost())
        .sorted(Comparator.comparing(array -> array.request().readOnly()));
  }

  /** Adds a front end. Must be called before the first array is assembled. */
  public void addFrontEnd(ProtocolFrontEnd frontEnd) {
    frontEnds.add(frontEnd);
  }

  /** Returns the front ends in the order in which they were added. */
  public List<ProtocolFrontEnd> frontEnds() {
    return List.copyOf(frontEnds);
  }

  /** Returns the host that has attached the named array, if any. */
  public Optional<String> attachedBy(String name) throws IOException {
    for (ProtocolFrontEnd frontEnd : frontEnds) {
      Optional<String> host = frontEnd.attachedBy(name);
      if (host.isPresent()) {
        return host;
      }
    }
    return Optional.empty();
  }

  /** Returns whether an array with this name is in use. */
  public boolean isRunning(String name) {
    return running.containsKey(name);
  }

  /** Returns whether the node is shutting down and therefore assembles no more arrays. */
  boolean isShuttingDown() {
    lock.lock();
    try {
      return shuttingDown;
    } finally {
      lock.unlock();
    }
  }

  /**
   * Returns the offline arrays, sorted by name. The node reassembles an offline array after
   * rejoining the cluster, or when the array's disks become reachable again.
   */
  public Collection<OfflineArray> offlineArrays() {
    return offlineArrays.values();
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
    running.values().forEach(array -> array.clientDevice().inFlight().advanceGeneration());
    starter.openDisks().forEach(disk -> disk.inFlight().advanceGeneration());
  }

  public RunningArray find(String name) throws ArrayException {
    RunningArray array = running.get(name);
    if (array == null) {
      OfflineArray offline = offlineArrays.get(name);
      if (offline != null) {
        throw ArrayException.failed(offline.describe());
      }
      throw ArrayException.failed(
          running.isEmpty()
              ? "no array %s: this node has none; assemble it first".formatted(name)
              : "no array %s: this node has %s"
                  .formatted(name, String.join(", ", running.keySet())));
    }
    return array;
  }

  /**
   * Assembles an array.
   *
   * @param expectedUuid the UUID of the array, if the caller knows it
   */
  public RunningArray assemble(NodeRequest.Assemble request, Optional<UUID> expectedUuid)
      throws IOException, InterruptedException {
    lock.lockInterruptibly();
    try {
      if (shuttingDown) {
        throw ArrayException.failed("the node is stopping");
      }
      OfflineArray offline = offlineArrays.get(request.array());
      if (offline == null || !offline.pathLost()) {
        checkNameAvailable(request.array());
      }
      return start(request, request, expectedUuid);
    } finally {
      lock.unlock();
    }
  }

  /**
   * Starts a clustered array without its missing members, if {@link DegradedStartPolicy} currently
   * allows a degraded start.
   *
   * @param expectedUuid the array UUID that is used to search for more members; empty if the
   *     operator listed the disks
   * @param cancelled a check that returns true to cancel the start. No other array can start or
   *     stop during the check
   * @return whether the array has started
   */
  boolean startDegraded(
      NodeRequest.Assemble originalRequest,
      UUID uuid,
      Optional<UUID> expectedUuid,
      long sinceMillis,
      BooleanSupplier cancelled)
      throws IOException {
    if (originalRequest.readOnly()
        || !starter.degradedStartPolicy().isDue(originalRequest.array(), uuid, sinceMillis)) {
      return false;
    }
    var degraded =
        NodeRequest.Assemble.of(originalRequest.array(), originalRequest.disks())
            .withRun(true)
            .withCoherent(originalRequest.coherent());
    lock.lock();
    try {
      if (shuttingDown || isRunning(originalRequest.array()) || cancelled.getAsBoolean()) {
        return false;
      }
      RunningArray _ =
          start(originalRequest, degraded, expectedUuid, DegradedStartMode.PROVEN_DEGRADED);
      return true;
    } finally {
      lock.unlock();
    }
  }

  /**
   * Records an operator's stop command for an array that was still waiting to start on this node.
   */
  void recordOperatorStop(UUID uuid) {
    starter.degradedStartPolicy().onStoppedByOperator(uuid, false);
  }

  /** Throws an exception if an array of this node already has the given name. */
  public void checkNameAvailable(String name) throws ArrayException {
    if (running.containsKey(name) || offlineArrays.containsKey(name)) {
      throw ArrayException.failed("%s is assembled already; stop it first".formatted(name));
    }
  }

  /**
   * Starts an array. The caller must hold the lock.
   *
   * @param originalRequest the request as the operator made it
   * @param effectiveRequest the request, adjusted to the disks that are currently available
   * @param expectedUuid the UUID of the array, if it is known
   */
  private RunningArray start(
      NodeRequest.Assemble originalRequest,
      NodeRequest.Assemble effectiveRequest,
      Optional<UUID> expectedUuid)
      throws IOException {
    return start(originalRequest, effectiveRequest, expectedUuid, DegradedStartMode.AS_REQUESTED);
  }

  private RunningArray start(
      NodeRequest.Assemble originalRequest,
      NodeRequest.Assemble effectiveRequest,
      Optional<UUID> expectedUuid,
      DegradedStartMode mode)
      throws IOException {
    Set<String> renamed =
        all().stream()
            .filter(one -> !one.hasSameNameOnDisk())
            .map(RunningArray::name)
            .collect(toSet());
    AssemblyDiskSelector selection = catalog.selectDisks(effectiveRequest, expectedUuid, renamed);
    if (!effectiveRequest.readOnly()) {
      for (String disk : selection.disks()) {
        checkNotRunning(disk);
      }
    }
    List<String> notices = new ArrayList<>(selection.notices());
    Mirror mirror;
    try {
      mirror = starter.start(selection.request(), mode, notices);
    } catch (CoherenceRequiredException e) {
      LOG.log(
          Level.INFO,
          "{0} starts in coherent mode because the other nodes use that mode",
          effectiveRequest.array());
      return start(
          originalRequest.withCoherent(true),
          effectiveRequest.withCoherent(true),
          expectedUuid,
          mode);
    }
    RunningArray array = offer(originalRequest, expectedUuid.isPresent(), mirror, notices);
    offlineArrays.remove(array.name());
    events.publish(NodeEventFactory.assembled(events.now(), array.name()));
    array
        .shared()
        .ifPresent(shared -> {
          BackgroundTasks.onSuccess(
              shared.whenAbandoned(), why -> env.ioWhenPossible(() -> onPathLost(array, why)));
          nameConflictDetector.ifPresent(ArrayNameConflictDetector::onArraysChanged);
        });
    return array;
  }

  /**
   * Makes a started array available to operators and NBD clients. If this method fails, the array
   * is stopped.
   */
  private RunningArray offer(
      NodeRequest.Assemble originalRequest,
      boolean foundByUuid,
      Mirror mirror,
      List<String> notices) {
    try {
      RunningArray array =
          new RunningArray(originalRequest, foundByUuid, mirror, notices, env.ticker());
      subscribeToEvents(array);
      loadDamage(array);
      startListeners.forEach(one -> one.accept(array));
      frontEnds.forEach(frontEnd -> frontEnd.offer(array));
      // Publish the array after its export, because a client that sees the array connects to it.
      running.put(array.name(), array);
      return array;
    } catch (RuntimeException | Error e) {
      mirror.array().aboutToClose();
      removeExport(originalRequest.array());
      OpenDiskSet.closeAfterFailure(mirror, e);
      throw e;
    }
  }

  /**
   * Loads the record of damaged sectors if the array's checksums are off. Even without checksums, a
   * write must remove the sectors that it overwrites from the record. Otherwise, those sectors
   * would still be listed as damaged when checksums are turned on again.
   */
  private static void loadDamage(RunningArray array) {
    if (array.mirror().checksums().status().isEmpty()) {
      try {
        array.mirror().damage().refresh();
      } catch (IOException e) {
        LOG.log(
            Level.WARNING, "{0}: cannot read the damage record: {1}", array.name(), e.getMessage());
      }
    }
  }

  private void withdrawFromClients(String name) throws InterruptedException {
    for (ProtocolFrontEnd frontEnd : frontEnds) {
      frontEnd.withdraw(name);
    }
  }

  private void removeExport(String name) {
    try {
      withdrawFromClients(name);
    } catch (InterruptedException e) {
      Thread.currentThread().interrupt();
    }
  }

  /**
   * Takes an array offline after this node has lost access to its disks. The array is not exported
   * until the disks respond again.
   */
  private void onPathLost(RunningArray array, DiskPathLossReason why) {
    Optional<String> node =
        why.reachedBy().isPresent()
            ? Optional.of(
                starter.nameOf(why.reachedBy().getAsInt())) // This may wait for ZooKeeper.
            : Optional.empty();
    String reason = why.text(_ -> node.orElseThrow());
    lock.lock();
    try {
      if (running.get(array.name()) != array) {
        return; // The array was stopped in the meantime.
      }
      LOG.log(Level.WARNING, "path-lost: {0}: {1}", array.name(), reason);
      events.publish(
          NodeEventFactory.pathLost(events.now(), array.name(), why.disk(), node, reason));
      ReassemblyParameters _ = takeOffline(array, reason, true);
      scheduleReassembly(array.name());
    } finally {
      lock.unlock();
    }
  }

  private void scheduleReassembly(String name) {
    backoff.scheduleRetries(name, () -> tryReassemble(name));
  }

  /** Tries to reassemble an array. Returns true if no further attempt is needed. */
  private boolean tryReassemble(String name) {
    OfflineArray offline = offlineArrays.get(name);
    try {
      if (offline != null && offline.pathLost() && reassemble(offline, () -> false)) {
        LOG.log(
            Level.INFO, "{0}: its disks are responding again, so the array is back in use", name);
      }
      return true;
    } catch (IOException | RuntimeException e) {
      LOG.log(Level.INFO, "{0} cannot be restarted yet: {1}", name, e.getMessage());
      return false;
    }
  }

  /**
   * Reassembles an offline array and returns whether it was started. Does nothing if the array has
   * been started or stopped since {@code offline} was recorded.
   *
   * @param cancelled a check that returns true to cancel the start. No other array can start or
   *     stop during the check
   */
  private boolean reassemble(OfflineArray offline, BooleanSupplier cancelled) throws IOException {
    ReassemblyParameters parameters = offline.reassembly(env.millis());
    NodeRequest.Assemble effectiveRequest;
    try {
      effectiveRequest =
          parameters.resolveRequest(catalog.scanner()); // The search may take a long time.
    } catch (IOException incomplete) {
      reassembleDegraded(offline, cancelled, incomplete);
      return true;
    }
    lock.lock();
    try {
      if (shuttingDown
          || cancelled.getAsBoolean()
          || !offline.equals(offlineArrays.get(offline.name()))) {
        return false;
      }
      RunningArray _ =
          start(parameters.request(), effectiveRequest, Optional.of(parameters.array()));
      return true;
    } finally {
      lock.unlock();
    }
  }

  private void reassembleDegraded(
      OfflineArray offline, BooleanSupplier cancelled, IOException incomplete) throws IOException {
    ReassemblyParameters parameters = offline.reassembly();
    BooleanSupplier obsolete =
        () -> cancelled.getAsBoolean() || !offline.equals(offlineArrays.get(offline.name()));
    try {
      if (startDegraded(
          parameters.request(),
          parameters.array(),
          Optional.of(parameters.array()),
          offline.sinceMillis(),
          obsolete)) {
        return;
      }
    } catch (IOException e) {
      throw new IOException(DegradedStartPolicy.explain(incomplete.getMessage(), e), e);
    }
    throw incomplete;
  }

  /**
   * Refuses a disk that belongs to a running array, with a clearer message than a generic "in use"
   * error.
   */
  private void checkNotRunning(String disk) throws ArrayException {
    for (RunningArray array : running.values()) {
      if (array.hasDisk(disk)) {
        throw ArrayException.failed(
            "%s is a member of array %s, which is running on this node; first stop that array, or remove the disk from it"
                .formatted(disk, array.name()));
      }
    }
  }

  /** Starts reporting the array's events. */
  private void subscribeToEvents(RunningArray array) {
    String name = array.name();
    MirrorArray mirror = array.mirror();
    array.notices().forEach(notice -> LOG.log(Level.WARNING, "{0}: {1}", name, notice));
    restartState.onDisksChanged(array);
    mirror.listen(event -> {
      restartState.onEvent(array, event);
      NodeEvent nodeEvent = NodeEventFactory.of(events.now(), name, event);
      boolean isWarning = nodeEvent.severity().compareTo(Severity.WARNING) >= 0;
      events.publish(nodeEvent, LOG, isWarning ? Level.WARNING : Level.INFO);
    });
  }

  /** Checks whether an array can be shared; see {@link ArrayAssembler#checkShareable}. */
  public void checkShareable(RunningArray array, boolean force) throws IOException {
    starter.checkShareable(array, force);
  }

  /** Opens a disk that is to be added to the array; see {@link ArrayAssembler#openFor}. */
  public BlockDevice openFor(RunningArray array, String disk, boolean force) throws IOException {
    checkNotRunning(disk);
    return starter.openFor(array, disk, force);
  }

  /**
   * Notifies all arrays that they are about to be stopped, so that unresponsive disks do not cause
   * long delays.
   */
  public void prepareToStop() {
    running.values().forEach(RunningArray::prepareToStop);
  }

  /**
   * Stops an array. This method completes the pending NBD requests for the array, and then
   * disconnects the NBD clients.
   */
  public void stop(String name) throws IOException, InterruptedException {
    lock.lockInterruptibly();
    try {
      OfflineArray offline = offlineArrays.remove(name);
      if (offline != null) {
        recordOperatorStop(offline.reassembly().array());
        return;
      }
      RunningArray array = find(name);
      array.prepareToStop();
      withdrawFromClients(name);
      running.remove(name);
      boolean lastNode =
          array
              .shared()
              .filter(
                  shared -> shared.lockspace().view().slotsIn(SlotState.Member.class).size() <= 1)
              .isPresent();
      try {
        array.stop();
      } finally {
        starter.degradedStartPolicy().onStoppedByOperator(array.uuid(), lastNode);
      }
      nameConflictDetector.ifPresent(ArrayNameConflictDetector::onArraysChanged);
    } finally {
      lock.unlock();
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
    lock.lockInterruptibly();
    try {
      RunningArray array = find(name);
      change.schedule(array.mirror());
      ReassemblyParameters parameters = takeOffline(array, reason, true);
      try {
        return start(
            parameters.request(),
            parameters.resolveRequest(catalog.scanner()),
            Optional.of(parameters.array()));
      } catch (IOException | RuntimeException | Error e) {
        scheduleReassembly(name);
        throw e;
      }
    } finally {
      lock.unlock();
    }
  }

  /** A callback that schedules a change to an array, to take effect when the array stops. */
  @FunctionalInterface
  public interface StopChange {
    void schedule(MirrorArray array) throws IOException;
  }

  /** Stops the clustered arrays. */
  public void stopShared() throws IOException, InterruptedException {
    lock.lockInterruptibly();
    try {
      offlineArrays.values().removeIf(OfflineArray::shared);
      IOException firstFailure = null;
      for (RunningArray array : running.values()) {
        if (array.shared().isPresent()) {
          array.prepareToStop();
          withdrawFromClients(array.name());
          running.remove(array.name());
          firstFailure = stopCollectingFailure(array, firstFailure);
        }
      }
      if (firstFailure != null) {
        throw firstFailure;
      }
    } finally {
      lock.unlock();
    }
  }

  /**
   * Stops one of several arrays. Returns the first failure so far: {@code firstFailure} if it is
   * not null, or else the exception from stopping this array. Returns null if there has been no
   * failure.
   */
  private static IOException stopCollectingFailure(RunningArray array, IOException firstFailure) {
    try {
      array.stop();
      return firstFailure;
    } catch (IOException e) {
      LOG.log(Level.ERROR, "cannot stop {0} cleanly: {1}", array.name(), e.getMessage());
      return firstFailure == null ? e : firstFailure;
    }
  }

  /**
   * Withdraws the clustered arrays, which are no longer usable after the node has halted. Their
   * exports are removed until {@link #onRejoined} restores them. When this method returns, all I/O
   * on these arrays has ended.
   */
  @Override
  public void onHalted(String reason) {
    lock.lock();
    try {
      for (RunningArray array : running.values()) {
        if (array.shared().isPresent()) {
          ReassemblyParameters _ = takeOffline(array, reason, false);
        }
      }
    } finally {
      lock.unlock();
    }
  }

  /** Takes an array out of use, and returns the parameters for reassembling it. */
  private ReassemblyParameters takeOffline(RunningArray array, String reason, boolean pathLost) {
    OfflineArray offline = OfflineArray.of(array, reason, pathLost, env.millis());
    array.prepareToStop();
    removeExport(array.name());
    try {
      array.stop();
    } catch (IOException e) {
      LOG.log(Level.INFO, "{0}: {1}", array.name(), e.getMessage());
    } catch (RuntimeException e) {
      LOG.log(Level.ERROR, "stopping " + array.name() + " failed because of a bug", e);
    }
    offlineArrays.put(offline.name(), offline);
    running.remove(array.name());
    // If no path was lost, the node is out of its cluster and cannot publish its list of arrays.
    if (pathLost) {
      nameConflictDetector.ifPresent(ArrayNameConflictDetector::onArraysChanged);
    }
    return offline.reassembly();
  }

  /** Reassembles the clustered arrays that the node was running before it halted. */
  @Override
  public void onRejoined(ClusterNode node) {
    BooleanSupplier incarnationEnded = () -> node.endReason().isPresent();
    for (OfflineArray offline : offlineArrays().stream().filter(one -> !one.pathLost()).toList()) {
      if (incarnationEnded.getAsBoolean() || isShuttingDown()) {
        return;
      }
      try {
        boolean _ = reassemble(offline, incarnationEnded);
      } catch (IOException | RuntimeException e) {
        LOG.log(Level.WARNING, "{0} cannot be restarted yet: {1}", offline.name(), e.getMessage());
        if (!incarnationEnded.getAsBoolean()
            && offlineArrays.replace(
                offline.name(), offline, offline.waitingForDisks(e.getMessage()))) {
          scheduleReassembly(offline.name());
        }
      }
    }
  }

  /**
   * Stops all arrays and accepts no new ones. The caller must ensure that no client is still using
   * the arrays' exports.
   */
  public void shutDown() throws IOException {
    lock.lock();
    try {
      shuttingDown = true;
      IOException firstFailure = null;
      for (RunningArray array : running.values()) {
        firstFailure = stopCollectingFailure(array, firstFailure);
      }
      running.clear();
      offlineArrays.clear();
      if (firstFailure != null) {
        throw firstFailure;
      }
    } finally {
      lock.unlock();
      restartState.awaitWritten();
    }
  }
}
