package io.mirrorctl.node.daemon.sharing;

import io.mirrorctl.core.env.Await;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.env.Loop;
import io.mirrorctl.dlm.lock.JoinOutcome;
import io.mirrorctl.dlm.lock.LockMode;
import io.mirrorctl.dlm.lock.Lockspace;
import io.mirrorctl.dlm.lock.LockspaceListener;
import io.mirrorctl.dlm.lock.LockspaceSettings;
import io.mirrorctl.dlm.lock.SlotState;
import io.mirrorctl.dlm.member.HaltCode;
import io.mirrorctl.dlm.member.Heartbeat;
import io.mirrorctl.dlm.member.JoinResult;
import io.mirrorctl.dlm.member.MemberPorts;
import io.mirrorctl.dlm.member.MemberSettings;
import io.mirrorctl.dlm.member.Membership;
import io.mirrorctl.dlm.member.MembershipListener;
import io.mirrorctl.dlm.simulation.SimulatedNode;
import io.mirrorctl.dlm.simulation.SimulatedStoreClient;
import io.mirrorctl.dlm.store.Store;
import io.mirrorctl.nbd.ExclusiveClientAttachLock.Claim;
import io.mirrorctl.nbd.SharedAttachLock;
import io.mirrorctl.nbd.SharedAttachLock.Revocation;
import io.mirrorctl.nbd.server.ReattachGracePeriod;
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
 * One incarnation of a node, with the production membership, lockspace and both attach locks. It
 * models the NBD sessions and the array. Its writes never check the node's lease, so only the locks
 * and fencing keep them apart from those of another node.
 */
final class SimulatedSharingNode implements MembershipListener, LockspaceListener {
  private static final Duration ADMISSION_TIMEOUT = Duration.ofSeconds(5);

  /** A client's connection. It has ended when it is closed and no write is in flight. */
  final class Session implements SharedAttachLock.Connection {
    final SimulatedClient client;
    private Optional<SharedAttachLock.Admission> admission = Optional.empty();
    private boolean closed;
    private boolean detached;
    private int writesInFlight;

    Session(SimulatedClient client) {
      this.client = client;
    }

    SimulatedSharingNode node() {
      return SimulatedSharingNode.this;
    }

    @Override
    public void close(String reason) {
      closed = true;
      env.io().execute(this::endIfDrained);
    }

    @Override
    public void probe() {
      if (!client.uses(this)) {
        close("the host does not respond");
      }
    }

    void onDisconnect(boolean withDetach) {
      detached |= withDetach;
      close("the client has disconnected");
    }

    void onPing() {
      if (!closed) {
        admission.ifPresent(SharedAttachLock.Admission::onRequest);
      }
    }

    /** Executes a write, which first waits in the node and then at the disks. */
    void onWrite(long number, Runnable acknowledge) {
      if (closed) {
        return;
      }
      onPing();
      writesInFlight++;
      Runnable completed =
          () -> {
            writesInFlight--;
            if (!closed && !fenced) {
              acknowledge.run();
            }
            endIfDrained();
          };
      Runnable start =
          () -> {
            if (closed || !admission.map(SharedAttachLock.Admission::isLive).orElse(true)) {
              closed = true;
              completed.run();
            } else {
              world.write(node(), client, number, () -> env.io().execute(completed));
            }
          };
      var _ = env.after(nodeDelay, () -> env.io().execute(start));
    }

    private void endIfDrained() {
      if (closed && writesInFlight == 0 && sessions.remove(this)) {
        if (admission.isPresent()) {
          admission.get().end(detached);
        } else if (exclusiveSessions().isEmpty()) {
          lock.release(detached);
        }
      }
      if (halted && sessions.isEmpty()) {
        drained.complete(null);
      }
    }
  }

  final SimulatedNode process;
  final Env env;
  SimulatedStoreClient store;

  /** Whether the disks refuse this incarnation. */
  boolean fenced;

  /** The time for which a write waits before it starts on the disks. */
  Duration nodeDelay = Duration.ZERO;

  /** The time that a write needs to reach the disks, beyond the usual few milliseconds. */
  Duration diskDelay = Duration.ZERO;

  private final SharingSimulation world;
  private final Loop loop;
  private final Membership membership;
  private final ReattachGracePeriod gracePeriod = new ReattachGracePeriod();
  private final List<Session> sessions = new ArrayList<>();
  private final CompletableFuture<Void> drained = new CompletableFuture<>();
  private Lockspace lockspace;
  private ClusterWideAttachmentLock lock;
  private SharedAttachments sharing;
  private boolean joined;
  private boolean acquiring;
  private boolean halted;

  /**
   * Starts the node.
   *
   * @param isEarlierRelease whether the node only waits for the attach lock, and does so forever
   */
  SimulatedSharingNode(SharingSimulation world, int number, boolean isEarlierRelease) {
    this.world = world;
    process = world.simulation.node("n" + number + "@" + world.simulation.time().toMillis());
    process.drift(world.random.nextInt(-1000, 1000));
    env = process.threadedEnv();
    loop = env.loops().start(process.name(), (_, _) -> {});
    membership =
        Membership.of(
            MemberSettings.of(number).with(new Heartbeat(417, 4, 6)),
            MemberPorts.of(loop, env, this::connect, this).fencedBy(world.diskServers()));
    env.io().execute(() -> join(isEarlierRelease));
  }

  private CompletionStage<Store> connect(Duration timeout) {
    return world
        .zooKeeper
        .connectAsync(process, loop, timeout)
        .thenApply(session -> store = (SimulatedStoreClient) session);
  }

  private void join(boolean isEarlierRelease) {
    try {
      if (!(Await.uninterruptibly(membership.join(Duration.ofSeconds(60)), "joining")
          instanceof JoinResult.Joined)) {
        throw new IOException("not joined");
      }
      joined = true;
      var node = new Lockspace.Node(membership.store(), loop, env, membership.standing());
      var settings = new LockspaceSettings(16, Map.of());
      if (!(Await.uninterruptibly(Lockspace.join(node, "md-vol", settings, this), "starting")
          instanceof JoinOutcome.Joined(Lockspace array))) {
        throw new IOException("not started");
      }
      lockspace = array;
      membership.onViewChange(array::nodesGone);
      array.nodesGone();
      takeOver();
      if (isEarlierRelease) {
        var attached = array.lock("attached");
        var _ = attached.convert(LockMode.NL).thenCompose(_ -> attached.convert(LockMode.EX));
        return;
      }
      lock =
          new ClusterWideAttachmentLock(
              array, () -> CompletableFuture.completedFuture(Optional.empty()), env);
      sharing =
          SharedAttachments.start(
              new SharedAttachments.Array(
                  "vol", new UUID(1, 2), node, array, Optional::empty, () -> false),
              lock);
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
    sessions.forEach(session -> session.close("the node has halted"));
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

  boolean runsArray() {
    return sharing != null && !isOver();
  }

  private List<Session> exclusiveSessions() {
    return sessions.stream().filter(session -> session.admission.isEmpty()).toList();
  }

  /** Admits a session as the NBD server does, and returns the refusal if there is one. */
  Optional<String> admit(Session session, boolean reconnecting) {
    if (!runsArray()) {
      return Optional.of("no such export");
    }
    for (Session earlier : List.copyOf(sessions)) {
      if (earlier.client.equals(session.client) && session.client.uses(session)) {
        earlier.close("the client has reconnected");
        if (earlier.writesInFlight > 0) {
          return Optional.of("writes of a closed connection are still in flight");
        }
      }
    }
    try {
      if (session.client.access.isPresent()) {
        session.admission =
            Optional.of(
                sharing.admit(
                    session.client.identity,
                    session.client.access.get(),
                    reconnecting,
                    session,
                    ADMISSION_TIMEOUT));
      } else {
        admitExclusively(session, reconnecting);
      }
    } catch (IOException e) {
      return Optional.of(e.getMessage());
    } catch (InterruptedException e) {
      throw new AssertionError(e);
    }
    sessions.add(session);
    if (session.closed || halted) {
      session.close("the client has given up");
    }
    return Optional.empty();
  }

  private void admitExclusively(Session session, boolean reconnecting)
      throws IOException, InterruptedException {
    Optional<String> refusal =
        reconnecting
            ? lock.displacingClaim(session.client.identity, ADMISSION_TIMEOUT)
                .map(Claim::displacementReason)
            : Optional.empty();
    if (refusal.isEmpty() && (acquiring || !exclusiveSessions().isEmpty())) {
      exclusiveSessions().forEach(Session::probe);
      refusal = Optional.of("another connection has it attached");
    }
    if (refusal.isEmpty()) {
      acquiring = true;
      refusal =
          lock.acquire(
              session.client.identity,
              reconnecting,
              ADMISSION_TIMEOUT,
              claim -> gracePeriod.refusalReason(claim, env),
              this::onContention);
      acquiring = false;
    }
    if (refusal.isPresent()) {
      throw new IOException(refusal.get());
    }
  }

  private void onContention() {
    exclusiveSessions().forEach(Session::probe);
    try {
      env.sleep(Duration.ofSeconds(1));
    } catch (InterruptedException e) {
      throw new AssertionError(e);
    }
  }

  /** Makes one attempt to revoke a host. */
  Revocation revoke(String host) {
    try {
      return runsArray() ? sharing.revoke(host, Duration.ofMillis(2500)) : Revocation.PENDING;
    } catch (IOException e) {
      return Revocation.PENDING;
    } catch (InterruptedException e) {
      throw new AssertionError(e);
    }
  }
}
