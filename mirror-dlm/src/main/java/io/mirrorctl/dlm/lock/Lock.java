package io.mirrorctl.dlm.lock;

import io.mirrorctl.dlm.store.Bytes;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import java.util.function.Consumer;

/**
 * This node's lock on one resource, obtained from {@link Lockspace#lock}. The lock holds no mode
 * until its first {@link #convert} is granted. Convert the lock to NL to release it for later
 * reuse, or call {@link #unlock} to discard it.
 *
 * <p>Only one request may be in progress at a time; a second request fails with {@link
 * IllegalStateException}. All methods are thread-safe, and a future may already be complete when it
 * is returned. {@code LockManager} describes the threads on which callbacks run.
 */
public interface Lock {
  /** Returns the name of the resource. */
  String resource();

  /**
   * Returns the mode that is held. An upgrade takes effect when it is granted, and a downgrade when
   * it is requested. The result is empty once the lock is being unlocked or the node leaves the
   * lockspace, and while the node's lease is expired. The returned mode can be relied on for the
   * duration of {@link io.mirrorctl.dlm.member.Lease#remaining()}.
   */
  Optional<LockMode> granted();

  /** Requests a mode without options; see {@link #convert(LockRequest)}. */
  default CompletableFuture<LockOutcome> convert(LockMode mode) {
    return convert(LockRequest.to(mode));
  }

  /**
   * Requests a mode. The future fails with {@link IllegalArgumentException} if the request writes a
   * value block in a conversion that does not permit it.
   *
   * <p>In a lockspace from {@code LockManager}, {@code cancel} and {@code orTimeout} on the
   * returned future withdraw the request, and the next request may follow immediately. If the
   * request was granted before it could be withdrawn, the lock returns to its previous mode. A lock
   * that had no previous mode returns to NL, and a lock that was converted between CW and PR
   * returns to CR. A downgrade always completes. A timeout of {@code get} or of a derived future
   * does not withdraw the request.
   */
  CompletableFuture<LockOutcome> convert(LockRequest request);

  /** Requests a mode, and passes the outcome to a callback. */
  void convert(LockRequest request, Consumer<LockOutcome> done);

  /**
   * Cancels the request or {@linkplain Lockspace#run run} in progress, if there is one. The request
   * ends with {@link LockOutcome.Cancelled}, unless it completes before the cancellation takes
   * effect.
   */
  void cancel();

  /**
   * Reads the current value block, regardless of this lock's mode. The future fails with {@link
   * io.mirrorctl.dlm.store.StoreException} if the lock is unlocked or the node leaves the lockspace
   * first.
   */
  CompletableFuture<ValueBlock> read();

  /** Releases the lock, which cannot be used afterwards. */
  CompletableFuture<LockOutcome> unlock();

  /** Writes the value block and releases the lock, which must be held in mode PW or EX. */
  CompletableFuture<LockOutcome> unlock(Bytes value);
}
