package io.mirrorctl.node.cluster;

import com.google.common.collect.Sets;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.dlm.cluster.ClusterNode;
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

/** Passes on the events of one incarnation of the node, in the order in which they came. */
final class Life implements ClusterNode.Listener {
  private static final Set<HaltCode> PUT_OUT =
      Sets.immutableEnumSet(
          HaltCode.SESSION_LOST, HaltCode.EJECTED, HaltCode.REMOVED, HaltCode.OVERTURNED);

  private final String self;
  private final IntFunction<String> names;
  private final IntFunction<String> newcomers;
  private final Consumer<Incarnation> deaths;
  private final Consumer<ClusterEvent> events;
  private final Executor sequence;
  private final CompletableFuture<String> halted = new CompletableFuture<>();
  private final Env env;
  private boolean held;

  /** Dead nodes that keep this one from joining. */
  private final Set<String> unfenced = new ConcurrentSkipListSet<>();

  private volatile boolean joined;
  private volatile Optional<HaltCode> code = Optional.empty();

  /** What holds I/O now, and since when. */
  private volatile Optional<Held> hold = Optional.empty();

  private record Held(HoldCause cause, long sinceMillis) {}

  /**
   * @param names gives a node's name for its number; may block
   * @param newcomers the same for a node that has just come
   * @param deaths hears of a node that has died; may block
   * @param sequence on which events are delivered
   */
  Life(
      String self,
      IntFunction<String> names,
      IntFunction<String> newcomers,
      Consumer<Incarnation> deaths,
      Consumer<ClusterEvent> events,
      Executor sequence,
      Env env) {
    this.env = env;
    this.self = self;
    this.names = names;
    this.newcomers = newcomers;
    this.deaths = deaths;
    this.events = events;
    this.sequence = sequence;
  }

  /** Complete, with the reason, when the incarnation is over without having left. */
  CompletableFuture<String> halted() {
    return halted;
  }

  /** Whether that is so as an arbitration went against this node. */
  boolean hasLost() {
    return code.equals(Optional.of(HaltCode.ARBITRATION_LOST));
  }

  /** Whether that is so as its session ended or the others went on without it. */
  boolean isPutOut() {
    return code.filter(PUT_OUT::contains).isPresent();
  }

  void joined() {
    joined = true;
  }

  /** The failure of a join, with the way in if nobody fences the dead. */
  IOException notJoined(IOException failure) {
    return unfenced.isEmpty()
        ? failure
        : new IOException(
            "%s; start a node that has --fence before, or, if surely nothing is written any more by %s, this one with --fence exec:true, once"
                .formatted(failure.getMessage(), String.join(" and ", unfenced)),
            failure);
  }

  /** Why I/O is held, if it is. */
  Optional<ClusterLook.Hold> hold() {
    return hold.map(now -> new ClusterLook.Hold(now.cause(), env.millis() - now.sinceMillis()));
  }

  @Override
  public void nodeUp(Incarnation node) {
    sequence.execute(() -> events.accept(ClusterEvent.nodeUp(newcomers.apply(node.node()))));
  }

  @Override
  public void nodeDown(Incarnation node, boolean clean) {
    sequence.execute(() -> {
      events.accept(ClusterEvent.nodeDown(names.apply(node.node()), clean));
      if (!clean) {
        deaths.accept(node);
      }
    });
  }

  @Override
  public void unfenced(Incarnation node, String why) {
    sequence.execute(() -> {
      String name = names.apply(node.node());
      String advice = ClusterMembers.vouching(name);
      if (!joined) {
        unfenced.add(name);
        advice += " on a node that is up";
      }
      events.accept(ClusterEvent.unfenced(name, why, advice));
    });
  }

  @Override
  public void ioHeld(Optional<HoldCause> cause) {
    hold = cause.map(why -> new Held(why, env.millis()));
    if (cause.filter(c -> c == HoldCause.JOINING || c == HoldCause.LEAVING).isPresent()) {
      return; // nothing else can be expected then
    }
    sequence.execute(() -> {
      if (cause.isPresent()) {
        held = true;
        boolean lease = cause.get() == HoldCause.LEASE;
        String why =
            lease
                ? "paused I/O because ZooKeeper has not renewed the lease"
                : "paused I/O while the nodes agree on the membership";
        events.accept(ClusterEvent.ioHeld(self, why, lease));
      } else if (held) {
        held = false;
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
  public void fellOut(HaltCode code, String reason) {
    halted(code, reason);
  }
}
