package io.mirrorctl.dlm.message;

import io.mirrorctl.core.env.BackgroundTasks;
import io.mirrorctl.core.env.Invariant;
import io.mirrorctl.core.env.Loop;
import io.mirrorctl.dlm.lock.LockOutcome;
import io.mirrorctl.dlm.lock.RunOutcome;
import io.mirrorctl.dlm.lock.ValueBlock;
import io.mirrorctl.dlm.message.BroadcastProtocolLocks.ResourceRequest;
import io.mirrorctl.dlm.message.ClusterMessage.Fact;
import java.util.ArrayList;
import java.util.List;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import java.util.function.Consumer;

/**
 * The state shared by the sending and receiving sides of a node's broadcast channel. It is accessed
 * only on the event loop.
 */
final class BroadcastChannelState {
  private final BroadcastProtocolLocks locks;
  private final Loop loop;
  private final ChannelListener listener;
  private final List<Consumer<String>> endListeners = new ArrayList<>();
  private volatile Optional<String> endReason = Optional.empty();
  private int sequence;
  private Answer answer = new Answer.Accepted();
  private boolean verified;

  BroadcastChannelState(BroadcastProtocolLocks locks, Loop loop, ChannelListener listener) {
    this.locks = locks;
    this.loop = loop;
    this.listener = listener;
  }

  BroadcastProtocolLocks locks() {
    return locks;
  }

  ChannelListener listener() {
    return listener;
  }

  /** Returns the sequence number of the last message that this node applied or sent. */
  int sequence() {
    return sequence;
  }

  /** Returns this node's answer to the last message. */
  Answer answer() {
    return answer;
  }

  /**
   * Records the sequence number of the last message that this node has processed, together with
   * this node's answer.
   */
  void recordApplied(int newSequence, Answer reply) {
    sequence = newSequence;
    answer = reply;
  }

  /**
   * Returns whether this node has verified that no dead sender has left a message partly delivered.
   * When another node dies, the result is reset to false. This node must then acquire the {@code
   * token} lock and check again.
   */
  boolean verified() {
    return verified;
  }

  void verified(boolean now) {
    verified = now;
  }

  /**
   * Returns the reason why the channel has stopped, if it has. This method may be called from any
   * thread.
   */
  Optional<String> end() {
    return endReason;
  }

  void onEnd(Consumer<String> callback) {
    endListeners.add(callback);
  }

  /** Stops the channel permanently. */
  void end(String reason) {
    if (endReason.isEmpty()) {
      endReason = Optional.of(reason);
      endListeners.forEach(callback -> callback.accept(reason));
    }
  }

  /** Stops the channel and reports that this node cannot continue as a member. */
  void halt(String reason) {
    if (endReason.isEmpty()) {
      end(reason);
      listener.halt(reason);
    }
  }

  /**
   * Executes the lock requests and passes the outcome to {@code next}, unless the channel stops
   * first.
   */
  void run(List<ResourceRequest> requests, Consumer<RunOutcome> next) {
    Invariant.check(!requests.isEmpty(), "the list of lock requests is empty");
    then(
        locks.run(requests),
        outcome -> {
          switch (outcome.last()) {
            case LockOutcome.Halted(var reason) -> end(reason);
            case LockOutcome.Left() -> end("this node left the lockspace");
            case LockOutcome.Deadlock() ->
                halt(
                    ("the lock manager found a deadlock at %s, which the message"
                            + " protocol should make impossible")
                        .formatted(requests.get(outcome.grants().size())));
            case LockOutcome.Granted _,
                LockOutcome.Released _,
                LockOutcome.Busy _,
                LockOutcome.Cancelled _ ->
                next.accept(outcome);
          }
        });
  }

  /** Reads a value block and passes it to {@code next}, unless the channel stops first. */
  void read(String resource, Consumer<ValueBlock> next) {
    then(locks.read(resource), next);
  }

  /**
   * Applies a message on this node and passes the answer to {@code next}. If the message is a
   * {@link Fact} and cannot be applied, the node halts instead.
   */
  void apply(Envelope envelope, Consumer<Answer> next) {
    CompletableFuture<Answer> applying;
    try {
      applying = listener.receive(envelope);
    } catch (RuntimeException e) {
      applying = CompletableFuture.failedFuture(e);
    }
    then(
        applying.exceptionally(e -> Answer.refused(String.valueOf(e.getMessage()))),
        reply -> {
          if (reply instanceof Answer.Refused(var reason)
              && envelope.message() instanceof Fact fact) {
            halt("%s of slot %d: %s".formatted(fact, envelope.sender(), reason));
          } else {
            recordApplied(envelope.sequence(), reply);
            next.accept(reply);
          }
        });
  }

  /**
   * Runs the action {@code next} on the event loop when the given future completes. An exception
   * indicates a bug and is rethrown on the event loop, because the {@code CompletableFuture} would
   * otherwise swallow it.
   */
  private <T> void then(CompletableFuture<T> stage, Consumer<T> next) {
    BackgroundTasks.onCompletion(
        stage,
        (value, error) ->
            onLoop(() -> {
              if (error != null) {
                halt("the lock manager failed: " + error);
                throw new IllegalStateException(error);
              }
              if (endReason.isEmpty()) {
                next.accept(value);
              }
            }));
  }

  void onLoop(Runnable task) {
    if (loop.isCurrent()) {
      try {
        task.run();
      } catch (RuntimeException | Error e) {
        loop.execute(() -> {
          throw e;
        });
      }
    } else {
      loop.execute(task);
    }
  }
}
