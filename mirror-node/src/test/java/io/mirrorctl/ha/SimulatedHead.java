package io.mirrorctl.ha;

import com.google.common.base.Throwables;
import io.mirrorctl.cluster.SimulatedRanges;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.env.Await;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.env.Loop;
import io.mirrorctl.dlm.lock.JoinOutcome;
import io.mirrorctl.dlm.lock.Lockspace;
import io.mirrorctl.dlm.lock.LockspaceListener;
import io.mirrorctl.dlm.lock.LockspaceSettings;
import io.mirrorctl.dlm.lock.SlotState;
import io.mirrorctl.dlm.member.FenceAgent;
import io.mirrorctl.dlm.member.HaltCode;
import io.mirrorctl.dlm.member.JoinResult;
import io.mirrorctl.dlm.member.MemberPorts;
import io.mirrorctl.dlm.member.MemberSettings;
import io.mirrorctl.dlm.member.Membership;
import io.mirrorctl.dlm.member.MembershipListener;
import io.mirrorctl.dlm.simulation.SimulatedNode;
import io.mirrorctl.dlm.simulation.SimulatedStoreClient;
import io.mirrorctl.dlm.simulation.SimulatedZooKeeper;
import io.mirrorctl.dlm.simulation.Simulation;
import io.mirrorctl.dlm.store.Store;
import io.mirrorctl.node.targets.IscsiTargetMultipathMode;
import io.mirrorctl.node.targets.SimulatedUnit;
import io.mirrorctl.scsi.state.LunRecord;
import io.mirrorctl.scsi.state.LunRecordAccessor;
import java.io.IOException;
import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.UUID;
import java.util.concurrent.Callable;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionStage;
import java.util.concurrent.ExecutionException;

/** One incarnation of a node in a simulated cluster, which serves the LUN of one array. */
final class SimulatedHead implements MembershipListener, LockspaceListener {
  static final UUID ARRAY = new UUID(1, 2);
  static final long IDENTITY = 0x3000000000000001L;

  final int number;
  final SimulatedNode node;
  final Env env;
  final Membership membership;
  private final Simulation simulation;
  private final SimulatedArray array;
  private final Loop loop;
  private Lockspace slots;
  private SimulatedStoreClient store;
  private boolean open;
  private boolean halted;
  IscsiHeadGroupMembership gates;
  LunRecordAccessor state;
  SimulatedRanges ranges;

  /** The maximum time that the array needs to fence a dead node. */
  int fencingMillis = 4000;

  /** The LUN as initiators use it, or null if it has not been created. */
  SimulatedUnit unit;

  private Lockspace.Node cluster;

  SimulatedHead(
      Simulation simulation, SimulatedZooKeeper servers, SimulatedArray array, int number) {
    this(simulation, servers, array, number, FenceAgent.none());
  }

  /**
   * Creates a head.
   *
   * @param fence the agent that fences other nodes that have died
   */
  SimulatedHead(
      Simulation simulation,
      SimulatedZooKeeper servers,
      SimulatedArray array,
      int number,
      FenceAgent fence) {
    this.simulation = simulation;
    this.number = number;
    this.array = array;
    node = simulation.node("n" + number + "@" + simulation.time().toMillis());
    env = node.threadedEnv();
    loop = env.loops().start(node.name(), (_, _) -> {});
    membership =
        Membership.of(
            MemberSettings.of(number),
            MemberPorts.of(loop, env, timeout -> connect(servers, timeout), this).fencedBy(fence));
  }

  private CompletionStage<Store> connect(SimulatedZooKeeper servers, Duration timeout) {
    return servers
        .connectAsync(node, loop, timeout)
        .thenApply(session -> {
          store = (SimulatedStoreClient) session;
          return session;
        });
  }

  /** Joins the cluster, the array's lockspace and the heads, and then serves the LUN. */
  void open() throws IOException {
    join();
    serve();
  }

  /** Serves the LUN, creating its record if there is none. */
  void serve() throws IOException {
    map();
    openGate();
  }

  /** Creates the record of the LUN if there is none. */
  void map() throws IOException {
    var _ = new ClusterLunRecordStore(gates, ARRAY).restore(LunRecord.initial(IDENTITY));
  }

  /** Serves the LUN if it has a record. */
  void openGate() throws IOException {
    state = ClusterLunAdmissionGate.open(gates, ARRAY, IDENTITY);
    open = true;
  }

  /** Serves the LUN to initiators, together with other heads. */
  void serve(IscsiTargetMultipathMode mode, BlockDevice disk) throws IOException {
    unit = new SimulatedUnit(mode, ARRAY, number, cluster, state, disk);
  }

  /** Joins like {@link #open}, but does not serve the LUN. */
  void join() throws IOException {
    JoinResult joined =
        Await.uninterruptibly(membership.join(Duration.ofSeconds(60)), "joining the cluster");
    if (!(joined instanceof JoinResult.Joined)) {
      throw new IOException(joined.text());
    }
    cluster = new Lockspace.Node(membership.store(), loop, env, membership.standing());
    JoinOutcome outcome =
        Await.uninterruptibly(
            Lockspace.join(cluster, "md-" + ARRAY, new LockspaceSettings(8, Map.of()), this),
            "using the array");
    if (!(outcome instanceof JoinOutcome.Joined(Lockspace lockspace))) {
      throw new IOException(outcome.toString());
    }
    slots = lockspace;
    ranges = new SimulatedRanges(lockspace);
    membership.onViewChange(slots::nodesGone);
    slots.nodesGone();
    takeOver();
    gates = IscsiHeadGroupMembership.join(cluster, membership, Map.of());
  }

  @Override
  public void slot(int slot, int who, long generation) {
    env.io().execute(this::takeOver);
  }

  @Override
  public void freed(int slot, long generation) {
    if (ranges != null) {
      ranges.takenOver();
    }
  }

  /** Takes over the slots of dead nodes after fencing them, as a real array does. */
  private void takeOver() {
    if (slots == null) {
      return; // The node is still joining.
    }
    try {
      env.sleep(Duration.ofMillis(env.random().nextInt(fencingMillis)));
      List<SlotState> all = slots.view().slots();
      for (int slot = 0; slot < all.size(); slot++) {
        if (all.get(slot) instanceof SlotState.NeedsTakeover dead) {
          array.fence(dead.incarnation());
          var _ =
              Await.uninterruptibly(
                  slots.takenOver(slot, dead.generation(), Set.of()), "freeing a slot");
        }
      }
    } catch (IOException e) {
      // This node itself has failed.
    } catch (InterruptedException e) {
      throw new AssertionError(e);
    }
  }

  @Override
  public CompletionStage<Void> halted(HaltCode code, String text) {
    halted = true;
    if (ranges != null) {
      ranges.end(text);
    }
    return array.idle(incarnation());
  }

  long incarnation() {
    return membership.standing().incarnation();
  }

  /** Returns whether this head is serving or will serve again. */
  boolean isUp() {
    return open && !halted && !node.isKilled();
  }

  /** Returns whether this incarnation has ended. */
  boolean isOver() {
    return halted || node.isKilled();
  }

  SimulatedStoreClient store() {
    return store;
  }

  /** Starts a task on a thread of this node. */
  <T> CompletableFuture<T> begin(Callable<T> work) {
    var result = new CompletableFuture<T>();
    env.io()
        .execute(() -> {
          try {
            result.complete(work.call());
          } catch (Exception e) {
            result.completeExceptionally(e);
          }
        });
    return result;
  }

  /** Starts a task on a thread of this node, and runs the simulation until it completes. */
  <T> T call(Callable<T> work) throws Exception {
    CompletableFuture<T> result = begin(work);
    if (!simulation.runUntil(result::isDone, Duration.ofMinutes(5))) {
      throw new AssertionError(simulation + ": no end");
    }
    try {
      return result.get();
    } catch (ExecutionException e) {
      Throwables.throwIfInstanceOf(e.getCause(), Exception.class);
      throw e;
    }
  }

  @Override
  public String toString() {
    return node.name();
  }
}
