package io.mirrorctl.node.cluster;

import com.google.common.collect.Sets;
import io.mirrorctl.cluster.ClusterNode;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.dlm.member.HaltCode;
import io.mirrorctl.dlm.member.HoldCause;
import io.mirrorctl.dlm.member.Incarnation;
import java.io.IOException;
import java.util.Optional;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ConcurrentSkipListSet;
import java.util.concurrent.Executor;
import java.util.function.Consumer;
import java.util.function.IntFunction;

/**
 * A listener that forwards cluster events in the order in which they occurred. Each instance serves
 * one incarnation (period of membership) of this node.
 */
final class MembershipEventForwarder implements ClusterNode.Listener {
  private static final Set<HaltCode> EXPULSION_CODES =
      Sets.immutableEnumSet(
          HaltCode.SESSION_LOST, HaltCode.EJECTED, HaltCode.REMOVED, HaltCode.OVERTURNED);

  private final String self;
  private final IntFunction<String> names;
  private final IntFunction<String> newcomerNames;
  private final Consumer<Incarnation> onDeath;
  private final Consumer<ClusterEvent> events;
  private final Executor eventExecutor;
  private final CompletableFuture<String> halted = new CompletableFuture<>();
  private final Env env;
  private boolean pauseReported;

  /** The dead nodes that prevent this node from joining. */
  private final Set<String> unfenced = new ConcurrentSkipListSet<>();

  private volatile boolean joined;
  private volatile Optional<HaltCode> code = Optional.empty();

  /** The cause and start time of the current I/O pause. */
  private volatile Optional<ActivePause> hold = Optional.empty();

  private record ActivePause(HoldCause cause, long sinceMillis) {}

  /**
   * Creates the listener.
   *
   * @param names returns a node's name for its number; may block
   * @param newcomerNames returns the name of a node that has just joined; may block
   * @param onDeath is notified when a node has died; may block
   * @param eventExecutor the executor on which events are delivered
   */
  MembershipEventForwarder(
      String self,
      IntFunction<String> names,
      IntFunction<String> newcomerNames,
      Consumer<Incarnation> onDeath,
      Consumer<ClusterEvent> events,
      Executor eventExecutor,
      Env env) {
    this.env = env;
    this.self = self;
    this.names = names;
    this.newcomerNames = newcomerNames;
    this.onDeath = onDeath;
    this.events = events;
    this.eventExecutor = eventExecutor;
  }

  /**
   * Returns a future that completes if the incarnation ends without leaving the cluster cleanly.
   * The future's value is the reason why the incarnation ended.
   */
  CompletableFuture<String> halted() {
    return halted;
  }

  /** Returns whether the incarnation ended because this node lost an arbitration. */
  boolean hasLostArbitration() {
    return code.equals(Optional.of(HaltCode.ARBITRATION_LOST));
  }

  /**
   * Returns whether the incarnation ended because its session expired or the other nodes continued
   * without this node.
   */
  boolean wasExpelled() {
    return code.filter(EXPULSION_CODES::contains).isPresent();
  }

  void markJoined() {
    joined = true;
  }

  /**
   * Returns the exception for a failed step of the join. If this node has halted, the message says
   * why, because the failure is only a consequence.
   */
  IOException withHaltReason(IOException failure) {
    return halted.isDone() ? new IOException(halted.join(), failure) : failure;
  }

  /**
   * Returns the exception for a failed join. If the join failed because dead nodes have not been
   * fenced, the exception's message tells the operator what to do.
   */
  IOException joinFailure(IOException stepFailure) {
    IOException failure = withHaltReason(stepFailure);
    return unfenced.isEmpty()
        ? failure
        : new IOException(
            ("%s; first start a node that has --fence, or, if you are certain that %s"
                    + " can no longer write, start this node once with --fence exec:true")
                .formatted(failure.getMessage(), String.join(" and ", unfenced)),
            failure);
  }

  /** Returns the reason why I/O is paused, or empty if I/O is not paused. */
  Optional<ClusterSnapshot.IoPause> hold() {
    return hold.map(
        now -> new ClusterSnapshot.IoPause(now.cause(), env.millis() - now.sinceMillis()));
  }

  @Override
  public void nodeUp(Incarnation node) {
    eventExecutor.execute(
        () -> events.accept(ClusterEvent.nodeUp(newcomerNames.apply(node.node()))));
  }

  @Override
  public void nodeDown(Incarnation node, boolean clean) {
    eventExecutor.execute(() -> {
      events.accept(ClusterEvent.nodeDown(names.apply(node.node()), clean));
      if (!clean) {
        onDeath.accept(node);
      }
    });
  }

  @Override
  public void unfenced(Incarnation node, String reason) {
    eventExecutor.execute(() -> {
      String name = names.apply(node.node());
      String advice = ClusterMembers.manualFencingAdvice(name);
      if (!joined) {
        unfenced.add(name);
        advice += " on a node that is up";
      }
      events.accept(ClusterEvent.unfenced(name, reason, advice));
    });
  }

  @Override
  public void ioHeld(Optional<HoldCause> cause) {
    hold = cause.map(reason -> new ActivePause(reason, env.millis()));
    if (cause.filter(c -> c == HoldCause.JOINING || c == HoldCause.LEAVING).isPresent()) {
      return; // An I/O pause is expected while the node is joining or leaving.
    }
    eventExecutor.execute(() -> {
      if (cause.isPresent()) {
        pauseReported = true;
        boolean lease = cause.get() == HoldCause.LEASE;
        String reason =
            lease
                ? "paused I/O because ZooKeeper has not renewed the lease"
                : "paused I/O while the nodes agree on the membership";
        events.accept(ClusterEvent.ioHeld(self, reason, lease));
      } else if (pauseReported) {
        pauseReported = false;
        events.accept(ClusterEvent.ioResumed(self));
      }
    });
  }

  @Override
  public void halted(HaltCode code, String reason) {
    this.code = Optional.of(code);
    halted.complete(reason);
  }

  @Override
  public void onJoinAborted(HaltCode code, String reason) {
    halted(code, reason);
  }
}
