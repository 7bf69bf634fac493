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
  public String ownAck() {
    return BroadcastProtocolLocks.ACK;
  }

  @Override
  public List<ResourceRequest> publish(Bytes value, boolean exclusive) {
    var asks = new ArrayList<ResourceRequest>();
    if (!exclusive) {
      asks.add(ResourceRequest.message(LockMode.EX));
    }
    asks.add(ResourceRequest.message(modes.published()).writing(value));
    asks.add(ResourceRequest.of(BroadcastProtocolLocks.ACK, LockMode.EX));
    return asks;
  }

  @Override
  public void collect(RunOutcome ran, int sequence, Consumer<Map<Integer, Answer>> told) {
    if (ran.complete()) {
      told.accept(answers(ran));
    } else {
      state.run(
          List.of(ResourceRequest.of(BroadcastProtocolLocks.ACK, LockMode.EX)),
          again -> told.accept(answers(again)));
    }
  }

  private static Map<Integer, Answer> answers(RunOutcome ran) {
    var answers = new HashMap<Integer, Answer>();
    ran.grants()
        .getLast()
        .notes()
        .forEach((slot, note) -> answers.put(slot, SequencedAcknowledgement.answer(note)));
    return answers;
  }

  @Override
  public List<ResourceRequest> close() {
    return List.of(
        ResourceRequest.of(BroadcastProtocolLocks.ACK, LockMode.CR),
        ResourceRequest.message(LockMode.NL));
  }

  @Override
  public void read(Consumer<ValueBlock> told) {
    state.run(
        List.of(ResourceRequest.message(LockMode.CR)),
        ran -> told.accept(ran.grants().getLast().value()));
  }

  @Override
  public List<ResourceRequest> answer(Bytes note) {
    return List.of(
        ResourceRequest.of(BroadcastProtocolLocks.ACK, LockMode.NL).noting(note),
        ResourceRequest.message(modes.answered()),
        ResourceRequest.of(BroadcastProtocolLocks.ACK, LockMode.CR),
        ResourceRequest.message(LockMode.NL));
  }

  @Override
  public List<ResourceRequest> skip() {
    return List.of(ResourceRequest.message(LockMode.NL));
  }

  @Override
  public String waitsOn() {
    return BroadcastProtocolLocks.MESSAGE;
  }
}
