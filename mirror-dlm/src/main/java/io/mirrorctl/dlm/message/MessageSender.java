package io.mirrorctl.dlm.message;

import io.mirrorctl.core.env.Invariant;
import io.mirrorctl.dlm.lock.Grant;
import io.mirrorctl.dlm.lock.LockMode;
import io.mirrorctl.dlm.lock.RunOutcome;
import io.mirrorctl.dlm.message.BroadcastProtocolLocks.ResourceRequest;
import io.mirrorctl.dlm.message.MessageCodec.MessageRead;
import io.mirrorctl.dlm.store.Bytes;
import java.util.ArrayDeque;
import java.util.ArrayList;
import java.util.Deque;
import java.util.List;
import java.util.Optional;
import java.util.function.Consumer;

/**
 * The sending side of a broadcast channel. The sender keeps a queue of requests and handles them
 * one at a time. For each request, the sender acquires the {@code token} lock, which keeps other
 * nodes from sending.
 *
 * <p>Normally, one commit both acquires the {@code token} lock and publishes the message. Another
 * sender may have died in the middle of a delivery, leaving a message that some members have not
 * answered. After a node has died, this node therefore checks the {@code message} lock for a partly delivered message, and finishes delivering it before sending anything else. See docs/protocols/messages.md.
 */
final class MessageSender {
  private final BroadcastChannelState state;
  private final BroadcastLockProtocol exchange;
  private final MessageReceiver receiving;
  private final BroadcastDeliveryProcedure rounds;
  private final Runnable onChange;
  private final Deque<BroadcastTokenRequest> queue = new ArrayDeque<>();
  private Optional<BroadcastTokenRequest> current = Optional.empty();

  /**
   * Whether this node has requested the {@code token} lock and submitted its message in a single
   * request. Combining the two lets one commit both grant the lock and publish the message.
   */
  private boolean combinedRequestPending;

  private boolean asks;
  private boolean cancelled;
  private boolean holds;

  /**
   * Whether this node has requested the release of the {@code token} lock but has no confirmation
   * yet. The lock may already be free or held by another node.
   */
  private boolean releasingToken;

  private Optional<Runnable> whenReleased = Optional.empty();
  private BroadcastTokenValueBlock token = new BroadcastTokenValueBlock(0, false);
  private boolean joined;
  private boolean closing;
  private Optional<Runnable> whenArmed = Optional.empty();

  MessageSender(
      BroadcastChannelState state,
      BroadcastLockProtocol exchange,
      MessageReceiver receiving,
      SlowReceiverWatchdog watchdog,
      Runnable onChange) {
    this.state = state;
    this.exchange = exchange;
    this.receiving = receiving;
    this.onChange = onChange;
    rounds = new BroadcastDeliveryProcedure(state, exchange, watchdog);
    state.onEnd(this::lost);
  }

  boolean holdsToken() {
    return holds;
  }

  /** Returns whether this node's {@code MessageReceiver} may request its locks now. */
  boolean allowsReceiving() {
    return !holds && !combinedRequestPending;
  }

  boolean isIdle() {
    return current.isEmpty() && queue.isEmpty();
  }

  boolean interrupted() {
    return token.interrupted();
  }

  void settled(BroadcastTokenRequest by) {
    Invariant.check(
        current.equals(Optional.of(by)) && holds,
        "a transaction was marked as settled without holding the token");
    token = new BroadcastTokenValueBlock(token.sequence(), false);
  }

  void add(BroadcastTokenRequest turn) {
    if (state.end().isPresent()) {
      turn.notBegun(state.end().get());
    } else if (closing) {
      turn.notBegun("the channel is being closed");
    } else {
      queue.add(turn);
      next();
    }
  }

  /** Cancels a send request, unless another node may already have seen its message. */
  void cancel(BroadcastTokenRequest turn) {
    if (queue.remove(turn)) {
      turn.notBegun("cancelled");
    } else if (asks && current.equals(Optional.of(turn))) {
      cancelled = true;
      state.locks().cancel(BroadcastProtocolLocks.TOKEN);
    }
  }

  /** Rejects new requests and cancels the requests that are waiting for the {@code token} lock. */
  void close() {
    closing = true;
    var dropped = List.copyOf(queue);
    queue.clear();
    dropped.forEach(turn -> turn.notBegun("the channel is being closed"));
    current.ifPresent(this::cancel);
  }

  /**
   * Handles the death of a lockspace member. The dead node may have been sending a message that has
   * reached only some of the receivers. This node can rule that out only if it holds the {@code token} lock itself, because every sender needs that lock.
   */
  void onMemberDeath() {
    if (joined && (!holds || releasingToken)) {
      state.verified(false);
      if (combinedRequestPending) {
        state.locks().cancel(BroadcastProtocolLocks.TOKEN);
      }
    }
  }

  /** Handles the departure of a member from the lockspace. */
  void gone(int slot) {
    rounds.gone(slot);
  }

  /** Resumes sending once this node has finished receiving messages. */
  void armed() {
    whenArmed.ifPresent(task -> {
      whenArmed = Optional.empty();
      task.run();
    });
    next();
  }

  void next() {
    if (current.isPresent() || state.end().isPresent() || closing) {
      return;
    }
    if (queue.isEmpty() && joined && !state.verified()) {
      queue.add(new BroadcastTokenRequest.Inspection());
    }
    current = Optional.ofNullable(queue.poll());
    current.ifPresent(turn -> {
      cancelled = false;
      if (turn instanceof DefaultBroadcastTransaction transaction && transaction.joining()) {
        join();
      } else if (turn instanceof BroadcastTokenRequest.Single(var message, _)
          && state.verified()
          && receiving.isArmed()
          && !receiving.isAckRequested()) {
        requestTokenAndPublish(message);
      } else {
        requestToken();
      }
    });
  }

  private void join() {
    asks = true;
    state.run(
        List.of(
            // Lock conversions take precedence over new requests. Acquire NL first and then
            // convert, so that members that send continuously cannot starve this node.
            ResourceRequest.token(LockMode.NL),
            ResourceRequest.token(LockMode.EX),
            ResourceRequest.message(LockMode.NL),
            ResourceRequest.of(exchange.ownAck(), LockMode.CR)),
        ran -> {
          asks = false;
          if (ran.grants().size() < 2) {
            drop("cancelled");
            return;
          }
          takeToken(ran.grants().get(1));
          if (!ran.complete()) {
            release();
            return;
          }
          joined = true;
          Bytes value = ran.grants().get(2).value().content();
          state.applied(sequenceOf(value), new Answer.Accepted());
          inspect(value, false, true);
        });
  }

  /**
   * Requests the {@code token} lock and publishes the message in one batch. This method handles the
   * common case, and needs only one commit if the lock is free.
   */
  private void requestTokenAndPublish(ClusterMessage message) {
    asks = true;
    combinedRequestPending = true;
    var envelope = rounds.envelope(message);
    var requests = new ArrayList<ResourceRequest>();
    requests.add(ResourceRequest.token(LockMode.EX).orBusy());
    requests.addAll(exchange.publish(MessageCodec.encode(envelope), false));
    rounds.startWatchdog();
    state.run(
        requests,
        ran -> {
          asks = false;
          combinedRequestPending = false;
          rounds.stopWatchdog();
          List<Grant> grants = ran.grants();
          if (grants.isEmpty()) {
            refusedOrCancelled();
            return;
          }
          takeToken(grants.get(0));
          switch (grants.size()) {
            case 1 -> verify();
            case 2 -> inspect(grants.get(1).value().content(), true, false);
            default -> {
              Invariant.check(
                  sequenceOf(grants.get(1).value().content()) == envelope.sequence() - 1,
                  "message %d overwrote an unexpected message",
                  envelope.sequence());
              // Any death reported in the meantime occurred after the publication, because an
              // earlier death would have cancelled the request.
              state.verified(true);
              rounds.published(envelope, ran, this::answered);
            }
          }
        });
  }

  private void refusedOrCancelled() {
    if (cancelled) {
      drop("cancelled");
    } else {
      requestToken();
    }
    onChange.run();
  }

  /**
   * Waits for the {@code token} lock, which grants the right to send. The node keeps receiving
   * messages during the wait.
   */
  private void requestToken() {
    asks = true;
    state.run(
        List.of(ResourceRequest.token(LockMode.EX)),
        ran -> {
          asks = false;
          if (ran.complete()) {
            takeToken(ran.grants().getFirst());
            verify();
          } else {
            drop("cancelled");
          }
        });
  }

  private void takeToken(Grant grant) {
    holds = true;
    try {
      token = BroadcastTokenValueBlock.decode(grant.value());
    } catch (IllegalArgumentException e) {
      state.halt(e.getMessage());
    }
  }

  /**
   * Completes any partly delivered message that a dead sender has left. This node must hold the
   * {@code token} lock.
   */
  private void verify() {
    if (state.end().isPresent()) {
      return;
    }
    if (!receiving.isArmed()) {
      whenArmed = Optional.of(this::verify);
      return;
    }
    receiving.clearRequest();
    if (cancelled) {
      release();
    } else if (state.verified()) {
      begin(false);
    } else {
      rounds.startWatchdog();
      state.run(
          List.of(ResourceRequest.message(LockMode.EX)),
          ran -> {
            rounds.stopWatchdog();
            inspect(ran.grants().getFirst().value().content(), true, false);
          });
    }
  }

  /**
   * Examines the value block of the {@code message} lock, and finishes delivering any message that
   * was only partly delivered.
   *
   * @param exclusive whether this node holds the lock in EX mode rather than NL
   * @param joining whether this node was not a member when the value was written
   */
  private void inspect(Bytes value, boolean exclusive, boolean joining) {
    if (state.end().isPresent()) {
      return;
    }
    if (sequenceOf(value) == token.sequence()) {
      if (sequenceOf(value) == state.sequence()) {
        state.verified(true);
        begin(exclusive);
      } else {
        state.halt(
            "message %d was sent, but the last message that this node applied is %d"
                .formatted(
                    Integer.toUnsignedLong(sequenceOf(value)),
                    Integer.toUnsignedLong(state.sequence())));
      }
    } else {
      rounds.complete(
          value,
          exclusive,
          joining,
          () -> {
            state.verified(true);
            begin(false);
          });
    }
  }

  private static int sequenceOf(Bytes value) {
    return switch (MessageCodec.decode(value)) {
      case MessageRead.None() -> 0;
      case MessageRead.Valid(var envelope) -> envelope.sequence();
      case MessageRead.Unreadable unreadable -> unreadable.sequence();
    };
  }

  private void begin(boolean exclusive) {
    switch (current.orElseThrow()) {
      case BroadcastTokenRequest.Single(var message, _) when !cancelled ->
          rounds.publish(message, exclusive, this::answered);
      case BroadcastTokenRequest.Single _, BroadcastTokenRequest.Inspection _ ->
          downgradeMessageLock(exclusive, this::release);
      case DefaultBroadcastTransaction transaction -> {
        if (cancelled) {
          downgradeMessageLock(exclusive, this::release);
        } else {
          downgradeMessageLock(exclusive, transaction::open);
        }
      }
    }
  }

  private void downgradeMessageLock(boolean exclusive, Runnable next) {
    if (exclusive) {
      state.run(List.of(ResourceRequest.message(LockMode.NL)), _ -> next.run());
    } else {
      next.run();
    }
  }

  /** Handles the answers to a message that was sent outside a transaction. */
  private void answered(Delivery delivery) {
    if (current.orElseThrow() instanceof BroadcastTokenRequest.Single(var message, var told)) {
      endTurn(message, () -> told.complete(delivery));
    }
  }

  /**
   * Releases the {@code token} lock and reports the outcome of the send. A proposal (a message that
   * receivers may refuse) becomes final only when the lock is released. The outcome of a proposal
   * is therefore reported after the release.
   */
  private void endTurn(ClusterMessage last, Runnable told) {
    boolean isProposal = last instanceof ClusterMessage.Proposal;
    if (isProposal) {
      whenReleased = Optional.of(told);
    }
    releaseToken(exchange.close());
    if (!isProposal) {
      told.run();
    }
  }

  /** Publishes a message for the transaction that holds the {@code token} lock. */
  void publish(ClusterMessage message, boolean last, Consumer<Delivery> told) {
    rounds.publish(
        message,
        false,
        delivery -> {
          if (last) {
            endTurn(message, () -> told.accept(delivery));
          } else {
            rounds.close(
                () -> current.ifPresent(turn -> ((DefaultBroadcastTransaction) turn).idle()));
            told.accept(delivery);
          }
        });
  }

  void release() {
    releaseToken(List.of());
  }

  private void releaseToken(List<ResourceRequest> before) {
    receiving.clearRequest();
    if (state.verified()) {
      token = new BroadcastTokenValueBlock(state.sequence(), token.interrupted());
    }
    var asks = new ArrayList<>(before);
    asks.add(ResourceRequest.token(LockMode.NL).writing(token.encode()));
    releasingToken = true;
    state.run(asks, this::released);
  }

  private void released(RunOutcome ran) {
    Invariant.check(ran.complete(), "the token was not released: %s", ran);
    holds = false;
    releasingToken = false;
    whenReleased.ifPresent(Runnable::run);
    whenReleased = Optional.empty();
    if (current.orElseThrow() instanceof DefaultBroadcastTransaction transaction) {
      transaction.ended();
    }
    drop("cancelled");
  }

  /** Finishes the current request. An outcome that has already been reported is not changed. */
  private void drop(String reason) {
    BroadcastTokenRequest over = current.orElseThrow();
    current = Optional.empty();
    over.notBegun(reason);
    onChange.run();
  }

  private void lost(String reason) {
    rounds.stopWatchdog();
    current.ifPresent(turn -> turn.lost(reason));
    current = Optional.empty();
    queue.forEach(turn -> turn.notBegun(reason));
    queue.clear();
  }
}
