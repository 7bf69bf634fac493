package io.mirrorctl.core.block;

/**
 * Transfers that are handed to the storage together: each is added by {@link BlockDevice#start},
 * and begins when {@link #submit} is called. Those of one batch may be for devices of any kind.
 *
 * <p>Threading: one thread at a time fills and submits it. Transfers end on any thread, see {@link
 * Transfer#ended}.
 */
public interface Batch {

  /** An empty batch for devices that need nothing of the kernel's: not for files. */
  static Batch withoutFiles() {
    return new PlainBatch();
  }

  /** Whether another transfer can be added now. */
  boolean hasRoom();

  /**
   * For devices that keep what they were given to start: has it begun by the next {@link #submit},
   * once, however often the same is handed in until then.
   *
   * @param begin must neither block nor throw
   */
  void onSubmit(Runnable begin);

  /** Lets all begin that were added. The batch is empty then, and may be filled again. */
  void submit();

  /**
   * The same for a thread that has nothing to do until they have ended: if they end soon, it
   * delivers their completions itself, and returns then.
   */
  default void submitAndTell() {
    submit();
  }

  /**
   * The same for a thread that keeps many in flight: it delivers some completions now, and the
   * others when it calls this again. If none comes in time, another thread delivers them.
   *
   * @param nanos how long it waits for one
   * @return whether it has to call this again, as no other thread delivers the rest
   */
  default boolean submitAndTellSome(long nanos) {
    submit();
    return false;
  }
}
