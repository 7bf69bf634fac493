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
 * The exchange protocol of Linux md-cluster: all receivers hold one shared {@code ack} lock, and
 * they all hold {@code message} in turn.
 */
final class SharedAckExchange implements BroadcastLockProtocol {
  private final BroadcastChannelState state;
  private final MessageLockModePair modes;

  SharedAckExchange(BroadcastChannelState state, MessageLockModePair modes) {
    this.state = state;
    this.modes = modes;
  }

  @Override
  public String ackResource() {
    return BroadcastProtocolLocks.ACK;
  }

  @Override
  public List<ResourceRequest> publishRequests(Bytes value, boolean exclusive) {
    var requests = new ArrayList<ResourceRequest>();
    if (!exclusive) {
      requests.add(ResourceRequest.message(LockMode.EX));
    }
    requests.add(ResourceRequest.message(modes.published()).writing(value));
    requests.add(ResourceRequest.of(BroadcastProtocolLocks.ACK, LockMode.EX));
    return requests;
  }

  @Override
  public void collectAnswers(
      RunOutcome outcome, int sequence, Consumer<Map<Integer, Answer>> callback) {
    if (outcome.complete()) {
      callback.accept(answers(outcome));
    } else {
      state.run(
          List.of(ResourceRequest.of(BroadcastProtocolLocks.ACK, LockMode.EX)),
          again -> callback.accept(answers(again)));
    }
  }

  private static Map<Integer, Answer> answers(RunOutcome outcome) {
    var answers = new HashMap<Integer, Answer>();
    outcome
        .grants()
        .getLast()
        .notes()
        .forEach((slot, note) -> answers.put(slot, SequencedAcknowledgement.answer(note)));
    return answers;
  }

  @Override
  public List<ResourceRequest> releaseRequests() {
    return List.of(
        ResourceRequest.of(BroadcastProtocolLocks.ACK, LockMode.CR),
        ResourceRequest.message(LockMode.NL));
  }

  @Override
  public void read(Consumer<ValueBlock> callback) {
    state.run(
        List.of(ResourceRequest.message(LockMode.CR)),
        outcome -> callback.accept(outcome.grants().getLast().value()));
  }

  @Override
  public List<ResourceRequest> answerRequests(Bytes note) {
    return List.of(
        ResourceRequest.of(BroadcastProtocolLocks.ACK, LockMode.NL).noting(note),
        ResourceRequest.message(modes.answered()),
        ResourceRequest.of(BroadcastProtocolLocks.ACK, LockMode.CR),
        ResourceRequest.message(LockMode.NL));
  }

  @Override
  public List<ResourceRequest> skipRequests() {
    return List.of(ResourceRequest.message(LockMode.NL));
  }

  @Override
  public String waitResource() {
    return BroadcastProtocolLocks.MESSAGE;
  }
}
