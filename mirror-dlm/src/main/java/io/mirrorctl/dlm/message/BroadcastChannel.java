package io.mirrorctl.dlm.message;

import io.mirrorctl.core.env.Api;
import io.mirrorctl.core.env.BackgroundTasks;
import io.mirrorctl.core.env.Internal;
import io.mirrorctl.core.env.Loop;
import io.mirrorctl.dlm.callback.CallbackExecutor;
import io.mirrorctl.dlm.callback.CallbackExecutorProxies;
import io.mirrorctl.dlm.lock.Lockspace;
import io.mirrorctl.dlm.lock.LockspaceListener;
import java.time.Duration;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import java.util.function.Function;

/**
 * A channel for broadcasting messages among the members of a lockspace. It uses the protocol of
 * Linux's md-cluster, which is built on the locks {@code token}, {@code message} and {@code ack}
 * (docs/protocols/messages.md). Only the holder of the {@code token} lock is allowed to send.
 *
 * <p>Every member applies every message exactly once, in the same order, before the sender
 * continues (invariant I6). A node never sends and receives at the same time, and does not receive
 * its own messages. A sender can die partway through a broadcast. If any node might already have
 * seen the interrupted message, all nodes receive it before the next message. If the interrupted
 * message is a {@code Proposal} (a request that receivers are allowed to refuse), it is undone
 * after delivery. If a node dies during a transaction, later transactions report the interruption
 * through {@link Transaction#interrupted}.
 *
 * <p>A node takes part in the channel once it has called {@link #join}. The channel must receive
 * the events of its lockspace even before {@code join} is called. The caller must therefore forward
 * every {@link LockspaceListener} callback to the channel before handling the callback itself.
 *
 * <p>A sender waits indefinitely for the {@code token} lock, unless the request is cancelled. If a
 * member does not answer a message within the timeout, the sender requests the member's ejection.
 * The sender then waits until the ejected member has left the lockspace. If the sender has to stop
 * while it is waiting for the ejected member, the whole node halts instead of just leaving the
 * lockspace. A node also halts if it has to stop after sending a message but before ending the
 * transaction. In both cases, leaving cleanly would release the {@code token} lock. The other nodes
 * would then assume that the node had finished its work, although its slot might need a takeover.
 *
 * <p>Methods may be called from any thread. The channel completes its futures and calls its
 * listener on the event loop, which must be the lockspace's loop. A channel obtained from {@code
 * LockManager} uses callback threads instead of the event loop.
 */
@Api
public final class BroadcastChannel implements LockspaceListener {
  private final BroadcastChannelState state;
  private final BroadcastLockProtocol protocol;
  private final MessageReceiver receiver;
  private final MessageSender sender;
  private final CompletableFuture<Void> closed = new CompletableFuture<>();
  private volatile Optional<CallbackExecutor> callbacks = Optional.empty();
  private boolean closing;
  private boolean releasing;

  /**
   * Creates a channel that has not joined yet.
   *
   * @param answerTimeout the time limit for a member's answer; typically the timeout of a member
   *     disk plus five seconds
   */
  @Internal
  public static BroadcastChannel of(
      Lockspace lockspace, Loop loop, Duration answerTimeout, ChannelListener listener) {
    var locks = new LockspaceMessagingLocks(lockspace);
    var channel =
        new BroadcastChannel(locks, loop, answerTimeout, listener, PerReceiverAckExchange::new);
    locks.open(channel.ownAck(), channel::onAckRequested);
    return channel;
  }

  BroadcastChannel(
      BroadcastProtocolLocks locks,
      Loop loop,
      Duration answerTimeout,
      ChannelListener listener,
      Function<BroadcastChannelState, BroadcastLockProtocol> protocolFactory) {
    state = new BroadcastChannelState(locks, loop, listener);
    protocol = protocolFactory.apply(state);
    receiver = new MessageReceiver(state, protocol, this::onReceiverIdle);
    sender =
        new MessageSender(
            state,
            protocol,
            receiver,
            new SlowReceiverWatchdog(state, loop, answerTimeout),
            this::advance);
    state.onEnd(_ -> closed.complete(null));
  }

  /**
   * Joins the channel and begins a transaction. The node reads its initial state (view,
   * superblocks, value blocks) during this transaction, while no other node can change that state.
   * Once the transaction ends, the node receives messages and must answer them promptly.
   */
  @Internal
  public Pending<Begun> join() {
    return begin(true);
  }

  /** Begins a transaction once all earlier transactions have ended. */
  public Pending<Begun> begin() {
    return begin(false);
  }

  private Pending<Begun> begin(boolean joining) {
    var transaction = new DefaultBroadcastTransaction(sender, state, joining);
    CompletableFuture<Begun> begun =
        callbacks
            .map(executor -> transaction.begun().thenApply(outcome -> relayed(outcome, executor)))
            .orElse(transaction.begun());
    return submit(transaction, begun);
  }

  private static Begun relayed(Begun begun, CallbackExecutor executor) {
    return begun instanceof Begun.Open(Transaction open)
        ? new Begun.Open(CallbackExecutorProxies.service(Transaction.class, open, executor))
        : begun;
  }

  /**
   * Prepares the channel for use by an application. After this call, futures complete outside the
   * event loop, and a request is withdrawn if its future is cancelled or times out. This method is
   * not part of the public API.
   */
  @Internal
  public void relayThrough(CallbackExecutor executor) {
    callbacks = Optional.of(executor);
  }

  /**
   * Broadcasts one message. The outcome {@link Delivery.Delivered} means that every other member
   * has applied the message. The outcome {@link Delivery.Refused} means that a member has refused
   * the message. After a refusal, the other members have received an {@link ClusterMessage.Abort}
   * with the sequence number of the refused message.
   */
  public Pending<Delivery> send(ClusterMessage message) {
    var delivery = new CompletableFuture<Delivery>();
    return submit(new BroadcastTokenRequest.SingleMessage(message, delivery), delivery);
  }

  private <T> Pending<T> submit(BroadcastTokenRequest request, CompletableFuture<T> outcome) {
    if (closed.isDone()) {
      // The event loop may be closed as well.
      request.reject(state.end().orElse("the channel is closed"));
    } else {
      state.onLoop(() -> sender.add(request));
    }
    Runnable cancel = () -> state.onLoop(() -> sender.cancel(request));
    return new Pending<>(
        callbacks
            .map(executor -> executor.relay(outcome, () -> withdraw(cancel, outcome)))
            .orElse(outcome),
        cancel);
  }

  private static void withdraw(Runnable cancel, CompletableFuture<?> outcome) {
    cancel.run();
    BackgroundTasks.onSuccess(
        outcome,
        late -> {
          if (late instanceof Begun.Open(Transaction abandoned)) {
            var _ = abandoned.end();
          }
        });
  }

  /**
   * Stops participating in the channel. This method cancels the requests that are waiting for the
   * token, completes any message in flight, and waits for any open transaction to end. The future
   * completes when this node no longer blocks any other node.
   */
  public CompletableFuture<Void> close() {
    state.onLoop(() -> {
      if (!closing && state.end().isEmpty()) {
        closing = true;
        sender.close();
        receiver.stopWaiting();
        advance();
      }
    });
    return callbacks.map(executor -> executor.relay(closed)).orElse(closed);
  }

  /** Returns the lock resource through which this node is notified of messages. */
  String ownAck() {
    return protocol.ackResource();
  }

  /** Returns the sequence number of the last message that this node applied or sent. */
  int sequence() {
    return state.sequence();
  }

  /** Returns whether this node is the sender, which means that it holds the {@code token} lock. */
  boolean holdsToken() {
    return sender.holdsToken();
  }

  /**
   * Called when a sender announces a message by requesting the {@code ack} lock in exclusive mode.
   */
  void onAckRequested() {
    state.onLoop(() -> {
      receiver.onAckRequested();
      advance();
    });
  }

  private void onReceiverIdle() {
    sender.onReceiverIdle();
    advance();
  }

  private void advance() {
    if (state.end().isPresent()) {
      return;
    }
    if (closing) {
      releaseLocksIfIdle();
    }
    if (!releasing && receiver.isAckRequested() && receiver.isIdle() && sender.allowsReceiving()) {
      receiver.start();
    }
    sender.startNextRequest();
  }

  private void releaseLocksIfIdle() {
    if (!releasing && sender.isIdle() && receiver.isIdle()) {
      releasing = true;
      BackgroundTasks.onCompletion(
          state.locks().release(),
          (_, _) -> state.onLoop(() -> state.end("the channel is closed")));
    }
  }

  @Internal
  @Override
  public void prep(long generation) {
    sender.onMemberDeath();
  }

  @Override
  public void slot(int slot, int node, long generation) {
    sender.onMemberLeft(slot);
  }

  @Internal
  @Override
  public void left(int slot, int node, boolean needsTakeover, long generation) {
    sender.onMemberLeft(slot);
  }

  @Internal
  @Override
  public void done(long generation) {
    advance();
  }

  @Internal
  @Override
  public void halted(String reason) {
    state.end(reason);
  }
}
