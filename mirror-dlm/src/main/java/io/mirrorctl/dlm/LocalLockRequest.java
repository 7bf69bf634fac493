package io.mirrorctl.dlm;

import com.google.common.base.Throwables;
import io.mirrorctl.core.env.Await;
import io.mirrorctl.dlm.lock.LockMode;
import io.mirrorctl.dlm.store.Bytes;
import java.io.IOException;
import java.time.Duration;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionException;
import java.util.concurrent.TimeoutException;
import org.jspecify.annotations.Nullable;

/** A thread's request to acquire a lock, convert it or set its value. */
final class LocalLockRequest {
  /**
   * The minimum time to wait for other processes. Another process might have an unused read lock in
   * its cache, and needs this much time to release that lock.
   */
  private static final Duration MIN_REMOTE_WAIT = ReadLockCache.DURATION.multipliedBy(3);

  final LockHandle handle;
  final LockMode mode;
  final @Nullable Bytes value;

  /**
   * The outcome of the request: true for a grant, false for a withdrawal. The queue completes this
   * future while holding the queue's monitor.
   */
  final CompletableFuture<Boolean> granted = new CompletableFuture<>();

  /**
   * Whether the request's timeout has passed. An expired request is granted only if the lock is
   * free. Guarded by the queue's monitor.
   */
  boolean expired;

  LocalLockRequest(LockHandle handle, LockMode mode, @Nullable Bytes value) {
    this.handle = handle;
    this.mode = mode;
    this.value = value;
  }

  /** Waits for the grant. If this method throws an exception, the request is no longer queued. */
  void await(LocalLockQueue queue, LockWaitDeadline deadline)
      throws IOException, InterruptedException, TimeoutException {
    String reason = "it is in use (locks are not reentrant)";
    try {
      if (!deadline.await(granted) && !awaitLastAttempt(queue, deadline)) {
        reason = "ZooKeeper did not reply";
      }
    } catch (InterruptedException e) {
      if (queue.withdraw(this)) {
        LockWaitDeadline.after(LockWaitDeadline.GRACE, deadline.env())
            .awaitUninterruptibly(queue.settled());
        throw e;
      }
      // The request completed before it could be withdrawn, so return its outcome and keep the
      // interrupt status.
      Thread.currentThread().interrupt();
    }
    if (!granted.isDone()) {
      queue.withdraw(this);
    }
    if (!join()) {
      deadline.withGrace().awaitUninterruptibly(queue.settled());
      throw deadline.timeoutException(handle.name(), mode, reason);
    }
  }

  /**
   * Makes one last attempt to get the lock after the timeout. Returns false if the request is still
   * pending. The attempt is needed because a request for a free lock must succeed even if its
   * timeout expires before ZooKeeper replies.
   */
  private boolean awaitLastAttempt(LocalLockQueue queue, LockWaitDeadline deadline)
      throws InterruptedException {
    if (!queue.conflictsLocally(this) && deadline.atLeast(MIN_REMOTE_WAIT).await(granted)) {
      return true;
    }
    queue.expire(this);
    return deadline.withGrace().await(granted);
  }

  /** Waits without a timeout, and returns whether the request was granted. */
  boolean join() throws IOException {
    try {
      return Await.join(granted);
    } catch (CompletionException e) {
      Throwables.throwIfUnchecked(e.getCause());
      throw e;
    }
  }
}
