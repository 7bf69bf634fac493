package io.mirrorctl.core.block;

/**
 * A group of transfers that are submitted to the storage together. Each transfer is added with
 * {@link BlockDevice#start}, and begins when {@link #submit} is called. One batch may contain
 * transfers for devices of any kind.
 *
 * <p>Threading: one thread at a time fills and submits a batch. Transfers complete on any thread;
 * see {@link Transfer#ended}.
 */
public interface Batch {

  /**
   * Returns an empty batch for devices that do not need kernel AIO. The batch cannot be used for
   * files.
   */
  static Batch withoutFiles() {
    return new DefaultIoBatch();
  }

  /** Returns whether another transfer can be added now. */
  boolean hasRoom();

  /**
   * Registers an action that runs at the next call to {@link #submit}. This method is intended for
   * devices that keep their own queue of started transfers. The action runs only once, even if it
   * is registered several times.
   *
   * @param action the action, which must not throw, and must not block unless {@link #isAwaited}
   */
  void onSubmit(Runnable action);

  /**
   * Declares whether the caller fills this batch with a single client request, and then has nothing
   * to do until that request completes. The value applies until it is set again.
   */
  default void setAwaited(boolean awaited) {}

  /**
   * Returns the value of {@link #setAwaited}. If it is true, an {@linkplain #onSubmit action} may
   * wait a few milliseconds for its transfer, and complete it.
   */
  default boolean isAwaited() {
    return false;
  }

  /** Starts all transfers that were added. The batch is then empty and may be filled again. */
  void submit();

  /**
   * Submits the batch like {@link #submit}. Use this method if the calling thread has nothing to do
   * until the transfers complete. If the transfers complete soon, the calling thread runs their
   * completion callbacks before this method returns.
   */
  default void submitAndDeliver() {
    submit();
  }

  /**
   * Submits the batch like {@link #submit}. Use this method if the calling thread keeps many
   * transfers in flight. During this call, the calling thread runs the completion callbacks of some
   * of the transfers. It runs the remaining callbacks in later calls of this method. If no transfer
   * completes within the timeout, the completion callbacks run on another thread instead.
   *
   * @param timeoutNanos how long to wait for a completion
   * @return true if the caller must call this method again, which is the case when no other thread
   *     will deliver the remaining completions
   */
  default boolean submitAndDeliverSome(long timeoutNanos) {
    submit();
    return false;
  }
}
