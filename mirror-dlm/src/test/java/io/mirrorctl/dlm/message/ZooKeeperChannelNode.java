package io.mirrorctl.dlm.message;

import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.core.env.Loop;
import io.mirrorctl.core.env.StallTolerantClock;
import io.mirrorctl.dlm.lock.JoinOutcome;
import io.mirrorctl.dlm.lock.Lockspace;
import io.mirrorctl.dlm.lock.LockspaceListener;
import io.mirrorctl.dlm.lock.LockspaceSettings;
import io.mirrorctl.dlm.member.HaltCode;
import io.mirrorctl.dlm.member.Heartbeat;
import io.mirrorctl.dlm.member.HoldCause;
import io.mirrorctl.dlm.member.JoinResult;
import io.mirrorctl.dlm.member.MemberPorts;
import io.mirrorctl.dlm.member.MemberSettings;
import io.mirrorctl.dlm.member.Membership;
import io.mirrorctl.dlm.member.MembershipListener;
import io.mirrorctl.dlm.store.Store;
import io.mirrorctl.dlm.zookeeper.LongSession;
import io.mirrorctl.dlm.zookeeper.TcpProxy;
import io.mirrorctl.dlm.zookeeper.ZooKeeperOptions;
import io.mirrorctl.dlm.zookeeper.ZooKeeperStore;
import io.mirrorctl.dlm.zookeeper.ZooKeeperTestSessions;
import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionStage;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.TimeUnit;
import java.util.function.Function;

/**
 * A node on real ZooKeeper servers, with its membership, lockspace and channel connected as in
 * production.
 */
final class ZooKeeperChannelNode implements MembershipListener, LockspaceListener, AutoCloseable {
  /** A timeout that is long enough that no node is ejected for being slow. */
  static final Duration LIMIT = Duration.ofSeconds(60);

  static final CompletableFuture<Answer> ACCEPTED =
      CompletableFuture.completedFuture(new Answer.Accepted());

  /** A session timeout of 6 s, so that no session expires on a busy machine. */
  private static final Heartbeat HEARTBEAT = new Heartbeat(300, 4, 5);

  private static final Duration IO_MARGIN = Duration.ofMillis(200);
  private static final LockspaceSettings SETTINGS = new LockspaceSettings(16, Map.of());

  final int number;
  final List<Envelope> applied = new CopyOnWriteArrayList<>();
  final List<ClusterMessage> sent = new CopyOnWriteArrayList<>();
  final List<String> haltReasons = new CopyOnWriteArrayList<>();
  volatile Function<Envelope, CompletableFuture<Answer>> answers = _ -> ACCEPTED;
  private final Duration limit;
  private final CommitLog log;
  private final TcpProxy proxy;
  private final String servers;
  private final Loop loop;
  private final Membership membership;
  private final List<Throwable> bugs = new CopyOnWriteArrayList<>();
  private volatile ZooKeeperStore session;
  private volatile FaultyStore store;
  private volatile BroadcastChannelWiring binding;
  private volatile Lockspace lockspace;
  private volatile boolean dead;
  private volatile boolean lapsed;

  /**
   * Creates a node.
   *
   * @param server the server to which this node connects
   */
  ZooKeeperChannelNode(String server, String root, int number, Duration limit, CommitLog log) {
    this.number = number;
    this.limit = limit;
    this.log = log;
    servers = server;
    proxy = new TcpProxy(server);
    loop = Loop.start("real-" + number, (_, bug) -> bugs.add(bug));
    membership =
        Membership.of(
            MemberSettings.of(number).with(HEARTBEAT).withIoMargin(IO_MARGIN),
            MemberPorts.of(
                loop, StallTolerantClock.env(), timeout -> connect(root, timeout), this));
  }

  private CompletionStage<Store> connect(String root, Duration timeout) {
    return LongSession.connect(
            ZooKeeperOptions.of(proxy.connectString(), root)
                .withConnectTimeout(Duration.ofSeconds(30)),
            timeout,
            loop)
        .thenApply(opened -> {
          session = opened.session();
          store = new FaultyStore(opened, log, this::injectFault);
          return store;
        });
  }

  private void injectFault(FaultyStore.Fault fault) {
    switch (fault) {
      case KILL_BEFORE, KILL_AFTER -> kill();
      case EXPIRE -> {
        dead = true;
        Thread.startVirtualThread(() -> ZooKeeperTestSessions.expire(session, servers));
      }
      case LOSE_REQUEST -> proxy.dropNextRequest();
      case LOSE_ANSWER -> proxy.dropNextResponse();
      case CUT -> {
        proxy.cut();
        loop.after(Duration.ofSeconds(1), proxy::restore);
      }
    }
  }

  static <T> T wait(CompletableFuture<T> future) {
    return future.orTimeout(TestTimeout.SECONDS, TimeUnit.SECONDS).join();
  }

  /**
   * Thrown when the node lost its session while joining, as can happen on an overloaded machine.
   * The caller may retry with a new node.
   */
  static final class JoinFailedException extends IllegalStateException {
    private static final long serialVersionUID = 1;

    JoinFailedException(String why) {
      super(why);
    }
  }

  /**
   * Joins the cluster and the lockspace, but not yet the exchange.
   *
   * @throws JoinFailedException if the node could not join this time
   */
  ZooKeeperChannelNode enter() {
    JoinResult result = wait(membership.join(Duration.ofSeconds(60)));
    if (result instanceof JoinResult.Transient(var why)) {
      throw new JoinFailedException(why);
    }
    assertThat(result).isInstanceOf(JoinResult.Joined.class);
    var node =
        new Lockspace.Node(
            membership.store(), loop, StallTolerantClock.env(), membership.standing());
    binding = new BroadcastChannelWiring(membership, node, this, this::receive);
    lockspace =
        switch (wait(binding.join("array", SETTINGS, limit))) {
          case JoinOutcome.Joined(var joined) -> joined;
          case JoinOutcome other ->
              throw new AssertionError("node %d, lockspace: %s".formatted(number, other));
        };
    return this;
  }

  /** Joins the exchange. The future completes when the token has been released again. */
  CompletableFuture<Void> joinExchange() {
    return channel()
        .join()
        .outcome()
        .thenCompose(begun ->
            begun instanceof Begun.Open(var transaction)
                ? transaction.end()
                : CompletableFuture.failedFuture(new AssertionError(begun)));
  }

  ZooKeeperChannelNode joined() {
    enter();
    wait(joinExchange());
    return this;
  }

  BroadcastChannel channel() {
    return binding.channel().channel();
  }

  int slot() {
    return binding.channel().lockspace().slot();
  }

  Membership membership() {
    return membership;
  }

  CompletableFuture<Delivery> send(ClusterMessage message) {
    sent.add(message);
    return channel().send(message).outcome();
  }

  /** Broadcasts a message and waits until the token is released. */
  void sendAndAwaitIdle(ClusterMessage message) {
    if (wait(channel().begin().outcome()) instanceof Begun.Open(var transaction)) {
      wait(transaction.send(message));
      wait(transaction.end());
    }
  }

  private CompletableFuture<Answer> receive(Envelope envelope) {
    applied.add(envelope);
    return answers.apply(envelope);
  }

  /** Schedules a fault for the n-th lock commit from now. */
  void failAt(int commit, FaultyStore.Fault fault) {
    var armed = new CompletableFuture<Void>();
    loop.execute(() -> {
      store.failAt(commit, fault);
      armed.complete(null);
    });
    wait(armed);
  }

  /** Simulates SIGKILL, except that the servers notice immediately. */
  void kill() {
    if (loop.isCurrent()) {
      dead = true;
      store.die();
    } else {
      loop.execute(this::kill);
    }
  }

  boolean isAlive() {
    return !dead && haltReasons.isEmpty();
  }

  /**
   * Returns whether the node may have terminated, either because of an injected fault or because
   * its lease expired at some point.
   */
  boolean mayEnd() {
    return dead || lapsed;
  }

  /** Returns whether the node's lease expired at some point without an injected fault. */
  boolean hasLapsed() {
    return lapsed && !dead;
  }

  List<Throwable> bugs() {
    return bugs;
  }

  @Override
  public CompletionStage<Void> holdIo(HoldCause cause) {
    lapsed |= cause == HoldCause.LEASE;
    return CompletableFuture.completedFuture(null);
  }

  @Override
  public CompletionStage<Void> halted(HaltCode code, String text) {
    haltReasons.add(code + ": " + text);
    return CompletableFuture.completedFuture(null);
  }

  @Override
  public void slot(int slot, int dead, long generation) {
    takeOver(slot, generation);
  }

  @Override
  public void left(int slot, int who, boolean needsTakeover, long generation) {
    if (needsTakeover) {
      takeOver(slot, generation);
    }
  }

  /** Frees a dead node's slot immediately, because there is nothing to recover. */
  private void takeOver(int slot, long generation) {
    if (lockspace != null) {
      var _ = lockspace.takenOver(slot, generation, Set.of());
    }
  }

  @Override
  public void halted(String reason) {
    haltReasons.add("lockspace: " + reason);
  }

  @Override
  public void close() {
    membership.close();
    loop.close();
    proxy.close();
  }

  @Override
  public String toString() {
    return "node %d, %s, applied %s, sent %s"
        .formatted(number, isAlive() ? "alive" : haltReasons, applied, sent);
  }
}
