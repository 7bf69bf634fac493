package io.mirrorctl.node.daemon.iscsi;

import com.google.common.collect.Comparators;
import com.google.common.io.Closer;
import io.mirrorctl.core.env.Await;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.dlm.cluster.ClusterNode;
import io.mirrorctl.dlm.lock.Lock;
import io.mirrorctl.dlm.lock.LockMode;
import io.mirrorctl.dlm.lock.LockOutcome;
import io.mirrorctl.dlm.lock.LockRequest;
import io.mirrorctl.ha.IscsiHeadGroupMembership;
import io.mirrorctl.ha.link.LinkConfig;
import io.mirrorctl.net.Endpoint;
import io.mirrorctl.node.cluster.ClusterMembership;
import io.mirrorctl.node.daemon.events.EventFeed;
import io.mirrorctl.node.targets.ClusterTargetStore;
import io.mirrorctl.node.targets.InterlinkForwardingService;
import io.mirrorctl.node.targets.MultiHeadTargetService;
import io.mirrorctl.node.targets.NodeTargetManager;
import io.mirrorctl.node.targets.TargetConfigApplier;
import java.io.Closeable;
import java.io.IOException;
import java.io.InterruptedIOException;
import java.lang.System.Logger.Level;
import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.TimeoutException;
import java.util.function.BooleanSupplier;
import java.util.function.Consumer;
import org.jspecify.annotations.Nullable;

/**
 * The component that serves the cluster's iSCSI targets on this node. This node serves a multi-head
 * target (a target with a mode setting) jointly with the other nodes. A failover target (a target
 * without a mode setting) is served by one node, while the other nodes stand by. The node that
 * serves the failover targets holds the cluster lock named {@code head}. Another node acquires the
 * {@code head} lock when this node has released it or can no longer write. This node counts as
 * unable to write once it is out of the cluster and its lease has expired. If fencing is required,
 * this node must also have been fenced.
 *
 * <p>Threading: each incarnation of the node has one thread for each kind of target.
 */
final class ClusterIscsiTargetService implements ClusterMembership.Tenant, Closeable {
  private static final System.Logger LOG =
      System.getLogger(ClusterIscsiTargetService.class.getName());

  /**
   * How long to wait for missing arrays. If an array is still missing after this time, its LUN is
   * reported as not ready or is left for another head to serve.
   */
  private static final Duration ARRAY_WAIT_TIMEOUT = Duration.ofSeconds(30);

  private static final Duration POLL_INTERVAL = Duration.ofMillis(100);
  private static final Duration RETRY_DELAY = Duration.ofSeconds(3);

  private final String name;
  private final NodeTargetManager targets;
  private final IscsiPortals portals;
  private final TargetConfigApplier wanted;
  private final Optional<LinkConfig> interlink;
  private final EventFeed events;
  private final IscsiHeadEventReporter news;
  private final Env env;
  private @Nullable Term term;
  private boolean closed;

  /**
   * Creates the service, which does not serve any target yet.
   *
   * @param wanted the targets in this node's configuration
   * @param interlink the configuration of the link to the other iSCSI head, if this node has such a
   *     link
   */
  ClusterIscsiTargetService(
      String name,
      NodeTargetManager targets,
      IscsiPortals portals,
      TargetConfigApplier wanted,
      Optional<LinkConfig> interlink,
      EventFeed events,
      Env env) {
    this.name = name;
    this.targets = targets;
    this.portals = portals;
    this.wanted = wanted;
    this.interlink = interlink;
    this.events = events;
    this.news = new IscsiHeadEventReporter(events);
    this.env = env;
  }

  /**
   * Starts the service for the node's first incarnation. When this method returns, either this node
   * or another node is serving the targets.
   *
   * @param unwanted polled periodically; if it returns true, this method fails
   * @throws IOException if this node has to serve but cannot
   */
  void begin(ClusterNode node, BooleanSupplier unwanted) throws IOException {
    var shared = new ClusterTargetStore(node.lockspaces());
    wanted.compareWithOtherHeads(shared);
    Term first = new Term(node);
    begin(first);
    try {
      while (!first.isDecided()) {
        if (unwanted.getAsBoolean()) {
          throw new InterruptedIOException("node %s was asked to stop".formatted(name));
        }
      }
    } catch (ExecutionException e) {
      throw new IOException(e.getCause().getMessage(), e.getCause());
    } catch (InterruptedException e) {
      Thread.currentThread().interrupt();
      throw (IOException) new InterruptedIOException("interrupted").initCause(e);
    }
    wanted.recordStart(shared);
  }

  private synchronized void begin(Term next) {
    if (closed) {
      next.decided.complete(null);
      return;
    }
    term = next;
    env.ioWhenPossible(next::run);
  }

  @Override
  public void halted(String reason) {
    end();
  }

  @Override
  public void rejoined(ClusterNode node) {
    Term next = new Term(node);
    next.decided.complete(null); // No caller waits for this future, so failures must be logged.
    begin(next);
  }

  private void end() {
    Term now;
    synchronized (this) {
      now = term;
    }
    if (now != null) {
      now.over.complete(null);
      now.ended.join();
    }
  }

  /** Stops serving, so that another node can take over. */
  @Override
  public void close() {
    synchronized (this) {
      closed = true;
    }
    end();
  }

  /** One run of this service, which lasts for one period of the node's cluster membership. */
  private final class Term {
    private final ClusterNode node;

    /** Completes when this term must end, because the node has halted or the service is closing. */
    private final CompletableFuture<Void> over = new CompletableFuture<>();

    /** Completes when this node knows which node serves the failover targets. */
    private final CompletableFuture<Void> decided = new CompletableFuture<>();

    private final CompletableFuture<Void> ended = new CompletableFuture<>();

    /**
     * Completes when this node has started serving the multi-head targets, or has found that it
     * cannot serve them at present.
     */
    private final CompletableFuture<Void> jointBegun = new CompletableFuture<>();

    /**
     * The kinds of target (failover or multi-head) that may have requests in flight on this node.
     */
    private final Set<IscsiPortals.Side> busy = ConcurrentHashMap.newKeySet();

    Term(ClusterNode node) {
      this.node = node;
    }

    /**
     * Returns whether this node knows which node serves the failover targets. Waits briefly for
     * that decision.
     */
    boolean isDecided() throws ExecutionException, InterruptedException {
      try {
        decided.get(POLL_INTERVAL.toMillis(), TimeUnit.MILLISECONDS);
        return true;
      } catch (TimeoutException e) {
        return false;
      }
    }

    void run() {
      try {
        IscsiHeadGroupMembership gates =
            IscsiHeadGroupMembership.join(node.lockspaces(), node.membership(), Map.of());
        var joint = CompletableFuture.runAsync(() -> serveJointly(gates), env::ioWhenPossible);
        try {
          jointBegun.join();
          serveWithFailover(gates);
        } catch (IOException e) {
          // Report the failure immediately, because the multi-head targets continue to be served.
          failed(e);
        } finally {
          joint.join();
          if (busy.isEmpty()) {
            // If requests may still be in flight, the locks stay held, and the other nodes continue
            // only after this node has left the cluster.
            gates.close();
          }
        }
      } catch (IOException e) {
        failed(e);
      } finally {
        decided.complete(null);
        ended.complete(null);
      }
    }

    private void failed(IOException e) {
      if (!decided.completeExceptionally(e) && !over.isDone()) {
        LOG.log(Level.ERROR, "node {0} cannot serve iSCSI now: {1}", name, e.getMessage());
      }
    }

    /**
     * Waits up to the given time for a stop request, and returns whether one has arrived.
     */
    private boolean awaitStop(Duration time) {
      try {
        return Await.ends(over, time);
      } catch (InterruptedException e) {
        Thread.currentThread().interrupt();
        return true;
      }
    }

    /**
     * Waits for missing arrays before the portals are opened. Initiators tolerate a closed portal,
     * but they treat a disk that reports "not ready" as broken.
     */
    private void awaitArrays(BooleanSupplier done) {
      long until = env.millis() + ARRAY_WAIT_TIMEOUT.toMillis();
      while (!done.getAsBoolean() && env.millis() < until && !awaitStop(POLL_INTERVAL)) {
        // The arrays are being taken over or assembled.
      }
    }

    // Multi-head targets

    private void serveJointly(IscsiHeadGroupMembership gates) {
      try {
        boolean isOver = over.isDone();
        while (!isOver) {
          tryJointly(gates);
          jointBegun.complete(null);
          // Do not retry if the previous attempt may still have requests in flight on this node.
          isOver = busy.contains(IscsiPortals.Side.JOINT) || awaitStop(RETRY_DELAY);
        }
      } finally {
        jointBegun.complete(null);
      }
    }

    private void tryJointly(IscsiHeadGroupMembership gates) {
      String trouble = "node %s cannot serve targets together with other nodes now".formatted(name);
      try {
        serveWithOthers(gates);
      } catch (IOException | IllegalStateException e) {
        // The node may still hold a lock from its previous attempt.
        if (!over.isDone()) {
          LOG.log(Level.ERROR, "{0}: {1}", trouble, e.getMessage());
        }
      } catch (RuntimeException
          | Error e) { // The cause is a bug or a temporary shortage of threads.
        LOG.log(Level.ERROR, trouble, e);
      }
    }

    private void serveWithOthers(IscsiHeadGroupMembership gates) throws IOException {
      busy.add(IscsiPortals.Side.JOINT);
      try {
        MultiHeadTargetService joint =
            targets.join(
                gates,
                new ClusterTargetStore(node.lockspaces()),
                node.self().node(),
                new PortalAccess(portals, IscsiPortals.Side.JOINT),
                new InterlinkForwardingService.Setup(
                    interlink,
                    node.ensemble(),
                    node.settings().heartbeat().sessionTimeout(),
                    node.settings().ioMargin()));
        awaitArrays(joint::isReady);
        joint.begin();
        jointBegun.complete(null);
        while (!awaitStop(POLL_INTERVAL)) {
          joint.refresh();
          news.poll(targets.known().heads(Map.of()), joint.isInReserve());
          news.pollPaths(targets.known().headsWithoutAddress());
        }
      } finally {
        targets.leave();
        busy.remove(IscsiPortals.Side.JOINT);
      }
    }

    // Failover targets

    private void serveWithFailover(IscsiHeadGroupMembership gates) throws IOException {
      Lock lock = gates.lockspace().lock("head");
      var handover = new IscsiTargetHandoverPolicy(gates.lockspace(), env);
      LockOutcome first =
          Await.answer(
              lock.convert(LockRequest.to(LockMode.EX).orBusy()),
              "determining which node serves iSCSI");
      boolean isOurs = first instanceof LockOutcome.Granted;
      while (isOurs || standBy(lock, handover)) {
        boolean failed = false;
        try {
          serveAlone(gates, handover);
        } catch (IOException e) {
          failed(e);
          failed = true;
        }
        if (busy.contains(IscsiPortals.Side.SINGLE)) {
          over.join();
        }
        if (over.isDone()) {
          return;
        }
        // The lock conversion blocks while ZooKeeper is unreachable, so stop waiting when the term
        // ends.
        if (node.ended().isEmpty()) {
          CompletableFuture.anyOf(lock.convert(LockMode.NL), over).join();
        }
        isOurs = false;
        if (failed) {
          boolean _ = awaitStop(RETRY_DELAY); // Give another node the chance to serve.
        }
      }
    }

    /**
     * Waits as a standby. Returns true once this node holds the lock, or false if the service must
     * stop.
     */
    private boolean standBy(Lock lock, IscsiTargetHandoverPolicy handover) {
      if (over.isDone()) {
        return false;
      }
      CompletableFuture<LockOutcome> taken = lock.convert(LockMode.EX);
      LOG.log(
          Level.INFO,
          "node {0} is on standby: {1} serves iSCSI",
          name,
          targets.known().head().orElse("another node"));
      if (targets.known().head().filter(head -> !head.equals(name)).isPresent()) {
        wanted.adoptRunning();
      }
      decided.complete(null);
      while (!taken.isDone() && !awaitStop(POLL_INTERVAL)) {
        handover.advertise(targets.known().hasAllFailoverArrays());
      }
      return !over.isDone() && taken.join() instanceof LockOutcome.Granted;
    }

    /**
     * Returns whether this node is certain that it is still the only holder of the {@code head}
     * lock. The result is true while this node's lease is valid according to its own clocks. The
     * caller must have acquired the {@code head} lock.
     */
    private boolean isHead() {
      return node.lease().isPositive();
    }

    /**
     * Serves the failover targets. Serving stops when this node can no longer be sure that it is
     * the active head. The method returns after all initiator requests in flight have ended.
     */
    private void serveAlone(IscsiHeadGroupMembership gates, IscsiTargetHandoverPolicy handover)
        throws IOException {
      var shared = new ClusterTargetStore(node.lockspaces());
      var door = new PortalAccess(portals, IscsiPortals.Side.SINGLE);
      try (Closer inReverse = Closer.create()) {
        busy.add(IscsiPortals.Side.SINGLE);
        inReverse.register(() -> {
          targets.end();
          busy.remove(IscsiPortals.Side.SINGLE);
        });
        targets.begin(gates, shared, this::isHead);
        boolean isStartup = !decided.isDone();
        if (isStartup || shared.wasInterrupted(name)) {
          inReverse.register(ConfiguredTargetCreator.create(wanted, events, env));
        } else {
          wanted.adoptRunning(); // A failover changes neither LUNs nor access rights.
        }
        awaitArrays(() -> targets.isReady() || !isHead());
        inReverse.register(() -> {
          if (isHead()) {
            shared.announceStopped();
          }
        });
        inReverse.register(() -> targets.shut(door));
        if (over.isDone() || !isHead()) {
          return;
        }
        door.open(targets::servedAt);
        targets.announceHead(shared);
        LOG.log(
            decided.complete(null)
                ? Level.INFO
                : Level.WARNING, // Log a warning if this node is taking over from another head.
            "node {0} serves iSCSI at {1}",
            name,
            portals.addresses());
        while (isHead() && !awaitStop(Comparators.min(node.lease(), POLL_INTERVAL))) {
          if (handover.isDue(targets.known().hasAllFailoverArrays())) {
            LOG.log(
                Level.WARNING,
                "node {0} can no longer access the array of a LUN, so it hands its iSCSI"
                    + " targets over to another node",
                name);
            break;
          }
        }
        LOG.log(
            over.isDone() ? Level.INFO : Level.WARNING, "node {0} no longer serves iSCSI", name);
      }
    }
  }

  private record PortalAccess(IscsiPortals portals, IscsiPortals.Side side)
      implements NodeTargetManager.PortalControl {
    @Override
    public void open(Consumer<List<Endpoint>> shows) throws IOException {
      portals.open(side, shows);
    }

    @Override
    public void close() throws IOException {
      portals.close(side);
    }
  }
}
