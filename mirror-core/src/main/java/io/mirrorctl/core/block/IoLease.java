package io.mirrorctl.core.block;

/**
 * A node's permission to do member I/O, which runs out unless it is renewed in time
 * (docs/protocols/membership.md, The lease).
 *
 * <p>Threading: any thread, without a lock as long as the lease is valid.
 */
public interface IoLease {

  /**
   * Returns when I/O may be submitted, or the result of one be used; waits meanwhile. Not
   * interruptible.
   *
   * @throws DeviceException of kind {@link IoFailure#CLOSED} when it never may again
   */
  void await() throws DeviceException;

  /**
   * A request is about to be submitted: as {@link #await}, and counted until {@link #returned}, so
   * that somebody can wait until none is under way.
   */
  default void submit() throws DeviceException {
    await();
  }

  /** As {@link #submit}, if that need not wait; else false, and nothing is counted. */
  default boolean trySubmit() {
    return false;
  }

  /** Whether {@link #await} would return at once. */
  boolean isValid();

  /** A request that {@link #submit} or {@link #trySubmit} let through has returned. */
  default void returned() {}

  /**
   * This many requests are about to be reported as {@link #returned}, though they have not
   * returned: their disk does not answer, or is out for all nodes. {@link #leftReturned} follows
   * for each that does return.
   */
  default void leftBehind(int requests) {}

  /** An abandoned request has returned. */
  default void leftReturned() {}

  /**
   * A write came back when the lease was over for good, so it may have taken effect when others did
   * not expect it any more.
   */
  void late(String device, SectorRange range);
}
