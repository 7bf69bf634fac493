package io.mirrorctl.dlm.message;

import io.mirrorctl.dlm.lock.ValueBlock;
import io.mirrorctl.dlm.message.BroadcastProtocolLocks.ResourceRequest;
import io.mirrorctl.dlm.message.MessageCodec.DecodeResult;
import java.util.List;

/**
 * The receiving side of a broadcast channel. A sender announces a message by requesting the {@code
 * ack} lock in exclusive (EX) mode, which notifies this node. For each announcement, the receiver
 * reads the message, applies it completely, and answers. Each answer carries the message's sequence
 * number, so the sender cannot mistake an old answer for a new one.
 */
final class MessageReceiver {
  private enum Stage {
    /** The receiver is idle and will be notified of the next message. */
    IDLE,
    APPLYING,
    /** The receiver has answered and is waiting for the sender to finish. */
    ANSWERED
  }

  private final BroadcastChannelState state;
  private final BroadcastLockProtocol protocol;
  private final Runnable onIdle;
  private Stage stage = Stage.IDLE;
  private boolean ackRequested;

  MessageReceiver(BroadcastChannelState state, BroadcastLockProtocol protocol, Runnable onIdle) {
    this.state = state;
    this.protocol = protocol;
    this.onIdle = onIdle;
  }

  boolean isIdle() {
    return stage == Stage.IDLE;
  }

  /** Records that another node has requested the {@code ack} lock in exclusive (EX) mode. */
  void onAckRequested() {
    ackRequested = true;
  }

  boolean isAckRequested() {
    return ackRequested;
  }

  /** Clears the flag that records that another node has requested the {@code ack} lock. */
  void clearRequest() {
    ackRequested = false;
  }

  /**
   * Stops waiting for the sender to finish delivering the current message. The wait is cancelled
   * only if this node accepted the message and had nothing to report. If this node gave any other
   * answer, it keeps waiting so that the sender can read that answer.
   */
  void stopWaiting() {
    if (stage == Stage.ANSWERED && state.answer() instanceof Answer.Accepted) {
      state.locks().cancel(protocol.waitResource());
    }
  }

  void start() {
    stage = Stage.APPLYING;
    ackRequested = false;
    protocol.read(this::process);
  }

  private void process(ValueBlock block) {
    switch (block.valid() ? MessageCodec.decode(block.content()) : new DecodeResult.None()) {
      case DecodeResult.None() -> rearm(protocol.skipRequests());
      case DecodeResult.Valid(var envelope) -> {
        if (checkSequence(envelope.sequence())) {
          state.apply(envelope, this::answer);
        }
      }
      case DecodeResult.Unreadable(int sender, int sequence, boolean fact, var reason) -> {
        if (checkSequence(sequence)) {
          if (fact) {
            state.halt(
                "slot %d sent a message that this node cannot read: %s".formatted(sender, reason));
          } else {
            state.recordApplied(sequence, Answer.refused(reason));
            answer(state.answer());
          }
        }
      }
    }
  }

  /**
   * Returns whether the message is the next in sequence. If the message is a duplicate, this method
   * repeats the previous answer. If a message was missed, this method halts the node.
   */
  private boolean checkSequence(int sequence) {
    if (sequence == state.sequence() + 1) {
      return true;
    }
    if (sequence != state.sequence()) {
      state.halt(
          "message %d came after message %d: this node has missed one"
              .formatted(
                  Integer.toUnsignedLong(sequence), Integer.toUnsignedLong(state.sequence())));
    } else {
      // The request for an answer is late, or comes from a node that is completing the delivery for
      // a dead sender.
      answer(state.answer());
    }
    return false;
  }

  private void answer(Answer reply) {
    stage = Stage.ANSWERED;
    ackRequested = false;
    rearm(protocol.answerRequests(new SequencedAcknowledgement(state.sequence(), reply).encode()));
  }

  private void rearm(List<ResourceRequest> requests) {
    if (requests.isEmpty()) {
      becomeIdle();
    } else {
      state.run(requests, _ -> becomeIdle());
    }
  }

  private void becomeIdle() {
    stage = Stage.IDLE;
    onIdle.run();
  }
}
