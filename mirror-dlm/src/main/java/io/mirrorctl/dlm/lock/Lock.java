package io.mirrorctl.dlm.lock;

import io.mirrorctl.core.env.Api;
import io.mirrorctl.dlm.store.Bytes;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import java.util.function.Consumer;

/**
 * This node's lock on one resource, obtained from {@link Lockspace#lock}. The lock holds no mode
 * until its first {@link #convert} is granted. To release the lock but keep this object for later
 * requests, convert it to NL. To discard the lock, call {@link #unlock}.
 *
 * <p>Only one request may be in progress at a time; a second request fails with {@link
 * IllegalStateException}. All methods are thread-safe, and a future might already be complete when
 * it is returned. {@code LockManager} describes the threads on which callbacks run.
 */
@Api
public interface Lock {
  /** Returns the name of the resource. */
  String resource();

  /**
   * Returns the mode that is held. An upgrade takes effect when it is granted. A downgrade takes
   * effect as soon as it is requested. The result is empty once unlocking has begun or the node has
   * begun to leave the lockspace. The result is also empty while the node's lease is expired. The
   * returned mode remains valid for the time given by {@link
   * io.mirrorctl.dlm.member.Lease#remaining()}.
   */
  Optional<LockMode> granted();

  /** Requests a mode without options; see {@link #convert(LockRequest)}. */
  default CompletableFuture<LockOutcome> convert(LockMode mode) {
    return convert(LockRequest.to(mode));
  }

  /**
   * Requests a mode. The future fails with {@link IllegalArgumentException} if the request writes a
   * value block but the conversion does not permit a write.
   *
   * <p>In a lockspace from {@code LockManager}, the caller can withdraw the request by calling
   * {@code cancel} or {@code orTimeout} on the returned future. After withdrawing a request, the
   * caller can make a new one immediately. If the request was granted before it could be withdrawn,
   * the lock returns to its previous mode. However, a lock that had no previous mode is left in NL
   * mode, and a lock that was converted between CW and PR is left in CR mode. A downgrade cannot be
   * withdrawn and always completes. The request is not withdrawn if a call to {@code get} times
   * out, or if a future that is chained to the returned future times out.
   */
  CompletableFuture<LockOutcome> convert(LockRequest request);

  /** Requests a mode, and passes the outcome to a callback. */
  void convert(LockRequest request, Consumer<LockOutcome> done);

  /**
   * Cancels the lock request or the {@linkplain Lockspace#run sequence of requests} that is in
   * progress, if there is one. The request ends with {@link LockOutcome.Cancelled}, unless it
   * completes before the cancellation takes effect.
   */
  void cancel();

  /**
   * Reads the current value block, regardless of this lock's mode. The future fails with {@link
   * io.mirrorctl.dlm.store.StoreException} if, before the read completes, {@link #unlock} is called
   * or the node leaves the lockspace.
   */
  CompletableFuture<ValueBlock> read();

  /** Releases the lock, which cannot be used afterwards. */
  CompletableFuture<LockOutcome> unlock();

  /** Writes the value block and releases the lock, which must be held in mode PW or EX. */
  CompletableFuture<LockOutcome> unlock(Bytes value);
}
