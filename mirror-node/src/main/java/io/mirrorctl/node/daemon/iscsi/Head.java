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
import io.mirrorctl.ha.HeadGates;
import io.mirrorctl.ha.link.LinkConfig;
import io.mirrorctl.net.Endpoint;
import io.mirrorctl.node.cluster.ClusterMembership;
import io.mirrorctl.node.daemon.events.EventFeed;
import io.mirrorctl.node.targets.HeadLink;
import io.mirrorctl.node.targets.JointTargets;
import io.mirrorctl.node.targets.NodeTargets;
import io.mirrorctl.node.targets.SharedTargets;
import io.mirrorctl.node.targets.WantedTargets;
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
 * This node's part in serving the iSCSI targets of its cluster. Those with a mode it serves
 * together with the other nodes. Those without it serves while it has the lock {@code head}, and
 * stands by otherwise. Another node gets that lock when this one has given it up, or can do no harm
 * any more: it is out of the cluster, its lease is over, and it is fenced where that is required.
 *
 * <p>Threading: each incarnation of the node has a thread for each kind of target.
 */
final class Head implements ClusterMembership.Tenant, Closeable {
  private static final System.Logger LOG = System.getLogger(Head.class.getName());

  /** After so long LUNs whose arrays are still missing are not ready, or left to other heads. */
  private static final Duration FOR_ARRAYS = Duration.ofSeconds(30);

  private static final Duration LOOK = Duration.ofMillis(100);
  private static final Duration AFTER_FAILURE = Duration.ofSeconds(3);

  private final String name;
  private final NodeTargets targets;
  private final Portals portals;
  private final WantedTargets wanted;
  private final Optional<LinkConfig> interlink;
  private final EventFeed events;
  private final HeadNews news;
  private final Env env;
  private @Nullable Term term;
  private boolean closed;

  /**
   * @param wanted what the configuration of this node says
   * @param interlink to the other head, if this node has one
   */
  Head(
      String name,
      NodeTargets targets,
      Portals portals,
      WantedTargets wanted,
      Optional<LinkConfig> interlink,
      EventFeed events,
      Env env) {
    this.name = name;
    this.targets = targets;
    this.portals = portals;
    this.wanted = wanted;
    this.interlink = interlink;
    this.events = events;
    this.news = new HeadNews(events);
    this.env = env;
  }

  /**
   * Begins with the first incarnation; when this returns, the node serves or another one does.
   *
   * @param unwanted asked now and then; this fails once it says yes
   * @throws IOException if it has to serve and cannot
   */
  void begin(ClusterNode node, BooleanSupplier unwanted) throws IOException {
    var shared = new SharedTargets(node.lockspaces());
    wanted.compareWithOtherHeads(shared);
    Term first = new Term(node);
    begin(first);
    try {
      while (!first.isDecided()) {
        if (unwanted.getAsBoolean()) {
          throw new InterruptedIOException("node %s was told to stop".formatted(name));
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
    next.decided.complete(null); // nobody waits for it, so that the log has to say what fails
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

  /** Serves no more; another node can. */
  @Override
  public void close() {
    synchronized (this) {
      closed = true;
    }
    end();
  }

  /** What happens in one incarnation of the node. */
  private final class Term {
    private final ClusterNode node;

    /** Complete when this has to end. */
    private final CompletableFuture<Void> over = new CompletableFuture<>();

    /** Complete when it is known which node serves. */
    private final CompletableFuture<Void> decided = new CompletableFuture<>();

    private final CompletableFuture<Void> ended = new CompletableFuture<>();

    /** Complete when the targets with a mode are served, or cannot be now. */
    private final CompletableFuture<Void> jointBegun = new CompletableFuture<>();

    /** The kinds of targets of which something of initiators can be under way here. */
    private final Set<Portals.Side> busy = ConcurrentHashMap.newKeySet();

    Term(ClusterNode node) {
      this.node = node;
    }

    /** Waits for that, but not long. */
    boolean isDecided() throws ExecutionException, InterruptedException {
      try {
        decided.get(LOOK.toMillis(), TimeUnit.MILLISECONDS);
        return true;
      } catch (TimeoutException e) {
        return false;
      }
    }

    void run() {
      try {
        HeadGates gates = HeadGates.join(node.lockspaces(), node.membership(), Map.of());
        var joint = CompletableFuture.runAsync(() -> serveJointly(gates), env::ioWhenPossible);
        try {
          jointBegun.join();
          serveInTurn(gates);
        } catch (IOException e) {
          failed(e); // at once: the other part goes on
        } finally {
          joint.join();
          if (busy.isEmpty()) {
            gates.close(); // else others go on when this node is out of the cluster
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

    /** Waits so long; true if all is over. */
    private boolean rests(Duration time) {
      try {
        return Await.ends(over, time);
      } catch (InterruptedException e) {
        Thread.currentThread().interrupt();
        return true;
      }
    }

    /**
     * Initiators take a disk that is not ready for a broken one, and a closed portal for neither.
     */
    private void awaitArrays(BooleanSupplier done) {
      long until = env.millis() + FOR_ARRAYS.toMillis();
      while (!done.getAsBoolean() && env.millis() < until && !rests(LOOK)) {
        // they are being taken over, or into use
      }
    }

    // targets with a mode

    private void serveJointly(HeadGates gates) {
      try {
        boolean isOver = over.isDone();
        while (!isOver) {
          tryJointly(gates);
          jointBegun.complete(null);
          // what has not ended here cannot begin anew
          isOver = busy.contains(Portals.Side.JOINT) || rests(AFTER_FAILURE);
        }
      } finally {
        jointBegun.complete(null);
      }
    }

    private void tryJointly(HeadGates gates) {
      String trouble = "node %s cannot serve targets together with others now".formatted(name);
      try {
        serveWithOthers(gates);
      } catch (IOException | IllegalStateException e) { // or it has a lock of its last attempt
        if (!over.isDone()) {
          LOG.log(Level.ERROR, "{0}: {1}", trouble, e.getMessage());
        }
      } catch (RuntimeException | Error e) { // a bug, or too few threads for the moment
        LOG.log(Level.ERROR, trouble, e);
      }
    }

    private void serveWithOthers(HeadGates gates) throws IOException {
      busy.add(Portals.Side.JOINT);
      try {
        JointTargets joint =
            targets.join(
                gates,
                new SharedTargets(node.lockspaces()),
                node.self().node(),
                new PortalDoor(portals, Portals.Side.JOINT),
                new HeadLink.Setup(
                    interlink,
                    node.ensemble(),
                    node.settings().heartbeat().sessionTimeout(),
                    node.settings().ioMargin()));
        awaitArrays(joint::isReady);
        joint.begin();
        jointBegun.complete(null);
        while (!rests(LOOK)) {
          joint.look();
          news.look(targets.known().heads(Map.of()), joint.isInReserve());
          news.lookAtPaths(targets.known().headsWithoutAddress());
        }
      } finally {
        targets.leave();
        busy.remove(Portals.Side.JOINT);
      }
    }

    // targets without a mode

    private void serveInTurn(HeadGates gates) throws IOException {
      Lock lock = gates.lockspace().lock("head");
      var handover = new HeadHandover(gates.lockspace(), env);
      LockOutcome first =
          Await.answer(
              lock.convert(LockRequest.to(LockMode.EX).orBusy()), "asking who serves iSCSI");
      boolean isOurs = first instanceof LockOutcome.Granted;
      while (isOurs || standBy(lock, handover)) {
        boolean failed = false;
        try {
          serveAlone(gates, handover);
        } catch (IOException e) {
          failed(e);
          failed = true;
        }
        if (busy.contains(Portals.Side.SINGLE)) {
          over.join();
        }
        if (over.isDone()) {
          return;
        }
        if (node.ended().isEmpty()) { // it may take as long as ZooKeeper is away
          CompletableFuture.anyOf(lock.convert(LockMode.NL), over).join();
        }
        isOurs = false;
        if (failed) {
          boolean _ = rests(AFTER_FAILURE); // another node may do better
        }
      }
    }

    /** Returns with the lock; false if all is over. */
    private boolean standBy(Lock lock, HeadHandover handover) {
      if (over.isDone()) {
        return false;
      }
      CompletableFuture<LockOutcome> taken = lock.convert(LockMode.EX);
      LOG.log(
          Level.INFO,
          "node {0} stands by: {1} serves iSCSI",
          name,
          targets.known().head().orElse("another node"));
      if (targets.known().head().filter(head -> !head.equals(name)).isPresent()) {
        wanted.adoptRunning();
      }
      decided.complete(null);
      while (!taken.isDone() && !rests(LOOK)) {
        handover.advertise(targets.known().hasAllFailoverArrays());
      }
      return !over.isDone() && taken.join() instanceof LockOutcome.Granted;
    }

    /** With the lock: whether no other node can have it at this moment, by this node's clocks. */
    private boolean isHead() {
      return node.lease().isPositive();
    }

    /** Returns when this node may be the head no more, and nothing of initiators is under way. */
    private void serveAlone(HeadGates gates, HeadHandover handover) throws IOException {
      var shared = new SharedTargets(node.lockspaces());
      var door = new PortalDoor(portals, Portals.Side.SINGLE);
      try (Closer inReverse = Closer.create()) {
        busy.add(Portals.Side.SINGLE);
        inReverse.register(() -> {
          targets.end();
          busy.remove(Portals.Side.SINGLE);
        });
        targets.begin(gates, shared, this::isHead);
        boolean isStartup = !decided.isDone();
        if (isStartup || shared.wasInterrupted(name)) {
          inReverse.register(WantedLuns.make(wanted, events, env));
        } else {
          wanted.adoptRunning(); // A failover changes neither LUNs nor access rights.
        }
        awaitArrays(() -> targets.isReady() || !isHead());
        inReverse.register(() -> {
          if (isHead()) {
            shared.rests();
          }
        });
        inReverse.register(() -> targets.shut(door));
        if (over.isDone() || !isHead()) {
          return;
        }
        door.open(targets::servedAt);
        targets.tellHead(shared);
        LOG.log(
            decided.complete(null) ? Level.INFO : Level.WARNING, // the second is a takeover
            "node {0} serves iSCSI at {1}",
            name,
            portals.addresses());
        while (isHead() && !rests(Comparators.min(node.lease(), LOOK))) {
          if (handover.isDue(targets.known().hasAllFailoverArrays())) {
            LOG.log(
                Level.WARNING,
                "node {0} has lost the array of a LUN, and hands its targets over to a head that runs it",
                name);
            break;
          }
        }
        LOG.log(over.isDone() ? Level.INFO : Level.WARNING, "node {0} serves iSCSI no more", name);
      }
    }
  }

  private record PortalDoor(Portals portals, Portals.Side side) implements NodeTargets.Door {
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
