package io.mirrorctl.dlm.cluster;

import io.mirrorctl.dlm.lock.LockspaceView;
import io.mirrorctl.dlm.lock.SlotState;
import java.util.Set;
import java.util.TreeSet;

/**
 * A counter that increases each time a node dies and leaves a bitmap slot for another node to take
 * over. The counter is updated on the event loop and may be read by any thread.
 */
final class PendingTakeoverCounter {
  private final Set<Integer> waiting = new TreeSet<>();
  private boolean purging;
  private long count;
  private volatile long answer;

  /** Initializes the counter when this node joins. */
  void start(LockspaceView view) {
    view.slotsIn(SlotState.NeedsTakeover.class).keySet().forEach(this::began);
  }

  void prep() {
    purging = true;
    publish();
  }

  /** Records that the slot has started to wait for a takeover. */
  void began(int slot) {
    count++;
    waiting.add(slot);
    publish();
  }

  void done() {
    purging = false;
    publish();
  }

  void freed(int slot) {
    waiting.remove(slot);
    publish();
  }

  private void publish() {
    answer = purging || !waiting.isEmpty() ? -1 - count : count;
  }

  /** Returns the count, encoded as a negative number while a takeover is pending; see {@link io.mirrorctl.core.array.ClusterPort#deaths}. */
  long answer() {
    return answer;
  }
}
