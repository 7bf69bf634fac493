package io.mirrorctl.node.cluster;

import com.google.common.util.concurrent.MoreExecutors;
import io.mirrorctl.core.env.Await;
import io.mirrorctl.core.env.Background;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.dlm.cluster.ClusterArray;
import io.mirrorctl.dlm.cluster.ClusterNode;
import io.mirrorctl.dlm.cluster.LateWrites;
import io.mirrorctl.dlm.lock.LockTable;
import io.mirrorctl.dlm.member.PastLives;
import io.mirrorctl.dlm.store.StoreException;
import io.mirrorctl.dlm.zookeeper.EmbeddedZooKeeper;
import io.mirrorctl.dlm.zookeeper.EnsembleProbe;
import io.mirrorctl.dlm.zookeeper.ZooKeeperOptions;
import io.mirrorctl.node.answer.CommandException;
import io.mirrorctl.node.answer.ExitCode;
import java.io.Closeable;
import java.io.IOException;
import java.lang.System.Logger.Level;
import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.Executor;
import java.util.concurrent.locks.ReentrantLock;
import java.util.function.BooleanSupplier;
import java.util.function.Consumer;
import org.jspecify.annotations.Nullable;

/**
 * This node's place in a cluster. When its incarnation is over, because it lost its session or was
 * ejected, it comes back as a new one, and tries until it is closed.
 *
 * <p>Threading: any thread; methods that throw block.
 */
public final class ClusterMembership implements Closeable {
  private static final System.Logger LOG = System.getLogger(ClusterMembership.class.getName());
  private static final String STOPPING = "it is stopping so that its host can shut down";

  /** A caller that asks what is waiting needs a quick answer. */
  private static final Duration LOOK_LIMIT = Duration.ofSeconds(5);

  /** What uses the cluster: hears, on one thread, when it can and when it no longer can. */
  public interface Tenant {
    /** The incarnation is over. Returns when all that it began has ended. */
    void halted(String reason);

    /** There is a new one: what was in use can be so again. */
    void rejoined(ClusterNode node);
  }

  /** Where the node stands. */
  private sealed interface Place {
    record In(ClusterNode node, Life life) implements Place {
      In(Incarnations.Joined joined) {
        this(joined.node(), joined.life());
      }
    }

    record Out(String reason, long sinceMillis) implements Place {}

    /** Its machine is about to go down. */
    record Stopping(ClusterNode node, long sinceMillis) implements Place {}

    record Left(long sinceMillis) implements Place {}
  }

  private final ClusterConfig config;
  private final Env env;
  private final Consumer<ClusterEvent> events;
  private final Executor sequence;
  private final Optional<EmbeddedZooKeeper> embedded;
  private final ZooKeeperOptions servers;
  private final CompletableFuture<Void> closing = new CompletableFuture<>();
  private final ReentrantLock lock = new ReentrantLock();
  private final Incarnations incarnations;
  private volatile Place place;
  private volatile @Nullable LeaveLimit limit;
  private CompletableFuture<Void> keeper = CompletableFuture.completedFuture(null);

  private ClusterMembership(
      ClusterConfig config,
      ClusterNode.Self self,
      Env env,
      Consumer<ClusterEvent> events,
      Optional<EmbeddedZooKeeper> embedded) {
    this.config = config;
    this.env = env;
    this.events = events;
    this.sequence = MoreExecutors.newSequentialExecutor(env::ioWhenPossible);
    this.embedded = embedded;
    this.place = new Place.Out("it has not joined yet", env.millis());
    this.servers =
        config
            .servers()
            .orElseGet(() ->
                ZooKeeperOptions.of(
                    embedded.orElseThrow().connectString(), ClusterConfig.root(config.cluster())));
    this.incarnations = new Incarnations(config, self, servers, env, events, sequence);
    embedded.ifPresent(zookeeper -> {
      Background.onSuccess(zookeeper.ended(), _ -> zookeeperEnded());
    });
  }

  private void zookeeperEnded() {
    if (!closing.isDone()) {
      LOG.log(
          Level.ERROR,
          "node {0}: the embedded ZooKeeper server has failed, so cluster {1} is"
              + " unavailable; restart the node",
          config.node(),
          config.cluster());
    }
  }

  /** What outlives the incarnations that a node has in this process. */
  public static ClusterNode.Self newSelf(ClusterConfig config) {
    return new ClusterNode.Self(config.cluster(), config.node(), new LateWrites(), new PastLives());
  }

  /**
   * Joins the cluster.
   *
   * @param self the same for all memberships that the node has in this process, one after the other
   * @param events hears what happens; must not block
   * @param unwanted asked now and then; this fails once it says yes
   * @throws PutOutException if another try may succeed
   * @throws IOException if the node is not in the cluster, with the reason; nothing remains then
   */
  public static ClusterMembership take(
      ClusterConfig config,
      ClusterNode.Self self,
      Env env,
      Consumer<ClusterEvent> events,
      BooleanSupplier unwanted)
      throws IOException {
    var membership = new ClusterMembership(config, self, env, events, startEmbedded(config));
    boolean taken = false;
    try {
      membership.moveTo(new Place.In(membership.incarnations.first(unwanted)));
      taken = true;
      return membership;
    } finally {
      if (!taken) {
        membership.closing.complete(null);
        membership.embedded.ifPresent(EmbeddedZooKeeper::close);
      }
    }
  }

  private static Optional<EmbeddedZooKeeper> startEmbedded(ClusterConfig config)
      throws IOException {
    if (config.embedded().isEmpty()) {
      return Optional.empty();
    }
    try {
      return Optional.of(EmbeddedZooKeeper.start(config.embedded().get()));
    } catch (StoreException e) {
      throw new IOException(e.getMessage(), e);
    }
  }

  /** What to say of a start that failed, if the first incarnation is over; before {@link #keep}. */
  public Optional<String> over() {
    return place instanceof Place.In(var _, Life life) && life.halted().isDone()
        ? Optional.of(
            "node %s lost its membership of cluster %s during startup: %s"
                .formatted(config.node(), config.cluster(), life.halted().join()))
        : Optional.empty();
  }

  /**
   * Why the first incarnation is over, if its session ended or the others went on without it;
   * before {@link #keep}.
   */
  public Optional<String> putOut() {
    return place instanceof Place.In(var _, Life life) && life.isPutOut()
        ? Optional.of(life.halted().join())
        : Optional.empty();
  }

  /**
   * Returns when nothing that the first incarnation, which is over, has sent to disks can take
   * effect any more.
   *
   * @throws IOException if disks leave requests unanswered, after some seconds
   */
  public void awaitSilence() throws IOException {
    if (place instanceof Place.In(ClusterNode node, var _)) {
      Await.answer(node.silent(), LOOK_LIMIT, "the disks' answers");
    }
  }

  /**
   * Begins to come back whenever the incarnation is over.
   *
   * @param tenants each after what it needs
   */
  public void keep(List<Tenant> tenants) {
    keeper =
        CompletableFuture.runAsync(() -> keepOn(tenants), env.io())
            .exceptionally(e -> {
              LOG.log(
                  Level.ERROR,
                  "node " + config.node() + " has stopped trying to rejoin because of a bug",
                  e);
              return null;
            });
  }

  private void keepOn(List<Tenant> tenants) {
    boolean on = true;
    while (on && place instanceof Place.In(ClusterNode node, Life life)) {
      CompletableFuture.anyOf(life.halted(), closing).join();
      if (!life.halted().isDone()) {
        return;
      }
      String reason = life.halted().join();
      moveTo(new Place.Out(reason, env.millis()));
      tell(ClusterEvent.halted(config.node(), reason));
      tenants.reversed().forEach(tenant -> tenant.halted(reason));
      close(node);
      on = comeBack(tenants, life.hasLost());
    }
  }

  /** The end of an incarnation that is over. */
  private void close(ClusterNode halted) {
    halted.lateWrites().forEach(write -> tell(ClusterEvent.lateWrite(config.node(), write)));
    halted.close();
  }

  /** False if it is closed before. */
  private boolean comeBack(List<Tenant> tenants, boolean lost) {
    Optional<Incarnations.Joined> next = incarnations.next(lost, closing);
    if (next.isEmpty() || !admit(next.get())) {
      return false;
    }
    String how = "is back in the cluster as a new incarnation";
    LOG.log(Level.WARNING, "node {0} {1}", config.node(), how);
    tell(ClusterEvent.rejoined(config.node(), how));
    tenants.forEach(tenant -> tenant.rejoined(next.get().node()));
    return true;
  }

  /** Refuses once a close has checked which incarnation is to leave. */
  private boolean admit(Incarnations.Joined next) {
    lock.lock();
    try {
      if (closing.isDone()) {
        next.node().close();
        return false;
      }
      moveTo(new Place.In(next));
      return true;
    } finally {
      lock.unlock();
    }
  }

  private void tell(ClusterEvent event) {
    sequence.execute(() -> events.accept(event));
  }

  /** The name of the cluster. */
  public String cluster() {
    return config.cluster();
  }

  /** Whether the disks are to keep dead nodes out themselves. */
  public boolean hasReservations() {
    return config.reservations();
  }

  /** Where the cluster is kept, in the form that another node has to be given. */
  public String zookeeper() {
    return ZooKeeperPlace.of(servers).toString();
  }

  /** Returns, by {@code host:port}, whether each ZooKeeper server is serving. It blocks. */
  public Map<String, Boolean> probeZooKeeper() throws IOException {
    return EnsembleProbe.serving(servers);
  }

  /**
   * This incarnation.
   *
   * @throws CommandException if the node is not in the cluster now, saying why
   */
  public ClusterNode node() throws CommandException {
    return switch (now()) {
      case Place.In(ClusterNode node, var _) -> node;

      case Place.Out(String reason, var _) ->
          throw new CommandException(
              ExitCode.FAILED,
              "node %s is out of cluster %s and is trying to rejoin: %s"
                  .formatted(config.node(), config.cluster(), reason));
      case Place.Stopping _ ->
          throw new CommandException(
              ExitCode.FAILED,
              "node %s is stopping in cluster %s; start it again to rejoin the cluster"
                  .formatted(config.node(), config.cluster()));
      case Place.Left _ ->
          throw new CommandException(
              ExitCode.FAILED,
              "node %s has left cluster %s; start it again to rejoin the cluster"
                  .formatted(config.node(), config.cluster()));
    };
  }

  /** An incarnation that is over counts as out at once, before its keeper has noticed. */
  private Place now() {
    Place now = place;
    return now instanceof Place.In(var _, Life life) && life.halted().isDone()
        ? new Place.Out(life.halted().join(), env.millis())
        : now;
  }

  private void moveTo(Place next) {
    incarnations
        .names()
        .use(
            next instanceof Place.In(ClusterNode node, var _)
                ? Optional.of(node.membership().store())
                : Optional.empty());
    place = next;
  }

  /** What people call a node. May block. */
  public String nameOf(int node) {
    return incarnations.names().of(node);
  }

  /** The nodes that are in the cluster. */
  public ClusterMembers members() throws IOException {
    return switch (now()) {
      case Place.In(ClusterNode node, var _) ->
          ClusterMembers.of(
              config,
              Await.answer(node.membership().diagnostics(), "the members"),
              node.arrays(),
              this::nameOf);

      case Place.Out(String reason, var _) -> ClusterMembers.without(config, reason);
      case Place.Stopping _ -> ClusterMembers.without(config, STOPPING);
      case Place.Left _ -> ClusterMembers.without(config, "it has left");
    };
  }

  /**
   * Nodes that were in the cluster and are not; none while this node is out of it.
   *
   * @throws IOException if ZooKeeper does not say, after some seconds at most
   */
  public List<AwayNode> away() throws IOException {
    return place instanceof Place.In(ClusterNode node, var _)
        ? Farewell.away(node.membership())
        : List.of();
  }

  /**
   * What keeps this node waiting in its cluster.
   *
   * @throws IOException if its own parts do not say, after some seconds at most
   */
  public ClusterLook look() throws IOException {
    return switch (now()) {
      case Place.In(ClusterNode node, Life life) ->
          ClusterLook.in(
              cluster(),
              zookeeper(),
              life.hold(),
              Await.answer(node.membership().diagnostics(), LOOK_LIMIT, "the members"),
              this::nameOf);

      case Place.Out(String reason, long since) -> out(reason, env.millis() - since, true);
      case Place.Stopping(var _, long since) -> out(STOPPING, env.millis() - since, false);
      case Place.Left(long since) -> out("it has left", env.millis() - since, false);
    };
  }

  private ClusterLook out(String reason, long millis, boolean returns) {
    return ClusterLook.out(cluster(), zookeeper(), new ClusterLook.Out(reason, millis, returns));
  }

  /**
   * Which nodes hold or wait for the locks of an array.
   *
   * @throws IOException if ZooKeeper does not say, after some seconds at most
   */
  public LockTable locks(ClusterArray array) throws IOException {
    return Await.answer(
        array.lockspace().table(), LOOK_LIMIT, "the locks of %s".formatted(array.name()));
  }

  /**
   * What operators can have the cluster do.
   *
   * @throws CommandException if the node is not in the cluster now, saying why
   */
  public Operations operations() throws CommandException {
    ClusterNode self = node();
    return new Operations(
        config.cluster(),
        self,
        incarnations.names(),
        incarnations.farewell(self.membership().store()));
  }

  /**
   * The node is about to leave: it does not come back any more, and when the rest takes too long,
   * or ZooKeeper is away, it ends without having left.
   */
  public void prepareToLeave() {
    lock.lock();
    try {
      if (closing.complete(null) && place instanceof Place.In(ClusterNode node, var _)) {
        limit = LeaveLimit.start(node, config.node(), env);
      }
    } finally {
      lock.unlock();
    }
  }

  /**
   * Leaves the cluster for good; its arrays are to be stopped before.
   *
   * @throws IOException if the node is out, but the others take it for one that died
   */
  public void leave() throws IOException {
    depart(node -> {
      node.leave();
      tell(ClusterEvent.left(config.node()));
    });
  }

  /**
   * The same as the machine is about to go down: the others list this node as stopping until it is
   * closed.
   *
   * @throws IOException if something was not stopped as it should
   */
  public void shutdown() throws IOException {
    if (place instanceof Place.Stopping) {
      return;
    }
    depart(node -> {
      moveTo(new Place.Stopping(node, env.millis()));
      node.shutdown();
    });
  }

  /** A way to go. */
  private interface Departure {
    void from(ClusterNode node) throws IOException;
  }

  private void depart(Departure departure) throws IOException {
    prepareToLeave();
    keeper.join();
    incarnations.names().store().map(incarnations::farewell).ifPresent(Farewell::leaves);
    LeaveLimit running = limit;
    try {
      switch (giveUp()) {
        case Place.In(ClusterNode node, Life life) when life.halted().isDone() -> close(node);
        case Place.In(ClusterNode node, var _) -> departure.from(node);
        case Place.Stopping(ClusterNode node, var _) -> node.close();
        case Place.Out _, Place.Left _ -> {}
      }
    } finally {
      if (running != null) {
        running.close();
      }
    }
  }

  /**
   * Ends this node's part in the cluster at once, without leaving: no I/O of its shared arrays
   * begins any more, and the others take it for a death. Closing it does no more than end the
   * embedded ZooKeeper then.
   */
  public void kill() {
    closing.complete(null);
    switch (giveUp()) {
      case Place.In(ClusterNode node, var _) -> node.close();
      case Place.Stopping(ClusterNode node, var _) -> node.close();
      case Place.Out _, Place.Left _ -> {}
    }
  }

  /** If several callers want to leave, only one does. */
  private Place giveUp() {
    lock.lock();
    try {
      Place was = place;
      moveTo(new Place.Left(env.millis()));
      return was;
    } finally {
      lock.unlock();
    }
  }

  /** Leaves, and ends the embedded ZooKeeper. */
  @Override
  public void close() throws IOException {
    try {
      leave();
    } finally {
      embedded.ifPresent(EmbeddedZooKeeper::close);
    }
  }
}
