package io.mirrorctl.node.daemon;

import com.google.common.io.Closer;
import io.mirrorctl.core.env.Await;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.dlm.cluster.ClusterNode;
import io.mirrorctl.ha.HeadGates;
import io.mirrorctl.ha.link.LinkConfig;
import io.mirrorctl.node.cluster.ClusterSeat;
import io.mirrorctl.node.cluster.HeadLock;
import io.mirrorctl.node.targets.NodeTargets;
import io.mirrorctl.node.targets.SharedTargets;
import io.mirrorctl.node.targets.TargetStatus;
import io.mirrorctl.node.targets.WantedTargets;
import java.io.Closeable;
import java.io.IOException;
import java.io.InterruptedIOException;
import java.lang.System.Logger.Level;
import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.TimeoutException;
import java.util.function.BooleanSupplier;
import org.jspecify.annotations.Nullable;

/**
 * This node's part in serving the iSCSI targets of its cluster. Those with one head it serves when
 * it has the lock of the head: it stands by until then, serves while no other node can have it, and
 * stands by again. The others it serves together with the other nodes, as a {@link JointHead}.
 *
 * <p>Threading: each incarnation of the node has a thread for it.
 */
final class Head implements ClusterSeat.Tenant, Closeable {
  private static final System.Logger LOG = System.getLogger(Head.class.getName());

  /** After so long the LUNs whose arrays are still missing are shown as not ready. */
  private static final Duration FOR_ARRAYS = Duration.ofSeconds(30);

  private static final Duration LOOK = Duration.ofMillis(100);
  private static final Duration AFTER_FAILURE = Duration.ofSeconds(3);

  private final String name;
  private final NodeTargets targets;
  private final Portals portals;
  private final Optional<WantedTargets> wanted;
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
      Optional<WantedTargets> wanted,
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

    /** Whether nothing of initiators can be under way here. */
    private boolean idle = true;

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
        var joint = new JointHead(name, node, gates, targets, portals, interlink, news, over, env);
        env.ioWhenPossible(joint::run);
        try {
          joint.awaitBegun();
          serveInTurn(gates);
        } catch (IOException e) {
          failed(e); // at once: the other part goes on
        } finally {
          joint.awaitEnd();
          if (idle && joint.isIdle()) {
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

    private void serveInTurn(HeadGates gates) throws IOException {
      var lock = new HeadLock(node, gates.lockspace());
      boolean isOurs = lock.tryTake();
      while (isOurs || standBy(lock)) {
        boolean failed = !tryToServe(lock, gates);
        if (!idle) {
          over.join();
        }
        if (over.isDone()) {
          return;
        }
        CompletableFuture.anyOf(lock.release(), over).join();
        isOurs = false;
        if (failed) {
          boolean _ = rests(AFTER_FAILURE); // another node may do better
        }
      }
    }

    private void failed(IOException e) {
      if (!decided.completeExceptionally(e) && !over.isDone()) {
        LOG.log(Level.ERROR, "node {0} cannot serve iSCSI now: {1}", name, e.getMessage());
      }
    }

    private boolean tryToServe(HeadLock lock, HeadGates gates) {
      try {
        serve(lock, gates);
        return true;
      } catch (IOException e) {
        failed(e);
        return false;
      }
    }

    /** Returns with the lock; false if all is over. */
    private boolean standBy(HeadLock lock) {
      if (over.isDone()) {
        return false;
      }
      CompletableFuture<Boolean> taken = lock.take();
      LOG.log(
          Level.INFO,
          "node {0} stands by: {1} serves iSCSI",
          name,
          targets.head().orElse("another node"));
      decided.complete(null);
      CompletableFuture.anyOf(taken, over).join();
      return !over.isDone() && taken.join();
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

    /** Returns when this node may be the head no more, and nothing of initiators is under way. */
    private void serve(HeadLock lock, HeadGates gates) throws IOException {
      var shared = new SharedTargets(node.lockspaces());
      try (Closer inReverse = Closer.create()) {
        idle = false;
        inReverse.register(() -> {
          targets.end();
          idle = true;
        });
        targets.begin(gates, shared, lock::isHeld);
        if (wanted.isPresent()) {
          inReverse.register(WantedLuns.make(wanted.get(), events, env));
        }
        awaitArrays(lock);
        inReverse.register(() -> rest(lock, shared));
        inReverse.register(this::shutOut);
        inReverse.register(() -> {
          if (!lock.isHeld()) {
            targets.disconnect();
          }
        });
        if (over.isDone() || !lock.isHeld()) {
          return;
        }
        portals.open(Portals.Side.SINGLE, targets::servedAt);
        targets.tellHead(shared);
        LOG.log(
            decided.complete(null) ? Level.INFO : Level.WARNING, // the second is a takeover
            "node {0} serves iSCSI at {1}",
            name,
            portals.addresses());
        while (lock.isHeld() && !rests(lock.left())) {
          // the lease was renewed meanwhile
        }
        LOG.log(over.isDone() ? Level.INFO : Level.WARNING, "node {0} serves iSCSI no more", name);
      }
    }

    /** Returns when no initiator is connected to the targets with one head. */
    private void shutOut() throws IOException {
      targets.servedAt(List.of());
      portals.close(Portals.Side.SINGLE);
      targets.disconnect();
      targets.awaitNobody();
    }

    private void rest(HeadLock lock, SharedTargets shared) throws IOException {
      if (lock.isHeld()) {
        shared.rests();
      }
    }

    /**
     * Initiators take a disk that is not ready for a broken one, and a closed portal for neither.
     */
    private void awaitArrays(HeadLock lock) {
      long until = env.millis() + FOR_ARRAYS.toMillis();
      while (!areReady() && lock.isHeld() && env.millis() < until && !rests(LOOK)) {
        // they are being taken over, or into use
      }
    }

    private boolean areReady() {
      return targets.list().stream()
          .filter(target -> target.mode().equals("failover"))
          .flatMap(target -> target.luns().stream())
          .map(TargetStatus.Lun::state)
          .noneMatch("waiting"::equals); // one that is lost waits for an operator
    }
  }
}
