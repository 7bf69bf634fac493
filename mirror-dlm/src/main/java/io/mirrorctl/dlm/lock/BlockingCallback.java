package io.mirrorctl.dlm.lock;

/**
 * A callback that is notified when the mode of a lock blocks another owner's request, including a
 * request that was queued before the grant. The callback is called again when a stronger mode is
 * requested. A call may be late, cover several requests, or refer to a request that has been
 * withdrawn. The callback may make lock requests.
 */
@FunctionalInterface
public interface BlockingCallback {
  /** Called when another owner is waiting for the given mode. */
  void blocking(LockMode wanted);
}
