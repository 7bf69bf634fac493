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
public final class RunningArrayRegistry implements ClusterMembership.Tenant {
  private static final System.Logger LOG = System.getLogger(RunningArrayRegistry.class.getName());

  private final ConcurrentSkipListMap<String, RunningArray> running = new ConcurrentSkipListMap<>();
  private final ConcurrentSkipListMap<String, OfflineArray> away = new ConcurrentSkipListMap<>();

  private final List<ProtocolFrontEnd> frontEnds = new CopyOnWriteArrayList<>();
  private final ArrayStarter starter;
  private final DiskCatalog catalog;
  private final RestartStateRecorder next;
  private final EventFeed events;
  private final Env env;
  private final ReassemblyBackoff backoff;
  private final Optional<ArrayNameConflictDetector> namesakes;

  /** The listeners that are called for each array before it becomes visible. */
  private final List<Consumer<RunningArray>> before = new CopyOnWriteArrayList<>();

  /** Guards {@link #ended}, and every addition or removal in {@link #running} and {@link #away}. */
  private final ReentrantLock lock = new ReentrantLock();

  private boolean ended;

  public RunningArrayRegistry(
      ArrayStarter starter,
      DiskCatalog catalog,
      RestartStateRecorder next,
      EventFeed events,
      Env env) {

    this.starter = starter;
    this.catalog = catalog;
    this.next = next;
    this.events = events;
    this.env = env;
    this.backoff = new ReassemblyBackoff(env);
    this.namesakes = starter.namesakes(running::values);
  }

  /**
   * Registers a listener for arrays that start after this call. The listener is called before each
   * array is used, and may block on disk I/O.
   */
  public void beforeUse(Consumer<RunningArray> listener) {
    before.add(listener);
  }

  /** Returns all running arrays, sorted by name. */
  public Collection<RunningArray> all() {
    return running.values();
  }

  /**
   * Returns all usable instances of the array with the given UUID, which may be running under
   * several names. Writable instances come first.
   */
  public Stream<RunningArray> find(UUID uuid) {
    return running.values().stream()
        .filter(array -> array.uuid().equals(uuid) && !array.isOver())
        .sorted(Comparator.comparing(array -> array.request().readOnly()));
  }

  /** Adds a front end. Must be called before the first array is assembled. */
  public void offerThrough(ProtocolFrontEnd frontEnd) {
    frontEnds.add(frontEnd);
  }

  /** Returns the front ends in the order in which they were added. */
  public List<ProtocolFrontEnd> frontEnds() {
    return List.copyOf(frontEnds);
  }

  /** Returns the host that has an array of this node attached, if any. */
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
  public boolean runs(String name) {
    return running.containsKey(name);
  }

  /** Returns whether the node is shutting down and therefore assembles no more arrays. */
  boolean hasEnded() {
    lock.lock();
    try {
      return ended;
    } finally {
      lock.unlock();
    }
  }

  /**
   * Returns the offline arrays, sorted by name. The node reassembles an offline array after
   * rejoining the cluster, or when the array's disks become reachable again.
   */
  public Collection<OfflineArray> away() {
    return away.values();
  }

  /**
   * Returns a notice if the node's configuration would not find the array's current disks after a
   * restart.
   */
  public Optional<String> configurationGap(RunningArray array) {
    return next.gap(array);
  }

  /** Returns the open member disk with the given name. */
  public Optional<MeteredDisk> disk(String name) {
    return starter.disk(name);
  }

  /**
   * Updates the age tracking for the requests in flight on all arrays and disks, so that
   * long-running requests can be detected.
   */
  public void turn() {
    running.values().forEach(array -> array.clients().inFlight().advanceGeneration());
    starter.openDisks().forEach(disk -> disk.inFlight().advanceGeneration());
  }

  public RunningArray find(String name) throws ArrayException {
    RunningArray array = running.get(name);
    if (array == null) {
      OfflineArray gone = away.get(name);
      if (gone != null) {
        throw ArrayException.failed(gone.text());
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
   * @param wanted the UUID of the array, if it is known in addition to the name and the disks
   */
  public RunningArray assemble(NodeRequest.Assemble request, Optional<UUID> wanted)
      throws IOException, InterruptedException {
    lock.lockInterruptibly();
    try {
      if (ended) {
        throw ArrayException.failed("the node is stopping");
      }
      OfflineArray gone = away.get(request.array());
      if (gone == null || !gone.pathLost()) {
        checkFree(request.array());
      }
      return start(request, request, wanted);
    } finally {
      lock.unlock();
    }
  }

  /**
   * Starts a clustered array without its missing members, if {@link DegradedStartPolicy} currently
   * allows a degraded start.
   *
   * @param wanted the array UUID that is used to search for more members; empty if the operator
   *     listed the disks
   * @param unwanted a check that returns true to cancel the start. No other array can start or stop
   *     during the check
   * @return whether the array has started
   */
  boolean startDegraded(
      NodeRequest.Assemble asked,
      UUID uuid,
      Optional<UUID> wanted,
      long sinceMillis,
      BooleanSupplier unwanted)
      throws IOException {
    if (asked.readOnly() || !starter.degradedStarts().isDue(asked.array(), uuid, sinceMillis)) {
      return false;
    }
    var degraded =
        NodeRequest.Assemble.of(asked.array(), asked.disks())
            .withRun(true)
            .withCoherent(asked.coherent());
    lock.lock();
    try {
      if (ended || runs(asked.array()) || unwanted.getAsBoolean()) {
        return false;
      }
      RunningArray _ = start(asked, degraded, wanted, DegradedStartMode.PROVEN_DEGRADED);
      return true;
    } finally {
      lock.unlock();
    }
  }

  /** Records that an operator has stopped an array that this node was waiting to start. */
  void abandoned(UUID uuid) {
    starter.degradedStarts().stoppedByOperator(uuid, false);
  }

  /** Throws an exception if an array of this node already has the given name. */
  public void checkFree(String name) throws ArrayException {
    if (running.containsKey(name) || away.containsKey(name)) {
      throw ArrayException.failed("%s is assembled already; stop it first".formatted(name));
    }
  }

  /**
   * Starts an array. The caller must hold the lock.
   *
   * @param asked the request as the operator made it
   * @param now the request, adjusted to the disks that are currently available
   * @param wanted the UUID of the array, if it is known
   */
  private RunningArray start(
      NodeRequest.Assemble asked, NodeRequest.Assemble now, Optional<UUID> wanted)
      throws IOException {
    return start(asked, now, wanted, DegradedStartMode.AS_REQUESTED);
  }

  private RunningArray start(
      NodeRequest.Assemble asked,
      NodeRequest.Assemble now,
      Optional<UUID> wanted,
      DegradedStartMode mode)
      throws IOException {
    Set<String> renamed =
        all().stream()
            .filter(one -> !one.hasSameNameOnDisk())
            .map(RunningArray::name)
            .collect(toSet());
    AssemblyDiskSelector chosen = catalog.decide(now, wanted, renamed);
    if (!now.readOnly()) {
      for (String disk : chosen.disks()) {
        checkNotRunning(disk);
      }
    }
    List<String> notices = new ArrayList<>(chosen.notices());
    Mirror mirror;
    try {
      mirror = starter.start(chosen.request(), mode, notices);
    } catch (CoherenceRequiredException e) {
      LOG.log(
          Level.INFO,
          "{0} starts in coherent mode because the other nodes use that mode",
          now.array());
      return start(asked.withCoherent(true), now.withCoherent(true), wanted, mode);
    }
    RunningArray array = offer(asked, wanted.isPresent(), mirror, notices);
    away.remove(array.name());
    events.publish(NodeEventFactory.assembled(events.now(), array.name()));
    array
        .shared()
        .ifPresent(shared -> {
          BackgroundTasks.onSuccess(
              shared.lost(), why -> env.ioWhenPossible(() -> lost(array, why)));
          namesakes.ifPresent(ArrayNameConflictDetector::changed);
        });
    return array;
  }

  /**
   * Makes a started array available to operators and NBD clients, or stops it if that fails.
   */
  private RunningArray offer(
      NodeRequest.Assemble asked, boolean foundByUuid, Mirror mirror, List<String> notices) {
    try {
      RunningArray array = new RunningArray(asked, foundByUuid, mirror, notices, env.ticker());
      follow(array);
      loadDamage(array);
      before.forEach(one -> one.accept(array));
      frontEnds.forEach(frontEnd -> frontEnd.offer(array));
      // Publish the array after its export, because a client that sees the array connects to it.
      running.put(array.name(), array);
      return array;
    } catch (RuntimeException | Error e) {
      mirror.array().aboutToClose();
      removeExport(asked.array());
      OpenDiskSet.closeAfter(mirror, e);
      throw e;
    }
  }

  /**
   * Loads the record of damaged sectors for an array that has no checksums, so that overwriting a
   * sector still removes it from the record. Otherwise, sectors that have since been overwritten
   * would be listed as damaged when checksums are turned on again.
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
   * Takes an array offline after this node has lost access to its disks. The export is removed until they respond again.
   */
  private void lost(RunningArray array, DiskPathLossReason why) {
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
      ReassemblyParameters _ = withdraw(array, reason, true);
      tryLater(array.name());
    } finally {
      lock.unlock();
    }
  }

  private void tryLater(String name) {
    backoff.lost(name, () -> tryReassemble(name));
  }

  /** Tries to reassemble an array. Returns true if no further attempt is needed. */
  private boolean tryReassemble(String name) {
    OfflineArray gone = away.get(name);
    try {
      if (gone != null && gone.pathLost() && reassemble(gone, () -> false)) {
        LOG.log(Level.INFO, "{0}: its disks respond again, so the array is back in use", name);
      }
      return true;
    } catch (IOException | RuntimeException e) {
      LOG.log(Level.INFO, "{0} cannot be restarted yet: {1}", name, e.getMessage());
      return false;
    }
  }

  /**
   * Reassembles an offline array and returns whether it was started. Does nothing if the array has
   * been started or stopped since {@code gone} was recorded.
   *
   * @param unwanted a check that returns true to cancel the start. No other array can start or stop
   *     during the check
   */
  private boolean reassemble(OfflineArray gone, BooleanSupplier unwanted) throws IOException {
    ReassemblyParameters back = gone.reassembly(env.millis());
    NodeRequest.Assemble now;
    try {
      now = back.now(catalog.search()); // The search may take a long time.
    } catch (IOException incomplete) {
      reassembleDegraded(gone, unwanted, incomplete);
      return true;
    }
    lock.lock();
    try {
      if (ended || unwanted.getAsBoolean() || !gone.equals(away.get(gone.name()))) {
        return false;
      }
      RunningArray _ = start(back.request(), now, Optional.of(back.array()));
      return true;
    } finally {
      lock.unlock();
    }
  }

  private void reassembleDegraded(
      OfflineArray gone, BooleanSupplier unwanted, IOException incomplete) throws IOException {
    ReassemblyParameters back = gone.reassembly();
    BooleanSupplier obsolete = () -> unwanted.getAsBoolean() || !gone.equals(away.get(gone.name()));
    try {
      if (startDegraded(
          back.request(), back.array(), Optional.of(back.array()), gone.sinceMillis(), obsolete)) {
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
      if (array.has(disk)) {
        throw ArrayException.failed(
            "%s is a member of array %s, which is running on this node; first stop that array, or remove the disk from it"
                .formatted(disk, array.name()));
      }
    }
  }

  /** Starts reporting the array's events. */
  private void follow(RunningArray array) {
    String name = array.name();
    MirrorArray mirror = array.mirror();
    array.notices().forEach(notice -> LOG.log(Level.WARNING, "{0}: {1}", name, notice));
    next.changed(array);
    mirror.listen(event -> {
      next.onEvent(array, event);
      NodeEvent told = NodeEventFactory.of(events.now(), name, event);
      boolean isTrouble = told.severity().compareTo(Severity.WARNING) >= 0;
      events.publish(told, LOG, isTrouble ? Level.WARNING : Level.INFO);
    });
  }

  /** Checks whether an array can be shared; see {@link ArrayStarter#checkShareable}. */
  public void checkShareable(RunningArray array, boolean force) throws IOException {
    starter.checkShareable(array, force);
  }

  /** Opens a disk that is to be added to the array; see {@link ArrayStarter#openFor}. */
  public BlockDevice openFor(RunningArray array, String disk, boolean force) throws IOException {
    checkNotRunning(disk);
    return starter.openFor(array, disk, force);
  }

  /**
   * Announces that all arrays are about to be stopped, so that unresponsive disks do not cause long
   * delays.
   */
  public void aboutToStop() {
    running.values().forEach(RunningArray::aboutToStop);
  }

  /**
   * Stops an array. This method completes the pending NBD requests for the array, and then
   * disconnects the NBD clients.
   */
  public void stop(String name) throws IOException, InterruptedException {
    lock.lockInterruptibly();
    try {
      OfflineArray gone = away.remove(name);
      if (gone != null) {
        abandoned(gone.reassembly().array());
        return;
      }
      RunningArray array = find(name);
      array.aboutToStop();
      withdrawFromClients(name);
      running.remove(name);
      boolean last =
          array
              .shared()
              .filter(
                  shared -> shared.lockspace().view().slotsIn(SlotState.Member.class).size() <= 1)
              .isPresent();
      try {
        array.stop();
      } finally {
        starter.degradedStarts().stoppedByOperator(array.uuid(), last);
      }
      namesakes.ifPresent(ArrayNameConflictDetector::changed);
    } finally {
      lock.unlock();
    }
  }

  /**
   * Stops an array, applies a change during the stop, and reassembles the array. Its NBD clients
   * are disconnected.
   *
   * @param reason the reason that is reported to clients
   */
  public RunningArray changeAtStop(String name, String reason, StopChange change)
      throws IOException, InterruptedException {
    lock.lockInterruptibly();
    try {
      RunningArray array = find(name);
      change.plan(array.mirror());
      ReassemblyParameters back = withdraw(array, reason, true);
      try {
        return start(back.request(), back.now(catalog.search()), Optional.of(back.array()));
      } catch (IOException | RuntimeException | Error e) {
        tryLater(name);
        throw e;
      }
    } finally {
      lock.unlock();
    }
  }

  /** A callback that schedules a change to an array, to take effect when the array stops. */
  @FunctionalInterface
  public interface StopChange {
    void plan(MirrorArray array) throws IOException;
  }

  /** Stops the clustered arrays. */
  public void stopShared() throws IOException, InterruptedException {
    lock.lockInterruptibly();
    try {
      away.values().removeIf(OfflineArray::shared);
      IOException first = null;
      for (RunningArray array : running.values()) {
        if (array.shared().isPresent()) {
          array.aboutToStop();
          withdrawFromClients(array.name());
          running.remove(array.name());
          first = stopped(array, first);
        }
      }
      if (first != null) {
        throw first;
      }
    } finally {
      lock.unlock();
    }
  }

  /**
   * Stops one of several arrays, and returns the earliest failure so far. Returns null if no stop
   * has failed.
   */
  private static IOException stopped(RunningArray array, IOException first) {
    try {
      array.stop();
      return first;
    } catch (IOException e) {
      LOG.log(Level.ERROR, "cannot stop {0} cleanly: {1}", array.name(), e.getMessage());
      return first == null ? e : first;
    }
  }

  /**
   * Withdraws the clustered arrays, which are no longer usable after the node has halted. Their exports are removed until {@link #rejoined} restores them. When this method returns, all I/O on these arrays has ended.
   */
  @Override
  public void halted(String reason) {
    lock.lock();
    try {
      for (RunningArray array : running.values()) {
        if (array.shared().isPresent()) {
          ReassemblyParameters _ = withdraw(array, reason, false);
        }
      }
    } finally {
      lock.unlock();
    }
  }

  /** Takes an array out of use, and returns the parameters for reassembling it. */
  private ReassemblyParameters withdraw(RunningArray array, String reason, boolean pathLost) {
    OfflineArray gone = OfflineArray.of(array, reason, pathLost, env.millis());
    array.aboutToStop();
    removeExport(array.name());
    try {
      array.stop();
    } catch (IOException e) {
      LOG.log(Level.INFO, "{0}: {1}", array.name(), e.getMessage());
    } catch (RuntimeException e) {
      LOG.log(Level.ERROR, "stopping " + array.name() + " failed because of a bug", e);
    }
    away.put(gone.name(), gone);
    running.remove(array.name());
    // If no path was lost, the node is out of its cluster and cannot publish its list of arrays.
    if (pathLost) {
      namesakes.ifPresent(ArrayNameConflictDetector::changed);
    }
    return gone.reassembly();
  }

  /** Reassembles the clustered arrays that the node had in use. */
  @Override
  public void rejoined(ClusterNode node) {
    BooleanSupplier over = () -> node.ended().isPresent();
    for (OfflineArray gone : away().stream().filter(one -> !one.pathLost()).toList()) {
      if (over.getAsBoolean() || hasEnded()) {
        return;
      }
      try {
        boolean _ = reassemble(gone, over);
      } catch (IOException | RuntimeException e) {
        LOG.log(Level.WARNING, "{0} cannot be restarted yet: {1}", gone.name(), e.getMessage());
        if (!over.getAsBoolean()
            && away.replace(gone.name(), gone, gone.waitingForDisks(e.getMessage()))) {
          tryLater(gone.name());
        }
      }
    }
  }

  /** Stops all arrays and accepts no new ones. The exports must no longer be in use. */
  public void end() throws IOException {
    lock.lock();
    try {
      ended = true;
      IOException first = null;
      for (RunningArray array : running.values()) {
        first = stopped(array, first);
      }
      running.clear();
      away.clear();
      if (first != null) {
        throw first;
      }
    } finally {
      lock.unlock();
      next.awaitWritten();
    }
  }
}
