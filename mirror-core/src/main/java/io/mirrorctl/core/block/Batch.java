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
   * Returns an empty batch for devices that do not need kernel AIO. It cannot be used for files.
   */
  static Batch withoutFiles() {
    return new PlainBatch();
  }

  /** Returns whether another transfer can be added now. */
  boolean hasRoom();

  /**
   * Registers an action that the next {@link #submit} runs, for devices that queue their started
   * transfers themselves. The action runs once, however often it is registered before then.
   *
   * @param begin the action, which must neither block nor throw
   */
  void onSubmit(Runnable begin);

  /** Starts all transfers that were added. The batch is then empty and may be filled again. */
  void submit();

  /**
   * Like {@link #submit}, for a thread that has nothing to do until the transfers complete. If they
   * complete soon, the calling thread delivers their completions before it returns.
   */
  default void submitAndDeliver() {
    submit();
  }

  /**
   * Like {@link #submit}, for a thread that keeps many transfers in flight. The thread delivers
   * some completions now, and the others when it calls this method again. If no completion arrives
   * in time, another thread delivers them.
   *
   * @param nanos how long to wait for a completion
   * @return whether the caller must call this method again, because no other thread delivers the
   *     remaining completions
   */
  default boolean submitAndDeliverSome(long nanos) {
    submit();
    return false;
  }
}
