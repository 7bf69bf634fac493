package io.mirrorctl.cluster;

import io.mirrorctl.core.array.ArrayControl;
import io.mirrorctl.dlm.lock.LockspaceListener;
import java.util.Optional;

/**
 * The listener for the joins and departures that an array's lockspace reports. It runs on the event
 * loop.
 */
final class ArrayLockspaceListener implements LockspaceListener {
  /**
   * Returns true, because another node must take over the bitmap that a slot's former owner leaves
   * behind.
   */
  @Override
  public boolean takesOver() {
    return true;
  }

  private final NodeDeathCounter pendingTakeovers;
  private final ArrayMessageHandler messageHandler;
  private volatile Optional<DeadNodeTakeover> takeover = Optional.empty();
  private volatile Runnable onSlotFreed = () -> {};

  ArrayLockspaceListener(NodeDeathCounter pendingTakeovers, ArrayMessageHandler messageHandler) {
    this.pendingTakeovers = pendingTakeovers;
    this.messageHandler = messageHandler;
  }

  /**
   * Makes this node participate in takeovers from now on.
   *
   * @param whenFreed called when any node has taken over a slot
   */
  void enableTakeovers(DeadNodeTakeover newTakeover, Runnable whenFreed) {
    onSlotFreed = whenFreed;
    takeover = Optional.of(newTakeover);
    newTakeover.start();
  }

  @Override
  public void prep(long generation) {
    pendingTakeovers.onPurgeStarted();
  }

  @Override
  public void slot(int slot, int node, long generation) {
    pendingTakeovers.onTakeoverNeeded(slot);
  }

  @Override
  public void done(long generation) {
    pendingTakeovers.onPurgeFinished();
    takeover.ifPresent(DeadNodeTakeover::start);
  }

  @Override
  public void joined(int slot, int node, long generation) {
    messageHandler.control().ifPresent(ArrayControl::expect);
  }

  @Override
  public void left(int slot, int node, boolean needsTakeover, long generation) {
    if (needsTakeover) {
      pendingTakeovers.onTakeoverNeeded(slot);
      takeover.ifPresent(DeadNodeTakeover::start);
    } else {
      messageHandler.forget(slot);
    }
  }

  @Override
  public void freed(int slot, long generation) {
    pendingTakeovers.onSlotFreed(slot);
    messageHandler.forget(slot);
    onSlotFreed.run();
  }
}
