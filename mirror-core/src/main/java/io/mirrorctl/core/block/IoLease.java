package io.mirrorctl.core.block;

/**
 * A node's permission to perform member I/O, which expires unless it is renewed in time
 * (docs/protocols/membership.md, The lease).
 *
 * <p>Threading: thread-safe, and lock-free while the lease is valid.
 */
public interface IoLease {

  /**
   * Waits uninterruptibly until I/O may be submitted or its result may be used.
   *
   * @throws DeviceException of kind {@link IoFailure#CLOSED} if the lease has ended permanently
   */
  void await() throws DeviceException;

  /**
   * Waits like {@link #await} before a request is submitted, and counts the request until {@link
   * #returned} is called, so that another thread can wait until no request is in flight.
   */
  default void submit() throws DeviceException {
    await();
  }

  /**
   * Admits and counts a request like {@link #submit}, but never waits. Returns false, without
   * counting the request, if the request cannot be admitted immediately.
   */
  default boolean trySubmit() {
    return false;
  }

  /** Returns whether {@link #await} would return immediately. */
  boolean isValid();

  /** Records the completion of a request that {@link #submit} or {@link #trySubmit} admitted. */
  default void returned() {}

  /**
   * Records that the given number of requests are being abandoned, because their disk is
   * unresponsive or has been failed on all nodes. The caller then calls {@link #returned} for each
   * abandoned request, although the request has not completed. If an abandoned request completes
   * later, the caller calls {@link #abandonedReturned}.
   */
  default void abandoned(int requests) {}

  /** Records the completion of an abandoned request. */
  default void abandonedReturned() {}

  /**
   * Reports a write that completed after the lease had ended permanently. Such a write may have
   * reached the disk after the other nodes assumed that this node had stopped writing.
   */
  void reportLateWrite(String device, SectorRange range);
}
