package io.mirrorctl.dlm;

import io.mirrorctl.core.env.Api;
import io.mirrorctl.core.env.Await;
import io.mirrorctl.core.env.BackgroundTasks;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.env.Loop;
import io.mirrorctl.dlm.callback.CallbackExecutor;
import io.mirrorctl.dlm.callback.CallbackExecutorProxies;
import io.mirrorctl.dlm.lock.CallbackDispatchingLockspace;
import io.mirrorctl.dlm.lock.JoinOutcome;
import io.mirrorctl.dlm.lock.Lockspace;
import io.mirrorctl.dlm.lock.LockspaceListener;
import io.mirrorctl.dlm.lock.LockspaceSettings;
import io.mirrorctl.dlm.log.Slf4jLoggerBridge;
import io.mirrorctl.dlm.member.Arbiter;
import io.mirrorctl.dlm.member.FenceAgent;
import io.mirrorctl.dlm.member.JoinResult;
import io.mirrorctl.dlm.member.MemberPorts;
import io.mirrorctl.dlm.member.MemberSettings;
import io.mirrorctl.dlm.member.Membership;
import io.mirrorctl.dlm.member.MembershipListener;
import io.mirrorctl.dlm.member.PastIncarnationIoTracker;
import io.mirrorctl.dlm.message.Begun;
import io.mirrorctl.dlm.message.BroadcastChannel;
import io.mirrorctl.dlm.message.BroadcastChannelWiring;
import io.mirrorctl.dlm.message.ChannelSettings;
import io.mirrorctl.dlm.message.LockspaceChannel;
import io.mirrorctl.dlm.message.MessageListener;
import io.mirrorctl.dlm.message.Transaction;
import io.mirrorctl.dlm.store.Store;
import io.mirrorctl.dlm.zookeeper.ZooKeeperOptions;
import io.mirrorctl.dlm.zookeeper.ZooKeeperStore;
import java.io.IOException;
import java.lang.System.Logger.Level;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.Executor;
import java.util.concurrent.TimeoutException;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.concurrent.atomic.AtomicReference;
import java.util.function.Supplier;
import org.jspecify.annotations.Nullable;

/**
 * One node's membership in a cluster, with asynchronous access to locks and broadcasts. Programs
 * that need only locks should use {@link Locks} instead. If the node halts, close the instance and
 * join the cluster again.
 *
 * <p>An instance provides three services.
 *
 * <ul>
 *   <li>{@link #lockspace} provides locks with the modes, conversions, blocking callbacks and value
 *       blocks of the Linux DLM.
 *   <li>{@link #channel} adds broadcasts that all nodes apply in the same order.
 *   <li>{@link #membership} reports the active nodes and this node's lease, and can eject nodes.
 * </ul>
 *
 * <p>All methods block and are thread-safe. Listeners, and actions chained to futures, run on
 * separate callback threads. This applies even to callbacks that are documented as running on the
 * event loop. Callbacks start in the order of their events. Those that never block run one at a
 * time, however slow they are. If a callback blocks for about 250 ms, for example on a latch or on
 * I/O, the next callback starts without waiting for it. This happens immediately if a callback
 * blocks on a future that this lock manager returned.
 *
 * <p>If a future is cancelled or times out, the corresponding lock request, transaction or unsent
 * message is withdrawn. Lock releases, membership changes and the messages of a transaction always
 * run to completion.
 */
@Api
public final class LockManager implements AutoCloseable {
  private static final System.Logger LOG = Slf4jLoggerBridge.of(LockManager.class);
  static final Duration JOIN_TIMEOUT = Duration.ofSeconds(60);

  /**
   * Tracks the I/O that nodes in this process still have in flight from earlier cluster
   * memberships.
   */
  private static final PastIncarnationIoTracker PAST_INCARNATIONS = new PastIncarnationIoTracker();

  /**
   * The time by which the timeout for blocking calls exceeds the join timeout, so that it expires
   * only if ZooKeeper is unreachable.
   */
  private static final Duration AWAIT_MARGIN = Duration.ofSeconds(30);

  private static final Duration AWAIT_TIMEOUT = JOIN_TIMEOUT.plus(AWAIT_MARGIN);

  private final Loop loop;
  private final Membership membership;
  private final Membership callerMembership;
  private final CallbackExecutor callbacks;
  private final Duration loopCloseDelay;
  private final JoinedLockspaces lockspaces = new JoinedLockspaces();
  private final List<BroadcastChannel> channels = new ArrayList<>();
  private final AtomicBoolean closed = new AtomicBoolean();

  private LockManager(
      Loop loop, Membership membership, CallbackExecutor callbacks, Duration loopCloseDelay) {
    this.loop = loop;
    this.membership = membership;
    this.callbacks = callbacks;
    this.callerMembership =
        CallbackExecutorProxies.service(Membership.class, membership, callbacks);
    this.loopCloseDelay = loopCloseDelay;
  }

  /**
   * Joins the cluster at the ZooKeeper root path that the options specify. The cluster is created
   * if it does not exist.
   *
   * @param node this node's permanent, unique number, from 1 to 64
   * @throws IOException if the node cannot join
   */
  public static LockManager join(ZooKeeperOptions servers, int node) throws IOException {
    return join(servers, MemberSettings.of(node), new MembershipListener() {});
  }

  /**
   * Joins with custom settings. The session timeout is derived from the cluster's heartbeat, so the
   * session timeout in {@code servers} is ignored.
   *
   * @param listener is notified when nodes join or leave, and when this node halts
   */
  public static LockManager join(
      ZooKeeperOptions servers, MemberSettings settings, MembershipListener listener)
      throws IOException {
    return join(servers, settings, listener, Arbiter.zooKeeperMajority(), FenceAgent.none());
  }

  /**
   * Joins the cluster, using the given arbiter and fence agent.
   *
   * @param arbiter decides whether this node continues when at least half of the nodes are down, or
   *     when two nodes report each other as unreachable; all nodes need the same kind of arbiter
   * @param fence ensures that a dead node can no longer write before other nodes receive its locks
   */
  public static LockManager join(
      ZooKeeperOptions servers,
      MemberSettings settings,
      MembershipListener listener,
      Arbiter arbiter,
      FenceAgent fence)
      throws IOException {
    return join(servers, settings, listener, arbiter, fence, JOIN_TIMEOUT);
  }

  static LockManager join(
      ZooKeeperOptions servers,
      MemberSettings settings,
      MembershipListener listener,
      Arbiter arbiter,
      FenceAgent fence,
      Duration limit)
      throws IOException {
    var membershipRef = new AtomicReference<Membership>();
    Loop loop =
        Loop.start(
            "mirror-dlm-" + settings.node(), (_, e) -> onTaskFailure(membershipRef.get(), e));
    var callbacks = new CallbackExecutor(Env.system(), e -> onTaskFailure(membershipRef.get(), e));
    Executor haltingOnFailure =
        task -> callbacks.execute(() -> runOrHalt(task, membershipRef.get()));
    membershipRef.set(
        Membership.of(
            settings,
            new MemberPorts(
                loop,
                Env.system(),
                timeout -> connect(servers, timeout, loop),
                CallbackExecutorProxies.listener(
                    MembershipListener.class, listener, haltingOnFailure),
                CallbackExecutorProxies.listener(Arbiter.class, arbiter, callbacks),
                CallbackExecutorProxies.listener(FenceAgent.class, fence, callbacks),
                PAST_INCARNATIONS)));
    return join(loop, membershipRef.get(), callbacks, settings.lastTasks(), limit);
  }

  /**
   * Joins the cluster with a prepared {@code Membership}, and takes ownership of the membership's
   * event loop.
   */
  static LockManager join(
      Loop loop,
      Membership membership,
      CallbackExecutor callbacks,
      Duration loopCloseDelay,
      Duration limit)
      throws IOException {
    LockManager manager = new LockManager(loop, membership, callbacks, loopCloseDelay);
    boolean joined = false;
    try {
      JoinResult result =
          manager.await(membership.join(limit), limit.plus(AWAIT_MARGIN), "the join");
      if (result instanceof JoinResult.Joined) {
        joined = true;
        return manager;
      }
      throw new IOException(result.text());
    } finally {
      if (!joined) {
        manager.releaseResources();
      }
    }
  }

  private static void runOrHalt(Runnable listener, Membership membership) {
    try {
      listener.run();
    } catch (RuntimeException e) {
      membership.halt("the membership listener failed: " + e);
      throw e;
    }
  }

  /** Logs a failed task. An {@link Error} indicates a broken invariant, so the node halts. */
  static void onTaskFailure(@Nullable Membership membership, Throwable thrown) {
    LOG.log(Level.ERROR, "a callback of the lock manager failed", thrown);
    if (thrown instanceof Error && membership != null) {
      membership.halt("a task on its event loop failed: " + thrown);
    }
  }

  private static CompletableFuture<Store> connect(
      ZooKeeperOptions servers, Duration sessionTimeout, Loop loop) {
    return ZooKeeperStore.connect(servers.withSessionTimeout(sessionTimeout), loop)
        .thenApply(store -> store);
  }

  /** Joins a lockspace of 64 slots, and creates it if necessary. */
  public Lockspace lockspace(String name) throws IOException {
    return lockspace(name, new LockspaceSettings(64, Map.of()), new LockspaceListener() {});
  }

  /**
   * Joins a lockspace. Call this method once per name, and share the result within the program.
   *
   * @param listener is notified when members join or leave
   * @throws IOException if the lockspace is full, its settings differ, or this node has halted
   * @throws IllegalStateException if this node has already joined the lockspace
   */
  public Lockspace lockspace(String name, LockspaceSettings settings, LockspaceListener listener)
      throws IOException {
    return new CallbackDispatchingLockspace(
        internalLockspace(name, settings, wrapListener(listener)), callbacks);
  }

  private LockspaceListener wrapListener(LockspaceListener listener) {
    return CallbackExecutorProxies.listener(LockspaceListener.class, listener, callbacks);
  }

  /**
   * Joins a lockspace without separate callback threads: its futures complete and its callbacks run
   * on the event loop.
   */
  Lockspace internalLockspace(String name, LockspaceSettings settings, LockspaceListener listener)
      throws IOException {
    Lockspace lockspace =
        joinLockspace(name, () -> Lockspace.join(node(), name, settings, listener));
    membership.onViewChange(lockspace::nodesGone);
    lockspace.nodesGone();
    return lockspace;
  }

  /**
   * Joins a lockspace of 64 slots together with its broadcast channel. Members must reply to a
   * broadcast within 30 seconds.
   */
  public LockspaceChannel channel(String name, MessageListener receiver) throws IOException {
    return channel(name, ChannelSettings.DEFAULT, new LockspaceListener() {}, receiver);
  }

  /**
   * Joins a lockspace together with its broadcast channel. A member that does not reply to a
   * broadcast in time is ejected from the cluster. This node halts if it cannot apply a message.
   * The join itself runs as a transaction. This node also halts if the join fails after it has sent
   * a message.
   *
   * @param listener is notified when members join or leave
   * @param receiver applies the messages of other nodes, possibly before this method returns
   * @throws IOException if the join fails; after a failed join, the node is not in the lockspace
   * @throws IllegalStateException if this node has already joined the lockspace
   */
  public LockspaceChannel channel(
      String name, ChannelSettings settings, LockspaceListener listener, MessageListener receiver)
      throws IOException {
    var wiring =
        new BroadcastChannelWiring(
            membership,
            node(),
            wrapListener(listener),
            CallbackExecutorProxies.listener(MessageListener.class, receiver, callbacks));
    Lockspace lockspace =
        joinLockspace(name, () -> wiring.join(name, settings.lockspace(), settings.limit()));
    BroadcastChannel channel = wiring.channel().channel();
    boolean begun = false;
    try {
      joinChannel(channel, settings, name);
      begun = true;
    } finally {
      if (!begun) {
        leave(channel, lockspace);
      }
    }
    synchronized (channels) {
      channels.add(channel);
    }
    channel.relayThrough(callbacks);
    return new LockspaceChannel(new CallbackDispatchingLockspace(lockspace, callbacks), channel);
  }

  /** Removes this node from the lockspace. The node can join the lockspace again afterwards. */
  private void leave(BroadcastChannel channel, Lockspace lockspace) {
    try {
      awaitUninterruptibly(
          channel.close().thenCompose(_ -> lockspace.leave(Lockspace.Leaving.CLEAN)),
          "leaving lockspace " + lockspace.name());
    } catch (IOException e) {
      LOG.log(Level.WARNING, "could not leave the lockspace cleanly: {0}", e.getMessage());
    }
  }

  private void joinChannel(BroadcastChannel channel, ChannelSettings settings, String name)
      throws IOException {
    String what = "joining the broadcasts of lockspace " + name;
    switch (await(channel.join().outcome(), what)) {
      case Begun.Open(var transaction) -> {
        var first = new BroadcastChannelJoinTransaction(transaction);
        boolean done = false;
        try {
          var completion = new CompletableFuture<Void>();
          Transaction relayed =
              CallbackExecutorProxies.service(Transaction.class, first, callbacks);
          callbacks.execute(() -> runFirstTransaction(settings, relayed, completion));
          await(completion, what);
          await(first.end(), what);
          done = true;
        } finally {
          if (!done) {
            loop.execute(() -> abandonJoin(first, what));
          }
        }
      }
      case Begun.Not(String reason) -> throw new IOException(what + ": " + reason);
    }
  }

  private void abandonJoin(BroadcastChannelJoinTransaction first, String what) {
    if (first.hasSent()) {
      membership.halt(
          what
              + " failed halfway; the next node that broadcasts must resolve the incomplete change");
    } else {
      var _ = first.end();
    }
  }

  private static void runFirstTransaction(
      ChannelSettings settings, Transaction transaction, CompletableFuture<Void> completion) {
    try {
      BackgroundTasks.onCompletion(
          settings.first().apply(transaction),
          (_, failure) -> {
            if (failure == null) {
              completion.complete(null);
            } else {
              completion.completeExceptionally(failure);
            }
          });
    } catch (Exception e) { // Languages such as Kotlin do not declare checked exceptions.
      completion.completeExceptionally(e);
    } catch (Throwable e) {
      completion.completeExceptionally(e);
      throw e;
    }
  }

  private Lockspace.Node node() {
    return new Lockspace.Node(membership.store(), loop, Env.system(), membership.standing());
  }

  private Lockspace joinLockspace(String name, Supplier<CompletableFuture<JoinOutcome>> joining)
      throws IOException {
    if (closed.get()) {
      throw new IOException("joining lockspace %s: this node has left the cluster".formatted(name));
    }
    return switch (awaitJoin(name, lockspaces.join(name, joining))) {
      case JoinOutcome.Joined(Lockspace lockspace) -> {
        lockspace.removeUnused();
        lockspace.keepLocks();
        yield lockspace;
      }
      case JoinOutcome.Full(int members, int needTakeover) ->
          throw new LockspaceFullException(
              "lockspace %s has no free slot: it has %d members, and %d slots of dead nodes are waiting for a takeover (Lockspace.takenOver)"
                  .formatted(name, members, needTakeover));
      case JoinOutcome.Mismatch(String parameter, String ours, String theirs) ->
          throw new IOException(
              "lockspace %s: the parameter %s is \"%s\" on this node but \"%s\" on the other members"
                  .formatted(name, parameter, ours, theirs));
      case JoinOutcome.Halted(String reason) ->
          throw new IOException("lockspace %s: %s".formatted(name, reason));
    };
  }

  private JoinOutcome awaitJoin(String name, CompletableFuture<JoinOutcome> join)
      throws IOException {
    try {
      return await(join, "joining lockspace " + name);
    } catch (IOException e) {
      BackgroundTasks.onSuccess(
          join,
          late -> {
            if (late instanceof JoinOutcome.Joined(Lockspace lockspace)) {
              var _ = lockspace.leave(Lockspace.Leaving.CLEAN);
            }
          });
      throw e;
    }
  }

  /** Returns the cluster's membership services and this node's lease. */
  public Membership membership() {
    return callerMembership;
  }

  /**
   * Finishes delivering the messages in flight, releases all locks, and leaves the lockspaces and
   * the cluster. If ZooKeeper does not reply in time, the other nodes treat this node as dead. An
   * interrupt does not abort this method, and further calls have no effect.
   */
  @Override
  public void close() {
    if (closed.getAndSet(true)) {
      return;
    }
    List<BroadcastChannel> open;
    synchronized (channels) {
      open = List.copyOf(channels);
      channels.clear();
    }
    try {
      for (BroadcastChannel channel : open) {
        awaitUninterruptibly(channel.close(), "closing a channel");
      }
      for (Lockspace lockspace : lockspaces.all()) {
        awaitUninterruptibly(
            lockspace.leave(Lockspace.Leaving.CLEAN), "leaving lockspace " + lockspace.name());
      }
      awaitUninterruptibly(membership.leave(), "leaving the cluster");
    } catch (IOException e) {
      LOG.log(Level.WARNING, "could not leave the cluster cleanly: {0}", e.getMessage());
    } finally {
      releaseResources();
    }
  }

  private void releaseResources() {
    membership.close();
    Loop.Timer _ = loop.after(loopCloseDelay, loop::close);
  }

  private <T> T await(CompletableFuture<T> future, String what) throws IOException {
    return await(future, AWAIT_TIMEOUT, what);
  }

  private <T> T await(CompletableFuture<T> future, Duration timeout, String what)
      throws IOException {
    try {
      return Await.within(callbacks.relay(future), timeout, what);
    } catch (TimeoutException e) {
      throw new IOException(
          "%s did not complete within %d s".formatted(what, timeout.toSeconds()), e);
    }
  }

  /** Waits for a step of leaving. If it were abandoned, the others would treat the node as dead. */
  private void awaitUninterruptibly(CompletableFuture<?> future, String what) throws IOException {
    Await.despiteInterrupts(() -> await(future, what));
  }
}
