package io.mirrorctl.node.targets;

import static com.google.common.collect.ImmutableSet.toImmutableSet;

import io.mirrorctl.core.env.Await;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.format.MdUuid;
import io.mirrorctl.ha.HeadGates;
import io.mirrorctl.ha.link.LinkPeer;
import io.mirrorctl.iscsi.Targets.PortalAddress;
import io.mirrorctl.net.Endpoint;
import io.mirrorctl.node.answer.CommandException;
import io.mirrorctl.node.targets.HeadComponents.Component;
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
import java.util.function.Consumer;
import java.util.function.Function;
import java.util.function.UnaryOperator;

/**
 * The targets that the heads of a cluster serve together, on one of them: docs/protocols/heads.md.
 * One instance is for one incarnation of the node.
 *
 * <p>Threading: any thread; a thread that changes the targets holds the lock of {@link
 * NodeTargets}.
 */
public final class JointTargets implements Closeable {
  private static final System.Logger LOG = System.getLogger(JointTargets.class.getName());

  private static final String RECORDS = "records";
  private static final String LUNS = "luns";
  private static final String INTERLINK = "interlink";
  private static final String PORTALS = "portals";
  private static final String MASTERSHIP = "mastership";

  private static final Duration FOR_TAKEOVER = Duration.ofSeconds(10);
  private static final Duration LOOK = Duration.ofMillis(20);

  private final String node;
  private final ReentrantLock changes;
  private final int group;
  private final HeadGates gates;
  private final SharedTargets store;
  private final LunArrays arrays;
  private final TargetTurn turn;
  private final Door door;
  private final ServedTargets served;
  private final Masters masters;
  private final HeadOperations operations;
  private final HeadLink link;

  /**
   * They end in the reverse order: other heads lead this one's LUNs before its portals close, and
   * hear then that it has no arrays any more.
   */
  private final HeadComponents components;

  private final Env env;
  private volatile Heads heads = Heads.NONE;

  private final ReentrantLock looking = new ReentrantLock();

  /** What the others know of this head; guarded by {@link #looking}. */
  private Optional<HeadEntry> told = Optional.empty();

  private volatile List<String> portals = List.of();
  private volatile boolean open;
  private boolean begun;

  /** The way of initiators to this node. */
  public interface Door {
    /**
     * Lets them in.
     *
     * @param shows called with the addresses, before the first initiator comes
     */
    void open(Consumer<List<Endpoint>> shows) throws IOException;

    /** Lets them in no more; sessions may go on, if others need the way. */
    void close() throws IOException;
  }

  /**
   * @param changes held by the thread that changes what this node serves
   * @param group tag of this node's portal group
   * @param follow has this node learn what others have changed
   * @param interlink of this node
   */
  JointTargets(
      String node,
      ReentrantLock changes,
      int group,
      HeadGates gates,
      SharedTargets store,
      TargetTurn.Follow follow,
      LunArrays arrays,
      Door door,
      HeadLink.Setup interlink,
      Env env) {
    this.node = node;
    this.env = env;
    this.changes = changes;
    this.group = group;
    this.gates = gates;
    this.store = store;
    this.arrays = arrays;
    this.turn = new TargetTurn(gates.lockspace(), follow, env);
    this.door = door;
    this.link =
        new HeadLink(interlink, node, group, gates.incarnation(), this::heads, this::served, env);
    this.served =
        new ServedTargets(
            new UnitsOfHeads(arrays, store, gates, group, () -> heads, link.proxy(), env),
            gates::hasLease,
            env);
    this.masters = new Masters(group, () -> heads.without(store::isGone), env);
    this.operations =
        new HeadOperations(
            node, served, masters, store, this::status, () -> heads, gates::isMember, env);
    this.components =
        new HeadComponents(
            new Component(RECORDS, turn::begin, turn, () -> gates.hasLease() ? "ok" : "held"),
            new Component(
                LUNS, follow::follow, served::clear, () -> isReady() ? "ready" : "waiting"),
            new Component(INTERLINK, link::look, link, this::linkState),
            new Component(PORTALS, this::openDoor, this::closeDoor, () -> open ? "open" : "closed"),
            new Component(
                MASTERSHIP, this::look, this::handOver, () -> leadsAny() ? "master" : "slave"));
  }

  private String linkState() {
    return link.status().map(now -> now.up() ? "up" : "down").orElse("none");
  }

  private boolean leadsAny() {
    Heads now = heads;
    return served.units().entrySet().stream()
        .anyMatch(unit ->
            now.master(unit.getValue().state().record().roles(), unit.getKey())
                .filter(head -> head.entry().group() == group)
                .isPresent());
  }

  ServedTargets served() {
    return served;
  }

  SharedTargets store() {
    return store;
  }

  TargetTurn turn() {
    return turn;
  }

  Heads heads() {
    return heads;
  }

  // changes

  /** Makes a change that an operator wants; returns what was done, in a sentence. */
  String change(TargetChange change, Function<UUID, Optional<NodeTargets.Use>> use)
      throws IOException {
    if (change instanceof TargetChange.Create create
        && create.mode().equals(Optional.of(TargetMode.PROXY))
        && !link.isWanted()) {
      throw TargetOperations.refused(
          "node %s has no interlink, which --mode proxy needs on each node that serves the target; start them with --interlink"
              .formatted(node));
    }
    if (change instanceof TargetChange.Delete) {
      checkUnused(change.target());
    }
    String done = targets(use).change(change);
    settle();
    look();
    return done;
  }

  /** Lets these initiators in to a target, and nobody else; returns its name. */
  String allowOnly(
      String target,
      List<TargetRecord.Initiator> entries,
      Function<UUID, Optional<NodeTargets.Use>> use)
      throws IOException {
    // a head that lacks a secret refuses that initiator, and others may have it
    targets(use).allowOnly(target, entries, false);
    return target;
  }

  private TargetOperations targets(Function<UUID, Optional<NodeTargets.Use>> use) {
    return new TargetOperations(
        served,
        store,
        arrays,
        use,
        this::lead,
        target -> heads.sessions(target).stream().map(TargetStatus.Session::initiator).toList(),
        env);
  }

  /** A new LUN is this head's, and the others find that when they hear of it. */
  private void lead(UUID array) throws IOException {
    awaitReady(served.units().get(array));
    look();
    masters.settle(array);
  }

  /** The array may have to be taken over from a dead node first, which does not take long. */
  private void awaitReady(UnitSource.Unit lun) throws IOException {
    long until = env.ticker().read() + FOR_TAKEOVER.toNanos();
    try {
      while (!lun.isReady() && env.ticker().read() - until < 0) {
        env.sleep(LOOK);
      }
    } catch (InterruptedException e) {
      Thread.currentThread().interrupt();
      throw (IOException) new InterruptedIOException("interrupted").initCause(e);
    }
  }

  private void checkUnused(String target) throws CommandException {
    List<String> initiators = initiatorsElsewhere(target);
    if (!initiators.isEmpty()) {
      throw TargetOperations.inUse(target, initiators);
    }
  }

  /** The initiators connected to a target at other heads, with the names of those heads. */
  private List<String> initiatorsElsewhere(String target) {
    return heads.sessions(target).stream()
        .filter(session -> !session.head().equals(node)) // those here are known better
        .map(session -> "%s (at %s)".formatted(session.initiator(), session.head()))
        .distinct()
        .toList();
  }

  /** The initiators of a LUN at other heads that reach its array only through this head. */
  List<String> dependents(TargetRecord target, UUID array) {
    boolean isAlone =
        heads.all().values().stream()
            .noneMatch(head -> head.entry().group() != group && head.has(array));
    return isAlone && target.mode().equals(Optional.of(TargetMode.PROXY))
        ? initiatorsElsewhere(target.name())
        : List.of();
  }

  /** Once all heads know of a change: nothing is kept about arrays that are no LUNs any more. */
  void forgetFormerLuns() throws IOException {
    Set<UUID> luns =
        store.read().stream()
            .flatMap(target -> target.luns().stream())
            .map(lun -> MdUuid.parse(lun.uuid()))
            .collect(toImmutableSet());
    for (UUID array : store.luns()) {
      if (!luns.contains(array)) {
        store.removeLun(array);
      }
    }
  }

  /** Serves what these records say from now on. */
  void follow(List<TargetRecord> records) throws IOException {
    Map<String, TargetRecord> wanted = new HashMap<>();
    records.stream()
        .filter(one -> one.mode().isPresent())
        .forEach(one -> wanted.put(one.name(), one));
    // an array may be another LUN now, also of another target, and is not two at a time
    for (ServedTarget target : List.copyOf(served.all())) {
      TargetRecord old = target.record();
      TargetRecord now = wanted.get(old.name());
      if (now == null) {
        become(target, old.allowingOnly(List.of()));
        served.remove(target);
      } else {
        become(target, now.keeping(old.luns()));
      }
    }
    for (TargetRecord now : wanted.values()) {
      Optional<ServedTarget> known = served.find(now.name());
      if (known.isPresent()) {
        become(known.get(), now);
      } else {
        served.add(now);
      }
    }
    settle();
    if (begun) {
      look(); // the head that made a change may rely on which initiators are connected here
    }
  }

  private void become(ServedTarget target, TargetRecord now) throws IOException {
    if (!served.replace(target, now, () -> {})) {
      throw new IOException(
          "a disk still has a request of an initiator that %s lets in no longer"
              .formatted(now.name()));
    }
  }

  /**
   * Whether the arrays of all LUNs are in use, here or, in proxy mode, at another head. A LUN that
   * waits for an operator counts as well.
   */
  public boolean isReady() {
    return served.units().entrySet().stream()
        .allMatch(lun ->
            lun.getValue().isReady()
                || lun.getValue().state().isLost()
                || isElsewhere(lun.getKey(), lun.getValue()));
  }

  /** Whether the interlink connects two other heads. */
  public boolean isInReserve() {
    return heads.isInReserve(group);
  }

  private boolean isElsewhere(UUID array, UnitSource.Unit unit) {
    return unit.groups().proxy() != null && unit.state().isServed() && heads.haveAny(array);
  }

  /** Serves, but for the arrays that are not in use here yet; lets no initiator in. */
  void prepare() throws IOException {
    components.beginTo(LUNS);
  }

  /** Serves all that there is from now on. */
  public void begin() throws IOException {
    components.beginTo(MASTERSHIP);
  }

  /** From now on initiators are let in whenever there is something for them. */
  private void openDoor() throws IOException {
    changes.lock();
    try {
      begun = true;
      settle();
    } finally {
      changes.unlock();
    }
  }

  /** Opens or closes the door, if that is due. */
  void settle() throws IOException {
    boolean wanted = begun && !served.all().isEmpty();
    if (wanted && !open) {
      door.open(this::show);
      open = true;
    } else if (!wanted && open) {
      open = false;
      served.showAt(Optional.empty());
      portals = List.of();
      door.close();
      served.disconnect();
      served.awaitNobody();
    }
  }

  /** Initiators that come find the targets, and their disks by this head. */
  private void show(List<Endpoint> addresses) {
    portals = addresses.stream().map(TargetLogins::told).toList();
    HeadEntry _ = knowSelf();
    served.showAt(Optional.of(new ServedTargets.Place(group, this::allPortals)));
  }

  private List<PortalAddress> allPortals() {
    var all = new ArrayList<PortalAddress>();
    portals.forEach(address -> all.add(new PortalAddress(address, group)));
    for (Heads.Head head : heads.all().values()) {
      if (head.entry().group() != group) {
        head.entry()
            .addresses()
            .forEach(address -> all.add(new PortalAddress(address, head.entry().group())));
      }
    }
    return all;
  }

  // heads

  /** Learns what the other heads say of themselves. */
  void meet(Heads now) {
    know(old -> {
      Heads.Head own = old.all().get(group);
      return own == null ? now : now.with(own.entry());
    });
  }

  /** Learns what all heads have reported about themselves so far, unless this one is cut off. */
  void catchUp() throws IOException {
    if (gates.hasLease()) {
      var _ = Await.answer(gates.lockspace().catchUp(), "asking who serves targets");
      meet(store.heads());
    }
  }

  /** Call repeatedly: publishes this head's entry, and has each LUN get its master. */
  public void look() throws IOException {
    looking.lock();
    try {
      link.look();
      HeadEntry entry = knowSelf();
      if (!told.equals(Optional.of(entry))) {
        store.tell(entry);
        told = Optional.of(entry);
      }
      masters.look(served.units());
    } finally {
      looking.unlock();
    }
  }

  /** An array has come or gone: the other heads can know when this returns. */
  void arraysChanged() {
    if (open) {
      try {
        look();
      } catch (IOException e) {
        LOG.log(Level.DEBUG, "which arrays node {0} has is told later: {1}", node, e.getMessage());
      }
    }
  }

  private synchronized void know(UnaryOperator<Heads> change) {
    Heads now = change.apply(heads);
    if (!now.equals(heads)) { // each command looks whether it is another object
      heads = now;
    }
  }

  private HeadEntry knowSelf() {
    HeadEntry entry = entry();
    know(now -> now.without(store::isGone).with(entry));
    return entry;
  }

  private HeadEntry entry() {
    List<String> arrays =
        served.units().entrySet().stream()
            .filter(unit -> unit.getValue().isReady())
            .map(unit -> unit.getKey().toString())
            .sorted()
            .toList();
    Map<String, List<TargetStatus.Session>> sessions = new HashMap<>();
    served.all().forEach(target -> sessions.put(target.record().name(), target.sessions(node)));
    return entry(arrays, sessions);
  }

  private HeadEntry entry(List<String> arrays, Map<String, List<TargetStatus.Session>> sessions) {
    return new HeadEntry(
        group, node, gates.incarnation(), portals, link.address(), arrays, sessions);
  }

  HeadsStatus status() {
    return status(Map.of());
  }

  HeadsStatus status(Map<Long, String> dying) {
    return new HeadsLook(node, heads, served, dying)
        .status(components.status(), link.status(), link.other().map(LinkPeer::name));
  }

  /** What operators do with the heads. */
  HeadOperations operations() {
    return operations;
  }

  /** Has other heads lead what this one leads, as far as they can. */
  void handOver() {
    if (gates.hasLease()) {
      operations.handOver();
    }
  }

  /** Has other heads lead, and goes on serving; first of all when this head ends. */
  void endMastership() throws IOException {
    components.endTo(MASTERSHIP);
  }

  private void closeDoor() throws IOException {
    begun = false;
    if (!gates.hasLease()) {
      served.disconnect();
    }
    settle();
    rest();
  }

  /**
   * Notifies the others that they cannot make this head the master, and that it has no sessions.
   */
  private void rest() {
    looking.lock();
    try {
      if (gates.hasLease()) { // else they know that it is away
        store.tell(entry(List.of(), Map.of()));
      }
    } catch (IOException e) {
      LOG.log(
          Level.INFO,
          "others may take node {0} for a head until it has left: {1}",
          node,
          e.getMessage());
    } finally {
      looking.unlock();
    }
  }

  /** Serves nothing more; disconnects the remaining initiators. */
  @Override
  public void close() throws IOException {
    turn.end();
    components.endTo(RECORDS);
  }
}
