package io.mirrorctl.node.targets;

import static com.google.common.collect.ImmutableSet.toImmutableSet;

import io.mirrorctl.core.env.Await;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.ha.ForwardedCommandWait;
import io.mirrorctl.ha.IscsiHeadGroupMembership;
import io.mirrorctl.ha.ScsiCommandForwarder;
import io.mirrorctl.ha.link.InterlinkPeer;
import io.mirrorctl.iscsi.IscsiTargetLookup.PortalAddress;
import io.mirrorctl.net.Endpoint;
import io.mirrorctl.node.targets.IscsiTargetComponents.Component;
import io.mirrorctl.scsi.PortGroups;
import io.mirrorctl.scsi.ScsiTarget;
import java.io.Closeable;
import java.io.IOException;
import java.io.InterruptedIOException;
import java.lang.System.Logger.Level;
import java.time.Duration;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.UUID;
import java.util.concurrent.locks.ReentrantLock;
import java.util.function.BiFunction;
import java.util.function.BooleanSupplier;

/**
 * A service that runs this node's multi-head iSCSI targets. A multi-head target is served by
 * several cluster nodes (heads) concurrently; see docs/protocols/heads.md. Each instance belongs to
 * one incarnation of the node.
 *
 * <p>Threading: safe to call from any thread. A thread that changes the targets holds the lock of
 * {@link NodeTargetManager}.
 */
public final class MultiHeadTargetService implements Closeable {
  private static final System.Logger LOG = System.getLogger(MultiHeadTargetService.class.getName());

  private static final String RECORDS = "records";
  private static final String LUNS = "luns";
  private static final String INTERLINK = "interlink";
  private static final String PORTALS = "portals";
  private static final String MASTERSHIP = "mastership";

  private static final Duration TAKEOVER_TIMEOUT = Duration.ofSeconds(10);
  private static final Duration POLL_INTERVAL = Duration.ofMillis(20);

  private final String node;
  private final ReentrantLock localChangeLock;
  private final int group;
  private final IscsiHeadGroupMembership headGroup;
  private final ClusterTargetStore store;

  private final TargetChangeLock clusterChangeLock;
  private final TargetChangeLock.ChangeFollower changeFollower;
  private final NodeTargetManager.PortalControl portalControl;
  private final IscsiHeadRegistry headRegistry;
  private final ServedTargets served;
  private final LunMasterElection election;
  private final IscsiHaAdminOperations operations;
  private final ScsiCommandForwarder proxy;
  private final ScsiCommandForwardingEndpoint link;

  /**
   * The components of this head, which stop in reverse order. When this head stops, it first hands
   * the master role for its LUNs over to other heads. The portals close after the LUNs have been
   * handed over. Finally, the stopping head notifies the other heads that it no longer has any
   * arrays.
   */
  private final IscsiTargetComponents components;

  private final Env env;

  /** The lock that a thread holds while it publishes this head's registration. */
  private final ReentrantLock publishLock = new ReentrantLock();

  private volatile List<String> portals = List.of();
  private volatile boolean open;
  private boolean portalsEnabled;

  /**
   * Creates the service for the multi-head targets on this head.
   *
   * @param localChangeLock the lock that serializes changes to the targets that this node serves
   * @param group the tag of this node's portal group
   * @param changeFollower makes this node apply the changes of other heads
   * @param interlink the interlink settings of this node
   */
  MultiHeadTargetService(
      String node,
      ReentrantLock localChangeLock,
      int group,
      IscsiHeadGroupMembership headGroup,
      ClusterTargetStore store,
      TargetChangeLock.ChangeFollower changeFollower,
      BackingArrayProvider arrays,
      NodeTargetManager.PortalControl portalControl,
      ScsiCommandForwardingEndpoint.Setup interlink,
      Env env) {
    this.node = node;
    this.env = env;
    this.localChangeLock = localChangeLock;
    this.group = group;
    this.headGroup = headGroup;
    this.store = store;
    this.changeFollower = changeFollower;
    this.clusterChangeLock = new TargetChangeLock(headGroup.lockspace(), changeFollower, env);
    this.portalControl = portalControl;
    this.headRegistry = new IscsiHeadRegistry(group, store);
    this.proxy = new ScsiCommandForwarder(this::scsiTarget, headGroup.standing(), env);
    BiFunction<UUID, IscsiTargetMultipathMode, PortGroups> groups =
        (array, mode) -> new IscsiHeadPortGroups(array, mode, group, headRegistry::heads, proxy);
    var unitFactory =
        new LogicalUnitFactory(arrays, store, Optional.of(headGroup), Optional.of(groups), env);
    this.served = new ServedTargets(unitFactory, headGroup::hasLease);
    this.link =
        new ScsiCommandForwardingEndpoint(
            interlink,
            node,
            group,
            headGroup.incarnation(),
            headRegistry::heads,
            served,
            proxy,
            env);
    this.election = new LunMasterElection(group, headRegistry::withCurrentLiveness, env);
    this.operations = new IscsiHaAdminOperations(node, served, election, headRegistry, env);
    this.components =
        new IscsiTargetComponents(
            new Component(
                RECORDS,
                clusterChangeLock::register,
                clusterChangeLock,
                () -> headGroup.hasLease() ? "ok" : "held"),
            new Component(
                LUNS,
                changeFollower::applyChanges,
                served::clear,
                () -> isReady() ? "ready" : "waiting"),
            new Component(INTERLINK, link::startIfNeeded, link, this::linkState),
            new Component(
                PORTALS, this::openPortals, this::closePortals, () -> open ? "open" : "closed"),
            new Component(
                MASTERSHIP,
                this::refresh,
                this::handOver,
                () -> isMasterOfAny() ? "master" : "slave"));
  }

  private Optional<ScsiTarget> scsiTarget(String name) {
    return served.find(name).map(ServedTarget::scsi);
  }

  private String linkState() {
    return link.status().map(now -> now.up() ? "up" : "down").orElse("none");
  }

  private boolean isMasterOfAny() {
    return served.units().values().stream()
        .anyMatch(unit ->
            heads()
                .master(unit.state().record().roles(), unit.array())
                .filter(head -> head.entry().group() == group)
                .isPresent());
  }

  ServedTargets served() {
    return served;
  }

  List<ForwardedCommandWait> forwardedCommands() {
    return proxy.waits();
  }

  IscsiHeadsSnapshot heads() {
    return headRegistry.heads();
  }

  // Changes

  /**
   * Applies all earlier changes of other heads, and then runs the given change to the targets under
   * the cluster-wide change lock.
   *
   * @param affectsAllHeads whether all heads must know about the change before this method returns
   */
  String withChangeLock(BooleanSupplier affectsAllHeads, Await.Task<String> change)
      throws IOException {
    return clusterChangeLock.runExclusively(() -> {
      changeFollower.applyChanges();
      boolean mustAwaitHeads = affectsAllHeads.getAsBoolean();
      String result = change.run();
      if (mustAwaitHeads) {
        clusterChangeLock.awaitAllHeads();
        removeUnmappedLunRecords();
      }
      return result;
    });
  }

  boolean hasInterlink() {
    return link.isConfigured();
  }

  /**
   * Makes this head the master of a new LUN, so that the other heads find a master when they learn
   * of the LUN.
   */
  void becomeMaster(UUID array) throws IOException {
    awaitReady(served.units().get(array));
    refresh();
    election.awaitElection(array);
  }

  /**
   * Waits until a LUN is ready. The LUN's array can be briefly unavailable while a surviving node
   * takes over from a dead node.
   */
  private void awaitReady(LogicalUnitFactory.Unit lun) throws IOException {
    long deadline = env.ticker().read() + TAKEOVER_TIMEOUT.toNanos();
    try {
      while (!lun.isReady() && env.ticker().read() - deadline < 0) {
        env.sleep(POLL_INTERVAL);
      }
    } catch (InterruptedException e) {
      Thread.currentThread().interrupt();
      throw (IOException) new InterruptedIOException("interrupted").initCause(e);
    }
  }

  /**
   * Returns the initiators that are connected to a target at other heads, with the names of those
   * heads.
   */
  List<String> remoteInitiators(String target) {
    return heads().sessions(target).stream()
        .filter(session ->
            // The sessions of this node are excluded, because its own targets have more current
            // data on them.
            !session.head().equals(node))
        .map(session -> "%s (at %s)".formatted(session.initiator(), session.head()))
        .distinct()
        .toList();
  }

  /**
   * Returns the initiators that are logged in to other heads but can reach a LUN's array only
   * through this head.
   */
  List<String> dependentInitiators(TargetRecord target, UUID array) {
    boolean isAlone =
        heads().all().values().stream()
            .noneMatch(head -> head.entry().group() != group && head.runsArray(array));
    return isAlone && target.mode().equals(Optional.of(IscsiTargetMultipathMode.PROXY))
        ? remoteInitiators(target.name())
        : List.of();
  }

  /**
   * Removes the stored state of arrays that are no longer LUNs. Called once all heads know about a
   * change to the targets.
   */
  private void removeUnmappedLunRecords() throws IOException {
    Set<UUID> luns =
        store.read().stream()
            .flatMap(target -> target.luns().stream())
            .map(TargetRecord.Lun::arrayUuid)
            .collect(toImmutableSet());
    for (UUID array : store.luns()) {
      if (!luns.contains(array)) {
        store.removeLun(array);
      }
    }
  }

  /** Starts serving the targets in the given records, jointly with the given heads. */
  void applyClusterState(List<TargetRecord> records, IscsiHeadsSnapshot heads) throws IOException {
    headRegistry.updateOthers(heads);
    served.reconcile(records);
    updatePortals();
    if (portalsEnabled) {
      // Publish this head's sessions now, because the head that changed the targets may need to
      // know which initiators are connected here.
      refresh();
    }
  }

  /**
   * Returns whether the arrays of all LUNs are in use on this head or, in proxy mode, on another
   * head. A LUN that has lost its stored state is ignored. Only an operator can fix such a LUN, so
   * waiting would not help.
   */
  public boolean isReady() {
    return served.units().values().stream()
        .allMatch(unit -> unit.isReady() || unit.state().isLost() || isServedByProxy(unit));
  }

  /** Returns whether the interlink connects two other heads and therefore excludes this one. */
  public boolean isOutsideLinkedPair() {
    return heads().isOutsideLinkedPair(group);
  }

  private boolean isServedByProxy(LogicalUnitFactory.Unit unit) {
    return unit.groups().masterForwarder() != null
        && unit.state().isServed()
        && heads().anyHeadRuns(unit.array());
  }

  /** Sets up the LUNs whose arrays are in use on this node, but does not accept initiators yet. */
  void prepare() throws IOException {
    components.startThrough(LUNS);
  }

  /** Starts serving all targets. */
  public void start() throws IOException {
    components.startThrough(MASTERSHIP);
  }

  /**
   * Allows the portals to open. After this call, this head accepts initiators whenever it has a
   * target to serve.
   */
  private void openPortals() throws IOException {
    localChangeLock.lock();
    try {
      portalsEnabled = true;
      updatePortals();
    } finally {
      localChangeLock.unlock();
    }
  }

  /** Opens or closes the portals as needed. */
  void updatePortals() throws IOException {
    boolean shouldBeOpen = portalsEnabled && !served.all().isEmpty();
    if (shouldBeOpen && !open) {
      portalControl.open(this::advertise);
      open = true;
    } else if (!shouldBeOpen && open) {
      open = false;
      portals = List.of();
      served.closePortals(portalControl);
    }
  }

  /**
   * Advertises the targets, so that initiators can discover them and their LUNs through this head.
   */
  private void advertise(List<Endpoint> addresses) {
    portals = addresses.stream().map(TargetLoginHandler::advertisedAddress).toList();
    headRegistry.updateSelf(registration());
    served.advertiseAt(new ServedTargets.PortalSet(group, this::allPortals));
  }

  private List<PortalAddress> allPortals() {
    var all = new ArrayList<PortalAddress>();
    portals.forEach(address -> all.add(new PortalAddress(address, group)));
    for (IscsiHeadsSnapshot.Head head : heads().all().values()) {
      if (head.entry().group() != group) {
        head.entry()
            .addresses()
            .forEach(address -> all.add(new PortalAddress(address, head.entry().group())));
      }
    }
    return all;
  }

  // Heads

  /**
   * Reads the registrations that all heads have published so far. Does nothing if this head has
   * lost its lease.
   */
  void catchUp() throws IOException {
    if (headGroup.hasLease()) {
      var _ =
          Await.response(headGroup.lockspace().catchUp(), "determining which nodes serve targets");
      headRegistry.updateOthers(store.heads());
    }
  }

  /**
   * Publishes this head's registration and ensures that each LUN has a master. Must be called
   * periodically.
   */
  public void refresh() throws IOException {
    publishLock.lock();
    try {
      link.startIfNeeded();
      headRegistry.publish(registration());
      election.checkMasters(served.units());
    } finally {
      publishLock.unlock();
    }
  }

  /**
   * Publishes this head's list of arrays after an array has been assembled or stopped. The other
   * heads can see the new list when this method returns.
   */
  void onArraysChanged() {
    if (open) {
      try {
        refresh();
      } catch (IOException e) {
        LOG.log(
            Level.DEBUG,
            "the list of arrays of node {0} will be published later: {1}",
            node,
            e.getMessage());
      }
    }
  }

  private IscsiHeadRegistration registration() {
    List<String> arrays =
        served.units().values().stream()
            .filter(LogicalUnitFactory.Unit::isReady)
            .map(unit -> unit.array().toString())
            .sorted()
            .toList();
    Map<String, List<TargetStatus.Session>> sessions = new HashMap<>();
    served.all().forEach(target -> sessions.put(target.record().name(), target.sessions(node)));
    return registration(arrays, sessions);
  }

  private IscsiHeadRegistration registration(
      List<String> arrays, Map<String, List<TargetStatus.Session>> sessions) {
    return new IscsiHeadRegistration(
        group, node, headGroup.incarnation(), portals, link.address(), arrays, sessions);
  }

  IscsiHeadsStatus status(Map<Long, String> pendingDeaths) {
    return new IscsiHeadsStatusBuilder(node, heads(), served, pendingDeaths)
        .status(components.status(), link.status(), link.other().map(InterlinkPeer::name));
  }

  /**
   * Reads the latest changes that other nodes have made, and then returns the object that
   * implements the operator commands for the heads.
   */
  IscsiHaAdminOperations operations() throws IOException {
    catchUp();
    return operations;
  }

  /** Removes a head that is permanently down; see {@link TargetOperations#forget}. */
  String forget(String head) throws IOException {
    return clusterChangeLock.runExclusively(() -> {
      IscsiHeadRegistration removed = operations().findHead(head).entry();
      if (headGroup.isMember(removed.group())) {
        throw TargetOperations.refused(
            "cannot forget %s because it is in the cluster; stop it first"
                .formatted(removed.node()));
      }
      operations.clearPreference(removed);
      store.forget(removed);
      changeFollower.applyChanges();
      return "%s was removed from the list of iSCSI heads".formatted(removed.node());
    });
  }

  /** Transfers the mastership of this head's LUNs to other heads, as far as possible. */
  void handOver() {
    if (headGroup.hasLease()) {
      operations.handOver();
    }
  }

  /**
   * Makes other heads the masters of this head's LUNs, while this head continues to serve
   * initiators. This handover is the first step in stopping a head.
   */
  void resignMastership() throws IOException {
    components.stopThrough(MASTERSHIP);
  }

  private void closePortals() throws IOException {
    portalsEnabled = false;
    updatePortals();
    publishIdle();
  }

  /**
   * Notifies the other heads that this head cannot become the master and that it has no sessions.
   */
  private void publishIdle() {
    publishLock.lock();
    try {
      // Without a lease, the other heads already treat this head as offline.
      if (headGroup.hasLease()) {
        store.publish(registration(List.of(), Map.of()));
      }
    } catch (IOException e) {
      LOG.log(
          Level.INFO,
          "cannot unregister node {0} as an iSCSI head; it stays registered until it"
              + " leaves the cluster: {1}",
          node,
          e.getMessage());
    } finally {
      publishLock.unlock();
    }
  }

  /** Stops applying the target changes that other heads make. */
  void stopFollowing() {
    clusterChangeLock.stopFollowing();
  }

  /** Stops serving and disconnects the remaining initiators. */
  @Override
  public void close() throws IOException {
    stopFollowing();
    components.stopThrough(RECORDS);
  }
}
