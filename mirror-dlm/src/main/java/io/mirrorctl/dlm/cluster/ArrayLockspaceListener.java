package io.mirrorctl.dlm.cluster;

import io.mirrorctl.core.array.ArrayControl;
import io.mirrorctl.dlm.lock.LockspaceListener;
import java.util.Optional;

/**
 * The listener for the joins and departures that an array's lockspace reports. It runs on
 * the event loop.
 */
final class ArrayLockspaceListener implements LockspaceListener {
  /** Returns true, because each slot has a bitmap that must be taken over. */
  @Override
  public boolean takesOver() {
    return true;
  }

  private final PendingTakeoverCounter deaths;
  private final ArrayMessageHandler inbox;
  private volatile Optional<DeadNodeTakeover> takeover = Optional.empty();
  private volatile Runnable freed = () -> {};

  ArrayLockspaceListener(PendingTakeoverCounter deaths, ArrayMessageHandler inbox) {
    this.deaths = deaths;
    this.inbox = inbox;
  }

  /**
   * Makes this node participate in takeovers from now on.
   *
   * @param whenFreed called when any node has taken over a slot
   */
  void begin(DeadNodeTakeover begun, Runnable whenFreed) {
    freed = whenFreed;
    takeover = Optional.of(begun);
    begun.start();
  }

  @Override
  public void prep(long generation) {
    deaths.prep();
  }

  @Override
  public void slot(int slot, int node, long generation) {
    deaths.began(slot);
  }

  @Override
  public void done(long generation) {
    deaths.done();
    takeover.ifPresent(DeadNodeTakeover::start);
  }

  @Override
  public void joined(int slot, int node, long generation) {
    inbox.control().ifPresent(ArrayControl::expect);
  }

  @Override
  public void left(int slot, int node, boolean needsTakeover, long generation) {
    if (needsTakeover) {
      deaths.began(slot);
      takeover.ifPresent(DeadNodeTakeover::start);
    } else {
      inbox.forget(slot);
    }
  }

  @Override
  public void freed(int slot, long generation) {
    deaths.freed(slot);
    inbox.forget(slot);
    freed.run();
  }
}
