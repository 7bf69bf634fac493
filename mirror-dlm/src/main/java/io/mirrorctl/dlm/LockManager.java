package io.mirrorctl.dlm;

import io.mirrorctl.core.env.Await;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.env.Loop;
import io.mirrorctl.dlm.lock.JoinOutcome;
import io.mirrorctl.dlm.lock.Lockspace;
import io.mirrorctl.dlm.lock.LockspaceListener;
import io.mirrorctl.dlm.lock.LockspaceSettings;
import io.mirrorctl.dlm.member.Arbiter;
import io.mirrorctl.dlm.member.FenceAgent;
import io.mirrorctl.dlm.member.JoinResult;
import io.mirrorctl.dlm.member.MemberPorts;
import io.mirrorctl.dlm.member.MemberSettings;
import io.mirrorctl.dlm.member.Membership;
import io.mirrorctl.dlm.member.MembershipListener;
import io.mirrorctl.dlm.member.PastLives;
import io.mirrorctl.dlm.message.Begun;
import io.mirrorctl.dlm.message.BroadcastChannel;
import io.mirrorctl.dlm.message.ChannelBinding;
import io.mirrorctl.dlm.message.ChannelSettings;
import io.mirrorctl.dlm.message.LockspaceChannel;
import io.mirrorctl.dlm.message.MessageListener;
import io.mirrorctl.dlm.message.Transaction;
import io.mirrorctl.dlm.store.Store;
import io.mirrorctl.dlm.zookeeper.ZooKeeperOptions;
import io.mirrorctl.dlm.zookeeper.ZooKeeperStore;
import java.io.IOException;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.TimeoutException;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.concurrent.atomic.AtomicReference;
import java.util.function.Supplier;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;

/**
 * One node's part in a cluster, with its locks: the door for programs that want the lock manager
 * and nothing else. One instance is one incarnation; when it has halted, another one is made.
 *
 * <ul>
 *   <li>{@link #lockspace}: locks with the modes, conversions, blocking callbacks and value blocks
 *       of Linux's DLM
 *   <li>{@link #channel}: the same, and broadcasts that all nodes apply in one order
 *   <li>{@link #membership}: which nodes are up, ejecting one, regroups, and this node's lease
 * </ul>
 *
 * <p>For trials on one host, {@link io.mirrorctl.dlm.zookeeper.EmbeddedZooKeeper} runs a server.
 *
 * <p>Threading: callable from any thread but the callbacks', as all methods block.
 */
public final class LockManager implements AutoCloseable {
  private static final Logger LOG = LoggerFactory.getLogger(LockManager.class);
  private static final Duration JOIN_TIMEOUT = Duration.ofSeconds(60);

  /** Of all nodes of this process. */
  private static final PastLives PAST = new PastLives();

  /** Longer than a join may take: what does not answer by then has lost its servers. */
  private static final Duration PATIENCE = Duration.ofSeconds(90);

  private final Loop loop;
  private final Membership membership;
  private final Duration lastTasks;
  private final JoinedLockspaces lockspaces = new JoinedLockspaces();
  private final List<BroadcastChannel> channels = new ArrayList<>();
  private final AtomicBoolean closed = new AtomicBoolean();

  private LockManager(Loop loop, Membership membership, Duration lastTasks) {
    this.loop = loop;
    this.membership = membership;
    this.lastTasks = lastTasks;
  }

  /**
   * Joins the cluster that is kept below the root of these servers, or begins it.
   *
   * @param node number of this node, 1 to 64, its own for ever
   * @throws IOException if it cannot, saying why
   */
  public static LockManager join(ZooKeeperOptions servers, int node) throws IOException {
    return join(servers, MemberSettings.of(node), new MembershipListener() {});
  }

  /**
   * The same with all that can be set. The session timeout of the servers' options does not count,
   * as it follows from the cluster's heartbeat.
   *
   * @param listener is notified when nodes join or go, and if this node halts
   */
  public static LockManager join(
      ZooKeeperOptions servers, MemberSettings settings, MembershipListener listener)
      throws IOException {
    return join(servers, settings, listener, Arbiter.zooKeeperMajority(), FenceAgent.none());
  }

  /**
   * The same in a cluster whose nodes can do more than lose their servers.
   *
   * @param arbiter says whether this node goes on when half of the nodes or more are gone, or when
   *     two report each other as unreachable; all nodes need one of the same kind
   * @param fence makes sure that a dead node can write no more, before others get its locks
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
    var halting = new AtomicReference<Membership>();
    Loop loop =
        Loop.start("mirror-dlm-" + settings.node(), (_, e) -> failed(settings, halting.get(), e));
    Membership membership =
        Membership.of(
            settings,
            new MemberPorts(
                loop,
                Env.system(),
                timeout -> connect(servers, timeout, loop),
                listener,
                arbiter,
                fence,
                PAST));
    halting.set(membership);
    LockManager manager = new LockManager(loop, membership, settings.lastTasks());
    boolean joined = false;
    try {
      JoinResult result = manager.await(membership.join(limit), "the join");
      if (result instanceof JoinResult.Joined) {
        joined = true;
        return manager;
      }
      throw new IOException(result.text());
    } finally {
      if (!joined) {
        manager.end();
      }
    }
  }

  /** An error means that the lock manager or its user broke a contract: the node must not go on. */
  private static void failed(MemberSettings settings, Membership membership, Throwable thrown) {
    LOG.error("node {}: a callback failed", settings.node(), thrown);
    if (thrown instanceof Error) {
      membership.halt("a task of its loop failed: " + thrown);
    }
  }

  private static CompletableFuture<Store> connect(
      ZooKeeperOptions servers, Duration sessionTimeout, Loop loop) {
    return ZooKeeperStore.connect(servers.withSessionTimeout(sessionTimeout), loop)
        .thenApply(store -> store);
  }

  /** Joins a lockspace of 64 slots, the first one making it. */
  public Lockspace lockspace(String name) throws IOException {
    return lockspace(name, new LockspaceSettings(64, Map.of()), new LockspaceListener() {});
  }

  /**
   * Joins a lockspace. All parts of a program share what the first call returns.
   *
   * @param listener is notified when members join or go
   * @throws IOException if it cannot, saying why
   * @throws IllegalStateException if this node is in that lockspace
   */
  public Lockspace lockspace(String name, LockspaceSettings settings, LockspaceListener listener)
      throws IOException {
    Lockspace lockspace = joined(name, () -> Lockspace.join(node(), name, settings, listener));
    membership.onViewChange(lockspace::nodesGone);
    lockspace.nodesGone();
    return lockspace;
  }

  /** Joins a lockspace of 64 slots and the broadcasts in it; a member has 30 s to answer. */
  public LockspaceChannel channel(String name, MessageListener receiver) throws IOException {
    return channel(name, ChannelSettings.DEFAULT, new LockspaceListener() {}, receiver);
  }

  /**
   * Joins a lockspace and takes this node's place in the broadcasts there. A member that does not
   * answer in time is ejected from the cluster; if this node cannot follow the others, or fails
   * when it has sent something in its first transaction, it halts, which the listener of the
   * membership hears.
   *
   * @param listener is notified when members join or go
   * @param receiver applies the messages of the others, from the end of this call on at the latest
   * @throws IOException if it cannot, saying why; the lockspace is left again then
   * @throws IllegalStateException if this node is in that lockspace
   */
  public LockspaceChannel channel(
      String name, ChannelSettings settings, LockspaceListener listener, MessageListener receiver)
      throws IOException {
    var binding = new ChannelBinding(membership, node(), listener, receiver);
    Lockspace lockspace =
        joined(name, () -> binding.join(name, settings.lockspace(), settings.limit()));
    BroadcastChannel channel = binding.channel().channel();
    boolean begun = false;
    try {
      begin(channel, settings, name);
      begun = true;
    } finally {
      if (!begun) {
        leave(channel, lockspace);
      }
    }
    synchronized (channels) {
      channels.add(channel);
    }
    return binding.channel();
  }

  /** The name is free when this is done. */
  private void leave(BroadcastChannel channel, Lockspace lockspace) {
    try {
      await(
          channel.close().thenCompose(_ -> lockspace.leave(Lockspace.Leaving.CLEAN)),
          "leaving lockspace " + lockspace.name());
    } catch (IOException e) {
      LOG.warn("not left cleanly: {}", e.getMessage());
    }
  }

  private void begin(BroadcastChannel channel, ChannelSettings settings, String name)
      throws IOException {
    String what = "joining the broadcasts of lockspace " + name;
    switch (await(channel.join().outcome(), what)) {
      case Begun.Open(var transaction) -> {
        var first = new FirstTransaction(transaction);
        boolean done = false;
        try {
          var learnt = new CompletableFuture<Void>();
          loop.execute(() -> learn(settings, first, learnt));
          await(learnt, what);
          await(first.end(), what);
          done = true;
        } finally {
          if (!done) {
            loop.execute(() -> giveUp(first, what));
          }
        }
      }
      case Begun.Not(String reason) -> throw new IOException(what + ": " + reason);
    }
  }

  private void giveUp(FirstTransaction first, String what) {
    if (first.hasSent()) {
      membership.halt(what + " failed half-way: the next holder of the token has to settle it");
    } else {
      var _ = first.end();
    }
  }

  private static void learn(
      ChannelSettings settings, Transaction transaction, CompletableFuture<Void> learnt) {
    try {
      var _ =
          settings
              .first()
              .apply(transaction)
              .whenComplete((_, failure) -> {
                if (failure == null) {
                  learnt.complete(null);
                } else {
                  learnt.completeExceptionally(failure);
                }
              });
    } catch (RuntimeException e) {
      learnt.completeExceptionally(e);
    }
  }

  private Lockspace.Node node() {
    return new Lockspace.Node(membership.store(), loop, Env.system(), membership.standing());
  }

  private Lockspace joined(String name, Supplier<CompletableFuture<JoinOutcome>> joining)
      throws IOException {
    if (closed.get()) {
      throw new IOException("joining lockspace %s: this node has left the cluster".formatted(name));
    }
    switch (outcome(name, lockspaces.join(name, joining))) {
      case JoinOutcome.Joined(Lockspace lockspace) -> {
        lockspace.removeUnused();
        lockspace.keepLocks();
        return lockspace;
      }
      case JoinOutcome.Full(int members, int needTakeover) ->
          throw new IOException(
              "lockspace %s has no free slot: %d members, %d slots wait for a takeover (Lockspace.takenOver)"
                  .formatted(name, members, needTakeover));
      case JoinOutcome.Mismatch(String parameter, String ours, String theirs) ->
          throw new IOException(
              "lockspace %s: %s is \"%s\" here and \"%s\" on its members"
                  .formatted(name, parameter, ours, theirs));
      case JoinOutcome.Halted(String reason) ->
          throw new IOException("lockspace %s: %s".formatted(name, reason));
    }
  }

  private JoinOutcome outcome(String name, CompletableFuture<JoinOutcome> join) throws IOException {
    try {
      return await(join, "joining lockspace " + name);
    } catch (IOException e) {
      var _ =
          join.thenAccept(late -> {
            if (late instanceof JoinOutcome.Joined(Lockspace lockspace)) {
              var _ = lockspace.leave(Lockspace.Leaving.CLEAN);
            }
          });
      throw e;
    }
  }

  /** The cluster's services: which nodes are up, eject, regroup, the lease. */
  public Membership membership() {
    return membership;
  }

  /**
   * Sees messages on their way through, gives up all locks, leaves the lockspaces, then the
   * cluster. If the servers do not answer in time, the others will take it for a death. Does
   * nothing the second time.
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
        await(channel.close(), "closing a channel");
      }
      for (Lockspace lockspace : lockspaces.all()) {
        await(lockspace.leave(Lockspace.Leaving.CLEAN), "leaving lockspace " + lockspace.name());
      }
      await(membership.leave(), "leaving the cluster");
    } catch (IOException e) {
      LOG.warn("not left cleanly: {}", e.getMessage());
    } finally {
      end();
    }
  }

  private void end() {
    membership.close();
    Loop.Timer _ = loop.after(lastTasks, loop::close);
  }

  private <T> T await(CompletableFuture<T> future, String what) throws IOException {
    try {
      return Await.within(future, PATIENCE, what);
    } catch (TimeoutException e) {
      throw new IOException(
          "%s did not complete within %d s".formatted(what, PATIENCE.toSeconds()), e);
    }
  }
}
