package io.mirrorctl.dlm.message;

import io.mirrorctl.dlm.lock.LockMode;
import io.mirrorctl.dlm.lock.RunOutcome;
import io.mirrorctl.dlm.lock.ValueBlock;
import io.mirrorctl.dlm.message.BroadcastProtocolLocks.ResourceRequest;
import io.mirrorctl.dlm.store.Bytes;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.function.Consumer;

/**
 * A message exchange that gives each receiver its own {@code ack} resource. No two receivers ever
 * change the same record, so the cost does not grow with the number of receivers (decision 6).
 *
 * <p>A receiver reads the {@code message} resource without locking it. Reading without a lock is
 * safe, because a message is never overwritten until the receiver has answered it. A receiver may
 * read a message before the sender requests an answer. Each answer therefore states which message
 * it is for. If the sender requests an answer to a message that the receiver has already applied,
 * the receiver repeats its earlier answer.
 */
final class PerReceiverAckExchange implements BroadcastLockProtocol {
  private final BroadcastChannelState state;
  private List<Integer> asked = List.of();

  PerReceiverAckExchange(BroadcastChannelState state) {
    this.state = state;
  }

  static String ack(int slot) {
    return "%s%04d".formatted(BroadcastProtocolLocks.ACK, slot);
  }

  @Override
  public String ownAck() {
    return ack(state.locks().slot());
  }

  @Override
  public List<ResourceRequest> publish(Bytes value, boolean exclusive) {
    var asks = new ArrayList<ResourceRequest>();
    if (!exclusive) {
      asks.add(ResourceRequest.message(LockMode.EX));
    }
    asks.add(ResourceRequest.message(LockMode.NL).writing(value));
    return asks;
  }

  /**
   * Collects each current member's answer to the message. The set of members cannot grow until the
   * sender releases the {@code token} lock.
   */
  @Override
  public void collect(RunOutcome ran, int sequence, Consumer<Map<Integer, Answer>> told) {
    int own = state.locks().slot();
    asked = state.locks().members().stream().filter(slot -> slot != own).sorted().toList();
    var answers = new HashMap<Integer, Answer>();
    if (asked.isEmpty()) {
      told.accept(answers);
      return;
    }
    int[] left = {asked.size()};
    Runnable answered =
        () -> {
          if (--left[0] == 0) {
            told.accept(answers);
          }
        };
    for (int slot : asked) {
      requestAnswer(
          slot, List.of(ResourceRequest.of(ack(slot), LockMode.EX)), sequence, answers, answered);
    }
  }

  /**
   * Requests the receiver's answer. If the result is a late answer to the previous message, this
   * method asks again.
   */
  private void requestAnswer(
      int slot,
      List<ResourceRequest> asks,
      int sequence,
      Map<Integer, Answer> answers,
      Runnable answered) {
    state.run(
        asks,
        had -> {
          Bytes note = had.grants().getLast().notes().getOrDefault(slot, Bytes.EMPTY);
          if (note.size() > 0 && !SequencedAcknowledgement.isReplyTo(sequence, note)) {
            var again =
                List.of(
                    ResourceRequest.of(ack(slot), LockMode.NL),
                    ResourceRequest.of(ack(slot), LockMode.EX));
            requestAnswer(slot, again, sequence, answers, answered);
            return;
          }
          // A receiver that left no answer has closed its channel, and its slot may not have been
          // taken over yet.
          answers.put(
              slot, note.size() > 0 ? SequencedAcknowledgement.answer(note) : Answer.Lost.UNKNOWN);
          answered.run();
        });
  }

  @Override
  public List<ResourceRequest> close() {
    List<ResourceRequest> asks =
        asked.stream().map(slot -> ResourceRequest.of(ack(slot), LockMode.NL)).toList();
    asked = List.of();
    return asks;
  }

  @Override
  public void read(Consumer<ValueBlock> told) {
    state.read(BroadcastProtocolLocks.MESSAGE, told);
  }

  @Override
  public List<ResourceRequest> answer(Bytes note) {
    return List.of(
        ResourceRequest.of(ownAck(), LockMode.NL).noting(note),
        ResourceRequest.of(ownAck(), LockMode.CR).noting(note));
  }

  /**
   * Returns the lock requests that repeat this node's answer to the previous message. This method
   * is needed when another node has requested the {@code ack} lock but sent no message, for example
   * because it died. This node must still convert its {@code ack} lock, or it would not be notified
   * of the next request.
   */
  @Override
  public List<ResourceRequest> skip() {
    return answer(new SequencedAcknowledgement(state.sequence(), state.answer()).encode());
  }

  @Override
  public String waitsOn() {
    return ownAck();
  }
}
