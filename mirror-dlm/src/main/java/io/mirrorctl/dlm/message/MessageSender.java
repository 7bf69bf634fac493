package io.mirrorctl.dlm.message;

import io.mirrorctl.core.env.Invariant;
import io.mirrorctl.dlm.lock.Grant;
import io.mirrorctl.dlm.lock.LockMode;
import io.mirrorctl.dlm.lock.RunOutcome;
import io.mirrorctl.dlm.message.BroadcastProtocolLocks.ResourceRequest;
import io.mirrorctl.dlm.message.MessageCodec.DecodeResult;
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
 * answered. After any node has died, this node therefore checks the {@code message} lock for a
 * partly delivered message. It finishes delivering that message before sending anything else. See
 * docs/protocols/messages.md.
 */
final class MessageSender {
  private final BroadcastChannelState state;
  private final BroadcastLockProtocol protocol;
  private final MessageReceiver receiver;
  private final BroadcastDeliveryProcedure deliveries;
  private final Runnable onChange;
  private final Deque<BroadcastTokenRequest> queue = new ArrayDeque<>();
  private Optional<BroadcastTokenRequest> current = Optional.empty();

  /**
   * Whether a combined request to acquire the {@code token} lock and send a message is pending.
   * With a combined request, a single commit grants the lock and publishes the message.
   */
  private boolean combinedRequestPending;

  private boolean awaitingToken;
  private boolean cancelled;
  private boolean holdsToken;

  /**
   * Whether this node has requested the release of the {@code token} lock but has no confirmation
   * yet. While this flag is set, the lock might already be free or held by another node.
   */
  private boolean releasingToken;

  private Optional<Runnable> whenReleased = Optional.empty();
  private TokenLockValueBlock token = new TokenLockValueBlock(0, false);
  private boolean joined;
  private boolean closing;
  private Optional<Runnable> whenReceiverIdle = Optional.empty();

  MessageSender(
      BroadcastChannelState state,
      BroadcastLockProtocol protocol,
      MessageReceiver receiver,
      SlowReceiverWatchdog watchdog,
      Runnable onChange) {
    this.state = state;
    this.protocol = protocol;
    this.receiver = receiver;
    this.onChange = onChange;
    deliveries = new BroadcastDeliveryProcedure(state, protocol, watchdog);
    state.onEnd(this::onChannelStopped);
  }

  boolean holdsToken() {
    return holdsToken;
  }

  /**
   * Returns whether this node's {@code MessageReceiver} is currently allowed to request its locks.
   */
  boolean allowsReceiving() {
    return !holdsToken && !combinedRequestPending;
  }

  boolean isIdle() {
    return current.isEmpty() && queue.isEmpty();
  }

  boolean interrupted() {
    return token.interrupted();
  }

  void markResolved(BroadcastTokenRequest request) {
    Invariant.check(
        current.equals(Optional.of(request)) && holdsToken,
        "a transaction was marked as settled without holding the token");
    token = new TokenLockValueBlock(token.sequence(), false);
  }

  void add(BroadcastTokenRequest request) {
    if (state.end().isPresent()) {
      request.reject(state.end().get());
    } else if (closing) {
      request.reject("the channel is being closed");
    } else {
      queue.add(request);
      startNextRequest();
    }
  }

  /** Cancels a send request, unless another node may already have seen its message. */
  void cancel(BroadcastTokenRequest request) {
    if (queue.remove(request)) {
      request.reject("cancelled");
    } else if (awaitingToken && current.equals(Optional.of(request))) {
      cancelled = true;
      state.locks().cancel(BroadcastProtocolLocks.TOKEN);
    }
  }

  /** Rejects new requests and cancels the requests that are waiting for the {@code token} lock. */
  void close() {
    closing = true;
    var dropped = List.copyOf(queue);
    queue.clear();
    dropped.forEach(request -> request.reject("the channel is being closed"));
    current.ifPresent(this::cancel);
  }

  /**
   * Handles the death of a lockspace member. The dead node may have left a message partly
   * delivered, so this node must check for such a message before sending again. No check is needed
   * if this node holds the {@code token} lock, because no other node can have been sending.
   */
  void onMemberDeath() {
    if (joined && (!holdsToken || releasingToken)) {
      state.verified(false);
      if (combinedRequestPending) {
        state.locks().cancel(BroadcastProtocolLocks.TOKEN);
      }
    }
  }

  /** Handles the departure of a member from the lockspace. */
  void onMemberLeft(int slot) {
    deliveries.onMemberLeft(slot);
  }

  /** Resumes sending once this node has finished receiving messages. */
  void onReceiverIdle() {
    whenReceiverIdle.ifPresent(task -> {
      whenReceiverIdle = Optional.empty();
      task.run();
    });
    startNextRequest();
  }

  void startNextRequest() {
    if (current.isPresent() || state.end().isPresent() || closing) {
      return;
    }
    if (queue.isEmpty() && joined && !state.verified()) {
      queue.add(new BroadcastTokenRequest.RecoveryCheck());
    }
    current = Optional.ofNullable(queue.poll());
    current.ifPresent(request -> {
      cancelled = false;
      if (request instanceof DefaultBroadcastTransaction transaction && transaction.isJoining()) {
        join();
      } else if (request instanceof BroadcastTokenRequest.SingleMessage(var message, _)
          && state.verified()
          && receiver.isIdle()
          && !receiver.isAckRequested()) {
        requestTokenAndPublish(message);
      } else {
        requestToken();
      }
    });
  }

  private void join() {
    awaitingToken = true;
    state.run(
        List.of(
            // Lock conversions take precedence over new requests. Acquire NL first and then
            // convert, so that members that send continuously cannot starve this node.
            ResourceRequest.token(LockMode.NL),
            ResourceRequest.token(LockMode.EX),
            ResourceRequest.message(LockMode.NL),
            ResourceRequest.of(protocol.ackResource(), LockMode.CR)),
        outcome -> {
          awaitingToken = false;
          if (outcome.grants().size() < 2) {
            finishRequest("cancelled");
            return;
          }
          onTokenGranted(outcome.grants().get(1));
          if (!outcome.complete()) {
            release();
            return;
          }
          joined = true;
          Bytes value = outcome.grants().get(2).value().content();
          state.recordApplied(sequenceOf(value), new Answer.Accepted());
          recoverPartialDelivery(value, false, true);
        });
  }

  /**
   * Requests the {@code token} lock and publishes the message in one batch. This method handles the
   * common case, and needs only one commit if the lock is free.
   */
  private void requestTokenAndPublish(ClusterMessage message) {
    awaitingToken = true;
    combinedRequestPending = true;
    var envelope = deliveries.envelope(message);
    var requests = new ArrayList<ResourceRequest>();
    requests.add(ResourceRequest.token(LockMode.EX).orBusy());
    requests.addAll(protocol.publishRequests(MessageCodec.encode(envelope), false));
    deliveries.startWatchdog();
    state.run(
        requests,
        outcome -> {
          awaitingToken = false;
          combinedRequestPending = false;
          deliveries.stopWatchdog();
          List<Grant> grants = outcome.grants();
          if (grants.isEmpty()) {
            onTokenNotGranted();
            return;
          }
          onTokenGranted(grants.get(0));
          switch (grants.size()) {
            case 1 -> checkForPartialDelivery();
            case 2 -> recoverPartialDelivery(grants.get(1).value().content(), true, false);
            default -> {
              Invariant.check(
                  sequenceOf(grants.get(1).value().content()) == envelope.sequence() - 1,
                  "message %d overwrote an unexpected message",
                  envelope.sequence());
              // Any death reported in the meantime occurred after the publication, because an
              // earlier death would have cancelled the request.
              state.verified(true);
              deliveries.awaitAnswers(envelope, outcome, this::onAnswered);
            }
          }
        });
  }

  private void onTokenNotGranted() {
    if (cancelled) {
      finishRequest("cancelled");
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
    awaitingToken = true;
    state.run(
        List.of(ResourceRequest.token(LockMode.EX)),
        outcome -> {
          awaitingToken = false;
          if (outcome.complete()) {
            onTokenGranted(outcome.grants().getFirst());
            checkForPartialDelivery();
          } else {
            finishRequest("cancelled");
          }
        });
  }

  private void onTokenGranted(Grant grant) {
    holdsToken = true;
    try {
      token = TokenLockValueBlock.decode(grant.value());
    } catch (IllegalArgumentException e) {
      state.halt(e.getMessage());
    }
  }

  /**
   * Completes any partly delivered message that a dead sender has left. This node must hold the
   * {@code token} lock.
   */
  private void checkForPartialDelivery() {
    if (state.end().isPresent()) {
      return;
    }
    if (!receiver.isIdle()) {
      whenReceiverIdle = Optional.of(this::checkForPartialDelivery);
      return;
    }
    receiver.clearRequest();
    if (cancelled) {
      release();
    } else if (state.verified()) {
      executeRequest(false);
    } else {
      deliveries.startWatchdog();
      state.run(
          List.of(ResourceRequest.message(LockMode.EX)),
          outcome -> {
            deliveries.stopWatchdog();
            recoverPartialDelivery(outcome.grants().getFirst().value().content(), true, false);
          });
    }
  }

  /**
   * Examines the value block of the {@code message} lock, and finishes delivering any message that
   * was only partly delivered.
   *
   * @param exclusive whether this node holds the lock in EX mode rather than NL
   * @param joining whether this node was not a member when the value block was written
   */
  private void recoverPartialDelivery(Bytes value, boolean exclusive, boolean joining) {
    if (state.end().isPresent()) {
      return;
    }
    if (sequenceOf(value) == token.sequence()) {
      if (sequenceOf(value) == state.sequence()) {
        state.verified(true);
        executeRequest(exclusive);
      } else {
        state.halt(
            "message %d was sent, but the last message that this node applied is %d"
                .formatted(
                    Integer.toUnsignedLong(sequenceOf(value)),
                    Integer.toUnsignedLong(state.sequence())));
      }
    } else {
      deliveries.redeliver(
          value,
          exclusive,
          joining,
          () -> {
            state.verified(true);
            executeRequest(false);
          });
    }
  }

  private static int sequenceOf(Bytes value) {
    return switch (MessageCodec.decode(value)) {
      case DecodeResult.None() -> 0;
      case DecodeResult.Valid(var envelope) -> envelope.sequence();
      case DecodeResult.Unreadable unreadable -> unreadable.sequence();
    };
  }

  private void executeRequest(boolean exclusive) {
    switch (current.orElseThrow()) {
      case BroadcastTokenRequest.SingleMessage(var message, _) when !cancelled ->
          deliveries.publish(message, exclusive, this::onAnswered);
      case BroadcastTokenRequest.SingleMessage _, BroadcastTokenRequest.RecoveryCheck _ ->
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
  private void onAnswered(Delivery delivery) {
    if (current.orElseThrow()
        instanceof BroadcastTokenRequest.SingleMessage(var message, var completion)) {
      releaseAndReport(message, () -> completion.complete(delivery));
    }
  }

  /**
   * Releases the {@code token} lock and reports the outcome of the send. A proposal (a message that
   * receivers are allowed to refuse) becomes final only when the lock is released. The outcome of a
   * proposal is therefore reported after the release.
   */
  private void releaseAndReport(ClusterMessage last, Runnable completion) {
    boolean isProposal = last instanceof ClusterMessage.Proposal;
    if (isProposal) {
      whenReleased = Optional.of(completion);
    }
    releaseToken(protocol.releaseRequests());
    if (!isProposal) {
      completion.run();
    }
  }

  /** Publishes a message for the transaction that holds the {@code token} lock. */
  void publish(ClusterMessage message, boolean last, Consumer<Delivery> completion) {
    deliveries.publish(
        message,
        false,
        delivery -> {
          if (last) {
            releaseAndReport(message, () -> completion.accept(delivery));
          } else {
            deliveries.resetLocks(() ->
                current.ifPresent(
                    request -> ((DefaultBroadcastTransaction) request).onLocksIdle()));
            completion.accept(delivery);
          }
        });
  }

  void release() {
    releaseToken(List.of());
  }

  private void releaseToken(List<ResourceRequest> before) {
    receiver.clearRequest();
    if (state.verified()) {
      token = new TokenLockValueBlock(state.sequence(), token.interrupted());
    }
    var requests = new ArrayList<>(before);
    requests.add(ResourceRequest.token(LockMode.NL).writing(token.encode()));
    releasingToken = true;
    state.run(requests, this::onTokenReleased);
  }

  private void onTokenReleased(RunOutcome outcome) {
    Invariant.check(outcome.complete(), "the token was not released: %s", outcome);
    holdsToken = false;
    releasingToken = false;
    whenReleased.ifPresent(Runnable::run);
    whenReleased = Optional.empty();
    if (current.orElseThrow() instanceof DefaultBroadcastTransaction transaction) {
      transaction.onTokenReleased();
    }
    finishRequest("cancelled");
  }

  /** Finishes the current request. An outcome that has already been reported is not changed. */
  private void finishRequest(String reason) {
    BroadcastTokenRequest finished = current.orElseThrow();
    current = Optional.empty();
    finished.reject(reason);
    onChange.run();
  }

  private void onChannelStopped(String reason) {
    deliveries.stopWatchdog();
    current.ifPresent(request -> request.onChannelStopped(reason));
    current = Optional.empty();
    queue.forEach(request -> request.reject(reason));
    queue.clear();
  }
}
