package io.mirrorctl.node.targets;

import com.google.errorprone.annotations.CanIgnoreReturnValue;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.format.MdUuid;
import io.mirrorctl.ha.HeadGates;
import io.mirrorctl.iscsi.Targets;
import io.mirrorctl.iscsi.Targets.PortalAddress;
import io.mirrorctl.net.Endpoint;
import io.mirrorctl.node.answer.CommandException;
import io.mirrorctl.scsi.LunRecord;
import java.io.Closeable;
import java.io.IOException;
import java.nio.file.Path;
import java.util.Comparator;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.OptionalInt;
import java.util.UUID;
import java.util.concurrent.locks.ReentrantLock;
import java.util.function.BooleanSupplier;
import java.util.function.Supplier;
import java.util.stream.Stream;
import org.jspecify.annotations.Nullable;

/**
 * The targets of a node, or of its cluster: what operators have made, what initiators see of it,
 * and which initiators are connected. A target of a cluster has one head at a time, or is served by
 * several together.
 *
 * <p>A change counts at once, also for initiators that are connected, and is durable when it is
 * answered.
 *
 * <p>Threading: any thread; changes are made one at a time, and logins do not wait for them.
 */
public final class NodeTargets implements Closeable {
  /** The portal group of any node that serves a target alone. */
  private static final int ONLY_GROUP = 1;

  private final String node;
  private final LunArrays arrays;
  private final Env env;
  private final TargetLogins logins;
  private final boolean isShared;
  private final TargetsElsewhere elsewhere;

  /** Held by the thread that changes what is served. */
  private final ReentrantLock changes = new ReentrantLock();

  /** Null while another node of the cluster may serve them. */
  private volatile @Nullable SingleTargets single;

  /** Null while this node is not one of several heads. */
  private volatile @Nullable JointTargets joint;

  /** Whether it has been one, and will be again. */
  private volatile boolean isHead;

  /** Of the incarnation that served last; outlasts its targets, as sessions and logins do. */
  private volatile BooleanSupplier hasLease = () -> true;

  /** For people: which node serves the single ones, if one does. */
  private volatile Supplier<Optional<String>> head;

  /**
   * The targets of a node that has them for itself.
   *
   * @param directory where they are kept
   */
  public NodeTargets(String node, Path directory, LunArrays arrays, LoginReport report, Env env) {
    this(node, Optional.of(directory), arrays, report, env);
  }

  /** The targets of a cluster on one of its nodes. */
  public NodeTargets(String node, LunArrays arrays, LoginReport report, Env env) {
    this(node, Optional.empty(), arrays, report, env);
  }

  private NodeTargets(
      String node, Optional<Path> directory, LunArrays arrays, LoginReport report, Env env) {
    this.node = node;
    this.arrays = arrays;
    this.env = env;
    this.isShared = directory.isEmpty();
    this.single =
        directory
            .map(files ->
                new SingleTargets(arrays, new TargetFiles(files), Optional.empty(), null, env))
            .orElse(null);
    this.head = () -> isShared ? Optional.empty() : Optional.of(node);
    this.elsewhere = new TargetsElsewhere(arrays);
    this.logins =
        new TargetLogins(this::served, elsewhere, () -> hasLease.getAsBoolean(), report, env);
  }

  private List<ServedTargets> served() {
    return Stream.concat(
            Optional.ofNullable(single).map(SingleTargets::served).stream(),
            Optional.ofNullable(joint).map(JointTargets::served).stream())
        .toList();
  }

  /**
   * Begins with what is kept, before any of the arrays is in use.
   *
   * @throws IOException if that cannot be read, or is in use by another node; it is tried again
   *     with the next change
   */
  public void load() throws IOException {
    changes.lock();
    try {
      single().load();
    } finally {
      changes.unlock();
    }
  }

  private SingleTargets single() throws CommandException {
    SingleTargets ours = single;
    if (ours == null) {
      throw TargetsElsewhere.refusal(node, head.get());
    }
    return ours;
  }

  // one head

  /**
   * This node has the single targets of the cluster for itself from now on.
   *
   * @param gates of this incarnation
   * @param isHead whether no other node can, at the moment in which it is asked
   */
  public void begin(HeadGates gates, SharedTargets shared, BooleanSupplier isHead)
      throws IOException {
    begin(Optional.of(gates), shared, isHead);
  }

  void begin(Optional<HeadGates> gates, TargetStore shared, BooleanSupplier isHead)
      throws IOException {
    changes.lock();
    try {
      hasLease = isHead;
      single = new SingleTargets(arrays, shared, gates, isHead, env);
      load();
    } finally {
      changes.unlock();
    }
  }

  /** Notifies all nodes that this one serves the targets, as its portals are open. */
  public void tellHead(SharedTargets shared) throws IOException {
    head = () -> Optional.of(node);
    shared.serves(node);
  }

  /** Ends all sessions with them, without waiting for what they do. */
  public void disconnect() {
    Optional.ofNullable(single).ifPresent(ours -> ours.served().disconnect());
  }

  /** Waits until nobody is connected to them. */
  public void awaitNobody() throws IOException {
    SingleTargets ours = single;
    if (ours != null) {
      ours.served().awaitNobody();
    }
  }

  /** Ends {@link #begin}, when no initiator is connected any more. */
  public void end() throws IOException {
    changes.lock();
    try {
      SingleTargets ours = single;
      if (ours == null) {
        return;
      }
      single = null;
      head = Optional::empty;
      if (ours.isLoaded()) { // else what was known before is more than what is here
        elsewhere.singlesAre(ours.records());
      }
      elsewhere.claim(false);
      ours.served().clear();
    } finally {
      changes.unlock();
    }
  }

  /** Initiators find the single targets at these addresses from now on. */
  public void servedAt(List<Endpoint> addresses) {
    List<PortalAddress> portals =
        addresses.stream()
            .map(address -> new PortalAddress(TargetLogins.told(address), ONLY_GROUP))
            .toList();
    var place = new ServedTargets.Place(ONLY_GROUP, () -> portals);
    Optional.ofNullable(single)
        .ifPresent(ours ->
            ours.served().showAt(portals.isEmpty() ? Optional.empty() : Optional.of(place)));
  }

  // several heads

  /** An array of this node has come or gone, which a command on another node may go by at once. */
  public void arraysChanged() {
    Optional.ofNullable(joint).ifPresent(JointTargets::arraysChanged);
  }

  /**
   * This node serves the other targets of the cluster together with others from now on.
   *
   * @param gates of this incarnation
   * @param group tag of its portal group
   * @param door opened when there is something for initiators, from {@link JointTargets#begin} on
   */
  public JointTargets join(
      HeadGates gates,
      SharedTargets shared,
      int group,
      JointTargets.Door door,
      HeadLink.Setup interlink)
      throws IOException {
    var ours =
        new JointTargets(
            node,
            changes,
            group,
            gates,
            shared,
            () -> follow(shared),
            arrays,
            door,
            interlink,
            env);
    hasLease = gates::hasLease;
    joint = ours;
    isHead = true;
    ours.prepare();
    return ours;
  }

  /** Ends {@link #join}. */
  public void leave() throws IOException {
    JointTargets ours = joint;
    if (ours == null) {
      return;
    }
    try {
      ours.endMastership(); // other heads need what this one knows until they lead
    } finally {
      changes.lock();
      try {
        joint = null;
        ours.close();
      } finally {
        changes.unlock();
      }
    }
  }

  /** Learns what the cluster's targets are now, and which nodes serve them. */
  public void follow(SharedTargets shared) throws IOException {
    Optional<SharedTargets.Server> server = shared.server();
    Supplier<Optional<String>> now =
        () ->
            server.filter(one -> !shared.isGone(one.incarnation())).map(SharedTargets.Server::name);
    changes.lock();
    try {
      if (single == null) {
        head = now;
      }
      List<TargetRecord> records = shared.read();
      Heads heads = shared.heads(); // a head lists an array as in use before mapping it
      elsewhere.are(records, () -> heads.without(shared::isGone));
      elsewhere.claim(single != null);
      JointTargets ours = joint;
      if (ours != null) {
        ours.meet(heads);
        ours.follow(elsewhere.records());
      }
    } finally {
      changes.unlock();
    }
  }

  /** The node that serves the single targets, if one does. */
  public Optional<String> head() {
    return head.get();
  }

  // what operators do

  /** Makes a change; returns what was done, in a sentence. */
  public String change(TargetChange change) throws IOException {
    return inTurn(() -> isJoint(change), () -> locked(() -> changeHere(change)));
  }

  /**
   * Makes a change while no other node makes one.
   *
   * @param concerning whether all nodes have to know of it before this returns
   */
  @CanIgnoreReturnValue
  private String inTurn(BooleanSupplier concerning, TargetTurn.Change<String> change)
      throws IOException {
    JointTargets ours = joint;
    if (ours == null) {
      return change.make();
    }
    return ours.turn()
        .change(() -> {
          follow(ours.store());
          boolean concerns = concerning.getAsBoolean();
          String done = change.make();
          if (concerns) {
            ours.turn().awaitAll();
            ours.forgetFormerLuns();
          }
          return done;
        });
  }

  private String changeHere(TargetChange change) throws IOException {
    if (change instanceof TargetChange.Create && elsewhere.find(change.target()).isPresent()) {
      throw TargetOperations.refused(
          "there is a target %s already; mirrorctl target list shows it"
              .formatted(change.target()));
    }
    if (!isJoint(change)) {
      load();
      return operations().change(change);
    }
    return joint().change(change, this::anyUse);
  }

  @CanIgnoreReturnValue
  private String locked(TargetTurn.Change<String> change) throws IOException {
    changes.lock();
    try {
      return change.make();
    } finally {
      changes.unlock();
    }
  }

  /** Whether it is about a target that several nodes serve together. */
  private boolean isJoint(TargetChange change) {
    return change instanceof TargetChange.Create(var _, Optional<TargetMode> mode)
        ? mode.isPresent()
        : elsewhere.find(change.target()).flatMap(TargetRecord::mode).isPresent();
  }

  private TargetOperations operations() throws CommandException {
    return new TargetOperations(
        single().served(), single().store(), arrays, this::anyUse, _ -> {}, _ -> List.of(), env);
  }

  /** The number that an array had at a target, by what is kept here or its disks say. */
  OptionalInt formerNumber(String target, UUID array) throws IOException {
    OptionalInt known = numbers(target).of(array);
    Optional<LunCards.Place> place = arrays.cards().of(array);
    if (known.isPresent() || place.isEmpty()) {
      return known;
    }
    try {
      return place.get().read().card().stream()
          .filter(card -> card.target().equals(target))
          .mapToInt(LunCard::lun)
          .findFirst();
    } catch (IOException e) {
      return OptionalInt.empty(); // mapping the array reports the failure
    }
  }

  /** The nodes that serve targets together with this node. */
  public HeadsStatus heads() throws CommandException {
    return heads(Map.of());
  }

  /**
   * The same with what is known of nodes in the cluster.
   *
   * @param dying incarnations whose death is not sure yet, and why
   */
  public HeadsStatus heads(Map<Long, String> dying) throws CommandException {
    return joint == null && isHead ? HeadsStatus.unknown(node) : joint().status(dying);
  }

  /** Has other nodes lead the LUNs that this one leads; returns what was done, in a sentence. */
  public String failOver() throws IOException {
    return operationsOfHeads().failOver();
  }

  /** Has the preferred node of each LUN lead it; returns what was done, in a sentence. */
  public String failBack() throws IOException {
    return operationsOfHeads().failBack();
  }

  /**
   * Says which node is to be the master of a LUN; returns what was done, in a sentence.
   *
   * @param head its name or number
   */
  public String prefer(String array, String head) throws IOException {
    return operationsOfHeads().prefer(array, head);
  }

  /** By what other nodes have just done, though this one may not have heard of it. */
  private HeadOperations operationsOfHeads() throws IOException {
    JointTargets ours = joint();
    ours.catchUp();
    return ours.operations();
  }

  /**
   * Has an array served as a LUN again though what initiators had reserved of it is lost; the same.
   */
  public String renew(String array) throws IOException {
    return TargetOperations.renew(
        array,
        served().stream()
            .flatMap(some -> some.unit(array).stream())
            .findFirst()
            .orElseThrow(() ->
                TargetOperations.refused(
                    "%s is no LUN that node %s serves; mirrorctl target list shows who does"
                        .formatted(array, node)))
            .getValue()
            .state());
  }

  /** Forgets a node that served targets with others and is gone for good; the same. */
  public String forget(String head) throws IOException {
    JointTargets ours = joint();
    return ours.turn()
        .change(() -> {
          ours.catchUp();
          String done = ours.operations().forget(head);
          follow(ours.store());
          return done;
        });
  }

  private JointTargets joint() throws CommandException {
    JointTargets ours = joint;
    if (ours == null) {
      throw isShared
          ? TargetsElsewhere.refusal(node, elsewhere.heads().names())
          : TargetOperations.refused(
              "node %s belongs to no cluster, so no other node serves targets with it"
                  .formatted(node));
    }
    return ours;
  }

  /** Lets these in to a target that this node serves, and nobody else. */
  void allowOnly(String name, List<TargetRecord.Initiator> entries) throws IOException {
    Optional<TargetRecord> joint = record(name).filter(one -> one.mode().isPresent());
    if (joint.isEmpty()) {
      locked(() -> {
        // a head that lacks a secret takes over for the other initiators, and refuses that one
        operations().allowOnly(name, entries, !isShared);
        return name;
      });
    } else if (!joint.get().initiators().equals(entries)) { // else no other node is waited for
      inTurn(() -> true, () -> locked(() -> joint().allowOnly(name, entries, this::anyUse)));
    }
  }

  // how it is

  /** A target as it is kept; empty if this node serves none of this name. */
  Optional<TargetRecord> record(String name) {
    return served().stream()
        .flatMap(some -> some.find(name).stream())
        .findFirst()
        .map(ServedTarget::record);
  }

  /** Which numbers of a target that this node serves were arrays' that are LUNs no more. */
  LunNumbers numbers(String target) throws IOException {
    JointTargets ours = joint;
    boolean isJoint = record(target).flatMap(TargetRecord::mode).isPresent();
    return (ours != null && isJoint ? ours.store() : single().store()).numbers(target);
  }

  /** The UUID of an array that can be mapped now. */
  Optional<UUID> inUse(String array) {
    try {
      return Optional.of(arrays.find(array).uuid());
    } catch (IOException e) {
      return Optional.empty();
    }
  }

  /** All targets, by name. */
  public List<TargetStatus> list() {
    SingleTargets ours = single;
    boolean isHere = ours != null && ours.isLoaded();
    Stream<TargetStatus> here =
        isHere
            ? ours.served().all().stream()
                .map(target ->
                    status(target.record(), head().stream().toList(), target.sessions(node)))
            : Stream.empty();
    Heads heads = knownHeads();
    Stream<TargetStatus> others =
        elsewhere.records().stream()
            .filter(target -> !isHere || target.mode().isPresent())
            .map(target ->
                target.mode().isPresent()
                    ? status(target, heads.names(), heads.sessions(target.name()))
                    : status(target, head().stream().toList(), List.of()));
    return Stream.concat(here, others).sorted(Comparator.comparing(TargetStatus::iqn)).toList();
  }

  /**
   * Where initiators find the targets that several nodes serve together: the addresses of each node
   * that serves them now, as far as this one knows.
   */
  public List<String> portals() {
    return knownHeads().all().values().stream()
        .filter(Heads.Head::isUp)
        .flatMap(head -> head.entry().addresses().stream())
        .toList();
  }

  /**
   * The nodes that serve targets together with others and have no address of their own. A host that
   * asks another node for targets does not hear of their paths.
   */
  public List<String> headsWithoutAddress() {
    return knownHeads().withoutAddress();
  }

  private Heads knownHeads() {
    return Optional.ofNullable(joint).map(JointTargets::heads).orElseGet(elsewhere::heads);
  }

  private TargetStatus status(
      TargetRecord target, List<String> heads, List<TargetStatus.Session> sessions) {
    return TargetStatus.of(target, isShared, heads, sessions, arrays, this::unit);
  }

  /** The record of an array that is a LUN here. */
  Optional<LunRecord> recordOf(UUID array) {
    return unit(array).map(one -> one.state().record());
  }

  private Optional<UnitSource.Unit> unit(UUID array) {
    return served().stream()
        .flatMap(some -> Optional.ofNullable(some.units().get(array)).stream())
        .findFirst();
  }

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

  /** The same as {@link #use}, by what other nodes have just done too. */
  public Optional<Use> useNow(UUID array) throws IOException {
    JointTargets ours = joint;
    if (ours != null && use(array).isPresent()) {
      ours.catchUp();
    }
    return use(array);
  }

  /** What an array is used for, if it is a LUN that this node serves. */
  public Optional<Use> use(UUID array) {
    String uuid = MdUuid.format(array);
    return served().stream()
        .flatMap(some -> some.all().stream())
        .flatMap(target ->
            target.record().luns().stream()
                .filter(lun -> lun.uuid().equals(uuid))
                .map(lun -> new Use(target.record().name(), lun, users(target, array))))
        .findFirst();
  }

  private List<String> users(ServedTarget target, UUID array) {
    Stream<String> elsewhere =
        Optional.ofNullable(joint).stream()
            .flatMap(ours -> ours.dependents(target.record(), array).stream());
    return Stream.concat(target.initiators().stream(), elsewhere).toList();
  }

  private Optional<Use> anyUse(UUID array) {
    return use(array).or(() -> elsewhere.use(array));
  }

  /** What initiators see and do of it. */
  public Targets logins() {
    return logins;
  }

  /** Lets another process have them. */
  @Override
  public void close() throws IOException {
    logins.reportRest();
    changes.lock();
    try {
      if (single != null) {
        single.close();
      }
    } finally {
      changes.unlock();
    }
  }
}
