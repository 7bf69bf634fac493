package io.mirrorctl.node.targets;

import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.format.MdUuid;
import io.mirrorctl.ha.IscsiHeadGroupMembership;
import io.mirrorctl.iscsi.IscsiTargetLookup;
import io.mirrorctl.iscsi.IscsiTargetLookup.PortalAddress;
import io.mirrorctl.net.Endpoint;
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
 * Manages the iSCSI targets of a node or its cluster, and determines when this node serves each of them. A failover target has no {@code IscsiTargetMultipathMode} and is served by
 * one node (head) at a time. A standalone node is always the head of its own targets. A multi-head
 * target has a multipath mode and is served by several heads together.
 *
 * <p>Threading: any thread. Changes are serialized, and logins do not wait for them.
 */
public final class NodeTargetManager implements Closeable {
  private static final System.Logger LOG = System.getLogger(NodeTargetManager.class.getName());

  /** The portal group tag of failover targets, which is the same on every node. */
  private static final int ONLY_GROUP = 1;

  private final LunArrayProvider arrays;
  private final Env env;
  private final TargetRegistry known;
  private final TargetOperations operations;
  private final TargetLoginHandler logins;

  /** The lock that a thread holds while it changes the served targets. */
  private final ReentrantLock changes = new ReentrantLock();

  /** The arrays that {@link #claim} has made read-only for NBD clients. */
  private final Set<UUID> claimed = new HashSet<>();

  /**
   * A listener for initiator events that operators should know about. Each event has an initiator
   * name and a message. The initiator's name followed by the message forms a complete sentence.
   * When many events are summarized in one report, a count such as "8 more" takes the place of the
   * initiator's name.
   *
   * <p>Threading: called on any thread, and must not block.
   */
  public interface LoginReport {

    /** Called when an initiator's login was rejected. */
    void refused(String initiator, String message);

    /** Called when a session has ended without a logout. */
    void lost(String initiator, String message);
  }

  /** The portals through which initiators connect to this node. */
  public interface PortalControl {
    /**
     * Starts accepting initiators.
     *
     * @param shows called with the addresses before the first initiator connects
     */
    void open(Consumer<List<Endpoint>> shows) throws IOException;

    /**
     * Stops accepting initiators. Existing sessions may continue if other targets still need the
     * portals.
     */
    void close() throws IOException;
  }

  /**
   * Creates the targets of a standalone node.
   *
   * @param directory the directory in which the targets are stored
   */
  public NodeTargetManager(
      String node, Path directory, LunArrayProvider arrays, LoginReport report, Env env) {
    this(new TargetRegistry(node, false, arrays), arrays, report, env);
    known.beginSingle(single(Optional.empty(), new FileTargetStore(directory), null));
    known.setHead(() -> Optional.of(node));
  }

  /** Creates the targets of a node that belongs to a cluster. */
  public NodeTargetManager(String node, LunArrayProvider arrays, LoginReport report, Env env) {
    this(new TargetRegistry(node, true, arrays), arrays, report, env);
  }

  private NodeTargetManager(
      TargetRegistry known, LunArrayProvider arrays, LoginReport report, Env env) {
    this.arrays = arrays;
    this.env = env;
    this.known = known;
    this.operations = new TargetOperations(known, changes);
    this.logins = new TargetLoginHandler(known, report, env);
  }

  /** Returns the current state of the targets. */
  public TargetRegistry known() {
    return known;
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

  private ServedTargets single(
      Optional<IscsiHeadGroupMembership> gates,
      TargetStore store,
      @Nullable BooleanSupplier isHead) {
    return new ServedTargets(
        new LogicalUnitFactory(arrays, store, gates, Optional.empty(), env), isHead);
  }

  /**
   * Loads the stored targets, before any of the arrays is running.
   *
   * @throws IOException if the store cannot be read or is in use by another node; the next change
   *     retries the load
   */
  public void load() throws IOException {
    changes.lock();
    try {
      known.requireSingle().load();
    } finally {
      changes.unlock();
    }
  }

  /**
   * Makes this node the head of the cluster's failover targets, which one head serves at a time.
   *
   * @param gates the manager of this incarnation's gates (the cluster locks that admit commands to
   *     LUNs)
   * @param isHead returns whether this node is still certain to be the only active head
   */
  public void begin(
      IscsiHeadGroupMembership gates, ClusterTargetStore shared, BooleanSupplier isHead)
      throws IOException {
    begin(Optional.of(gates), shared, isHead);
  }

  void begin(Optional<IscsiHeadGroupMembership> gates, TargetStore shared, BooleanSupplier isHead)
      throws IOException {
    changes.lock();
    try {
      known.beginSingle(single(gates, shared, isHead));
      load();
    } finally {
      changes.unlock();
    }
  }

  /**
   * Returns whether the arrays of all failover targets are available. A LUN whose record is lost is
   * ignored, because only an operator can fix it.
   */
  public boolean isReady() {
    return known.list().stream()
        .filter(target -> target.mode().equals("failover"))
        .flatMap(target -> target.luns().stream())
        .noneMatch(lun -> lun.state().equals("waiting"));
  }

  /** Sets the addresses at which initiators find the failover targets. */
  public void servedAt(List<Endpoint> addresses) {
    List<PortalAddress> portals =
        addresses.stream()
            .map(address ->
                new PortalAddress(TargetLoginHandler.advertisedAddress(address), ONLY_GROUP))
            .toList();
    known
        .single()
        .ifPresent(ours -> ours.showAt(new ServedTargets.PortalSet(ONLY_GROUP, () -> portals)));
  }

  /** Notifies all nodes that this node has opened its portals and serves the failover targets. */
  public void announceHead(ClusterTargetStore shared) throws IOException {
    known.setHead(() -> Optional.of(known.node()));
    shared.announceServing(known.node());
  }

  /**
   * Stops accepting logins to the failover targets, and returns when no initiator is connected to
   * them.
   */
  public void shut(PortalControl door) throws IOException {
    known.requireSingle().shut(door);
  }

  /**
   * Stops serving the failover targets on this node. This method reverses {@link #begin}. No
   * initiator may still be connected.
   */
  public void end() throws IOException {
    changes.lock();
    try {
      Optional<ServedTargets> ours = known.single();
      if (ours.isPresent()) {
        known.endSingle(ours.get());
        claim();
        ours.get().clear();
      }
    } finally {
      changes.unlock();
    }
  }

  // Targets with several heads

  /**
   * Makes this node one of the heads that serve the cluster's multi-head targets.
   *
   * @param gates the manager of this incarnation's gates (the cluster locks that admit commands to
   *     LUNs)
   * @param group the tag of this node's portal group
   * @param door the portals. They open when there is a target to serve, but not before {@link
   *     MultiHeadTargetService#begin}
   */
  public MultiHeadTargetService join(
      IscsiHeadGroupMembership gates,
      ClusterTargetStore shared,
      int group,
      PortalControl door,
      InterlinkForwardingService.Setup interlink)
      throws IOException {
    var ours =
        new MultiHeadTargetService(
            known.node(),
            changes,
            group,
            gates,
            shared,
            () -> follow(shared),
            arrays,
            door,
            interlink,
            env);
    known.beginJoint(ours);
    ours.prepare();
    return ours;
  }

  /**
   * Publishes that an array has started or stopped on this node. The change is published
   * immediately, because the next command on another node may depend on it.
   */
  public void arraysChanged() {
    known.joint().ifPresent(MultiHeadTargetService::arraysChanged);
  }

  /** Stops serving the multi-head targets on this node. This method reverses {@link #join}. */
  public void leave() throws IOException {
    Optional<MultiHeadTargetService> ours = known.joint();
    if (ours.isEmpty()) {
      return;
    }
    try {
      // The other heads need this head's state until they have become the masters.
      ours.get().endMastership();
    } finally {
      changes.lock();
      try {
        known.endJoint();
        ours.get().close();
      } finally {
        changes.unlock();
      }
    }
  }

  // Any node of a cluster

  /** Reads the cluster's current targets and the nodes that serve them. */
  public void follow(ClusterTargetStore shared) throws IOException {
    Optional<ClusterTargetStore.Server> server = shared.server();
    changes.lock();
    try {
      if (known.single().isEmpty()) {
        known.setHead(() ->
            server
                .filter(one -> !shared.isGone(one.incarnation()))
                .map(ClusterTargetStore.Server::name));
      }
      List<TargetRecord> records = shared.read();
      // Read the heads after the targets, because a head lists an array as in use before it maps
      // the array.
      IscsiHeadsSnapshot heads = shared.heads();
      if (!records.equals(known.inCluster())) {
        known.setIdentities(shared.identities());
      }
      known.setClusterTargets(records, () -> heads.without(shared::isGone));
      claim();
      Optional<MultiHeadTargetService> ours = known.joint();
      if (ours.isPresent()) {
        ours.get().follow(records, heads);
      }
    } finally {
      changes.unlock();
    }
  }

  /**
   * Makes an array read-only for this node's NBD clients if any node exports the array as a LUN.
   * Targets that only this node serves are skipped, because their logical units protect the arrays
   * themselves.
   */
  private void claim() {
    var luns = new HashSet<UUID>();
    for (TargetRecord target : known.inCluster()) {
      for (TargetRecord.Lun lun : target.luns()) {
        if (known.single().isPresent() && !target.hasMode()) {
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
      List<String> writers = arrays.claimElsewhere(array);
      if (!writers.isEmpty()) {
        LOG.log(
            Level.WARNING,
            "array {0} is a LUN, but NBD clients of this node still write to it and ignore"
                + " SCSI reservations. The LUN may be unavailable until you disconnect these"
                + " clients: {1}",
            MdUuid.format(array),
            String.join(", ", writers));
      }
    }
  }

  /** Releases the target store, so that another process can use it. */
  @Override
  public void close() throws IOException {
    logins.reportSuppressed();
    changes.lock();
    try {
      Optional<ServedTargets> ours = known.single();
      if (ours.isPresent()) {
        ours.get().store().close();
      }
    } finally {
      changes.unlock();
    }
  }
}
