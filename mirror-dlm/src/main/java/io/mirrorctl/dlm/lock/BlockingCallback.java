package io.mirrorctl.dlm.lock;

import io.mirrorctl.core.env.Api;

/**
 * A callback that notifies a lock's holder when the lock blocks another owner's request. The holder
 * is also notified of requests that were already queued when the lock was granted. The callback is
 * called again if another owner requests a stronger mode. A call can arrive late, cover several
 * requests, or refer to a request that has been withdrawn. The callback is allowed to make lock
 * requests.
 */
@Api
@FunctionalInterface
public interface BlockingCallback {
  /** Called when another owner is waiting for the given mode. */
  void blocking(LockMode wanted);
}
