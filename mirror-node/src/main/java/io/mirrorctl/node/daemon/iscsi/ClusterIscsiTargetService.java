package io.mirrorctl.node.daemon.iscsi;

import com.google.common.collect.Comparators;
import com.google.common.io.Closer;
import io.mirrorctl.cluster.ClusterNode;
import io.mirrorctl.core.env.Await;
import io.mirrorctl.core.env.Env;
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
import io.mirrorctl.node.targets.MultiHeadTargetService;
import io.mirrorctl.node.targets.NodeTargetManager;
import io.mirrorctl.node.targets.ScsiCommandForwardingEndpoint;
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
 * The component that serves the cluster's iSCSI targets on this node. A multi-head target has a
 * multipath mode, and the nodes serve it jointly. A failover target has no multipath mode, and one
 * node serves it while the others stand by. The node that serves the failover targets holds the
 * cluster lock named {@code head}. Another node can acquire that lock when the holder has released
 * it or can no longer write. The holder counts as unable to write once it is out of the cluster and
 * its lease has expired. If fencing is required, the holder must also have been fenced.
 *
 * <p>Threading: each incarnation of the node has one thread for the failover targets and one for
 * the multi-head targets.
 */
final class ClusterIscsiTargetService implements ClusterMembership.MembershipListener, Closeable {
  private static final System.Logger LOG =
      System.getLogger(ClusterIscsiTargetService.class.getName());

  /**
   * The maximum time to wait for the arrays of the LUNs to start. If an array is still not running
   * after this time, its LUN is reported as not ready or is left for another head to serve.
   */
  private static final Duration ARRAY_WAIT_TIMEOUT = Duration.ofSeconds(30);

  private static final Duration POLL_INTERVAL = Duration.ofMillis(100);
  private static final Duration RETRY_DELAY = Duration.ofSeconds(3);

  private final String name;
  private final NodeTargetManager targets;
  private final IscsiPortals portals;
  private final TargetConfigApplier configApplier;
  private final Optional<LinkConfig> interlink;
  private final EventFeed events;
  private final IscsiHeadEventReporter eventReporter;
  private final Env env;
  private @Nullable Term term;
  private boolean closed;

  /**
   * Creates the service, which does not serve any target yet.
   *
   * @param configApplier the targets in this node's configuration
   * @param interlink the configuration of the link to the other iSCSI head, if this node has such a
   *     link
   */
  ClusterIscsiTargetService(
      String name,
      NodeTargetManager targets,
      IscsiPortals portals,
      TargetConfigApplier configApplier,
      Optional<LinkConfig> interlink,
      EventFeed events,
      Env env) {
    this.name = name;
    this.targets = targets;
    this.portals = portals;
    this.configApplier = configApplier;
    this.interlink = interlink;
    this.events = events;
    this.eventReporter = new IscsiHeadEventReporter(events);
    this.env = env;
  }

  /**
   * Starts the service for the node's first incarnation. When this method returns, either this node
   * or another node is serving the targets.
   *
   * @param cancelled polled periodically; if it returns true, this method fails
   * @throws IOException if this node is responsible for the targets but cannot serve them
   */
  void start(ClusterNode node, BooleanSupplier cancelled) throws IOException {
    var store = new ClusterTargetStore(node.lockspaceContext());
    configApplier.compareWithOtherHeads(store);
    Term first = new Term(node);
    start(first);
    try {
      while (!first.awaitHeadDecision()) {
        if (cancelled.getAsBoolean()) {
          throw new InterruptedIOException("node %s was asked to stop".formatted(name));
        }
      }
    } catch (ExecutionException e) {
      throw new IOException(e.getCause().getMessage(), e.getCause());
    } catch (InterruptedException e) {
      Thread.currentThread().interrupt();
      throw (IOException) new InterruptedIOException("interrupted").initCause(e);
    }
    configApplier.recordStart(store);
  }

  private synchronized void start(Term next) {
    if (closed) {
      next.headDecided.complete(null);
      return;
    }
    term = next;
    env.ioWhenPossible(next::run);
  }

  @Override
  public void onHalted(String reason) {
    stopCurrentTerm();
  }

  @Override
  public void onRejoined(ClusterNode node) {
    Term next = new Term(node);
    next.headDecided.complete(null); // No caller waits for this future, so failures must be logged.
    start(next);
  }

  private void stopCurrentTerm() {
    Term current;
    synchronized (this) {
      current = term;
    }
    if (current != null) {
      current.stopRequested.complete(null);
      current.stopped.join();
    }
  }

  /** Stops serving, so that another node can take over. */
  @Override
  public void close() {
    synchronized (this) {
      closed = true;
    }
    stopCurrentTerm();
  }

  /** One run of this service, which lasts for one period of the node's cluster membership. */
  private final class Term {
    private final ClusterNode node;

    /**
     * Completes when this run of the service must end, because the node has halted or the service
     * is closing.
     */
    private final CompletableFuture<Void> stopRequested = new CompletableFuture<>();

    /** Completes when this node knows which node serves the failover targets. */
    private final CompletableFuture<Void> headDecided = new CompletableFuture<>();

    private final CompletableFuture<Void> stopped = new CompletableFuture<>();

    /**
     * Completes when this node has started serving the multi-head targets, or has found that it
     * cannot serve them at present.
     */
    private final CompletableFuture<Void> multiHeadStarted = new CompletableFuture<>();

    /**
     * The kinds of target (failover or multi-head) that might have requests in flight on this node.
     */
    private final Set<IscsiPortals.TargetKind> activeKinds = ConcurrentHashMap.newKeySet();

    Term(ClusterNode node) {
      this.node = node;
    }

    /**
     * Waits briefly to learn which node serves the failover targets, and returns whether that node
     * is now known.
     */
    boolean awaitHeadDecision() throws ExecutionException, InterruptedException {
      try {
        headDecided.get(POLL_INTERVAL.toMillis(), TimeUnit.MILLISECONDS);
        return true;
      } catch (TimeoutException e) {
        return false;
      }
    }

    void run() {
      try {
        IscsiHeadGroupMembership headGroup =
            IscsiHeadGroupMembership.join(node.lockspaceContext(), node.membership(), Map.of());
        var multiHead =
            CompletableFuture.runAsync(() -> runMultiHeadLoop(headGroup), env::ioWhenPossible);
        try {
          multiHeadStarted.join();
          runFailoverLoop(headGroup);
        } catch (IOException e) {
          // Report the failure immediately, because the multi-head targets continue to be served.
          reportFailure(e);
        } finally {
          multiHead.join();
          if (activeKinds.isEmpty()) {
            // If requests may still be in flight, the locks stay held, and the other nodes continue
            // only after this node has left the cluster.
            headGroup.close();
          }
        }
      } catch (IOException e) {
        reportFailure(e);
      } finally {
        headDecided.complete(null);
        stopped.complete(null);
      }
    }

    private void reportFailure(IOException e) {
      if (!headDecided.completeExceptionally(e) && !stopRequested.isDone()) {
        LOG.log(Level.ERROR, "node {0} cannot serve iSCSI now: {1}", name, e.getMessage());
      }
    }

    /** Waits up to the given time for a stop request, and returns whether one has arrived. */
    private boolean awaitStop(Duration time) {
      try {
        return Await.completesWithin(stopRequested, time);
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
      long deadline = env.millis() + ARRAY_WAIT_TIMEOUT.toMillis();
      while (!done.getAsBoolean() && env.millis() < deadline && !awaitStop(POLL_INTERVAL)) {
        // The arrays are being taken over or assembled.
      }
    }

    // Multi-head targets

    private void runMultiHeadLoop(IscsiHeadGroupMembership headGroup) {
      try {
        boolean stopping = stopRequested.isDone();
        while (!stopping) {
          tryServeMultiHead(headGroup);
          multiHeadStarted.complete(null);
          // Do not retry if the previous attempt may still have requests in flight on this node.
          stopping =
              activeKinds.contains(IscsiPortals.TargetKind.MULTI_HEAD) || awaitStop(RETRY_DELAY);
        }
      } finally {
        multiHeadStarted.complete(null);
      }
    }

    private void tryServeMultiHead(IscsiHeadGroupMembership headGroup) {
      String message = "node %s cannot serve targets together with other nodes now".formatted(name);
      try {
        serveMultiHead(headGroup);
      } catch (IOException | IllegalStateException e) {
        // The node may still hold a lock from its previous attempt.
        if (!stopRequested.isDone()) {
          LOG.log(Level.ERROR, "{0}: {1}", message, e.getMessage());
        }
      } catch (RuntimeException
          | Error e) { // The cause is a bug or a temporary shortage of threads.
        LOG.log(Level.ERROR, message, e);
      }
    }

    private void serveMultiHead(IscsiHeadGroupMembership headGroup) throws IOException {
      activeKinds.add(IscsiPortals.TargetKind.MULTI_HEAD);
      try {
        MultiHeadTargetService multiHead =
            targets.joinMultiHead(
                headGroup,
                new ClusterTargetStore(node.lockspaceContext()),
                node.self().node(),
                new PortalAccess(portals, IscsiPortals.TargetKind.MULTI_HEAD),
                new ScsiCommandForwardingEndpoint.Setup(
                    interlink,
                    node.clusterId(),
                    node.settings().heartbeat().sessionTimeout(),
                    node.settings().ioMargin()));
        awaitArrays(multiHead::isReady);
        multiHead.start();
        multiHeadStarted.complete(null);
        while (!awaitStop(POLL_INTERVAL)) {
          multiHead.refresh();
          eventReporter.poll(targets.registry().heads(Map.of()), multiHead.isOutsideLinkedPair());
          eventReporter.pollPaths(targets.registry().headsWithoutAddress());
        }
      } finally {
        targets.leaveMultiHead();
        activeKinds.remove(IscsiPortals.TargetKind.MULTI_HEAD);
      }
    }

    // Failover targets

    private void runFailoverLoop(IscsiHeadGroupMembership headGroup) throws IOException {
      Lock lock = headGroup.lockspace().lock("head");
      var handover = new IscsiTargetHandoverPolicy(headGroup.lockspace(), env);
      LockOutcome first =
          Await.response(
              lock.convert(LockRequest.to(LockMode.EX).orBusy()),
              "determining which node serves iSCSI");
      boolean holdsLock = first instanceof LockOutcome.Granted;
      while (holdsLock || standBy(lock, handover)) {
        boolean failed = false;
        try {
          serveAsActiveHead(headGroup, handover);
        } catch (IOException e) {
          reportFailure(e);
          failed = true;
        }
        if (activeKinds.contains(IscsiPortals.TargetKind.FAILOVER)) {
          stopRequested.join();
        }
        if (stopRequested.isDone()) {
          return;
        }
        // The lock conversion blocks while ZooKeeper is unreachable, so stop waiting when the term
        // ends.
        if (node.endReason().isEmpty()) {
          CompletableFuture.anyOf(lock.convert(LockMode.NL), stopRequested).join();
        }
        holdsLock = false;
        if (failed) {
          boolean _ = awaitStop(RETRY_DELAY); // Give another node the chance to serve.
        }
      }
    }

    /**
     * Waits as a standby. Returns true once this node holds the {@code head} lock, or false if the
     * service must stop.
     */
    private boolean standBy(Lock lock, IscsiTargetHandoverPolicy handover) {
      if (stopRequested.isDone()) {
        return false;
      }
      CompletableFuture<LockOutcome> grant = lock.convert(LockMode.EX);
      LOG.log(
          Level.INFO,
          "node {0} is on standby, because {1} serves iSCSI",
          name,
          targets.registry().head().orElse("another node"));
      if (targets.registry().head().filter(head -> !head.equals(name)).isPresent()) {
        configApplier.adoptRunning();
      }
      headDecided.complete(null);
      while (!grant.isDone() && !awaitStop(POLL_INTERVAL)) {
        handover.advertise(targets.registry().hasAllFailoverArrays());
      }
      return !stopRequested.isDone() && grant.join() instanceof LockOutcome.Granted;
    }

    /**
     * Returns whether this node is guaranteed to still hold the {@code head} lock. The result is
     * true while this node's lease is valid according to its own clocks. The caller must have
     * acquired the {@code head} lock.
     */
    private boolean isHead() {
      return node.remainingLease().isPositive();
    }

    /**
     * Serves the failover targets. Serving stops when this node can no longer be sure that it is
     * the active head. The method returns after all initiator requests in flight have ended.
     */
    private void serveAsActiveHead(
        IscsiHeadGroupMembership headGroup, IscsiTargetHandoverPolicy handover) throws IOException {
      var store = new ClusterTargetStore(node.lockspaceContext());
      var portalAccess = new PortalAccess(portals, IscsiPortals.TargetKind.FAILOVER);
      try (Closer closer = Closer.create()) {
        activeKinds.add(IscsiPortals.TargetKind.FAILOVER);
        closer.register(() -> {
          targets.stopFailoverTargets();
          activeKinds.remove(IscsiPortals.TargetKind.FAILOVER);
        });
        targets.startFailoverTargets(headGroup, store, this::isHead);
        boolean isStartup = !headDecided.isDone();
        if (isStartup || store.wasInterrupted(name)) {
          closer.register(ConfiguredTargetCreator.create(configApplier, events, env));
        } else {
          configApplier.adoptRunning(); // A failover changes neither LUNs nor access rights.
        }
        awaitArrays(() -> targets.isReady() || !isHead());
        closer.register(() -> {
          if (isHead()) {
            store.announceStopped();
          }
        });
        closer.register(() -> targets.closeFailoverPortals(portalAccess));
        if (stopRequested.isDone() || !isHead()) {
          return;
        }
        portalAccess.open(targets::advertiseAt);
        targets.announceHead(store);
        LOG.log(
            headDecided.complete(null)
                ? Level.INFO
                : Level.WARNING, // Log a warning if this node is taking over from another head.
            "node {0} serves iSCSI at {1}",
            name,
            portals.addresses());
        while (isHead() && !awaitStop(Comparators.min(node.remainingLease(), POLL_INTERVAL))) {
          if (handover.shouldHandOver(targets.registry().hasAllFailoverArrays())) {
            LOG.log(
                Level.WARNING,
                "node {0} can no longer access the array of a LUN, so it hands its iSCSI"
                    + " targets over to another node",
                name);
            break;
          }
        }
        LOG.log(
            stopRequested.isDone() ? Level.INFO : Level.WARNING,
            "node {0} no longer serves iSCSI",
            name);
      }
    }
  }

  private record PortalAccess(IscsiPortals portals, IscsiPortals.TargetKind side)
      implements NodeTargetManager.PortalControl {
    @Override
    public void open(Consumer<List<Endpoint>> onBound) throws IOException {
      portals.open(side, onBound);
    }

    @Override
    public void close() throws IOException {
      portals.close(side);
    }
  }
}
