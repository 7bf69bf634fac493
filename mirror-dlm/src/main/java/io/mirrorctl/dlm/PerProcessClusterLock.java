package io.mirrorctl.dlm;

import io.mirrorctl.core.env.Loop;
import io.mirrorctl.dlm.lock.Lock;
import io.mirrorctl.dlm.lock.LockMode;
import io.mirrorctl.dlm.lock.LockOutcome;
import io.mirrorctl.dlm.lock.LockRequest;
import io.mirrorctl.dlm.lock.Lockspace;
import io.mirrorctl.dlm.lock.Step;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import org.jspecify.annotations.Nullable;

/**
 * The single cluster-wide lock that a process holds on one name, on behalf of all its threads.
 * Operations on the lock must not overlap.
 */
final class PerProcessClusterLock {
  private final Lockspace lockspace;
  private final String resource;
  private final Loop loop;
  private volatile @Nullable Lock lock;

  /** Whether the lock's record has an entry for this process. */
  private volatile boolean registered;

  PerProcessClusterLock(Lockspace lockspace, String resource, Loop loop) {
    this.lockspace = lockspace;
    this.resource = resource;
    this.loop = loop;
  }

  boolean isOpen() {
    return lock != null;
  }

  CompletableFuture<LockOutcome> convert(LockRequest request) {
    if (lock == null) {
      lock = lockspace.lock(resource);
    }
    if (registered) {
      return lock.convert(request);
    }
    // The lock manager serves conversions before new requests, which could starve a newcomer.
    // Taking NL first, in the same commit, puts all processes into one queue.
    return lockspace
        .run(List.of(Step.to(lock, LockMode.NL), new Step(lock, request)))
        .thenApply(outcome -> {
          registered = !outcome.grants().isEmpty();
          return outcome.last();
        });
  }

  /** Cancels an operation that {@link #convert} returned, unless the operation completes first. */
  void cancel(CompletableFuture<LockOutcome> operation) {
    Lock current = lock;
    loop.execute(() -> {
      if (!operation.isDone()) {
        current.cancel();
      }
    });
  }

  /** Removes this process from the lock's record, so that the znode can be deleted. */
  CompletableFuture<LockOutcome> unlock() {
    Lock current = lock;
    lock = null;
    registered = false;
    return current.unlock();
  }
}
