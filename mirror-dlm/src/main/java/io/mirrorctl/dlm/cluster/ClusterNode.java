package io.mirrorctl.dlm.cluster;

import static com.google.common.collect.ImmutableMap.toImmutableMap;

import io.mirrorctl.core.array.ArrayOptions;
import io.mirrorctl.core.array.ClusterPort;
import io.mirrorctl.core.array.LateRange;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.env.Await;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.env.Loop;
import io.mirrorctl.core.format.ClaimOwner;
import io.mirrorctl.dlm.lock.Lockspace;
import io.mirrorctl.dlm.lock.SlotState;
import io.mirrorctl.dlm.lock.Standing;
import io.mirrorctl.dlm.log.DlmLogger;
import io.mirrorctl.dlm.member.Arbiter;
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
import io.mirrorctl.dlm.member.PastLives;
import io.mirrorctl.dlm.member.ServiceResult;
import io.mirrorctl.dlm.member.StoreConnector;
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
import java.util.function.Supplier;

/**
 * One node of a cluster, with the arrays that it has in use together with others. One instance is
 * one incarnation: when it has halted, another one is made, and the arrays are assembled anew.
 *
 * <p>Threading: any thread but callbacks; methods block.
 */
public final class ClusterNode implements AutoCloseable {
  private static final System.Logger LOG = DlmLogger.of(ClusterNode.class);
  private static final Duration JOIN_TIMEOUT = Duration.ofSeconds(60);

  /** Hears what happens to the node; called on its loop, must not block. */
  public interface Listener {
    /** Another node is up. */
    default void nodeUp(Incarnation node) {}

    /**
     * Another node is down.
     *
     * @param clean it left, else it died or was ejected
     */
    default void nodeDown(Incarnation node, boolean clean) {}

    /** Another node is dead, and nothing comes of it, as nobody says that it is fenced. */
    default void unfenced(Incarnation node, String why) {}

    /** I/O is held, or runs again. */
    default void ioHeld(Optional<HoldCause> cause) {}

    /**
     * This incarnation is over, not by {@link ClusterNode#leave}: requests fail from now on. The
     * last call.
     */
    default void halted(String reason) {}

    /** The same, with the kind of reason. */
    default void halted(HaltCode code, String reason) {
      halted(reason);
    }

    /** This incarnation fell out of the cluster while it joined. The last call. */
    default void fellOut(HaltCode code, String reason) {}
  }

  /**
   * What outlives the incarnations of a node.
   *
   * @param cluster name of its cluster, for people
   * @param node its name, for people
   * @param late what they wrote too late
   * @param past when they could write no more
   */
  public record Self(String cluster, String node, LateWrites late, PastLives past) {

    /** Of a node that cannot vouch for earlier incarnations. */
    public Self(String cluster, String node, LateWrites late) {
      this(cluster, node, late, new PastLives());
    }
  }

  /**
   * The parties that decide when nodes are lost.
   *
   * @param arbiter whether this node goes on without them
   * @param fence asked about a dead node when the disks of this one's arrays refuse it, as far as
   *     they can
   */
  public record Judges(Arbiter arbiter, FenceAgent fence) {
    /** Every node that has a session continues once the lease of the dead nodes has expired. */
    public static final Judges NONE = new Judges(Arbiter.zooKeeperMajority(), FenceAgent.none());
  }

  /**
   * How the start of an array uses the cluster's record of in-sync disks.
   *
   * @param witness stores this node's copy of the record
   * @param needsProof whether {@link ArrayOptions#run} applies only with a {@link
   *     DegradedStartProof}, because no operator has asked for it
   */
  public record Start(InSyncWitness witness, boolean needsProof) {}

  private final MemberSettings settings;
  private final PathPolicy paths;
  private final Env env;
  private final Loop loop;
  private final Listener listener;
  private final Self self;
  private final Membership membership;
  private final LeaseGate gate;
  private final DisksFirst disksFirst;

  /** Of the arrays that are in use. */
  private final Set<ArrayFence> fences = new CopyOnWriteArraySet<>();

  /** Of the last view that was reported. */
  private volatile long epoch;

  private volatile Optional<ClaimOwner> owner = Optional.empty();

  /** What follows is guarded by the list. */
  private final List<ClusterArray> arrays = new ArrayList<>();

  private Optional<String> ended = Optional.empty();

  private ClusterNode(
      Self self,
      MemberSettings settings,
      Function<Loop, StoreConnector> servers,
      Judges judges,
      PathPolicy paths,
      Env env,
      Listener listener) {
    this.self = self;
    this.settings = settings;
    this.paths = paths;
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
    this.disksFirst = new DisksFirst(fences, judges.fence(), env.io());
    this.membership =
        Membership.of(
            settings,
            new MemberPorts(
                loop,
                env,
                servers.apply(loop),
                new Above(),
                judges.arbiter(),
                disksFirst,
                self.past()));
    this.gate = new LeaseGate(() -> membership.lease().isValid(), env);
  }

  /**
   * Joins the cluster.
   *
   * @param self its names are recorded on the disks, for nodes that this cluster does not reach
   * @param servers gives, for the loop on which its sessions are to work, what begins them
   * @param paths what it does about members that it alone does not reach
   * @throws IOException if it cannot, saying why
   */
  public static ClusterNode join(
      Self self,
      MemberSettings settings,
      Function<Loop, StoreConnector> servers,
      Judges judges,
      PathPolicy paths,
      Env env,
      Listener listener)
      throws IOException {
    var node = new ClusterNode(self, settings, servers, judges, paths, env, listener);
    boolean joined = false;
    try {
      JoinResult result = Await.done(node.membership.join(JOIN_TIMEOUT), "joining the cluster");
      if (!(result instanceof JoinResult.Joined)) {
        node.membership.haltCode().ifPresent(code -> listener.fellOut(code, result.text()));
        throw new IOException(result.text());
      }
      node.identify();
      new JoinLedger(node.lockspaces()).register();
      joined = true;
      return node;
    } finally {
      if (!joined) {
        node.close();
      }
    }
  }

  private void identify() throws IOException {
    epoch = Await.done(membership.clusterInfo(), "asking for the view").epoch();
    owner =
        Optional.of(
            ClaimOwner.ofCluster(
                ClusterId.of(membership.store(), env),
                self.cluster(),
                self.node(),
                membership.standing().incarnation()));
  }

  /** The cluster's services: which nodes are up, eject, diagnostics. */
  public Membership membership() {
    return membership;
  }

  /** Which life of which node this is. */
  public Incarnation self() {
    Standing standing = membership.standing();
    return new Incarnation(standing.node(), standing.incarnation());
  }

  /** The number by which the nodes of this cluster know each other on disks. */
  public UUID ensemble() {
    return owner.orElseThrow().ensemble();
  }

  /**
   * What lockspaces and records of this node need, beside those of its arrays. Lockspaces must be
   * notified of every change of the view, and must be left before the node leaves.
   */
  public Lockspace.Node lockspaces() {
    return new Lockspace.Node(membership.store(), loop, env, membership.standing());
  }

  /**
   * How long no other node can go on without this one, if nothing more is heard of the cluster;
   * zero from the moment on in which its I/O ends.
   */
  public Duration lease() {
    return gate.isValid() ? membership.lease().remaining() : Duration.ZERO;
  }

  /** Whether nothing that dead nodes left in an array is still to be taken over. */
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

  /** Why this incarnation is over, if it is. */
  public Optional<String> ended() {
    synchronized (arrays) {
      return ended;
    }
  }

  /** The arrays that this node has in use. */
  public List<ClusterArray> arrays() {
    synchronized (arrays) {
      return List.copyOf(arrays);
    }
  }

  /**
   * Writes that came back when the lease was over for good: they may have taken effect when others
   * did not expect it any more. The first hundred.
   */
  public List<LateRange> lateWrites() {
    return gate.lateWrites();
  }

  /**
   * Complete when this incarnation is over and nothing that it has sent to disks can take effect
   * any more, also on those that did not answer.
   */
  public CompletableFuture<Void> silent() {
    return gate.silent().copy();
  }

  /**
   * Takes an array into use, together with the nodes that have it already.
   *
   * @param name under which this node knows it
   * @param devices its members, open; they belong to the array, and are closed with it or when this
   *     fails
   * @param coherence the same on all nodes that have it in use
   * @param finder looks for disks that other nodes add
   * @throws IOException if that is not possible, saying why: for instance if no slot is free
   */
  public ClusterArray assemble(
      String name,
      List<? extends BlockDevice> devices,
      ArrayOptions options,
      Coherence coherence,
      DiskFinder finder)
      throws IOException {
    return assemble(
        name, devices, options, coherence, finder, new Start(InSyncWitness.NONE, false));
  }

  /**
   * Starts an array like the shorter overload, on a node that takes part in automatic degraded
   * starts.
   */
  public ClusterArray assemble(
      String name,
      List<? extends BlockDevice> devices,
      ArrayOptions options,
      Coherence coherence,
      DiskFinder finder,
      Start start)
      throws IOException {
    var lease = new ArrayLease(gate, self.late());
    return new ArrayJoin(this, name, devices, lease, options, coherence, finder, start).run();
  }

  /**
   * Stops all arrays and leaves the cluster.
   *
   * @throws IOException if something was not left as it should; the node is out all the same
   */
  public void leave() throws IOException {
    Optional<IOException> failure = depart(membership::leave, "leaving the cluster");
    close();
    if (failure.isPresent()) {
      throw failure.get();
    }
  }

  /**
   * Prepares for the machine going down: stops all arrays and takes part in no regroup any more.
   * The others list this node as stopping until {@link #close}, which they take for a leave.
   *
   * @throws IOException if something was not stopped as it should
   */
  public void shutdown() throws IOException {
    Optional<IOException> failure = depart(membership::shutdown, "stopping in the cluster");
    if (failure.isPresent()) {
      throw failure.get();
    }
  }

  /** Gives what was not done as it should. */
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
    ServiceResult result = Await.done(service.get(), what);
    return failure.isPresent() || result instanceof ServiceResult.Done
        ? failure
        : Optional.of(new IOException(result.text()));
  }

  /**
   * Ends at once, without leaving: the others take it for a death. Does nothing after {@link
   * #leave}.
   */
  @Override
  public void close() {
    var _ = all(end("the node was closed"), ClusterArray::ended);
    membership.close();
    Loop.Timer _ = loop.after(settings.lastTasks(), loop::close);
  }

  // for the arrays

  public MemberSettings settings() {
    return settings;
  }

  PathPolicy paths() {
    return paths;
  }

  Env env() {
    return env;
  }

  Loop loop() {
    return loop;
  }

  /** Dead nodes are fenced there from now on. */
  void guard(ArrayFence fence) {
    fences.add(fence);
  }

  /** Not any more. */
  void unguard(ArrayFence fence) {
    fences.remove(fence);
  }

  /** What earlier incarnations of this node wrote too late. */
  LateWrites late() {
    return self.late();
  }

  /** In whose name the node has arrays in use. */
  ClusterPort.Claimant claimant() {
    ClaimOwner joined = owner.orElseThrow();
    return new ClusterPort.Claimant() {
      @Override
      public ClaimOwner owner() {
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
    Diagnostics known = Await.done(membership.diagnostics(), "asking who lives");
    return known.peers().stream()
        .filter(peer -> peer.node().number() == incarnation && peer.waiting().isEmpty())
        .map(Diagnostics.Peer::sinceRenewal)
        .filter(ago -> ago.compareTo(known.sessionTimeout()) < 0)
        .map(ago -> new ClusterPort.Renewal(ago.toMillis(), ago.compareTo(known.leaseLength()) < 0))
        .findFirst();
  }

  /** From now on the array is halted with the node. */
  void add(ClusterArray array, ArrayFence fence) throws IOException {
    array.onStop(() -> {
      unguard(fence);
      remove(array);
    });
    synchronized (arrays) {
      if (ended.isPresent()) {
        throw new IOException(ended.get());
      }
      arrays.add(array);
    }
  }

  private void remove(ClusterArray array) {
    synchronized (arrays) {
      arrays.remove(array);
    }
  }

  /** This node cannot go on: its I/O ends at once, and it leaves as one that died. */
  void halt(String reason) {
    var _ = end(reason);
    membership.halt(reason);
  }

  /** No I/O from now on. */
  private List<ClusterArray> end(String reason) {
    gate.end(reason);
    List<ClusterArray> all;
    synchronized (arrays) {
      if (ended.isEmpty()) {
        ended = Optional.of(reason);
      }
      all = List.copyOf(arrays);
    }
    all.forEach(array -> array.halt(reason));
    return all;
  }

  private static CompletionStage<Void> all(
      List<ClusterArray> arrays, Function<ClusterArray, CompletableFuture<Void>> task) {
    return CompletableFuture.allOf(arrays.stream().map(task).toArray(CompletableFuture<?>[]::new));
  }

  /** Receives the membership's events; on the loop. */
  private final class Above implements MembershipListener {
    @Override
    public void nodeUp(Incarnation node, long told) {
      epoch = told;
      listener.nodeUp(node);
    }

    @Override
    public void nodeDown(Incarnation node, boolean clean, long told) {
      epoch = told;
      disksFirst.died(node); // also if it left: its last requests' outcome may be unknown
      listener.nodeDown(node, clean);
    }

    @Override
    public void unfenced(Incarnation node, String why) {
      listener.unfenced(node, why);
    }

    @Override
    public CompletionStage<Void> holdIo(HoldCause cause) {
      listener.ioHeld(Optional.of(cause));
      return gate.hold();
    }

    /** I/O is held: none runs again before a disk that can refuses the dead. */
    @Override
    public CompletionStage<Void> cleanUpFirst(Set<Incarnation> dead, long told) {
      Map<Integer, Long> victims =
          dead.stream().collect(toImmutableMap(Incarnation::node, Incarnation::number, Math::max));
      fences.forEach(fence -> fence.fenceFirst(victims));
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
      return all(all, ClusterArray::ended).thenCombine(gate.silent(), (_, _) -> null);
    }
  }
}
