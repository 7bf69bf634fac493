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
 * A message exchange that gives each receiver its own {@code ack} resource. Receivers never contend
 * for the same lock record, so the cost per receiver stays constant (docs/decisions.md, decision
 * 6).
 *
 * <p>A receiver reads the {@code message} resource without locking it. Reading without a lock is
 * safe, because a message is never overwritten until the receiver has answered it. A receiver might
 * read a message before the sender requests an answer. Each answer therefore identifies the message
 * to which it responds. If the sender requests an answer to a message that the receiver has already
 * applied, the receiver repeats its earlier answer.
 */
final class PerReceiverAckExchange implements BroadcastLockProtocol {
  private final BroadcastChannelState state;
  private List<Integer> receiverSlots = List.of();

  PerReceiverAckExchange(BroadcastChannelState state) {
    this.state = state;
  }

  static String ack(int slot) {
    return "%s%04d".formatted(BroadcastProtocolLocks.ACK, slot);
  }

  @Override
  public String ackResource() {
    return ack(state.locks().slot());
  }

  @Override
  public List<ResourceRequest> publishRequests(Bytes value, boolean exclusive) {
    var requests = new ArrayList<ResourceRequest>();
    if (!exclusive) {
      requests.add(ResourceRequest.message(LockMode.EX));
    }
    requests.add(ResourceRequest.message(LockMode.NL).writing(value));
    return requests;
  }

  /**
   * Collects each current member's answer to the message. The set of members cannot grow until the
   * sender releases the {@code token} lock.
   */
  @Override
  public void collectAnswers(
      RunOutcome outcome, int sequence, Consumer<Map<Integer, Answer>> callback) {
    int own = state.locks().slot();
    receiverSlots = state.locks().members().stream().filter(slot -> slot != own).sorted().toList();
    var answers = new HashMap<Integer, Answer>();
    if (receiverSlots.isEmpty()) {
      callback.accept(answers);
      return;
    }
    int[] remaining = {receiverSlots.size()};
    Runnable onAnswer =
        () -> {
          if (--remaining[0] == 0) {
            callback.accept(answers);
          }
        };
    for (int slot : receiverSlots) {
      requestAnswer(
          slot, List.of(ResourceRequest.of(ack(slot), LockMode.EX)), sequence, answers, onAnswer);
    }
  }

  /**
   * Requests the receiver's answer. If the answer that arrives belongs to the previous message,
   * this method repeats the request.
   */
  private void requestAnswer(
      int slot,
      List<ResourceRequest> requests,
      int sequence,
      Map<Integer, Answer> answers,
      Runnable onAnswer) {
    state.run(
        requests,
        outcome -> {
          Bytes note = outcome.grants().getLast().notes().getOrDefault(slot, Bytes.EMPTY);
          if (note.size() > 0 && !SequencedAcknowledgement.isReplyTo(sequence, note)) {
            var again =
                List.of(
                    ResourceRequest.of(ack(slot), LockMode.NL),
                    ResourceRequest.of(ack(slot), LockMode.EX));
            requestAnswer(slot, again, sequence, answers, onAnswer);
            return;
          }
          // A receiver that left no answer has closed its channel, and its slot may not have been
          // taken over yet.
          answers.put(
              slot, note.size() > 0 ? SequencedAcknowledgement.answer(note) : Answer.Lost.UNKNOWN);
          onAnswer.run();
        });
  }

  @Override
  public List<ResourceRequest> releaseRequests() {
    List<ResourceRequest> requests =
        receiverSlots.stream().map(slot -> ResourceRequest.of(ack(slot), LockMode.NL)).toList();
    receiverSlots = List.of();
    return requests;
  }

  @Override
  public void read(Consumer<ValueBlock> callback) {
    state.read(BroadcastProtocolLocks.MESSAGE, callback);
  }

  @Override
  public List<ResourceRequest> answerRequests(Bytes note) {
    return List.of(
        ResourceRequest.of(ackResource(), LockMode.NL).noting(note),
        ResourceRequest.of(ackResource(), LockMode.CR).noting(note));
  }

  /**
   * Returns the lock requests that repeat this node's answer to the previous message. This method
   * is needed when another node has requested the {@code ack} lock but sent no message, for example
   * because that node died. This node must still respond by converting its {@code ack} lock; until
   * it does, it is not notified of the next request.
   */
  @Override
  public List<ResourceRequest> skipRequests() {
    return answerRequests(new SequencedAcknowledgement(state.sequence(), state.answer()).encode());
  }

  @Override
  public String waitResource() {
    return ackResource();
  }
}
