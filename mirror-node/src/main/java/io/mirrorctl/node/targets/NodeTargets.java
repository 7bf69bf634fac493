package io.mirrorctl.node.targets;

import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.format.MdUuid;
import io.mirrorctl.ha.HeadGates;
import io.mirrorctl.iscsi.Targets;
import io.mirrorctl.iscsi.Targets.PortalAddress;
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
 * The targets of a node, or of its cluster, and when this node serves them. A target without a mode
 * has one head at a time, which a node alone always is. Several heads serve one with a mode
 * together.
 *
 * <p>Threading: any thread; changes are made one at a time, and logins do not wait for them.
 */
public final class NodeTargets implements Closeable {
  private static final System.Logger LOG = System.getLogger(NodeTargets.class.getName());

  /** The portal group of any node that serves a target alone. */
  private static final int ONLY_GROUP = 1;

  private final LunArrays arrays;
  private final Env env;
  private final KnownTargets known;
  private final TargetOperations operations;
  private final TargetLogins logins;

  /** Held by the thread that changes what is served. */
  private final ReentrantLock changes = new ReentrantLock();

  /** The arrays that NBD clients can only read because of {@link #claim}. */
  private final Set<UUID> claimed = new HashSet<>();

  /**
   * Hears what operators should know of initiators. The two arguments form a sentence; after a
   * flood, "8 more" stands in place of the initiator's name.
   *
   * <p>Threading: any thread; must not block.
   */
  public interface LoginReport {

    /** An initiator was not let in. */
    void refused(String initiator, String message);

    /** A session has ended without a logout. */
    void lost(String initiator, String message);
  }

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
   * The targets of a node that has them for itself.
   *
   * @param directory where they are kept
   */
  public NodeTargets(String node, Path directory, LunArrays arrays, LoginReport report, Env env) {
    this(new KnownTargets(node, false, arrays), arrays, report, env);
    known.beginSingle(single(Optional.empty(), new TargetFiles(directory), null));
    known.headIs(() -> Optional.of(node));
  }

  /** The targets of a cluster on one of its nodes. */
  public NodeTargets(String node, LunArrays arrays, LoginReport report, Env env) {
    this(new KnownTargets(node, true, arrays), arrays, report, env);
  }

  private NodeTargets(KnownTargets known, LunArrays arrays, LoginReport report, Env env) {
    this.arrays = arrays;
    this.env = env;
    this.known = known;
    this.operations = new TargetOperations(known, changes);
    this.logins = new TargetLogins(known, report, env);
  }

  /** How they are. */
  public KnownTargets known() {
    return known;
  }

  /** What operators do to them. */
  public TargetOperations operations() {
    return operations;
  }

  /** What initiators see and do of them. */
  public Targets logins() {
    return logins;
  }

  // one head

  private ServedTargets single(
      Optional<HeadGates> gates, TargetStore store, @Nullable BooleanSupplier isHead) {
    return new ServedTargets(new UnitSource(arrays, store, gates, Optional.empty(), env), isHead);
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
      known.requireSingle().load();
    } finally {
      changes.unlock();
    }
  }

  /**
   * This node has the cluster's targets without a mode for itself from now on.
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
      known.beginSingle(single(gates, shared, isHead));
      load();
    } finally {
      changes.unlock();
    }
  }

  /** Whether none of their LUNs waits for its array. One that is lost waits for an operator. */
  public boolean isReady() {
    return known.list().stream()
        .filter(target -> target.mode().equals("failover"))
        .flatMap(target -> target.luns().stream())
        .noneMatch(lun -> lun.state().equals("waiting"));
  }

  /** Initiators find them at these addresses from now on. */
  public void servedAt(List<Endpoint> addresses) {
    List<PortalAddress> portals =
        addresses.stream()
            .map(address -> new PortalAddress(TargetLogins.told(address), ONLY_GROUP))
            .toList();
    known
        .single()
        .ifPresent(ours -> ours.showAt(new ServedTargets.Place(ONLY_GROUP, () -> portals)));
  }

  /** Notifies all nodes that this one serves them, as its portals are open. */
  public void tellHead(SharedTargets shared) throws IOException {
    known.headIs(() -> Optional.of(known.node()));
    shared.serves(known.node());
  }

  /** Lets initiators in to them no more, and returns when none is connected. */
  public void shut(Door door) throws IOException {
    known.requireSingle().shut(door);
  }

  /** Ends {@link #begin}, when no initiator is connected any more. */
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

  // several heads

  /**
   * This node serves the cluster's targets with a mode together with others from now on.
   *
   * @param gates of this incarnation
   * @param group tag of its portal group
   * @param door opened when there is something for initiators, from {@link JointTargets#begin} on
   */
  public JointTargets join(
      HeadGates gates, SharedTargets shared, int group, Door door, HeadLink.Setup interlink)
      throws IOException {
    var ours =
        new JointTargets(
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

  /** An array of this node has come or gone, which a command on another node may go by at once. */
  public void arraysChanged() {
    known.joint().ifPresent(JointTargets::arraysChanged);
  }

  /** Ends {@link #join}. */
  public void leave() throws IOException {
    Optional<JointTargets> ours = known.joint();
    if (ours.isEmpty()) {
      return;
    }
    try {
      ours.get().endMastership(); // other heads need what this one knows until they lead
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

  // any node of a cluster

  /** Learns what the cluster's targets are now, and which nodes serve them. */
  public void follow(SharedTargets shared) throws IOException {
    Optional<SharedTargets.Server> server = shared.server();
    changes.lock();
    try {
      if (known.single().isEmpty()) {
        known.headIs(() ->
            server
                .filter(one -> !shared.isGone(one.incarnation()))
                .map(SharedTargets.Server::name));
      }
      List<TargetRecord> records = shared.read();
      Heads heads = shared.heads(); // a head lists an array as in use before mapping it
      if (!records.equals(known.inCluster())) {
        known.identitiesAre(shared.identities());
      }
      known.clusterHas(records, () -> heads.without(shared::isGone));
      claim();
      Optional<JointTargets> ours = known.joint();
      if (ours.isPresent()) {
        ours.get().follow(records, heads);
      }
    } finally {
      changes.unlock();
    }
  }

  /**
   * NBD clients of this node can only read what is a LUN of any. The units of targets that this
   * node serves alone claim their arrays themselves.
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
            "array {0} is a LUN, and NBD clients of this node still write to it, whatever initiators reserve; nodes that know that do not serve it until you disconnect them: {1}",
            MdUuid.format(array),
            String.join(", ", writers));
      }
    }
  }

  /** Lets another process have them. */
  @Override
  public void close() throws IOException {
    logins.reportRest();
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
