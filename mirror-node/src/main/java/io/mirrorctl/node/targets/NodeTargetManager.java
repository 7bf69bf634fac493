package io.mirrorctl.node.targets;

import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.format.MdUuid;
import io.mirrorctl.ha.IscsiHeadGroupMembership;
import io.mirrorctl.iscsi.IscsiTargetLookup;
import io.mirrorctl.iscsi.IscsiTargetLookup.PortalAddress;
import io.mirrorctl.net.Endpoint;
import io.mirrorctl.node.answer.ReportedState.OfLun;
import java.io.Closeable;
import java.io.IOException;
import java.lang.System.Logger.Level;
import java.nio.file.Path;
import java.util.HashSet;
import java.util.List;
import java.util.Optional;
import java.util.Set;
import java.util.UUID;
import java.util.concurrent.locks.ReentrantLock;
import java.util.function.BooleanSupplier;
import java.util.function.Consumer;
import org.jspecify.annotations.Nullable;

/**
 * Manages the iSCSI targets of a node or its cluster, and determines when this node serves each of
 * them. A failover target has no {@code IscsiTargetMultipathMode} and is served by one node (head)
 * at a time. A standalone node is always the head of its own targets. A multi-head target has a
 * multipath mode and is served by several heads together.
 *
 * <p>Threading: any thread. Changes to the targets are serialized and do not block logins.
 */
public final class NodeTargetManager implements Closeable {
  private static final System.Logger LOG = System.getLogger(NodeTargetManager.class.getName());

  /** The portal group tag of failover targets, which is the same on every node. */
  private static final int SINGLE_HEAD_GROUP = 1;

  private final BackingArrayProvider arrays;
  private final Env env;
  private final TargetRegistry registry;
  private final TargetOperations operations;
  private final TargetLoginHandler logins;

  /** The lock that a thread holds while it changes the served targets. */
  private final ReentrantLock changeLock = new ReentrantLock();

  /** The arrays that {@link #updateNbdWriteProtection} has made read-only for NBD clients. */
  private final Set<UUID> claimed = new HashSet<>();

  /**
   * A listener for initiator events that operators should know about. Each event has an initiator
   * name and a message. The message is worded so that it forms a complete sentence when it follows
   * the initiator's name. When many events are summarized in one report, a count such as "8 more"
   * takes the place of the initiator's name.
   *
   * <p>Threading: called on any thread, and must not block.
   */
  public interface LoginListener {

    /** Called when an initiator's login was rejected. */
    void onLoginRefused(String initiator, String message);

    /** Called when a session has ended without a logout. */
    void onSessionLost(String initiator, String message);
  }

  /** The portals through which initiators connect to this node. */
  public interface PortalControl {
    /**
     * Starts accepting initiators.
     *
     * @param onBound called with the addresses before the first initiator connects
     */
    void open(Consumer<List<Endpoint>> onBound) throws IOException;

    /**
     * Stops accepting initiators. Existing sessions might stay open if other targets still need the
     * portals.
     */
    void close() throws IOException;
  }

  /**
   * Creates the manager for a standalone node.
   *
   * @param directory the directory in which the targets are stored
   */
  public NodeTargetManager(
      String node, Path directory, BackingArrayProvider arrays, LoginListener listener, Env env) {
    this(new TargetRegistry(node, false, arrays), arrays, listener, env);
    registry.setFailoverTargets(
        newFailoverSet(Optional.empty(), new FileTargetStore(directory), null));
    registry.setHead(() -> Optional.of(node));
  }

  /** Creates the manager for a cluster node. */
  public NodeTargetManager(
      String node, BackingArrayProvider arrays, LoginListener listener, Env env) {
    this(new TargetRegistry(node, true, arrays), arrays, listener, env);
  }

  private NodeTargetManager(
      TargetRegistry registry, BackingArrayProvider arrays, LoginListener listener, Env env) {
    this.arrays = arrays;
    this.env = env;
    this.registry = registry;
    this.operations = new TargetOperations(registry, changeLock, env.random());
    this.logins = new TargetLoginHandler(registry, listener, env);
  }

  /** Replaces the default policy, which requires CHAP. Call it before the portals open. */
  public void setChapPolicy(ChapPolicy policy) {
    registry.setChapPolicy(policy);
  }

  /**
   * Returns the initiators that may log in to the target of an array's LUN, and whose latest
   * session with it has not ended with a logout. The node must be standalone.
   */
  public List<String> initiatorsWithoutLogout(UUID array) throws IOException {
    ServedTargets local = registry.requireFailoverTargets();
    return initiatorsWithoutLogout(local.records(), local.store(), array);
  }

  /** Works like {@link #initiatorsWithoutLogout(UUID)} for the targets of a cluster. */
  public static List<String> initiatorsWithoutLogout(ClusterTargetStore store, UUID array)
      throws IOException {
    return initiatorsWithoutLogout(store.read(), store, array);
  }

  private static List<String> initiatorsWithoutLogout(
      List<TargetRecord> targets, TargetStore store, UUID array) throws IOException {
    for (TargetRecord target : targets) {
      if (target.lun(array).isPresent()) {
        return SessionJournal.unfinished(store.sessions(), target.name()).stream()
            .filter(initiator -> target.entryFor(initiator).isPresent())
            .toList();
      }
    }
    return List.of();
  }

  /** Returns the current state of the targets. */
  public TargetRegistry registry() {
    return registry;
  }

  /** Returns the operations that operators can perform on the targets. */
  public TargetOperations operations() {
    return operations;
  }

  /** Returns the interface through which initiators discover the targets and log in. */
  public IscsiTargetLookup logins() {
    return logins;
  }

  // Targets with one head

  private ServedTargets newFailoverSet(
      Optional<IscsiHeadGroupMembership> headGroup,
      TargetStore store,
      @Nullable BooleanSupplier isHead) {
    return new ServedTargets(
        new LogicalUnitFactory(arrays, store, headGroup, Optional.empty(), env), isHead);
  }

  /**
   * Loads the stored targets. Called before any array is running.
   *
   * @throws IOException if the store cannot be read or is in use by another node; the next change
   *     retries the load
   */
  public void load() throws IOException {
    changeLock.lock();
    try {
      registry.requireFailoverTargets().load();
    } finally {
      changeLock.unlock();
    }
  }

  /**
   * Makes this node the head of the cluster's failover targets, which one head serves at a time.
   *
   * @param headGroup the manager of this incarnation's gates (the cluster locks that admit commands
   *     to LUNs)
   * @param isHead returns whether this node is still certain to be the only active head
   */
  public void startFailoverTargets(
      IscsiHeadGroupMembership headGroup, ClusterTargetStore clusterStore, BooleanSupplier isHead)
      throws IOException {
    startFailoverTargets(Optional.of(headGroup), clusterStore, isHead);
  }

  void startFailoverTargets(
      Optional<IscsiHeadGroupMembership> headGroup,
      TargetStore clusterStore,
      BooleanSupplier isHead)
      throws IOException {
    changeLock.lock();
    try {
      registry.setFailoverTargets(newFailoverSet(headGroup, clusterStore, isHead));
      load();
    } finally {
      changeLock.unlock();
    }
  }

  /**
   * Returns whether the arrays of all failover targets are available. A LUN that has lost its
   * stored state is ignored. Only an operator can fix such a LUN, so waiting would not help.
   */
  public boolean isReady() {
    return registry.list().stream()
        .filter(target -> target.mode().equals("failover"))
        .flatMap(target -> target.luns().stream())
        .noneMatch(lun -> OfLun.WAITING.matches(lun.state()));
  }

  /** Sets the addresses at which initiators find the failover targets. */
  public void advertiseAt(List<Endpoint> addresses) {
    List<PortalAddress> portals =
        addresses.stream()
            .map(address ->
                new PortalAddress(TargetLoginHandler.advertisedAddress(address), SINGLE_HEAD_GROUP))
            .toList();
    registry
        .failoverTargets()
        .ifPresent(local ->
            local.advertiseAt(new ServedTargets.PortalSet(SINGLE_HEAD_GROUP, () -> portals)));
  }

  /** Notifies all nodes that this node has opened its portals and serves the failover targets. */
  public void announceHead(ClusterTargetStore clusterStore) throws IOException {
    registry.setHead(() -> Optional.of(registry.node()));
    clusterStore.announceServing(registry.node());
  }

  /**
   * Stops accepting logins to the failover targets, and returns when no initiator is connected to
   * them.
   */
  public void closeFailoverPortals(PortalControl portalControl) throws IOException {
    registry.requireFailoverTargets().closePortals(portalControl);
  }

  /**
   * Stops serving the failover targets on this node. This method reverses {@link
   * #startFailoverTargets}. All initiators must already be disconnected.
   */
  public void stopFailoverTargets() throws IOException {
    changeLock.lock();
    try {
      Optional<ServedTargets> local = registry.failoverTargets();
      if (local.isPresent()) {
        registry.clearFailoverTargets(local.get());
        updateNbdWriteProtection();
        local.get().clear();
      }
    } finally {
      changeLock.unlock();
    }
  }

  // Targets with several heads

  /**
   * Makes this node one of the heads that serve the cluster's multi-head targets.
   *
   * @param headGroup the manager of this incarnation's gates (the cluster locks that admit commands
   *     to LUNs)
   * @param group the tag of this node's portal group
   * @param portalControl the portals. They open when there is a target to serve, but not before
   *     {@link MultiHeadTargetService#start}
   */
  public MultiHeadTargetService joinMultiHead(
      IscsiHeadGroupMembership headGroup,
      ClusterTargetStore clusterStore,
      int group,
      PortalControl portalControl,
      ScsiCommandForwardingEndpoint.Setup interlink)
      throws IOException {
    var local =
        new MultiHeadTargetService(
            registry.node(),
            changeLock,
            group,
            headGroup,
            clusterStore,
            () -> reloadFromCluster(clusterStore),
            arrays,
            portalControl,
            interlink,
            env);
    registry.setMultiHeadService(local);
    local.prepare();
    return local;
  }

  /**
   * Notifies the other heads that an array has started or stopped on this node. The change is
   * published immediately, because the next command on another node may depend on it.
   */
  public void onArraysChanged() {
    registry.multiHeadService().ifPresent(MultiHeadTargetService::onArraysChanged);
  }

  /**
   * Stops serving the multi-head targets on this node. This method reverses {@link #joinMultiHead}.
   */
  public void leaveMultiHead() throws IOException {
    Optional<MultiHeadTargetService> local = registry.multiHeadService();
    if (local.isEmpty()) {
      return;
    }
    try {
      // The other heads need this head's state until they have become the masters.
      local.get().resignMastership();
    } finally {
      changeLock.lock();
      try {
        registry.clearMultiHeadService();
        local.get().close();
      } finally {
        changeLock.unlock();
      }
    }
  }

  // Any node of a cluster

  /** Reads the cluster's current targets and the nodes that serve them. */
  public void reloadFromCluster(ClusterTargetStore clusterStore) throws IOException {
    Optional<ClusterTargetStore.ActiveHead> server = clusterStore.activeHead();
    changeLock.lock();
    try {
      if (registry.failoverTargets().isEmpty()) {
        registry.setHead(() ->
            server
                .filter(one -> !clusterStore.isGone(one.incarnation()))
                .map(ClusterTargetStore.ActiveHead::name));
      }
      List<TargetRecord> records = clusterStore.read();
      // Read the heads after the targets, because a head lists an array as in use before it maps
      // the array.
      IscsiHeadsSnapshot heads = clusterStore.heads();
      if (!records.equals(registry.inCluster())) {
        registry.setIdentities(clusterStore.wwids());
      }
      registry.setClusterTargets(records, () -> heads.withLiveness(clusterStore::isGone));
      updateNbdWriteProtection();
      Optional<MultiHeadTargetService> local = registry.multiHeadService();
      if (local.isPresent()) {
        local.get().applyClusterState(records, heads);
      }
    } finally {
      changeLock.unlock();
    }
  }

  /**
   * Makes an array read-only for this node's NBD clients if any node exports the array as a LUN.
   * Targets that only this node serves are skipped, because their logical units already protect the
   * arrays from NBD writes.
   */
  private void updateNbdWriteProtection() {
    var luns = new HashSet<UUID>();
    for (TargetRecord target : registry.inCluster()) {
      for (TargetRecord.Lun lun : target.luns()) {
        if (registry.failoverTargets().isPresent() && !target.hasMode()) {
          claimed.remove(lun.arrayUuid());
        } else if (!lun.sharedWithNbd()) {
          luns.add(lun.arrayUuid());
        }
      }
    }
    claimed.stream().filter(array -> !luns.contains(array)).forEach(arrays::release);
    claimed.retainAll(luns);
    for (UUID array : luns) {
      claimed.add(array);
      List<String> writers = arrays.claimForRemoteLun(array);
      if (!writers.isEmpty()) {
        LOG.log(
            Level.WARNING,
            "array {0} is exported as a LUN, but NBD clients of this node still write to "
                + "it and ignore SCSI reservations. The LUN may be unavailable until you "
                + "disconnect these clients: {1}",
            MdUuid.format(array),
            String.join(", ", writers));
      }
    }
  }

  /** Releases the target store, so that another process can use it. */
  @Override
  public void close() throws IOException {
    logins.reportSuppressed();
    changeLock.lock();
    try {
      Optional<ServedTargets> local = registry.failoverTargets();
      if (local.isPresent()) {
        local.get().store().close();
      }
    } finally {
      changeLock.unlock();
    }
  }
}
