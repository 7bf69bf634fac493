package io.mirrorctl.dlm.message;

import com.google.common.collect.ImmutableSet;
import io.mirrorctl.core.env.Invariant;
import io.mirrorctl.dlm.lock.RunOutcome;
import io.mirrorctl.dlm.message.BroadcastProtocolLocks.ResourceRequest;
import io.mirrorctl.dlm.message.ClusterMessage.Abort;
import io.mirrorctl.dlm.message.ClusterMessage.Fact;
import io.mirrorctl.dlm.message.ClusterMessage.Hold;
import io.mirrorctl.dlm.message.ClusterMessage.Proposal;
import io.mirrorctl.dlm.message.MessageCodec.DecodeResult;
import io.mirrorctl.dlm.store.Bytes;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.TreeMap;
import java.util.TreeSet;
import java.util.function.Consumer;

/**
 * The procedure by which the sending node delivers one message to all members and collects their
 * answers.
 */
final class BroadcastDeliveryProcedure {
  private final BroadcastChannelState state;
  private final BroadcastLockProtocol protocol;
  private final SlowReceiverWatchdog watchdog;
  private final Set<Integer> refusers = new TreeSet<>();
  private Optional<Runnable> onRefusersLeft = Optional.empty();

  BroadcastDeliveryProcedure(
      BroadcastChannelState state, BroadcastLockProtocol protocol, SlowReceiverWatchdog watchdog) {
    this.state = state;
    this.protocol = protocol;
    this.watchdog = watchdog;
  }

  /** Starts the watchdog timer that limits how long this node waits for other nodes. */
  void startWatchdog() {
    watchdog.start();
  }

  /** Stops the watchdog timer when this node has finished waiting for other nodes. */
  void stopWatchdog() {
    watchdog.stop();
  }

  /** Wraps the message in an envelope with the next sequence number. */
  Envelope envelope(ClusterMessage message) {
    return new Envelope(state.locks().slot(), state.sequence() + 1, message);
  }

  /**
   * Broadcasts a message. The caller must call {@link #resetLocks} once the outcome has been
   * reported.
   *
   * @param exclusive whether this node already holds {@code message} in EX mode
   */
  void publish(ClusterMessage message, boolean exclusive, Consumer<Delivery> onDelivery) {
    var envelope = envelope(message);
    publishAndCollect(
        envelope,
        MessageCodec.encode(envelope),
        exclusive,
        answers -> handleAnswers(envelope, answers, onDelivery));
  }

  /**
   * Waits for the answers to a message that is already published. The caller has published the
   * message as part of a larger batch of lock requests.
   */
  void awaitAnswers(Envelope envelope, RunOutcome outcome, Consumer<Delivery> onDelivery) {
    collect(outcome, envelope.sequence(), answers -> handleAnswers(envelope, answers, onDelivery));
  }

  private void publishAndCollect(
      Envelope envelope, Bytes value, boolean exclusive, Consumer<Map<Integer, Answer>> onAnswers) {
    startWatchdog();
    state.run(
        protocol.publishRequests(value, exclusive),
        outcome -> {
          Invariant.check(
              outcome.complete(),
              "the publication of a message that may already be visible was cancelled: %s",
              outcome);
          collect(outcome, envelope.sequence(), onAnswers);
        });
  }

  private void collect(RunOutcome outcome, int sequence, Consumer<Map<Integer, Answer>> onAnswers) {
    startWatchdog();
    protocol.collectAnswers(
        outcome,
        sequence,
        answers -> {
          stopWatchdog();
          onAnswers.accept(answers);
        });
  }

  private void handleAnswers(
      Envelope envelope, Map<Integer, Answer> answers, Consumer<Delivery> onDelivery) {
    state.recordApplied(envelope.sequence(), new Answer.Accepted());
    var refusals = refusals(answers);
    if (refusals.isEmpty()) {
      onDelivery.accept(new Delivery.Delivered(mergeFailureReports(envelope, answers)));
      return;
    }
    switch (envelope.message()) {
      case Fact fact ->
          ejectAndAwait(
              refusals,
              fact,
              () ->
                  onDelivery.accept(
                      new Delivery.Delivered(mergeFailureReports(envelope, answers))));
      case Proposal _ -> {
        int slot = refusals.keySet().iterator().next();
        resetLocks(() ->
            publish(
                new Abort(envelope.sequence()),
                false,
                _ -> onDelivery.accept(new Delivery.Refused(slot, refusals.get(slot)))));
      }
    }
  }

  /**
   * Resets the messaging locks to their idle modes after a delivery. This node keeps the {@code
   * token} lock, so it can send again.
   */
  void resetLocks(Runnable next) {
    List<ResourceRequest> requests = protocol.releaseRequests();
    if (requests.isEmpty()) {
      next.run();
    } else {
      state.run(requests, _ -> next.run());
    }
  }

  /**
   * Completes the delivery of a message whose sender died. Nodes that have already applied the
   * message repeat their answer. If the message is a {@code Proposal}, it is undone after delivery,
   * because the dead sender can no longer complete the proposed change.
   *
   * @param joinedLater whether this node joined after the message was written, and therefore has
   *     nothing to apply
   */
  void redeliver(Bytes value, boolean exclusive, boolean joinedLater, Runnable next) {
    switch (MessageCodec.decode(value)) {
      case DecodeResult.None() -> state.halt("the value block of the message lock was emptied");
      case DecodeResult.Valid(var envelope) -> {
        if (joinedLater || envelope.sequence() == state.sequence()) {
          redeliver(envelope, value, exclusive, joinedLater, next);
        } else if (envelope.sequence() == state.sequence() + 1) {
          state.apply(envelope, _ -> redeliver(envelope, value, exclusive, false, next));
        } else {
          state.halt(
              "message %d is partly delivered, but the last message that this node applied is %d"
                  .formatted(
                      Integer.toUnsignedLong(envelope.sequence()),
                      Integer.toUnsignedLong(state.sequence())));
        }
      }
      case DecodeResult.Unreadable(int sender, _, _, var reason) ->
          state.halt(
              "slot %d left a partly delivered message that this node cannot read: %s"
                  .formatted(sender, reason));
    }
  }

  private void redeliver(
      Envelope envelope, Bytes value, boolean exclusive, boolean joinedLater, Runnable next) {
    publishAndCollect(
        envelope,
        value,
        exclusive,
        answers -> {
          switch (envelope.message()) {
            case Fact fact -> ejectAndAwait(refusals(answers), fact, () -> resetLocks(next));
            case Proposal _ ->
                resetLocks(() -> abort(envelope.sequence(), joinedLater, () -> resetLocks(next)));
          }
        });
  }

  private void abort(int sequence, boolean joinedLater, Runnable next) {
    var abort = new Abort(sequence);
    if (joinedLater) {
      publish(abort, false, _ -> next.run());
    } else {
      var envelope = envelope(abort);
      state.apply(
          envelope,
          _ ->
              publishAndCollect(
                  envelope,
                  MessageCodec.encode(envelope),
                  false,
                  answers -> handleAnswers(envelope, answers, _ -> next.run())));
    }
  }

  private static Map<Integer, String> refusals(Map<Integer, Answer> answers) {
    var refusals = new TreeMap<Integer, String>();
    answers.forEach((slot, answer) -> {
      if (answer instanceof Answer.Refused(var reason)) {
        refusals.put(slot, reason);
      }
    });
    return refusals;
  }

  private static DiskFailureReport mergeFailureReports(
      Envelope envelope, Map<Integer, Answer> answers) {
    DiskFailureReport all = DiskFailureReport.NONE;
    if (!(envelope.message() instanceof Hold)) {
      return all;
    }
    for (Answer answer : answers.values()) {
      if (answer instanceof Answer.Lost(var losses)) {
        all = all.or(losses);
      }
    }
    return all;
  }

  /**
   * Ejects the members that refused a mandatory message (a {@link Fact}). Runs {@code next} once
   * the ejected members have left the lockspace.
   */
  private void ejectAndAwait(Map<Integer, String> refusals, Fact fact, Runnable next) {
    refusers.addAll(refusals.keySet());
    refusers.retainAll(state.locks().members());
    if (refusers.isEmpty()) {
      next.run();
      return;
    }
    onRefusersLeft = Optional.of(next);
    for (int slot : ImmutableSet.copyOf(refusers)) {
      state.listener().eject(slot, "cannot apply %s: %s".formatted(fact, refusals.get(slot)));
    }
  }

  /** Called when the member in the given slot has left the lockspace. */
  void onMemberLeft(int slot) {
    if (refusers.remove(slot) && refusers.isEmpty()) {
      Runnable next = onRefusersLeft.orElseThrow();
      onRefusersLeft = Optional.empty();
      next.run();
    }
  }
}
