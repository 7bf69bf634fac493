package io.mirrorctl.nbd.failover;

import static com.google.common.base.Preconditions.checkArgument;

import com.google.common.base.Ticker;
import io.mirrorctl.core.env.BackgroundTasks;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.env.Loop;
import io.mirrorctl.core.env.Timeouts;
import io.mirrorctl.nbd.ExclusiveClientAttachLock.Client;
import io.mirrorctl.nbd.failover.FailoverLease.Checkpoint;
import io.mirrorctl.nbd.failover.FailoverRequest.Enrollment;
import io.mirrorctl.nbd.failover.FailoverRequest.Heartbeat;
import io.mirrorctl.nbd.failover.FailoverRequest.Intent;
import java.time.Duration;
import java.util.ArrayList;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;

/**
 * The leases of one host, whose heartbeats this class sends in rounds. A round goes to the node
 * that answered last. If that node fails or is slow, the round also goes to all other nodes, and
 * every reply counts. A round never waits for an earlier one, so no hung node can delay a renewal.
 *
 * <p>Threading: the public methods may be called from any thread and never block.
 */
public final class FailoverLeases implements AutoCloseable {
  /** The interval between rounds while a move waits for another host, or a takeover is due. */
  private static final Duration MOVE_INTERVAL = Duration.ofMillis(100);

  private final Ticker clock;
  private final Loop loop;
  private final Env env;
  private final List<FailoverLease> leases = new ArrayList<>();
  private Loop.Timer nextRound = () -> {};
  private Optional<Round> latest = Optional.empty();
  private List<FailoverService> nodes;
  private FailoverService preferredNode;
  private boolean roundRequested;
  private volatile boolean closed;

  /**
   * Creates an empty set of leases.
   *
   * @param nodes the nodes of the cluster, the local one first
   * @param bootClock a clock that all processes of the host share, that is never negative, and that
   *     includes the time during which the host was suspended
   */
  public FailoverLeases(
      List<? extends FailoverService> nodes, Ticker bootClock, Loop loop, Env env) {
    this.nodes = checkedCopy(nodes);
    this.preferredNode = nodes.getFirst();
    this.clock = bootClock;
    this.loop = loop;
    this.env = env;
  }

  private static List<FailoverService> checkedCopy(List<? extends FailoverService> nodes) {
    checkArgument(!nodes.isEmpty(), "failover needs at least one node");
    return List.copyOf(nodes);
  }

  /** Replaces the nodes to which later rounds are sent. */
  public void setNodes(List<? extends FailoverService> next) {
    List<FailoverService> copy = checkedCopy(next);
    loop.execute(() -> {
      nodes = copy;
      if (!nodes.contains(preferredNode)) {
        preferredNode = nodes.getFirst();
      }
    });
  }

  /**
   * Makes this host a candidate for an array until {@link FailoverLease#leave} has completed.
   *
   * @param hostId the upper 64 bits of the client IDs; see {@link Client}
   * @param restored the last checkpoint since the host booted, if there is one
   */
  public FailoverLease add(
      Enrollment enrollment, long hostId, Optional<Checkpoint> restored, FailoverHost host) {
    Checkpoint initial =
        restored.orElseGet(() ->
            new Checkpoint(
                Client.failoverId(hostId, env.random()),
                env.random().nextLong(),
                FailoverLease.Phase.STANDBY,
                0,
                0,
                Optional.empty(),
                Optional.empty(),
                false));
    var lease = new FailoverLease(enrollment, initial, host, clock, loop, env, this::sendSoon);
    loop.execute(() -> {
      leases.add(lease);
      sendSoon();
      lease.begin();
    });
    return lease;
  }

  /** Stops sending heartbeats without releasing anything, as if the process had been killed. */
  @Override
  public void close() {
    closed = true;
    loop.execute(() -> leases.forEach(FailoverLease::cancelTimer));
  }

  private void sendSoon() {
    if (!roundRequested) {
      roundRequested = true;
      loop.execute(this::startRound);
    }
  }

  private void startRound() {
    roundRequested = false;
    nextRound.cancel();
    leases.removeIf(FailoverLease::hasLeft);
    if (closed || leases.isEmpty()) {
      return;
    }
    nextRound = loop.after(Timeouts.FAILOVER_HEARTBEAT, this::startRound);
    var round = new Round();
    latest = Optional.of(round);
    round.start();
  }

  private final class Round {
    private final List<FailoverLease> unanswered = new ArrayList<>(leases);
    private final FailoverService firstNode = preferredNode;
    private boolean hedged;

    void start() {
      var _ = loop.after(Timeouts.FAILOVER_HEDGE, this::hedge);
      send(firstNode);
    }

    private void hedge() {
      if (!hedged && !closed) {
        hedged = true;
        nodes.stream().filter(node -> !node.equals(firstNode)).forEach(this::send);
      }
    }

    private void send(FailoverService node) {
      Map<FailoverLease, Heartbeat> sent = new LinkedHashMap<>();
      unanswered.forEach(lease -> lease.heartbeat().ifPresent(beat -> sent.put(lease, beat)));
      unanswered.retainAll(sent.keySet());
      if (!sent.isEmpty()) {
        BackgroundTasks.onCompletion(
            node.execute(List.copyOf(sent.values())),
            (replies, failure) ->
                loop.execute(failure == null ? () -> onReplies(node, sent, replies) : this::hedge));
      }
    }

    private void onReplies(
        FailoverService node, Map<FailoverLease, Heartbeat> sent, List<FailoverReply> replies) {
      if (closed) {
        return;
      }
      boolean wasOpen = !unanswered.isEmpty();
      var remaining = replies.iterator();
      sent.forEach((lease, beat) -> {
        FailoverReply reply = remaining.next();
        if (isFinal(beat, reply)) {
          unanswered.remove(lease);
        }
        // A failure of one array's host must not cost the other arrays their renewal.
        BackgroundTasks.runLogged(() -> lease.onReply(beat, reply));
      });
      if (!unanswered.isEmpty()) {
        hedge();
      } else if (wasOpen) {
        preferredNode = nodes.contains(node) ? node : preferredNode;
        if (latest.equals(Optional.of(this))
            && leases.stream().anyMatch(FailoverLease::isWaitingForMove)) {
          nextRound.cancel();
          nextRound = loop.after(MOVE_INTERVAL, FailoverLeases.this::startRound);
        }
      }
    }

    /** Returns whether no other node could give a better reply. */
    private static boolean isFinal(Heartbeat beat, FailoverReply reply) {
      return switch (reply) {
        case FailoverReply.Accepted accepted ->
            accepted.served() || beat.intent() != Intent.STAND_BY;
        case FailoverReply.Refused refused -> refused.code() != FailoverReply.Refusal.UNAVAILABLE;
      };
    }
  }
}
