package io.mirrorctl.dlm.message;

import io.mirrorctl.dlm.lock.ValueBlock;
import io.mirrorctl.dlm.message.BroadcastProtocolLocks.ResourceRequest;
import io.mirrorctl.dlm.message.MessageCodec.MessageRead;
import java.util.List;

/**
 * The receiving side of a broadcast channel. A sender announces a message by requesting the {@code
 * ack} lock in exclusive (EX) mode, which notifies this node. For each announcement, the receiver
 * reads the message, applies it completely, and answers. Each answer carries the message's sequence number, so the sender cannot mistake an old answer for a new one.
 */
final class MessageReceiver {
  private enum Stage {
    /** The receiver is idle and will be notified of the next message. */
    ARMED,
    APPLYING,
    /** The receiver has answered and is waiting for the sender to finish. */
    ANSWERED
  }

  private final BroadcastChannelState state;
  private final BroadcastLockProtocol exchange;
  private final Runnable onArmed;
  private Stage stage = Stage.ARMED;
  private boolean wanted;

  MessageReceiver(BroadcastChannelState state, BroadcastLockProtocol exchange, Runnable onArmed) {
    this.state = state;
    this.exchange = exchange;
    this.onArmed = onArmed;
  }

  boolean isArmed() {
    return stage == Stage.ARMED;
  }

  /** Records that another node has requested the {@code ack} lock in exclusive (EX) mode. */
  void wanted() {
    wanted = true;
  }

  boolean isAckRequested() {
    return wanted;
  }

  /** Forgets that another node has requested the {@code ack} lock. */
  void clearRequest() {
    wanted = false;
  }

  /**
   * Stops waiting for the sender to finish delivering the current message. The wait ends only if
   * this node's answer was a plain acceptance. After any other answer, this node keeps waiting so
   * that the sender can read the answer.
   */
  void stopWaiting() {
    if (stage == Stage.ANSWERED && state.answer() instanceof Answer.Accepted) {
      state.locks().cancel(exchange.waitsOn());
    }
  }

  void start() {
    stage = Stage.APPLYING;
    wanted = false;
    exchange.read(this::process);
  }

  private void process(ValueBlock block) {
    switch (block.valid() ? MessageCodec.decode(block.content()) : new MessageRead.None()) {
      case MessageRead.None() -> rearm(exchange.skip());
      case MessageRead.Valid(var envelope) -> {
        if (isNew(envelope.sequence())) {
          state.apply(envelope, this::answer);
        }
      }
      case MessageRead.Unreadable(int sender, int sequence, boolean fact, var reason) -> {
        if (isNew(sequence)) {
          if (fact) {
            state.halt(
                "slot %d sent a message that this node cannot read: %s".formatted(sender, reason));
          } else {
            state.applied(sequence, Answer.refused(reason));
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
  private boolean isNew(int sequence) {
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

  private void answer(Answer given) {
    stage = Stage.ANSWERED;
    wanted = false;
    rearm(exchange.answer(new SequencedAcknowledgement(state.sequence(), given).encode()));
  }

  private void rearm(List<ResourceRequest> last) {
    if (last.isEmpty()) {
      armed();
    } else {
      state.run(last, _ -> armed());
    }
  }

  private void armed() {
    stage = Stage.ARMED;
    onArmed.run();
  }
}
