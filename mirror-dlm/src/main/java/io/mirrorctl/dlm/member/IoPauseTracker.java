package io.mirrorctl.dlm.member;

import java.util.EnumSet;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionStage;
import java.util.function.Supplier;

/**
 * The set of current reasons to pause the node's I/O. I/O stays paused until the set is empty.
 *
 * <p>Threading: confined to the event loop.
 */
final class IoPauseTracker {
  private final MembershipListener listener;
  private final Set<HoldCause> causes = EnumSet.of(HoldCause.JOINING);
  private CompletionStage<Void> drained;

  IoPauseTracker(MembershipListener listener) {
    this.listener = listener;
  }

  /**
   * Adds a cause and pauses I/O. The returned future completes when all previously submitted I/O
   * has returned.
   */
  CompletionStage<Void> pause(HoldCause cause) {
    causes.add(cause);
    if (drained == null) {
      drained = invoke(() -> listener.holdIo(cause));
    }
    return drained;
  }

  /** Removes a cause, and resumes I/O if no other cause remains. */
  CompletionStage<Void> release(HoldCause cause) {
    boolean removed = causes.remove(cause);
    if (removed && causes.isEmpty()) {
      drained = null;
      return invoke(listener::resumeIo);
    }
    return CompletableFuture.completedFuture(null);
  }

  Set<HoldCause> causes() {
    return EnumSet.copyOf(causes);
  }

  private static CompletionStage<Void> invoke(Supplier<CompletionStage<Void>> callback) {
    try {
      return callback.get();
    } catch (RuntimeException e) {
      return CompletableFuture.failedFuture(e);
    }
  }
}
