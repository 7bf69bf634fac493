package io.mirrorctl.dlm.lock;

/**
 * Called on the lockspace's loop when the mode a lock holds blocks another owner's request. Called
 * again for every request that wants more, and when the lock is granted while such a request is
 * already queued. May come late, once for several requests, or when the request is gone again;
 * never for a request of the lock itself. May make requests.
 */
@FunctionalInterface
public interface BlockingCallback {
  /** Another owner waits for this mode. */
  void blocking(LockMode wanted);
}
