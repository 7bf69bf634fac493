package io.mirrorctl.dlm.message;

import io.mirrorctl.core.env.BackgroundTasks;
import io.mirrorctl.core.env.Loop;
import java.time.Duration;
import java.util.Set;

/**
 * A timer that detects members that are too slow to answer a broadcast message. Once the sender has
 * waited longer than the timeout, the timer repeatedly requests the ejection of the members that
 * have not answered.
 */
final class SlowReceiverWatchdog {
  private final BroadcastChannelState state;
  private final Loop loop;
  private final Duration timeout;
  private Loop.Timer timer = () -> {};
  private int currentWaitId;

  SlowReceiverWatchdog(BroadcastChannelState state, Loop loop, Duration timeout) {
    this.state = state;
    this.loop = loop;
    this.timeout = timeout;
  }

  /** Starts timing a new wait. */
  void start() {
    stop();
    scheduleCheck(currentWaitId);
  }

  void stop() {
    timer.cancel();
    currentWaitId++;
  }

  private void scheduleCheck(int waitId) {
    timer =
        loop.after(
            timeout,
            () -> {
              scheduleCheck(waitId);
              BackgroundTasks.onSuccess(
                  state.locks().blockingSlots(),
                  slots -> state.onLoop(() -> ejectSlowReceivers(waitId, slots)));
            });
  }

  private void ejectSlowReceivers(int waitId, Set<Integer> slots) {
    if (waitId == currentWaitId && state.end().isEmpty()) {
      slots.forEach(slot ->
          state
              .listener()
              .eject(slot, "no answer to a message for %d ms".formatted(timeout.toMillis())));
    }
  }
}
