package io.mirrorctl.core.block;

/**
 * A node's permission to read and write the member disks. The permission expires unless the node
 * renews it in time (see "The lease" in docs/protocols/membership.md).
 *
 * <p>Threading: thread-safe, and lock-free while the lease is valid.
 */
public interface IoLease {

  /**
   * Waits uninterruptibly until the lease allows this node to submit I/O or to use the result of
   * I/O.
   *
   * @throws DeviceException of kind {@link IoFailure#CLOSED} if the lease has ended permanently
   */
  void await() throws DeviceException;

  /**
   * Waits like {@link #await}, and then counts one request as in flight. Call this method before
   * submitting a request. The request counts as in flight until {@link #onCompleted} is called.
   * Requests are counted so that another thread can wait until all of them have completed.
   */
  default void admit() throws DeviceException {
    await();
  }

  /**
   * Admits and counts a request like {@link #admit}, but never waits. Returns false, without
   * counting the request, if it cannot be admitted immediately.
   */
  default boolean tryAdmit() {
    return false;
  }

  /** Returns whether {@link #await} would return immediately. */
  boolean isValid();

  /** Records the completion of a request that {@link #admit} or {@link #tryAdmit} admitted. */
  default void onCompleted() {}

  /**
   * Records that the caller is abandoning the given number of requests. Requests are abandoned when
   * their disk is unresponsive, or when all nodes have marked the disk as failed. The caller must
   * then call {@link #onCompleted} for each abandoned request, even though the request has not
   * completed. If an abandoned request completes later, the caller calls {@link
   * #onAbandonedCompleted}.
   */
  default void onAbandoned(int requests) {}

  /** Records the completion of an abandoned request. */
  default void onAbandonedCompleted() {}

  /**
   * Reports a write that completed after the lease had ended permanently. The other nodes might
   * already have assumed that this node could no longer write, and taken over from it.
   */
  void reportLateWrite(String device, SectorRange range);
}
