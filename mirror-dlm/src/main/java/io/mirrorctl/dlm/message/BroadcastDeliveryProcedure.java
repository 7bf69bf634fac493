package io.mirrorctl.dlm.message;

import com.google.common.collect.ImmutableSet;
import io.mirrorctl.core.env.Invariant;
import io.mirrorctl.dlm.lock.RunOutcome;
import io.mirrorctl.dlm.message.BroadcastProtocolLocks.ResourceRequest;
import io.mirrorctl.dlm.message.ClusterMessage.Abort;
import io.mirrorctl.dlm.message.ClusterMessage.Fact;
import io.mirrorctl.dlm.message.ClusterMessage.Hold;
import io.mirrorctl.dlm.message.ClusterMessage.Proposal;
import io.mirrorctl.dlm.message.MessageCodec.MessageRead;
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
  private final BroadcastLockProtocol exchange;
  private final SlowReceiverWatchdog watchdog;
  private final Set<Integer> refusers = new TreeSet<>();
  private Optional<Runnable> whenGone = Optional.empty();

  BroadcastDeliveryProcedure(
      BroadcastChannelState state, BroadcastLockProtocol exchange, SlowReceiverWatchdog watchdog) {
    this.state = state;
    this.exchange = exchange;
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
   * Broadcasts a message. The caller must call {@link #close} once the outcome has been reported.
   *
   * @param exclusive whether this node already holds {@code message} in EX mode
   */
  void publish(ClusterMessage message, boolean exclusive, Consumer<Delivery> told) {
    var envelope = envelope(message);
    publishAndCollect(
        envelope,
        MessageCodec.encode(envelope),
        exclusive,
        answers -> answered(envelope, answers, told));
  }

  /**
   * Waits for the answers to a message that the caller has already sent, together with other lock
   * requests.
   */
  void published(Envelope envelope, RunOutcome ran, Consumer<Delivery> told) {
    collect(ran, envelope.sequence(), answers -> answered(envelope, answers, told));
  }

  private void publishAndCollect(
      Envelope envelope, Bytes value, boolean exclusive, Consumer<Map<Integer, Answer>> answered) {
    startWatchdog();
    state.run(
        exchange.publish(value, exclusive),
        ran -> {
          Invariant.check(
              ran.complete(),
              "the publication of a message that may already be visible was cancelled: %s",
              ran);
          collect(ran, envelope.sequence(), answered);
        });
  }

  private void collect(RunOutcome ran, int sequence, Consumer<Map<Integer, Answer>> answered) {
    startWatchdog();
    exchange.collect(
        ran,
        sequence,
        answers -> {
          stopWatchdog();
          answered.accept(answers);
        });
  }

  private void answered(Envelope envelope, Map<Integer, Answer> answers, Consumer<Delivery> told) {
    state.applied(envelope.sequence(), new Answer.Accepted());
    var refusals = refusals(answers);
    if (refusals.isEmpty()) {
      told.accept(new Delivery.Delivered(losses(envelope, answers)));
      return;
    }
    switch (envelope.message()) {
      case Fact fact ->
          ejectAndAwait(
              refusals, fact, () -> told.accept(new Delivery.Delivered(losses(envelope, answers))));
      case Proposal _ -> {
        int slot = refusals.keySet().iterator().next();
        close(() ->
            publish(
                new Abort(envelope.sequence()),
                false,
                _ -> told.accept(new Delivery.Refused(slot, refusals.get(slot)))));
      }
    }
  }

  /**
   * Converts the locks that were used to deliver a message back to their idle modes. This node
   * keeps the token lock.
   */
  void close(Runnable next) {
    List<ResourceRequest> asks = exchange.close();
    if (asks.isEmpty()) {
      next.run();
    } else {
      state.run(asks, _ -> next.run());
    }
  }

  /**
   * Completes the delivery of a message whose sender died. Nodes that have already applied the
   * message repeat their answer. If the message is a {@code Proposal}, it is undone after delivery,
   * because the dead sender can no longer complete the proposed change.
   *
   * @param joined whether this node joined after the message was written, and therefore has nothing
   *     to apply
   */
  void complete(Bytes value, boolean exclusive, boolean joined, Runnable next) {
    switch (MessageCodec.decode(value)) {
      case MessageRead.None() -> state.halt("the value block of the message lock was emptied");
      case MessageRead.Valid(var envelope) -> {
        if (joined || envelope.sequence() == state.sequence()) {
          complete(envelope, value, exclusive, joined, next);
        } else if (envelope.sequence() == state.sequence() + 1) {
          state.apply(envelope, _ -> complete(envelope, value, exclusive, false, next));
        } else {
          state.halt(
              "message %d is partly delivered, but the last message that this node applied is %d"
                  .formatted(
                      Integer.toUnsignedLong(envelope.sequence()),
                      Integer.toUnsignedLong(state.sequence())));
        }
      }
      case MessageRead.Unreadable(int sender, _, _, var reason) ->
          state.halt(
              "slot %d left a partly delivered message that this node cannot read: %s"
                  .formatted(sender, reason));
    }
  }

  private void complete(
      Envelope envelope, Bytes value, boolean exclusive, boolean joined, Runnable next) {
    publishAndCollect(
        envelope,
        value,
        exclusive,
        answers -> {
          switch (envelope.message()) {
            case Fact fact -> ejectAndAwait(refusals(answers), fact, () -> close(next));
            case Proposal _ -> close(() -> abort(envelope.sequence(), joined, () -> close(next)));
          }
        });
  }

  private void abort(int sequence, boolean joined, Runnable next) {
    var abort = new Abort(sequence);
    if (joined) {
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
                  answers -> answered(envelope, answers, _ -> next.run())));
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

  private static MemberFailureReport losses(Envelope envelope, Map<Integer, Answer> answers) {
    MemberFailureReport all = MemberFailureReport.NONE;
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
    whenGone = Optional.of(next);
    for (int slot : ImmutableSet.copyOf(refusers)) {
      state.listener().eject(slot, "cannot apply %s: %s".formatted(fact, refusals.get(slot)));
    }
  }

  /** Called when the member in the given slot has left the lockspace. */
  void gone(int slot) {
    if (refusers.remove(slot) && refusers.isEmpty()) {
      Runnable next = whenGone.orElseThrow();
      whenGone = Optional.empty();
      next.run();
    }
  }
}
