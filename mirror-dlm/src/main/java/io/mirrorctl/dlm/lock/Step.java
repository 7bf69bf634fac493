package io.mirrorctl.dlm.lock;

import io.mirrorctl.core.env.Api;

/** One of several lock requests that are submitted together; see {@link Lockspace#run}. */
@Api
public record Step(Lock lock, LockRequest request) {
  /** Returns a step that requests the given mode without options. */
  public static Step to(Lock lock, LockMode mode) {
    return new Step(lock, LockRequest.to(mode));
  }
}
