package io.mirrorctl.dlm.message;

import io.mirrorctl.core.env.BackgroundTasks;
import io.mirrorctl.core.env.Invariant;
import io.mirrorctl.core.env.Loop;
import io.mirrorctl.dlm.lock.JoinOutcome;
import io.mirrorctl.dlm.lock.Lockspace;
import io.mirrorctl.dlm.lock.LockspaceListener;
import io.mirrorctl.dlm.lock.LockspaceSettings;
import io.mirrorctl.dlm.lock.SlotState;
import io.mirrorctl.dlm.log.Slf4jLoggerBridge;
import io.mirrorctl.dlm.member.Incarnation;
import io.mirrorctl.dlm.member.Membership;
import io.mirrorctl.dlm.member.ServiceResult;
import java.lang.System.Logger.Level;
import java.time.Duration;
import java.util.HashSet;
import java.util.Optional;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.function.Consumer;

/**
 * The wiring between a lockspace, its broadcast channel and the node's cluster membership.
 *
 * <ul>
 *   <li>Lockspace callbacks are forwarded to the channel and then to the listener of the layer
 *       above.
 *   <li>A member that takes too long to answer a message is ejected from the cluster. Only the
 *       incarnation that holds the slot is ejected, so a node that has since rejoined is not
 *       affected.
 *   <li>A node halts ({@link Membership#halt}) if it cannot stay consistent with the other nodes,
 *       or if it is no longer in the lockspace. Halting stops the node's I/O and causes its locks
 *       to be purged.
 *   <li>The lockspace is notified when members have left or died, and when this incarnation ends.
 * </ul>
 *
 * <p>One instance serves one lockspace. No method blocks. All work runs on one event loop, which
 * the membership and the lockspace share.
 */
public final class BroadcastChannelWiring {
  private static final System.Logger LOG = Slf4jLoggerBridge.of(BroadcastChannelWiring.class);

  /** The delay before retrying an ejection request that did not reach the ZooKeeper servers. */
  private static final Duration RETRY_DELAY = Duration.ofSeconds(1);

  private final Membership membership;
  private final Lockspace.Node node;
  private final LockspaceListener delegate;
  private final MessageListener receiver;
  private final Set<Incarnation> ejecting = new HashSet<>();
  private volatile Optional<LockspaceChannel> joined = Optional.empty();

  /**
   * Creates the wiring for a lockspace that this node has not joined yet.
   *
   * @param node the local node, with the membership's state, session and event loop
   * @param delegate the listener that is notified, after the channel, when members join or leave
   * @param receiver the listener that applies the messages
   */
  public BroadcastChannelWiring(
      Membership membership,
      Lockspace.Node node,
      LockspaceListener delegate,
      MessageListener receiver) {
    this.membership = membership;
    this.node = node;
    this.delegate = delegate;
    this.receiver = receiver;
  }

  /**
   * Joins the lockspace. If the outcome is {@link JoinOutcome.Joined}, {@link #channel} returns the
   * broadcast channel. The channel does not take part in messaging until the caller has also called
   * {@link BroadcastChannel#join}.
   *
   * @param answerTimeout the answer timeout; see {@link BroadcastChannel#of}
   */
  public CompletableFuture<JoinOutcome> join(
      String name, LockspaceSettings settings, Duration answerTimeout) {
    return Lockspace.join(node, name, settings, new LockspaceCallbacks())
        .thenApply(outcome -> {
          if (outcome instanceof JoinOutcome.Joined(Lockspace lockspace)) {
            open(lockspace, answerTimeout);
          }
          return outcome;
        });
  }

  private void open(Lockspace lockspace, Duration answerTimeout) {
    var channel =
        BroadcastChannel.of(lockspace, node.loop(), answerTimeout, new ChannelCallbacks());
    joined = Optional.of(new LockspaceChannel(lockspace, channel));
    membership.onViewChange(lockspace::nodesGone);
    lockspace.nodesGone();
  }

  /** Returns the lockspace and its channel. The lockspace must have been joined. */
  public LockspaceChannel channel() {
    Invariant.check(joined.isPresent(), "the lockspace is not joined");
    return joined.get();
  }

  private void channel(Consumer<BroadcastChannel> action) {
    joined.ifPresent(both -> action.accept(both.channel()));
  }

  private void eject(int slot, String reason) {
    incarnation(slot).filter(ejecting::add).ifPresent(victim -> eject(slot, victim, reason));
  }

  private Optional<Incarnation> incarnation(int slot) {
    return channel().lockspace().view().slots().get(slot)
            instanceof SlotState.Member(int number, long incarnation)
        ? Optional.of(new Incarnation(number, incarnation))
        : Optional.empty();
  }

  private void eject(int slot, Incarnation victim, String reason) {
    LOG.log(Level.WARNING, "lockspace {0}: ejecting {1}: {2}", name(), victim, reason);
    BackgroundTasks.onSuccess(
        membership.eject(victim, Membership.Vouch.NO, reason),
        result -> node.loop().hop(() -> onEjectResult(slot, victim, reason, result)));
  }

  private void onEjectResult(int slot, Incarnation victim, String reason, ServiceResult result) {
    if (result instanceof ServiceResult.Transient) {
      Loop.Timer _ =
          node.loop()
              .after(
                  RETRY_DELAY,
                  () -> {
                    if (incarnation(slot).equals(Optional.of(victim))) {
                      eject(slot, victim, reason);
                    }
                  });
    } else {
      // If the member is still present later, the channel requests the ejection again.
      ejecting.remove(victim);
    }
  }

  private String name() {
    return channel().lockspace().name();
  }

  /** The listener for the channel's callbacks. */
  private final class ChannelCallbacks implements ChannelListener {
    @Override
    public CompletableFuture<Answer> receive(Envelope envelope) {
      return receiver.receive(envelope);
    }

    @Override
    public void eject(int slot, String reason) {
      BroadcastChannelWiring.this.eject(slot, reason);
    }

    @Override
    public void halt(String reason) {
      membership.halt("lockspace %s: %s".formatted(name(), reason));
    }
  }

  /** The listener for the lockspace's callbacks. */
  private final class LockspaceCallbacks implements LockspaceListener {
    @Override
    public boolean takesOver() {
      return delegate.takesOver();
    }

    @Override
    public void prep(long generation) {
      channel(channel -> channel.prep(generation));
      delegate.prep(generation);
    }

    @Override
    public void slot(int slot, int number, long generation) {
      channel(channel -> channel.slot(slot, number, generation));
      delegate.slot(slot, number, generation);
    }

    @Override
    public void done(long generation) {
      channel(channel -> channel.done(generation));
      delegate.done(generation);
    }

    @Override
    public void joined(int slot, int number, long generation) {
      channel(channel -> channel.joined(slot, number, generation));
      delegate.joined(slot, number, generation);
    }

    @Override
    public void left(int slot, int number, boolean needsTakeover, long generation) {
      channel(channel -> channel.left(slot, number, needsTakeover, generation));
      delegate.left(slot, number, needsTakeover, generation);
    }

    @Override
    public void freed(int slot, long generation) {
      channel(channel -> channel.freed(slot, generation));
      delegate.freed(slot, generation);
    }

    @Override
    public void halted(String reason) {
      channel(channel -> channel.halted(reason));
      // Halt before notifying the layer above, because no write is allowed from this point on.
      membership.halt("the node's lockspace has halted: " + reason);
      delegate.halted(reason);
    }
  }
}
