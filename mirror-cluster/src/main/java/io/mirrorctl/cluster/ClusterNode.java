package io.mirrorctl.cluster;

import static com.google.common.collect.ImmutableMap.toImmutableMap;

import io.mirrorctl.core.array.ArrayOptions;
import io.mirrorctl.core.array.ClusterPort;
import io.mirrorctl.core.array.LateWriteRange;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.env.Await;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.env.Loop;
import io.mirrorctl.core.format.ArrayOwnerIdentity;
import io.mirrorctl.core.readd.DiskId;
import io.mirrorctl.core.readd.FailureRecording;
import io.mirrorctl.dlm.lock.Lockspace;
import io.mirrorctl.dlm.lock.SlotState;
import io.mirrorctl.dlm.lock.Standing;
import io.mirrorctl.dlm.log.Slf4jLoggerBridge;
import io.mirrorctl.dlm.member.Arbiter;
import io.mirrorctl.dlm.member.CoordinationStoreConnector;
import io.mirrorctl.dlm.member.Diagnostics;
import io.mirrorctl.dlm.member.FenceAgent;
import io.mirrorctl.dlm.member.HaltCode;
import io.mirrorctl.dlm.member.HoldCause;
import io.mirrorctl.dlm.member.Incarnation;
import io.mirrorctl.dlm.member.JoinResult;
import io.mirrorctl.dlm.member.MemberPorts;
import io.mirrorctl.dlm.member.MemberSettings;
import io.mirrorctl.dlm.member.Membership;
import io.mirrorctl.dlm.member.MembershipListener;
import io.mirrorctl.dlm.member.PastIncarnationIoTracker;
import io.mirrorctl.dlm.member.ServiceResult;
import io.mirrorctl.dlm.record.NotMemberException;
import io.mirrorctl.dlm.store.SessionLostException;
import java.io.IOException;
import java.lang.System.Logger.Level;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.UUID;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionStage;
import java.util.concurrent.CopyOnWriteArraySet;
import java.util.function.Function;
import java.util.function.Predicate;
import java.util.function.Supplier;

/**
 * One node of a cluster, with the arrays that it uses together with other nodes. Each instance is
 * one incarnation. After a halt, a new instance is created and the arrays are assembled again.
 *
 * <p>Threading: may be called from any thread except callbacks; the methods block.
 */
public final class ClusterNode implements AutoCloseable {
  private static final System.Logger LOG = Slf4jLoggerBridge.of(ClusterNode.class);
  private static final Duration JOIN_TIMEOUT = Duration.ofSeconds(60);

  /**
   * A listener for the node's events. Its methods are called on the node's event loop and must not
   * block.
   */
  public interface Listener {
    /** Called when another node is up. */
    default void nodeUp(Incarnation node) {}

    /**
     * Called when another node is down.
     *
     * @param clean true if the node left, false if it died or was ejected
     */
    default void nodeDown(Incarnation node, boolean clean) {}

    /**
     * Called when another node is dead but the takeover cannot proceed, because the fencing of the
     * dead node has not been confirmed.
     */
    default void unfenced(Incarnation node, String reason) {}

    /** Called when the node's I/O is paused or resumed. */
    default void ioHeld(Optional<HoldCause> cause) {}

    /**
     * Called when this incarnation has ended for any reason other than {@link ClusterNode#leave}.
     * Requests fail from now on. The listener is not called again.
     */
    default void halted(String reason) {}

    /**
     * Called when this incarnation has halted, like {@link #halted(String)}, with a code that
     * classifies the reason.
     */
    default void halted(HaltCode code, String reason) {
      halted(reason);
    }

    /**
     * Called when this incarnation lost its membership while it was joining. The listener is not
     * called again.
     */
    default void onJoinAborted(HaltCode code, String reason) {}
  }

  /**
   * The state that a node keeps from one incarnation to the next.
   *
   * @param cluster the human-readable name of the cluster
   * @param node the human-readable name of the node
   * @param lateWrites the writes of earlier incarnations that completed after their lease had
   *     expired
   * @param pastIncarnations the times after which earlier incarnations could no longer write
   */
  public record NodeContext(
      String cluster,
      String node,
      LateWriteRegistry lateWrites,
      PastIncarnationIoTracker pastIncarnations) {

    /**
     * Creates a context that has no information about when the node's earlier incarnations stopped
     * writing.
     */
    public NodeContext(String cluster, String node, LateWriteRegistry lateWrites) {
      this(cluster, node, lateWrites, new PastIncarnationIoTracker());
    }
  }

  /**
   * The arbiter and the fence agent, which decide how the cluster proceeds when nodes are lost.
   *
   * @param arbiter decides whether this node continues without the lost nodes
   * @param fence the fence agent. It is called for a dead node once every disk that supports
   *     fencing has fenced that node
   */
  public record FailurePolicy(Arbiter arbiter, FenceAgent fence) {
    /**
     * The configuration with no arbiter and no fence agent. With this configuration, every node
     * that still has a ZooKeeper session resumes as soon as the dead nodes' leases have expired.
     */
    public static final FailurePolicy NONE =
        new FailurePolicy(Arbiter.zooKeeperMajority(), FenceAgent.none());
  }

  /**
   * What the start of an array needs from the rest of the node.
   *
   * @param localRecordStore stores this node's copy of the record
   * @param needsSafetyCheck if true, {@link ArrayOptions#run} takes effect only if a {@link
   *     DegradedStartSafetyCheck} passes. The check is needed when the degraded start is automatic
   *     rather than requested by an operator
   * @param isWanted implements {@link FailureRecording#isWanted}; if it is empty, the start does
   *     not record the causes of failures
   */
  public record StartOptions(
      LocalInSyncRecordStore localRecordStore,
      boolean needsSafetyCheck,
      Optional<Predicate<DiskId>> isWanted) {
    /** Creates the options without further hooks. */
    public StartOptions(LocalInSyncRecordStore localRecordStore, boolean needsSafetyCheck) {
      this(localRecordStore, needsSafetyCheck, Optional.empty());
    }
  }

  private final MemberSettings settings;
  private final PathPolicy pathPolicy;
  private final Env env;
  private final Loop loop;
  private final Listener listener;
  private final NodeContext context;
  private final Membership membership;
  private final IoLeaseGate gate;
  private final StorageFenceAgent storageFenceAgent;

  /** The objects that fence dead nodes at the disk servers, one for each array in use. */
  private final Set<DiskServerNodeFencer> fencers = new CopyOnWriteArraySet<>();

  private final Set<UUID> unfinishedJoins = new CopyOnWriteArraySet<>();

  /** The epoch of the last reported view. */
  private volatile long epoch;

  private volatile Optional<ArrayOwnerIdentity> owner = Optional.empty();

  /** The arrays in use. This list's monitor also guards {@code endReason}. */
  private final List<ClusterArray> arrays = new ArrayList<>();

  private Optional<String> endReason = Optional.empty();

  /** Completes when the listener has been told why this incarnation halted. */
  private final CompletableFuture<Void> haltReported = new CompletableFuture<>();

  private ClusterNode(
      NodeContext context,
      MemberSettings settings,
      Function<Loop, CoordinationStoreConnector> connectorFactory,
      FailurePolicy failurePolicy,
      PathPolicy pathPolicy,
      Env env,
      Listener listener) {
    this.context = context;
    this.settings = settings;
    this.pathPolicy = pathPolicy;
    this.env = env;
    this.listener = listener;
    this.loop =
        env.loops()
            .start(
                "mirror-node-" + settings.node(),
                (_, e) -> {
                  LOG.log(Level.ERROR, "node %s: a callback failed".formatted(settings.node()), e);
                  if (e instanceof Error) {
                    halt("a task of the node's loop failed: " + e);
                  }
                });
    this.storageFenceAgent = new StorageFenceAgent(fencers, failurePolicy.fence(), env.io());
    this.membership =
        Membership.of(
            settings,
            new MemberPorts(
                loop,
                env,
                connectorFactory.apply(loop),
                new MembershipEventHandler(),
                failurePolicy.arbiter(),
                storageFenceAgent,
                context.pastIncarnations()));
    this.gate = new IoLeaseGate(() -> membership.lease().isValid(), env);
  }

  /**
   * Joins the cluster.
   *
   * @param context the node's state. The cluster and node names are recorded on the disks, so that
   *     nodes outside this cluster can see who uses an array.
   * @param connectorFactory returns the connector that opens sessions on the given loop
   * @param pathPolicy the policy for members that this node cannot reach but other nodes can
   * @throws IOException if the node cannot join; the message says why
   */
  public static ClusterNode join(
      NodeContext context,
      MemberSettings settings,
      Function<Loop, CoordinationStoreConnector> connectorFactory,
      FailurePolicy failurePolicy,
      PathPolicy pathPolicy,
      Env env,
      Listener listener)
      throws IOException {
    var node =
        new ClusterNode(
            context, settings, connectorFactory, failurePolicy, pathPolicy, env, listener);
    boolean joined = false;
    try {
      JoinResult result =
          Await.uninterruptibly(node.membership.join(JOIN_TIMEOUT), "joining the cluster");
      if (!(result instanceof JoinResult.Joined)) {
        node.membership.haltCode().ifPresent(code -> listener.onJoinAborted(code, result.text()));
        throw new IOException(result.text());
      }
      node.initOwnerIdentity();
      new ClusterJoinCounter(node.lockspaceContext()).register();
      joined = true;
      return node;
    } catch (IOException e) {
      if (e instanceof NotMemberException || e.getCause() instanceof SessionLostException) {
        // The node is about to report why it halts. Closing it now would hide the reason.
        Await.atMost(node.haltReported, settings.stageLimit(), env);
      }
      throw e;
    } finally {
      if (!joined) {
        node.close();
      }
    }
  }

  private void initOwnerIdentity() throws IOException {
    epoch = Await.uninterruptibly(membership.clusterInfo(), "querying the cluster view").epoch();
    owner =
        Optional.of(
            ArrayOwnerIdentity.ofCluster(
                ClusterId.readOrCreate(membership.store(), env),
                context.cluster(),
                context.node(),
                membership.standing().incarnation()));
  }

  /** Returns the cluster's membership services: node status, ejection and diagnostics. */
  public Membership membership() {
    return membership;
  }

  /** Returns this node's number and incarnation. */
  public Incarnation self() {
    Standing standing = membership.standing();
    return new Incarnation(standing.node(), standing.incarnation());
  }

  /** Returns the UUID that identifies this cluster in on-disk records. */
  public UUID clusterId() {
    return owner.orElseThrow().ensemble();
  }

  /**
   * Returns the context for creating lockspaces and shared records that do not belong to an array.
   * A caller that creates a lockspace must forward every change of the cluster view to that
   * lockspace, and must leave the lockspace before the node leaves the cluster.
   */
  public Lockspace.Node lockspaceContext() {
    return new Lockspace.Node(membership.store(), loop, env, membership.standing());
  }

  /**
   * Returns the remaining lease time. Until the lease expires, the other nodes cannot declare this
   * node dead, even if it loses contact with the cluster. The result is zero once this node's I/O
   * has been stopped.
   */
  public Duration remainingLease() {
    return gate.isValid() ? membership.lease().remaining() : Duration.ZERO;
  }

  /** Returns, for every node number, the latest incarnation that may be fenced. */
  public Map<Integer, Long> endedIncarnations() throws IOException {
    return DiskServerNodeFencer.endedIncarnations(membership, settings.maxNodes());
  }

  /** Returns whether the slots of all dead nodes in an array have been taken over. */
  public boolean hasTakenOver(ClusterArray array) {
    Standing standing = membership.standing();
    return array.lockspace().view().slots().stream()
        .allMatch(slot ->
            switch (slot) {
              case SlotState.Free _ -> true;
              case SlotState.Member member -> !standing.isGone(member.incarnation());
              case SlotState.NeedsTakeover _ -> false;
            });
  }

  /** Returns the reason why this incarnation has ended, if it has. */
  public Optional<String> endReason() {
    synchronized (arrays) {
      return endReason;
    }
  }

  /** Returns the arrays that this node is using. */
  public List<ClusterArray> arrays() {
    synchronized (arrays) {
      return List.copyOf(arrays);
    }
  }

  /**
   * Returns the writes that completed after the lease had permanently expired. Only the first 100
   * are recorded. These writes may have reached the disks after the other nodes had declared this
   * node dead.
   */
  public List<LateWriteRange> lateWrites() {
    return gate.lateWrites();
  }

  /**
   * Returns a future that completes when this incarnation has ended and its requests can no longer
   * take effect. The future also waits for requests that were sent to unresponsive disks.
   */
  public CompletableFuture<Void> whenQuiescent() {
    return gate.whenQuiescent().copy();
  }

  /**
   * Fails the requests of this halted incarnation that still wait for disk servers. This method
   * does not block.
   *
   * <p>Call it only after the node has joined again as a new incarnation. Until then, other nodes
   * may use the disks without having fenced this incarnation, so an old write could overwrite what
   * its client writes after the error.
   */
  public void onSuperseded() {
    fencers.forEach(DiskServerNodeFencer::onIncarnationFenced);
  }

  /**
   * Starts an array on this node, joining the nodes that already use it.
   *
   * @param name the name of the array on this node
   * @param devices the open members; the array takes ownership of them, and they are also closed if
   *     this method fails
   * @param coherence the coherence mode, which must be the same on all nodes that use the array
   * @param finder locates disks that other nodes add
   * @throws IOException if the array cannot be started, for example because no slot is free; the
   *     message says why
   */
  public ClusterArray assemble(
      String name,
      List<? extends BlockDevice> devices,
      ArrayOptions options,
      WriteCoherenceMode coherence,
      PeerAddedDiskFinder finder)
      throws IOException {
    return assemble(
        name,
        devices,
        options,
        coherence,
        finder,
        new StartOptions(LocalInSyncRecordStore.NONE, false));
  }

  /**
   * Starts an array on this node, joining the nodes that already use it. Use this overload on a
   * node that can start a degraded array automatically. In all other respects, it works like the
   * overload with fewer parameters.
   */
  public ClusterArray assemble(
      String name,
      List<? extends BlockDevice> devices,
      ArrayOptions options,
      WriteCoherenceMode coherence,
      PeerAddedDiskFinder finder,
      StartOptions start)
      throws IOException {
    var lease = new ArrayIoLease(gate, context.lateWrites());
    return new ClusteredArrayJoiner(this, name, devices, lease, options, coherence, finder, start)
        .run();
  }

  /**
   * Stops all arrays and leaves the cluster.
   *
   * @throws IOException if the departure was not clean; the node is out of the cluster regardless
   */
  public void leave() throws IOException {
    Optional<IOException> failure = depart(membership::leave, "leaving the cluster");
    close();
    if (failure.isPresent()) {
      throw failure.get();
    }
  }

  /**
   * Prepares for a shutdown of the host: stops all arrays and stops participating in cluster
   * membership changes (regroups). The other nodes list this node as stopping until {@link #close}
   * is called. When this node later exits, the other nodes treat the exit as a clean departure.
   *
   * @throws IOException if an array or the membership was not stopped cleanly
   */
  public void shutdown() throws IOException {
    Optional<IOException> failure =
        depart(membership::shutdown, "announcing the shutdown to the cluster");
    if (failure.isPresent()) {
      throw failure.get();
    }
  }

  /**
   * Stops all arrays, and then announces this node's departure through the given membership call.
   * Returns the exception if stopping or announcing failed.
   */
  private Optional<IOException> depart(
      Supplier<CompletableFuture<ServiceResult>> service, String what) throws IOException {
    Optional<IOException> failure = Optional.empty();
    for (ClusterArray array : arrays()) {
      try {
        array.stop();
      } catch (IOException e) {
        failure = Optional.of(e);
      }
    }
    ServiceResult result = Await.uninterruptibly(service.get(), what);
    return failure.isPresent() || result instanceof ServiceResult.Done
        ? failure
        : Optional.of(new IOException(result.text()));
  }

  /**
   * Terminates the node immediately, without leaving the cluster. The other nodes treat this node
   * as dead. Has no effect after {@link #leave}.
   */
  @Override
  public void close() {
    var _ = runOnAll(end("the node was closed"), ClusterArray::closeAfterHalt);
    membership.close();
    Loop.Timer _ = loop.after(settings.lastTasks(), loop::close);
  }

  // Methods for the arrays.

  public MemberSettings settings() {
    return settings;
  }

  PathPolicy pathPolicy() {
    return pathPolicy;
  }

  Env env() {
    return env;
  }

  Loop loop() {
    return loop;
  }

  /**
   * Registers an array's fencer, so that dead nodes are fenced on the array's disks from now on.
   */
  void registerFencer(DiskServerNodeFencer fence) {
    fencers.add(fence);
  }

  /** Unregisters an array's fencer. */
  void unregisterFencer(DiskServerNodeFencer fence) {
    fencers.remove(fence);
  }

  /**
   * Returns the registry of writes that completed after an earlier lease of this node had expired.
   */
  LateWriteRegistry lateWriteRegistry() {
    return context.lateWrites();
  }

  /** Returns the mutable set of the arrays that this node has so far tried in vain to join. */
  Set<UUID> unfinishedJoins() {
    return unfinishedJoins;
  }

  /** Returns the identity under which this node records its ownership of arrays. */
  ClusterPort.Claimant claimant() {
    ArrayOwnerIdentity joined = owner.orElseThrow();
    return new ClusterPort.Claimant() {
      @Override
      public ArrayOwnerIdentity owner() {
        return joined;
      }

      @Override
      public long epoch() {
        return epoch;
      }

      @Override
      public Optional<ClusterPort.Renewal> renewal(long incarnation) throws IOException {
        return renewalOf(incarnation);
      }

      @Override
      public void overruled(String reason) {
        halt(reason);
      }
    };
  }

  private Optional<ClusterPort.Renewal> renewalOf(long incarnation) throws IOException {
    Diagnostics diagnostics =
        Await.uninterruptibly(membership.diagnostics(), "querying which nodes are alive");
    return diagnostics.peers().stream()
        .filter(peer -> peer.node().number() == incarnation && peer.waiting().isEmpty())
        .map(Diagnostics.Peer::sinceRenewal)
        .filter(age -> age.compareTo(diagnostics.sessionTimeout()) < 0)
        .map(age ->
            new ClusterPort.Renewal(age.toMillis(), age.compareTo(diagnostics.leaseLength()) < 0))
        .findFirst();
  }

  /** Registers an array, so that it halts when the node halts. */
  void add(ClusterArray array, DiskServerNodeFencer fence) throws IOException {
    array.onStop(() -> {
      unregisterFencer(fence);
      remove(array);
    });
    synchronized (arrays) {
      if (endReason.isPresent()) {
        throw new IOException(endReason.get());
      }
      arrays.add(array);
    }
  }

  private void remove(ClusterArray array) {
    synchronized (arrays) {
      arrays.remove(array);
    }
  }

  /**
   * Halts this node. The node's I/O stops immediately, and the node leaves the cluster as if it had
   * died.
   */
  void halt(String reason) {
    var _ = end(reason);
    membership.halt(reason);
  }

  /** Stops all further I/O and returns the halted arrays. */
  private List<ClusterArray> end(String reason) {
    gate.end(reason);
    List<ClusterArray> all;
    synchronized (arrays) {
      if (endReason.isEmpty()) {
        endReason = Optional.of(reason);
      }
      all = List.copyOf(arrays);
    }
    all.forEach(array -> array.halt(reason));
    return all;
  }

  private static CompletionStage<Void> runOnAll(
      List<ClusterArray> arrays, Function<ClusterArray, CompletableFuture<Void>> task) {
    return CompletableFuture.allOf(arrays.stream().map(task).toArray(CompletableFuture<?>[]::new));
  }

  /** A handler that receives cluster membership events on the event loop. */
  private final class MembershipEventHandler implements MembershipListener {
    @Override
    public void nodeUp(Incarnation node, long viewEpoch) {
      epoch = viewEpoch;
      listener.nodeUp(node);
    }

    @Override
    public void nodeDown(Incarnation node, boolean clean, long viewEpoch) {
      epoch = viewEpoch;
      // Fence the node even if it left cleanly, because the outcome of its last requests may be
      // unknown.
      storageFenceAgent.onNodeDown(node);
      listener.nodeDown(node, clean);
    }

    @Override
    public void unfenced(Incarnation node, String reason) {
      listener.unfenced(node, reason);
    }

    @Override
    public CompletionStage<Void> holdIo(HoldCause cause) {
      listener.ioHeld(Optional.of(cause));
      return gate.pause();
    }

    /**
     * Schedules the fencing of the dead nodes. Called during a pause in I/O. On a disk that
     * supports fencing, I/O does not resume until the disk has started to reject the dead nodes.
     */
    @Override
    public CompletionStage<Void> cleanUpFirst(Set<Incarnation> dead, long viewEpoch) {
      Map<Integer, Long> victims =
          dead.stream().collect(toImmutableMap(Incarnation::node, Incarnation::number, Math::max));
      fencers.forEach(fence -> fence.fenceBeforeNextIo(victims));
      return CompletableFuture.completedFuture(null);
    }

    @Override
    public CompletionStage<Void> resumeIo() {
      gate.resume();
      listener.ioHeld(Optional.empty());
      return CompletableFuture.completedFuture(null);
    }

    @Override
    public CompletionStage<Void> halted(HaltCode code, String text) {
      List<ClusterArray> all = end(text);
      listener.halted(code, text);
      haltReported.complete(null);
      return runOnAll(all, ClusterArray::closeAfterHalt)
          .thenCombine(gate.whenQuiescent(), (_, _) -> null);
    }
  }
}
