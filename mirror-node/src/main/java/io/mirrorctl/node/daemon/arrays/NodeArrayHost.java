package io.mirrorctl.node.daemon.arrays;

import static java.util.stream.Collectors.toSet;

import io.mirrorctl.cluster.CoherenceRequiredException;
import io.mirrorctl.cluster.DiskPathLossReason;
import io.mirrorctl.cluster.reconcile.ArrayHost;
import io.mirrorctl.cluster.reconcile.ArrayHost.CloseCause;
import io.mirrorctl.cluster.reconcile.ArrayState;
import io.mirrorctl.cluster.reconcile.DesiredArray;
import io.mirrorctl.cluster.reconcile.StartPermission;
import io.mirrorctl.core.Mirror;
import io.mirrorctl.core.array.ArrayException;
import io.mirrorctl.core.array.internal.assembly.AssemblyNotice;
import io.mirrorctl.core.env.BackgroundTasks;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.readd.DiskId;
import io.mirrorctl.core.readd.FailureRecording;
import io.mirrorctl.dlm.lock.SlotState;
import io.mirrorctl.nbd.ExclusiveClientAttachLock;
import io.mirrorctl.node.daemon.NodeEvent;
import io.mirrorctl.node.daemon.NodeRequest;
import io.mirrorctl.node.daemon.Severity;
import io.mirrorctl.node.daemon.disks.AssemblyDiskSelector;
import io.mirrorctl.node.daemon.disks.CurrentDiskRecordStore;
import io.mirrorctl.node.daemon.disks.CurrentDiskRecordStore.Requirement;
import io.mirrorctl.node.daemon.disks.DesiredArrayDiskFinder;
import io.mirrorctl.node.daemon.disks.DiskCatalog;
import io.mirrorctl.node.daemon.disks.DiskSearchPatterns;
import io.mirrorctl.node.daemon.disks.LastKnownDisks;
import io.mirrorctl.node.daemon.disks.OpenDiskSet;
import io.mirrorctl.node.daemon.disks.PoolFileNames;
import io.mirrorctl.node.daemon.events.EventFeed;
import io.mirrorctl.node.daemon.events.NodeEventFactory;
import java.io.IOException;
import java.lang.System.Logger.Level;
import java.util.ArrayList;
import java.util.Collection;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.UUID;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.locks.ReentrantLock;
import java.util.function.BiConsumer;
import java.util.function.Consumer;
import java.util.function.Supplier;
import java.util.stream.Stream;

/**
 * The {@link ArrayHost} of a node. It assembles arrays from real disks, offers them to every {@link
 * ProtocolFrontEnd}, and reports their events.
 *
 * <p>Threading: see {@link ArrayHost}. Only assemblies that have a disk in common wait for each
 * other.
 */
final class NodeArrayHost implements ArrayHost<RunningArray> {
  private static final System.Logger LOG = System.getLogger(NodeArrayHost.class.getName());

  private final ArrayAssembler assembler;
  private final DiskCatalog catalog;
  private final CurrentDiskRecordStore currentDisks;
  private final LocalFailureRecords failureRecords;
  private final RestartStateRecorder restartState;
  private final EventFeed events;
  private final Env env;
  private final BiConsumer<RunningArray, DiskPathLossReason> pathLossListener;
  private final Optional<ArrayNameConflictDetector> nameConflictDetector;
  private final List<ProtocolFrontEnd> frontEnds = new CopyOnWriteArrayList<>();
  private final List<Consumer<RunningArray>> startListeners = new CopyOnWriteArrayList<>();

  private volatile VolumeDisks volumes = VolumeDisks.NONE;

  /** The arrays whose disks are open, including those that are not running yet or any longer. */
  private final Set<RunningArray> open = ConcurrentHashMap.newKeySet();

  /** An index of {@link #open}, because periodic tasks look up every volume by its UUID. */
  private final Map<UUID, List<RunningArray>> openByUuid = new ConcurrentHashMap<>();

  /** The locks that writable assemblies hold, by disk name. */
  private final Map<String, ReentrantLock> diskLocks = new ConcurrentHashMap<>();

  /** Orders the publications of this node's arrays, so that the last one is the most recent. */
  private final ReentrantLock publishLock = new ReentrantLock();

  NodeArrayHost(
      ArrayAssembler assembler,
      DiskCatalog catalog,
      RestartStateRecorder restartState,
      Supplier<Collection<RunningArray>> running,
      BiConsumer<RunningArray, DiskPathLossReason> pathLossListener,
      EventFeed events,
      Env env) {
    this.assembler = assembler;
    this.catalog = catalog;
    this.currentDisks = new CurrentDiskRecordStore(catalog.lastKnownDisks());
    this.failureRecords = new LocalFailureRecords(catalog.lastKnownDisks());
    this.restartState = restartState;
    this.pathLossListener = pathLossListener;
    this.events = events;
    this.env = env;
    this.nameConflictDetector = assembler.newNameConflictDetector(running);
  }

  void addFrontEnd(ProtocolFrontEnd frontEnd) {
    frontEnds.add(frontEnd);
  }

  List<ProtocolFrontEnd> frontEnds() {
    return List.copyOf(frontEnds);
  }

  void addStartListener(Consumer<RunningArray> listener) {
    startListeners.add(listener);
  }

  @Override
  public List<String> findDisks(DesiredArray array) throws IOException {
    var finder = new DesiredArrayDiskFinder(catalog);
    Optional<List<String>> files = volumes.filesToStart(array);
    return files.isPresent() ? finder.findListed(array.withDisks(files.get())) : finder.find(array);
  }

  void setVolumes(VolumeDisks value) {
    volumes = value;
  }

  LocalFailureRecords failureRecords() {
    return failureRecords;
  }

  VolumeDisks volumes() {
    return volumes;
  }

  /** Returns whether the disks of an array are open, even if it is not running. */
  boolean isOpen(UUID array) {
    return openByUuid.containsKey(array);
  }

  /** Returns the instances of an array whose disks are open, even if they are not running. */
  List<RunningArray> openInstances(UUID array) {
    return openByUuid.getOrDefault(array, List.of());
  }

  private void addOpen(RunningArray array) {
    open.add(array);
    openByUuid.merge(
        array.uuid(),
        List.of(array),
        (known, added) -> Stream.concat(known.stream(), added.stream()).toList());
  }

  private void removeOpen(RunningArray array) {
    open.remove(array);
    openByUuid.computeIfPresent(
        array.uuid(),
        (_, known) -> {
          List<RunningArray> rest = known.stream().filter(one -> !one.equals(array)).toList();
          return rest.isEmpty() ? null : rest;
        });
  }

  List<UUID> lastKnownVolumes() {
    return catalog.lastKnownDisks().volumes();
  }

  List<String> lastKnownDisks(String name) {
    return catalog.lastKnownDisks().of(name).stream()
        .flatMap(last -> last.disks().stream())
        .toList();
  }

  ExclusiveClientAttachLock.Claim localClaim(UUID array) {
    return catalog.lastKnownDisks().claim(array);
  }

  /** Removes what this node has recorded about the disks of an array that no longer exists. */
  void erase(UUID array) throws IOException {
    diskLocks.keySet().removeIf(disk -> disk.contains(array.toString()));
    assembler.degradedStartPolicy().inSyncRecords().discard(array);
    currentDisks.erase(array);
    catalog.lastKnownDisks().erase(array);
  }

  @Override
  public boolean haveCommonDisk(List<String> first, List<String> second) {
    return first.stream().anyMatch(disk -> DiskSearchPatterns.isAmong(disk, second));
  }

  @Override
  public boolean voteOnCurrentDisks(DesiredArray array) throws IOException {
    Optional<UUID> uuid = uuidOf(array);
    if (uuid.isPresent()) {
      // An unshared array needs no vote, and the proof explains a missing record.
      boolean _ = assembler.degradedStartPolicy().vote(uuid.get());
    }
    return uuid.isPresent();
  }

  @Override
  public boolean proveCurrentDisks(DesiredArray array) throws IOException {
    Optional<UUID> uuid = uuidOf(array);
    if (uuid.isEmpty()) {
      return false;
    }
    DegradedStartPolicy cluster = assembler.degradedStartPolicy();
    if (cluster.isClusterMember()
        && cluster.inSyncRecords().load(uuid.get()).isPresent()
        && !currentDisks.hasRecord(uuid.get())) {
      return cluster.proveCurrentDisks(uuid.get());
    }
    currentDisks.prove(uuid.get(), Map.of());
    return true;
  }

  /** Returns the declared UUID, or else that of the array that last ran under the same name. */
  private Optional<UUID> uuidOf(DesiredArray array) {
    return array
        .uuid()
        .or(() -> catalog.lastKnownDisks().of(array.name()).map(LastKnownDisks.ArrayDisks::array));
  }

  @Override
  public RunningArray assemble(DesiredArray array, List<String> found, StartPermission permission)
      throws IOException {
    List<String> disks = found;
    if (array.source() == DesiredArray.Source.RESTART
        && permission.degraded() == StartPermission.Degraded.IF_PROVEN) {
      // This start follows a failed search, which may have been a refusal to start the volume.
      disks = volumes.filesToStart(array).orElse(found);
    }
    try {
      return assemble(array, disks, permission, array.settings().coherent());
    } catch (CoherenceRequiredException e) {
      LOG.log(
          Level.INFO,
          "{0} starts in coherent mode because the other nodes use that mode",
          array.name());
      return assemble(array, disks, permission, true);
    }
  }

  private RunningArray assemble(
      DesiredArray array, List<String> disks, StartPermission permission, boolean coherent)
      throws IOException {
    boolean readOnly = array.settings().readOnly();
    boolean needsProof = permission.degraded() == StartPermission.Degraded.IF_PROVEN;
    var request =
        new NodeRequest.Assemble(
            array.name(),
            // A restart keeps the former members too, because they may be re-added later.
            array.source() == DesiredArray.Source.RESTART ? array.disks() : disks,
            permission.degraded() == StartPermission.Degraded.ALLOWED,
            readOnly,
            permission.force(),
            coherent);
    var effective =
        new NodeRequest.Assemble(
            array.name(), disks, request.run() || needsProof, readOnly, request.force(), coherent);
    Set<String> renamed =
        open.stream()
            .filter(one -> !one.hasSameNameOnDisk())
            .map(RunningArray::name)
            .collect(toSet());
    AssemblyDiskSelector selection = catalog.selectDisks(effective, array.uuid(), renamed);
    List<String> written = readOnly ? List.of() : selection.disks();
    List<ReentrantLock> locks =
        written.stream()
            .sorted()
            .map(disk -> diskLocks.computeIfAbsent(disk, _ -> new ReentrantLock()))
            .toList();
    locks.forEach(ReentrantLock::lock);
    try {
      for (String disk : written) {
        checkNotRunning(disk);
      }
      List<AssemblyNotice> notices = new ArrayList<>(selection.notices());
      Mirror mirror =
          assembler.start(
              selection.request(),
              needsProof ? DegradedStartMode.PROVEN_DEGRADED : DegradedStartMode.AS_REQUESTED,
              currentDisks.forAssembly(requirement(array, permission)),
              failureRecords,
              disk -> isWanted(disk, array, needsProof),
              notices);
      try {
        var started =
            new RunningArray(request, array.uuid().isPresent(), mirror, notices, env.ticker());
        if (needsProof && started.status().degraded()) {
          // No member fails in this case, so no other event would alert the operator.
          events.publish(
              NodeEventFactory.startedDegraded(events.now(), array.name()), LOG, Level.WARNING);
        }
        addOpen(started);
        return started;
      } catch (RuntimeException | Error e) {
        OpenDiskSet.closeAfterFailure(mirror, e);
        throw e;
      }
    } finally {
      locks.forEach(ReentrantLock::unlock);
    }
  }

  /**
   * Implements {@link FailureRecording#isWanted}. The start of a volume by its UUID leaves no
   * member out. Names are compared as text, because the path of a missing disk may hang.
   */
  private boolean isWanted(DiskId missing, DesiredArray array, boolean automatic) {
    boolean byUuid = array.uuid().isPresent();
    if (array.source() == DesiredArray.Source.VOLUME
        || (byUuid && array.disks().stream().anyMatch(PoolFileNames::isPoolFile))) {
      return true;
    }
    return missing.isIdentified()
        ? array.disks().contains(missing.name())
            || (byUuid && catalog.scanner().lists(missing.name()))
        : automatic;
  }

  private static Requirement requirement(DesiredArray array, StartPermission permission) {
    return switch (permission.degraded()) {
      case ALLOWED -> Requirement.NONE;
      case IF_PROVEN -> Requirement.PROOF;
      case REFUSED ->
          switch (array.source()) {
            case COMMAND, COMMAND_LINE -> Requirement.NONE;
            case CONFIGURATION, VOLUME, REMEMBERED, RESTART -> Requirement.NO_CONTRADICTION;
          };
    };
  }

  /**
   * Refuses a disk that belongs to a running array, with a clearer message than a generic "in use"
   * error.
   */
  void checkNotRunning(String disk) throws ArrayException {
    for (RunningArray array : open) {
      if (array.hasDisk(disk)) {
        throw ArrayException.failed(
            "%s is a member of array %s, which is running on this node; first stop that array, or remove the disk from it"
                .formatted(disk, array.name()));
      }
    }
  }

  @Override
  public void offer(RunningArray array) {
    try {
      subscribeToEvents(array);
      array.mirror().damage().loadWithoutChecksums();
      array.shared().ifPresent(shared -> shared.setClients(new FrontEndClients(array, frontEnds)));
      startListeners.forEach(one -> one.accept(array));
      frontEnds.forEach(frontEnd -> frontEnd.offer(array));
    } catch (RuntimeException | Error e) {
      try {
        withdraw(array);
      } catch (InterruptedException _) {
        Thread.currentThread().interrupt();
      }
      try {
        close(array, CloseCause.SHUTDOWN);
      } catch (IOException closeFailure) {
        e.addSuppressed(closeFailure);
      }
      throw e;
    }
  }

  /** Starts reporting the array's events. */
  private void subscribeToEvents(RunningArray array) {
    String name = array.name();
    array.notices().forEach(notice -> LOG.log(Level.WARNING, "{0}: {1}", name, notice));
    restartState.onDisksChanged(array);
    array
        .mirror()
        .listen(event -> {
          restartState.onEvent(array, event);
          NodeEvent nodeEvent = NodeEventFactory.of(events.now(), name, event);
          boolean isWarning = nodeEvent.severity().compareTo(Severity.WARNING) >= 0;
          events.publish(nodeEvent, LOG, isWarning ? Level.WARNING : Level.INFO);
        });
  }

  @Override
  public void checkUnused(RunningArray array) throws IOException {
    for (ProtocolFrontEnd frontEnd : frontEnds) {
      frontEnd.checkUnused(array);
    }
  }

  @Override
  public void withdraw(RunningArray array) throws InterruptedException {
    array.keepLastSummary();
    array.prepareToStop();
    for (ProtocolFrontEnd frontEnd : frontEnds) {
      frontEnd.withdraw(array.name());
    }
  }

  @Override
  public void close(RunningArray array, CloseCause cause) throws IOException {
    boolean lastNode =
        cause == CloseCause.OPERATOR
            && array
                .shared()
                .filter(
                    shared -> shared.lockspace().view().slotsIn(SlotState.Member.class).size() <= 1)
                .isPresent();
    try {
      array.prepareToStop();
      array.stop();
    } catch (RuntimeException e) {
      if (cause != CloseCause.OFFLINE) {
        throw e;
      }
      // The array must still be restarted, and a halted node must still rejoin.
      LOG.log(Level.ERROR, "stopping " + array.name() + " failed because of a bug", e);
    } finally {
      removeOpen(array);
      if (cause == CloseCause.OPERATOR) {
        onStoppedByOperator(array.uuid(), lastNode);
        publishArrays(array);
      }
    }
    if (cause == CloseCause.OPERATOR) {
      frontEnds.forEach(ProtocolFrontEnd::onArraysChanged);
    }
  }

  private void onStoppedByOperator(UUID array, boolean lastNode) {
    currentDisks.revoke(array);
    assembler.degradedStartPolicy().onStoppedByOperator(array, lastNode);
  }

  @Override
  public boolean isClusterMember() {
    return assembler.degradedStartPolicy().isClusterMember();
  }

  @Override
  public void onStartCancelled(DesiredArray array) {
    uuidOf(array).ifPresent(uuid -> onStoppedByOperator(uuid, false));
  }

  @Override
  public void onStateChanged(
      String name, ArrayState<RunningArray> before, ArrayState<RunningArray> after) {
    after.running().ifPresent(array -> onStarted(array, before));
    Optional<String> reason = after.failure().map(NotRunningArray::describe);
    if (reason.isPresent() && !reason.equals(before.failure().map(NotRunningArray::describe))) {
      LOG.log(
          Level.WARNING,
          after instanceof ArrayState.Offline
              ? "{0} cannot be restarted yet: {1}"
              : "array {0} has not been started yet; assembly will be retried: {1}",
          name,
          reason.get());
    }
    // A stop is published by close, which knows whether the node is shutting down.
    if (!(after instanceof ArrayState.Stopped)) {
      after.running().or(before::running).ifPresent(this::publishArrays);
    }
  }

  /** Publishes this node's shared arrays after one has changed. This may wait for ZooKeeper. */
  private void publishArrays(RunningArray changed) {
    if (changed.isShared() && isClusterMember()) {
      publishLock.lock();
      try {
        nameConflictDetector.ifPresent(ArrayNameConflictDetector::onArraysChanged);
      } finally {
        publishLock.unlock();
      }
    }
  }

  private void onStarted(RunningArray array, ArrayState<RunningArray> before) {
    if (before instanceof ArrayState.Offline) {
      LOG.log(Level.INFO, "{0} is back in use", array.name());
    }
    events.publish(NodeEventFactory.assembled(events.now(), array.name()));
    array
        .shared()
        .ifPresent(shared ->
            BackgroundTasks.onSuccess(
                shared.whenAbandoned(),
                why -> env.ioWhenPossible(() -> pathLossListener.accept(array, why))));
  }
}
