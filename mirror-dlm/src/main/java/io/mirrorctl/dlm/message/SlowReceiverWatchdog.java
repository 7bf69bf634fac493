package io.mirrorctl.dlm.message;

import io.mirrorctl.core.env.BackgroundTasks;
import io.mirrorctl.core.env.Loop;
import java.time.Duration;
import java.util.Set;

/**
 * A timer that detects members that are too slow to answer a broadcast message. Once the sender has
 * waited longer than the timeout, the timer repeatedly requests their ejection.
 */
final class SlowReceiverWatchdog {
  private final BroadcastChannelState state;
  private final Loop loop;
  private final Duration timeout;
  private Loop.Timer timer = () -> {};
  private int wait;

  SlowReceiverWatchdog(BroadcastChannelState state, Loop loop, Duration patience) {
    this.state = state;
    this.loop = loop;
    this.timeout = patience;
  }

  /** Starts timing a new wait. */
  void start() {
    stop();
    scheduleCheck(wait);
  }

  void stop() {
    timer.cancel();
    wait++;
  }

  private void scheduleCheck(int of) {
    timer =
        loop.after(
            timeout,
            () -> {
              scheduleCheck(of);
              BackgroundTasks.onSuccess(
                  state.locks().blockingSlots(), slots -> state.onLoop(() -> report(of, slots)));
            });
  }

  private void report(int of, Set<Integer> slots) {
    if (of == wait && state.end().isEmpty()) {
      slots.forEach(slot ->
          state
              .listener()
              .eject(slot, "no answer to a message for %d ms".formatted(timeout.toMillis())));
    }
  }
}
