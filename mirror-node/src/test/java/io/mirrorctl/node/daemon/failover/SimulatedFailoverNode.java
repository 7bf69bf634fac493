package io.mirrorctl.node.daemon.failover;

import io.mirrorctl.core.env.Await;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.env.Loop;
import io.mirrorctl.dlm.lock.JoinOutcome;
import io.mirrorctl.dlm.lock.Lockspace;
import io.mirrorctl.dlm.lock.LockspaceListener;
import io.mirrorctl.dlm.lock.LockspaceSettings;
import io.mirrorctl.dlm.lock.SlotState;
import io.mirrorctl.dlm.member.HaltCode;
import io.mirrorctl.dlm.member.JoinResult;
import io.mirrorctl.dlm.member.MemberPorts;
import io.mirrorctl.dlm.member.MemberSettings;
import io.mirrorctl.dlm.member.Membership;
import io.mirrorctl.dlm.member.MembershipListener;
import io.mirrorctl.dlm.simulation.SimulatedNode;
import io.mirrorctl.dlm.simulation.SimulatedStoreClient;
import io.mirrorctl.dlm.store.Store;
import io.mirrorctl.nbd.ExclusiveClientAttachLock.Claim;
import io.mirrorctl.nbd.ExclusiveClientAttachLock.Client;
import io.mirrorctl.nbd.failover.FailoverAdmission;
import io.mirrorctl.nbd.failover.FailoverReply;
import io.mirrorctl.nbd.failover.FailoverRequest;
import io.mirrorctl.node.daemon.arrays.ClusterWideAttachmentLock;
import java.io.IOException;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.UUID;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionStage;

/**
 * One incarnation of a node, with the production membership, lockspace, failover coordinator and
 * attach lock. It models the NBD sessions and the array. Its writes never check the node's lease,
 * so only the attach lock and fencing keep them apart from those of another node.
 */
final class SimulatedFailoverNode
    implements MembershipListener, LockspaceListener, FailoverCoordinator.Arrays {
  private static final Duration ADMISSION_TIMEOUT = Duration.ofSeconds(5);

  /** A client's connection. It has ended when it is closed and no write is in flight. */
  static final class Session {
    final Client client;
    final Runnable onClosed;
    boolean closed;
    boolean detached;
    int writesInFlight;

    Session(Client client, Runnable onClosed) {
      this.client = client;
      this.onClosed = onClosed;
    }
  }

  final SimulatedNode process;
  final Env env;
  SimulatedStoreClient store;

  /** Whether the disks refuse this incarnation. */
  boolean fenced;

  private final FailoverSimulation world;
  private final Loop loop;
  private final Membership membership;
  private final List<Session> sessions = new ArrayList<>();
  private final CompletableFuture<Void> drained = new CompletableFuture<>();
  private FailoverCoordinator coordinator;
  private Lockspace lockspace;
  private ClusterWideAttachmentLock lock;
  private boolean joined;
  private boolean acquiring;
  private boolean evicted;
  private boolean halted;

  SimulatedFailoverNode(FailoverSimulation world, int number) {
    this.world = world;
    process = world.simulation.node("n" + number + "@" + world.simulation.time().toMillis());
    process.drift(world.random.nextInt(-1000, 1000));
    env = process.threadedEnv();
    loop = env.loops().start(process.name(), (_, _) -> {});
    membership =
        Membership.of(
            MemberSettings.of(number).with(FailoverSimulation.HEARTBEAT),
            MemberPorts.of(loop, env, this::connect, this).fencedBy(world.diskServers()));
    env.io().execute(this::join);
  }

  private CompletionStage<Store> connect(Duration timeout) {
    return world
        .zooKeeper
        .connectAsync(process, loop, timeout)
        .thenApply(session -> store = (SimulatedStoreClient) session);
  }

  private void join() {
    try {
      if (!(Await.uninterruptibly(membership.join(Duration.ofSeconds(60)), "joining")
          instanceof JoinResult.Joined)) {
        throw new IOException("not joined");
      }
      joined = true;
      var node = new Lockspace.Node(membership.store(), loop, env, membership.standing());
      coordinator = FailoverCoordinator.start(node, this);
      var settings = new LockspaceSettings(8, Map.of());
      if (!(Await.uninterruptibly(Lockspace.join(node, "md-vol", settings, this), "starting")
          instanceof JoinOutcome.Joined(Lockspace array))) {
        throw new IOException("not started");
      }
      lockspace = array;
      membership.onViewChange(array::nodesGone);
      array.nodesGone();
      takeOver();
      lock =
          new ClusterWideAttachmentLock(
              array, () -> coordinator.confirm(FailoverSimulation.ARRAY), env);
    } catch (IOException e) {
      process.kill();
    }
  }

  @Override
  public void slot(int slot, int who, long generation) {
    env.io().execute(this::takeOver);
  }

  private void takeOver() {
    List<SlotState> slots = lockspace == null ? List.of() : lockspace.view().slots();
    for (int slot = 0; slot < slots.size(); slot++) {
      if (slots.get(slot) instanceof SlotState.NeedsTakeover dead) {
        var _ = lockspace.takenOver(slot, dead.generation(), Set.of());
      }
    }
  }

  @Override
  public CompletionStage<Void> halted(HaltCode code, String text) {
    halted = true;
    List.copyOf(sessions).forEach(this::close);
    if (sessions.isEmpty()) {
      drained.complete(null);
    }
    return drained;
  }

  boolean isIncarnation(long number) {
    return joined && membership.standing().incarnation() == number;
  }

  boolean isOver() {
    return halted || process.isKilled();
  }

  @Override
  public boolean runs(UUID array) {
    return lock != null && !halted && world.arrayRuns;
  }

  @Override
  public boolean canRead(UUID array) {
    return world.disksWork;
  }

  CompletableFuture<List<FailoverReply>> execute(List<FailoverRequest> requests) {
    return coordinator == null || halted
        ? CompletableFuture.failedFuture(new IOException("the node is out of the cluster"))
        : coordinator.execute(requests);
  }

  /** Admits a session as the NBD server does, and returns the refusal if there is one. */
  Optional<String> admit(Session session, boolean reconnecting) throws InterruptedException {
    Client client = session.client;
    if (!runs(FailoverSimulation.ARRAY)) {
      return Optional.of("no such export");
    }
    if (reconnecting) {
      Optional<Claim> displacing = lock.displacingClaim(client, ADMISSION_TIMEOUT);
      if (displacing.isPresent()) {
        return displacing.map(Claim::displacementReason);
      }
    }
    if (acquiring) {
      return Optional.of("another client is being admitted");
    }
    if (!sessions.isEmpty()) {
      if (!sessions.getFirst().client.equals(client)) {
        env.io().execute(this::onContention);
        return Optional.of("another host has it attached");
      }
      if (evicted) {
        return Optional.of(FailoverAdmission.REPLACED);
      }
    } else {
      acquiring = true;
      Optional<String> refusal =
          lock.acquire(
              client,
              reconnecting,
              ADMISSION_TIMEOUT,
              _ -> Optional.of("the grace period has not ended"),
              this::onContention);
      acquiring = false;
      if (refusal.isPresent()) {
        return refusal;
      }
    }
    sessions.add(session);
    world.onAdmitted(this, client);
    if (session.closed || halted) {
      close(session);
    }
    return Optional.empty();
  }

  private void onContention() {
    try {
      Client holder = sessions.isEmpty() ? null : sessions.getFirst().client;
      if (holder != null
          && lock.hasLostLease(holder)
          && sessions.stream().anyMatch(session -> session.client.equals(holder))) {
        evicted = true;
        List.copyOf(sessions).forEach(this::close);
      }
      env.sleep(Duration.ofMillis(100));
    } catch (InterruptedException e) {
      throw new AssertionError(e);
    }
  }

  /** Starts a write, and runs {@code done} on this node unless the disks refuse it. */
  void write(Session session, Runnable done) {
    if (session.closed || !world.disksWork) {
      close(session);
      return;
    }
    session.writesInFlight++;
    world.write(
        this,
        session.client,
        () ->
            env.io()
                .execute(() -> {
                  session.writesInFlight--;
                  if (fenced || session.closed) {
                    close(session);
                  } else {
                    done.run();
                  }
                }));
  }

  void close(Session session) {
    if (!session.closed) {
      session.closed = true;
      session.onClosed.run();
    }
    if (session.writesInFlight == 0 && sessions.remove(session) && sessions.isEmpty()) {
      evicted = false;
      lock.release(session.detached);
      if (halted) {
        drained.complete(null);
      }
    }
  }

  @Override
  public String toString() {
    return process.name();
  }
}
