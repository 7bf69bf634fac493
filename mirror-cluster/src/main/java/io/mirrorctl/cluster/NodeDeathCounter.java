package io.mirrorctl.cluster;

import io.mirrorctl.dlm.lock.LockspaceView;
import io.mirrorctl.dlm.lock.SlotState;
import java.util.Set;
import java.util.TreeSet;

/**
 * A counter that increases each time a node dies and leaves a bitmap slot for another node to take
 * over. The counter is updated on the event loop and may be read by any thread.
 */
final class NodeDeathCounter {
  private final Set<Integer> pendingSlots = new TreeSet<>();
  private boolean purging;
  private long count;
  private volatile long published;

  /** Initializes the counter when this node joins. */
  void start(LockspaceView view) {
    view.slotsIn(SlotState.NeedsTakeover.class).keySet().forEach(this::onTakeoverNeeded);
  }

  void onPurgeStarted() {
    purging = true;
    publish();
  }

  /** Records that the given bitmap slot now needs a takeover. */
  void onTakeoverNeeded(int slot) {
    count++;
    pendingSlots.add(slot);
    publish();
  }

  void onPurgeFinished() {
    purging = false;
    publish();
  }

  void onSlotFreed(int slot) {
    pendingSlots.remove(slot);
    publish();
  }

  private void publish() {
    published = purging || !pendingSlots.isEmpty() ? -1 - count : count;
  }

  /**
   * Returns the counter's value. While a takeover is pending, the value is encoded as a negative
   * number; see {@link io.mirrorctl.core.array.ClusterPort#deaths}.
   */
  long value() {
    return published;
  }
}
