package io.mirrorctl.node.targets;

import static io.mirrorctl.node.targets.TargetOperations.refused;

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
 * What a node knows of targets: those that it serves, and in a cluster those of other nodes too.
 *
 * <p>Threading: one thread at a time changes it, any reads.
 */
public final class KnownTargets {
  private final String node;
  private final boolean isShared;
  private final LunArrays arrays;

  /** Null while another node of the cluster may serve the targets without a mode. */
  private volatile @Nullable ServedTargets single;

  /** Null while this node is not one of several heads. */
  private volatile @Nullable JointTargets joint;

  /** Whether it has been one, and will be again. */
  private volatile boolean isHead;

  /** Of the incarnation that served last; outlasts its targets, as sessions and logins do. */
  private volatile BooleanSupplier hasLease = () -> true;

  /** For people: which node serves the single ones, if one does. */
  private volatile Supplier<Optional<String>> head = Optional::empty;

  /** As the cluster had them when this node looked last. */
  private volatile List<TargetRecord> records = List.of();

  private volatile Supplier<Heads> heads = () -> Heads.NONE;

  /** The WWIDs that the cluster has stored for its LUNs, by array. */
  private volatile Map<UUID, Long> identities = Map.of();

  /**
   * An array as a LUN.
   *
   * @param initiators those connected to the target here, or at a head that needs this one for it
   */
  public record Use(String target, TargetRecord.Lun lun, List<String> initiators) {
    @Override
    public String toString() {
      return "LUN %d of %s".formatted(lun.number(), target);
    }
  }

  /**
   * @param isShared whether the node belongs to a cluster
   */
  KnownTargets(String node, boolean isShared, LunArrays arrays) {
    this.node = node;
    this.isShared = isShared;
    this.arrays = arrays;
  }

  // what changes

  void beginSingle(ServedTargets ours) {
    hasLease = ours::mayAnswer;
    single = ours;
  }

  void endSingle(ServedTargets ours) {
    single = null;
    head = Optional::empty;
    if (ours.isLoaded()) { // else what was known before is more than what is here
      records =
          Stream.concat(records.stream().filter(TargetRecord::hasMode), ours.records().stream())
              .toList();
    }
  }

  void beginJoint(JointTargets ours) {
    hasLease = ours.served()::mayAnswer;
    joint = ours;
    isHead = true;
  }

  void endJoint() {
    joint = null;
  }

  void headIs(Supplier<Optional<String>> now) {
    head = now;
  }

  /** Sets the cluster's targets, and the heads that serve some of them together. */
  void clusterHas(List<TargetRecord> now, Supplier<Heads> by) {
    records = List.copyOf(now);
    heads = by;
  }

  void identitiesAre(Map<UUID, Long> stored) {
    identities = stored;
  }

  // what this node serves

  String node() {
    return node;
  }

  LunArrays arrays() {
    return arrays;
  }

  boolean isShared() {
    return isShared;
  }

  /** Whether no other node can have changed what this one serves, or has served last. */
  boolean hasLease() {
    return hasLease.getAsBoolean() && served().allMatch(ServedTargets::mayAnswer);
  }

  Optional<ServedTargets> single() {
    return Optional.ofNullable(single);
  }

  Optional<JointTargets> joint() {
    return Optional.ofNullable(joint);
  }

  /** The targets without a mode, or why they cannot be changed here. */
  ServedTargets requireSingle() throws CommandException {
    Optional<String> other = head().filter(name -> !name.equals(node)); // this one has just ended
    return single()
        .orElseThrow(() ->
            refused(
                other.isPresent()
                    ? "node %s does not change targets, as %s serves them for the cluster; give the command to that node"
                        .formatted(node, other.get())
                    : "no node serves the cluster's targets now, and only one that does can change them; start one with --iscsi ADDR, or wait until it has taken over"));
  }

  /** The targets with a mode, or why they cannot be changed here. */
  JointTargets requireJoint() throws CommandException {
    if (!isShared) {
      throw refused(
          "node %s belongs to no cluster, so no other node serves targets with it".formatted(node));
    }
    List<String> others = heads.get().names();
    return joint()
        .orElseThrow(() ->
            refused(
                "node %s serves no targets, and only nodes that do can change them; %s"
                    .formatted(
                        node,
                        others.isEmpty()
                            ? "start one with --iscsi ADDR"
                            : "give the command to " + String.join(" or ", others))));
  }

  /** Of both kinds. */
  Stream<ServedTargets> served() {
    return Stream.concat(single().stream(), joint().map(JointTargets::served).stream());
  }

  /** Those among which this node serves a target. */
  Optional<ServedTargets> among(String target) {
    return served().filter(some -> some.find(target).isPresent()).findFirst();
  }

  /** A target as it is kept; empty if this node serves none of this name. */
  Optional<TargetRecord> here(String name) {
    return among(name).flatMap(some -> some.find(name)).map(ServedTarget::record);
  }

  Optional<UnitSource.Unit> unit(UUID array) {
    return served().flatMap(some -> Stream.ofNullable(some.units().get(array))).findFirst();
  }

  /** Whether the cluster lists this node as a head, even if it is down. */
  public boolean hasHead(String name) {
    return heads.get().all().values().stream().anyMatch(one -> one.entry().node().equals(name));
  }

  /** Whether this node runs every array that the targets without a mode need. Does not block. */
  public boolean hasAllFailoverArrays() {
    return single().map(ServedTargets::records).orElse(records).stream()
        .filter(target -> !target.hasMode())
        .flatMap(target -> target.luns().stream())
        .allMatch(lun -> arrays.cards().of(lun.arrayUuid()).isPresent());
  }

  /** What an array is used for, if it is a LUN that this node serves. */
  public Optional<Use> use(UUID array) {
    return served()
        .flatMap(some -> some.all().stream())
        .flatMap(target ->
            target.record().lun(array).stream()
                .map(lun -> new Use(target.record().name(), lun, users(target, array))))
        .findFirst();
  }

  private List<String> users(ServedTarget target, UUID array) {
    Stream<String> elsewhere =
        joint().stream().flatMap(ours -> ours.dependents(target.record(), array).stream());
    return Stream.concat(target.initiators().stream(), elsewhere).toList();
  }

  /** The same as {@link #use}, by what other nodes have just done too. */
  public Optional<Use> useNow(UUID array) throws IOException {
    JointTargets ours = joint;
    if (ours != null && use(array).isPresent()) {
      ours.catchUp();
    }
    return use(array);
  }

  // what any node serves

  /** The cluster's targets; none for a node alone. */
  List<TargetRecord> inCluster() {
    return records;
  }

  Optional<TargetRecord> inCluster(String name) {
    return records.stream().filter(target -> target.name().equals(name)).findFirst();
  }

  /** What an array is used for, if it is a LUN of any node. */
  Optional<Use> anyUse(UUID array) {
    Stream<Use> elsewhere =
        records.stream()
            .flatMap(target ->
                target.lun(array).map(lun -> new Use(target.name(), lun, List.of())).stream());
    return use(array).or(elsewhere::findFirst);
  }

  /** Returns the records of all targets, whichever node serves them, sorted by name. */
  List<TargetRecord> all() {
    Optional<ServedTargets> alone = single().filter(ServedTargets::isLoaded);
    return Stream.concat(
            alone.stream().flatMap(ours -> ours.records().stream()),
            records.stream()
                .filter(target -> alone.isEmpty() || target.hasMode())
                .map(target -> here(target.name()).orElse(target)))
        .sorted(Comparator.comparing(TargetRecord::name))
        .toList();
  }

  /** All targets, by name. */
  public List<TargetStatus> list() {
    Optional<ServedTargets> ours = single().filter(ServedTargets::isLoaded);
    List<String> alone = head().stream().toList();
    Heads together = heads();
    Stream<TargetStatus> here =
        ours.stream()
            .flatMap(some -> some.all().stream())
            .map(target -> status(target.record(), alone, target.sessions(node)));
    Stream<TargetStatus> others =
        records.stream()
            .filter(target -> ours.isEmpty() || target.hasMode())
            .map(target ->
                target.hasMode()
                    ? status(target, together.names(), together.sessions(target.name()))
                    : status(target, alone, List.of()));
    return Stream.concat(here, others).sorted(Comparator.comparing(TargetStatus::iqn)).toList();
  }

  private TargetStatus status(
      TargetRecord target, List<String> heads, List<TargetStatus.Session> sessions) {
    return TargetStatus.of(target, isShared, heads, sessions, arrays, this::unit, identities);
  }

  /** The node that serves the targets without a mode, if one does. */
  public Optional<String> head() {
    return head.get();
  }

  /** The nodes that serve the targets with a mode. */
  Heads heads() {
    return joint().map(JointTargets::heads).orElseGet(heads);
  }

  /**
   * The same as {@code ha status} shows them.
   *
   * @param dying incarnations whose death is not sure yet, and why
   */
  public HeadsStatus heads(Map<Long, String> dying) throws CommandException {
    return joint == null && isHead ? HeadsStatus.unknown(node) : requireJoint().status(dying);
  }

  /**
   * Where initiators find the targets that several nodes serve together: the addresses of each node
   * that serves them now, as far as this one knows.
   */
  public List<String> portals() {
    return heads().all().values().stream()
        .filter(Heads.Head::isUp)
        .flatMap(one -> one.entry().addresses().stream())
        .toList();
  }

  /**
   * The nodes that serve targets together with others and have no address of their own. A host that
   * asks another node for targets does not hear of their paths.
   */
  public List<String> headsWithoutAddress() {
    return heads().withoutAddress();
  }

  /** The path through one of the nodes that serve targets together. */
  public record HeadPath(String node, List<String> portals, boolean up) {}

  /** Returns the paths to the targets that several nodes serve, including paths that are down. */
  public List<HeadPath> paths() {
    return records.stream().noneMatch(TargetRecord::hasMode)
        ? List.of()
        : heads().all().values().stream()
            .map(one ->
                new HeadPath(
                    one.entry().node(),
                    one.entry().portals(),
                    one.isUp() && !one.entry().portals().isEmpty()))
            .toList();
  }

  /** Returns this node's interlink, if it has one. */
  public Optional<HeadsStatus.Link> link() {
    return joint().flatMap(ours -> ours.status(Map.of()).link());
  }
}
