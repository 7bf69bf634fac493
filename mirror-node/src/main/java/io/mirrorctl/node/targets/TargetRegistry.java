package io.mirrorctl.node.targets;

import static io.mirrorctl.node.targets.TargetOperations.refused;

import io.mirrorctl.ha.ForwardedCommandWait;
import io.mirrorctl.node.answer.CommandException;
import java.io.IOException;
import java.util.Comparator;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.UUID;
import java.util.function.BooleanSupplier;
import java.util.function.Supplier;
import java.util.stream.Stream;
import org.jspecify.annotations.Nullable;

/**
 * A node's registry of iSCSI targets. The registry lists the targets that this node serves and, in
 * a cluster, the targets of the other nodes. A head is a node that serves iSCSI targets. A failover
 * target has no {@code IscsiTargetMultipathMode} and is served by one head at a time. A multi-head
 * target has a multipath mode and is served by several heads concurrently.
 *
 * <p>Threading: one thread at a time modifies the registry, and any thread may read it.
 */
public final class TargetRegistry {
  private final String node;
  private final boolean isClustered;
  private final BackingArrayProvider arrays;

  /**
   * The failover targets, which are served by one head at a time. The field is null when another
   * node of the cluster might be serving these targets.
   */
  private volatile @Nullable ServedTargets failoverTargets;

  /** The multi-head targets; null while this node is not one of their heads. */
  private volatile @Nullable MultiHeadTargetService multiHeadService;

  /**
   * Whether this node has ever served the multi-head targets as a head. A former head becomes a
   * head again when it rejoins the cluster.
   */
  private volatile boolean hasBeenHead;

  /**
   * Tests whether this node's most recent lease for serving targets is still valid. This field
   * keeps its value after the targets are closed, because sessions and logins might still be
   * running.
   */
  private volatile BooleanSupplier hasLease = () -> true;

  /** The display name of the node that serves the failover targets, if there is one. */
  private volatile Supplier<Optional<String>> head = Optional::empty;

  /** The cluster's targets as of the last time that this node read them. */
  private volatile List<TargetRecord> clusterTargets = List.of();

  private volatile Supplier<IscsiHeadsSnapshot> heads = () -> IscsiHeadsSnapshot.NONE;

  /** The WWIDs that the cluster has stored for its LUNs, by array. */
  private volatile Map<UUID, Long> identities = Map.of();

  private volatile ChapPolicy chapPolicy = ChapPolicy.DEFAULT;

  /**
   * A description of how an array is used as a LUN.
   *
   * @param initiators the initiators that are connected to the target, either on this node or on
   *     another head that depends on this node for the LUN
   */
  public record LunUsage(String target, TargetRecord.Lun lun, List<String> initiators) {
    @Override
    public String toString() {
      return "LUN %d of %s".formatted(lun.number(), target);
    }
  }

  /**
   * Creates an empty registry.
   *
   * @param isClustered whether the node belongs to a cluster
   */
  TargetRegistry(String node, boolean isClustered, BackingArrayProvider arrays) {
    this.node = node;
    this.isClustered = isClustered;
    this.arrays = arrays;
  }

  // Updates

  void setFailoverTargets(ServedTargets local) {
    hasLease = local::isAuthoritative;
    failoverTargets = local;
  }

  void clearFailoverTargets(ServedTargets local) {
    failoverTargets = null;
    head = Optional::empty;
    // If loading did not finish, keep the earlier records, which are more complete.
    if (local.isLoaded()) {
      clusterTargets =
          Stream.concat(
                  clusterTargets.stream().filter(TargetRecord::hasMode), local.records().stream())
              .toList();
    }
  }

  void setMultiHeadService(MultiHeadTargetService local) {
    hasLease = local.served()::isAuthoritative;
    multiHeadService = local;
    hasBeenHead = true;
  }

  void clearMultiHeadService() {
    multiHeadService = null;
  }

  void setHead(Supplier<Optional<String>> headSupplier) {
    head = headSupplier;
  }

  /** Sets the cluster's targets, and a supplier of the heads that serve the multi-head targets. */
  void setClusterTargets(List<TargetRecord> targets, Supplier<IscsiHeadsSnapshot> headsSupplier) {
    clusterTargets = List.copyOf(targets);
    heads = headsSupplier;
  }

  void setIdentities(Map<UUID, Long> stored) {
    identities = stored;
  }

  void setChapPolicy(ChapPolicy policy) {
    chapPolicy = policy;
  }

  ChapPolicy chapPolicy() {
    return chapPolicy;
  }

  // Targets that this node serves

  String node() {
    return node;
  }

  BackingArrayProvider arrays() {
    return arrays;
  }

  boolean isClustered() {
    return isClustered;
  }

  /**
   * Returns whether this node's lease is valid. While the lease is valid, no other node can have
   * changed this node's targets. This also holds for targets that this node served most recently
   * but no longer serves.
   */
  boolean hasLease() {
    return hasLease.getAsBoolean() && served().allMatch(ServedTargets::isAuthoritative);
  }

  Optional<ServedTargets> failoverTargets() {
    return Optional.ofNullable(failoverTargets);
  }

  Optional<MultiHeadTargetService> multiHeadService() {
    return Optional.ofNullable(multiHeadService);
  }

  /**
   * Returns the failover targets, which are served by one head at a time.
   *
   * @throws CommandException if the failover targets cannot be changed on this node
   */
  ServedTargets requireFailoverTargets() throws CommandException {
    // This node may still be listed as the head if it has just stopped serving.
    Optional<String> other = head().filter(name -> !name.equals(node));
    return failoverTargets()
        .orElseThrow(() ->
            refused(
                other.isPresent()
                    ? "node %s cannot change the targets, because %s serves them for the cluster; run the command on that node"
                        .formatted(node, other.get())
                    : "the targets cannot be changed, because no node serves the cluster's targets now; start one with --iscsi ADDR, or wait until one has taken over"));
  }

  /**
   * Returns the multi-head targets.
   *
   * @throws CommandException if the multi-head targets cannot be changed on this node
   */
  MultiHeadTargetService requireMultiHeadService() throws CommandException {
    if (!isClustered) {
      throw refused(
          "node %s belongs to no cluster, so no other node serves targets with it".formatted(node));
    }
    List<String> others = heads.get().servingNames();
    return multiHeadService()
        .orElseThrow(() ->
            refused(
                "node %s serves no targets, so it cannot change them; %s"
                    .formatted(
                        node,
                        others.isEmpty()
                            ? "start one with --iscsi ADDR"
                            : "run the command on " + String.join(" or ", others))));
  }

  /**
   * Returns the target sets that this node serves. The failover targets form one set, and the
   * multi-head targets form another.
   */
  Stream<ServedTargets> served() {
    return Stream.concat(
        failoverTargets().stream(),
        multiHeadService().map(MultiHeadTargetService::served).stream());
  }

  /** Returns the set of served targets that contains the named target. */
  Optional<ServedTargets> servedSetOf(String target) {
    return served().filter(targets -> targets.find(target).isPresent()).findFirst();
  }

  /** Returns the record of the named target, or empty if this node does not serve it. */
  Optional<TargetRecord> localRecord(String name) {
    return servedSetOf(name).flatMap(targets -> targets.find(name)).map(ServedTarget::record);
  }

  Optional<LogicalUnitFactory.Unit> unit(UUID array) {
    return served().flatMap(targets -> Stream.ofNullable(targets.units().get(array))).findFirst();
  }

  /** Returns whether a SANITIZE of an array's LUN is unfinished. It needs no session. */
  public boolean isSanitizing(UUID array) {
    return unit(array)
        .flatMap(one -> one.state().record().sanitizing())
        .filter(wipe -> !wipe.failed())
        .isPresent();
  }

  /** Returns whether the cluster lists the named node as a head, even if that node is down. */
  public boolean hasHead(String name) {
    return heads.get().all().values().stream().anyMatch(one -> one.entry().node().equals(name));
  }

  /**
   * Returns whether all arrays of the failover targets are running on this node. Does not block.
   */
  public boolean hasAllFailoverArrays() {
    return failoverTargets().map(ServedTargets::records).orElse(clusterTargets).stream()
        .filter(target -> !target.hasMode())
        .flatMap(target -> target.luns().stream())
        .allMatch(lun -> arrays.labels().of(lun.arrayUuid()).isPresent());
  }

  /**
   * Returns the LUN mapping of an array, or empty if this node does not serve the array as a LUN.
   */
  public Optional<LunUsage> localUsage(UUID array) {
    return served()
        .flatMap(targets -> targets.all().stream())
        .flatMap(target ->
            target.record().lun(array).stream()
                .map(lun -> new LunUsage(target.record().name(), lun, users(target, array))))
        .findFirst();
  }

  private List<String> users(ServedTarget target, UUID array) {
    Stream<String> elsewhere =
        multiHeadService().stream()
            .flatMap(local -> local.dependentInitiators(target.record(), array).stream());
    return Stream.concat(target.initiators().stream(), elsewhere).toList();
  }

  /**
   * Returns the LUN mapping of an array. Unlike {@link #localUsage}, this method first reads the
   * recent changes that other nodes have made.
   */
  public Optional<LunUsage> refreshedUsage(UUID array) throws IOException {
    MultiHeadTargetService local = multiHeadService;
    if (local != null && localUsage(array).isPresent()) {
      local.catchUp();
    }
    return localUsage(array);
  }

  // Targets that any node serves

  /** Returns the cluster's targets. The list is empty on a standalone node. */
  List<TargetRecord> inCluster() {
    return clusterTargets;
  }

  Optional<TargetRecord> inCluster(String name) {
    return clusterTargets.stream().filter(target -> target.name().equals(name)).findFirst();
  }

  /** Returns the LUN mapping of an array, or empty if the array is not a LUN on any node. */
  public Optional<LunUsage> usageOnAnyNode(UUID array) {
    Stream<LunUsage> elsewhere =
        clusterTargets.stream()
            .flatMap(target ->
                target.lun(array).map(lun -> new LunUsage(target.name(), lun, List.of())).stream());
    return localUsage(array).or(elsewhere::findFirst);
  }

  /**
   * Returns the records of all targets, sorted by name. Targets that other nodes serve are
   * included.
   */
  List<TargetRecord> all() {
    Optional<ServedTargets> loaded = failoverTargets().filter(ServedTargets::isLoaded);
    return Stream.concat(
            loaded.stream().flatMap(local -> local.records().stream()),
            clusterTargets.stream()
                .filter(target -> loaded.isEmpty() || target.hasMode())
                .map(target -> localRecord(target.name()).orElse(target)))
        .sorted(Comparator.comparing(TargetRecord::name))
        .toList();
  }

  /** Returns the status of all targets, sorted by name. */
  public List<TargetStatus> list() {
    Optional<ServedTargets> local = failoverTargets().filter(ServedTargets::isLoaded);
    List<String> failoverHead = head().stream().toList();
    IscsiHeadsSnapshot snapshot = heads();
    Stream<TargetStatus> here =
        local.stream()
            .flatMap(targets -> targets.all().stream())
            .map(target -> status(target.record(), failoverHead, target.sessions(node)));
    Stream<TargetStatus> others =
        clusterTargets.stream()
            .filter(target -> local.isEmpty() || target.hasMode())
            .map(target ->
                target.hasMode()
                    ? status(target, snapshot.servingNames(), snapshot.sessions(target.name()))
                    : status(target, failoverHead, List.of()));
    return Stream.concat(here, others).sorted(Comparator.comparing(TargetStatus::iqn)).toList();
  }

  private TargetStatus status(
      TargetRecord target, List<String> heads, List<TargetStatus.Session> sessions) {
    return TargetStatus.of(
        target, isClustered, heads, sessions, arrays, this::unit, identities, chapPolicy);
  }

  /** Returns the node that serves the failover targets, if there is one. */
  public Optional<String> head() {
    return head.get();
  }

  /** Returns the nodes that serve the multi-head targets. */
  IscsiHeadsSnapshot heads() {
    return multiHeadService().map(MultiHeadTargetService::heads).orElseGet(heads);
  }

  /**
   * Returns the status of the iSCSI heads in the form that {@code ha status} shows.
   *
   * @param dying the node incarnations that are not yet declared dead, each with the reason
   */
  public IscsiHeadsStatus heads(Map<Long, String> dying) throws CommandException {
    return multiHeadService == null && hasBeenHead
        ? IscsiHeadsStatus.unknown(node)
        : requireMultiHeadService().status(dying);
  }

  /**
   * Returns the portal addresses of all nodes that currently serve the multi-head targets, as far
   * as this node knows.
   */
  public List<String> portals() {
    return heads().all().values().stream()
        .filter(IscsiHeadsSnapshot.Head::isUp)
        .flatMap(one -> one.entry().addresses().stream())
        .toList();
  }

  /**
   * Returns the heads of multi-head targets that advertise no address. An initiator cannot discover
   * these heads through another node.
   */
  public List<String> headsWithoutAddress() {
    return heads().headsWithoutAddress();
  }

  /** An initiator's path to the multi-head targets through one head. */
  public record HeadPath(String node, List<String> portals, boolean up) {}

  /** Returns the paths to the targets that several nodes serve, including paths that are down. */
  public List<HeadPath> paths() {
    return clusterTargets.stream().noneMatch(TargetRecord::hasMode)
        ? List.of()
        : heads().all().values().stream()
            .map(one ->
                new HeadPath(
                    one.entry().node(),
                    one.entry().portals(),
                    one.isUp() && !one.entry().portals().isEmpty()))
            .toList();
  }

  /**
   * Returns the status of this node's interlink, if the node has one. The interlink is the
   * connection over which one iSCSI head forwards SCSI commands to another.
   */
  public Optional<IscsiHeadsStatus.Link> link() {
    return multiHeadService().flatMap(local -> local.status(Map.of()).link());
  }

  /** Returns what the commands that this head has forwarded to another head are waiting for. */
  public List<ForwardedCommandWait> forwardedCommands() {
    return multiHeadService().map(MultiHeadTargetService::forwardedCommands).orElse(List.of());
  }
}
