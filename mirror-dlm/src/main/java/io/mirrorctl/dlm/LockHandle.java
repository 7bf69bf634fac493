package io.mirrorctl.dlm;

import static com.google.common.base.Preconditions.checkState;

import io.mirrorctl.core.env.Api;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.dlm.lock.LockMode;
import io.mirrorctl.dlm.lock.ValueBlock;
import io.mirrorctl.dlm.member.Lease;
import io.mirrorctl.dlm.store.Bytes;
import java.io.IOException;
import java.time.Duration;
import java.util.Objects;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.TimeoutException;
import org.jspecify.annotations.Nullable;

/**
 * A lock that {@link Locks#acquire} has granted. Any thread can use or close the handle, but calls
 * to {@link #convert} and {@link #setValue} must not overlap.
 */
@Api
public final class LockHandle implements AutoCloseable {
  static final String LEASE_EXPIRED =
      "the lease expired, because ZooKeeper was unreachable or this process was paused";

  private final String name;
  private final LocalLockQueue queue;
  private final Lease lease;
  private final Env env;
  private final CompletableFuture<String> lossReason = new CompletableFuture<>();
  private volatile LockMode mode = LockMode.NL;
  private volatile ValueBlock value = ValueBlock.ZERO;
  private volatile long token;
  private volatile boolean closed;

  LockHandle(String name, LocalLockQueue queue, Lease lease, Env env) {
    this.name = name;
    this.queue = queue;
    this.lease = lease;
    this.env = env;
  }

  /** Returns the name that was passed to {@link Locks#acquire}. */
  public String name() {
    return name;
  }

  /** Returns the mode that was granted last. */
  public LockMode mode() {
    return mode;
  }

  /**
   * Returns the fencing token. It is greater than the token of every earlier, conflicting grant of
   * this lock. Send the token with each request to the protected resource. The resource should
   * reject tokens lower than the highest token that it has seen. A conversion can increase the
   * token.
   */
  public long fencingToken() {
    return token;
  }

  /**
   * Returns true if the handle has not been closed and the lock has not been lost. Once false, the
   * result stays false.
   */
  public boolean isHeld() {
    if (!lease.isValid()) {
      markLost(LEASE_EXPIRED);
    }
    return !closed && !lossReason.isDone();
  }

  /**
   * Returns a future that completes if the lock is lost before the handle is closed. The future's
   * result is the reason for the loss. Unless this process is paused, the future completes before
   * another process can acquire the lock. Actions that are chained to the future are allowed to
   * block. The handle must be closed even if its lock was lost.
   */
  public CompletableFuture<String> whenLost() {
    return lossReason.thenApplyAsync(reason -> reason, env::ioWhenPossible);
  }

  /**
   * Returns the lock's value as of the last grant or {@link #setValue}. The value of a new lock is
   * empty.
   */
  public byte[] value() {
    return LockNameAndValueCodec.decodeValue(value);
  }

  /**
   * Returns whether the lock's value is valid. The value becomes invalid if a process dies while it
   * holds the lock in mode PW or EX, and stays invalid until the value is set again. The bytes of
   * an invalid value are not corrupted, but the dead process might not have finished the work that
   * they describe.
   */
  public boolean isValueValid() {
    return value.valid();
  }

  /**
   * Stores a value for later holders, and returns when ZooKeeper has committed it. A lock that has
   * a value keeps its znode in ZooKeeper; to free the znode, set the value to an empty array.
   *
   * @param newValue at most {@link Locks#MAX_VALUE_BYTES} bytes
   * @throws LockLostException if the lock was lost; the value may or may not have been stored
   * @throws IllegalStateException if the mode is not PW or EX, or the handle is closed
   */
  public void setValue(byte[] newValue) throws IOException {
    Bytes block = LockNameAndValueCodec.encodeValue(newValue);
    LockMode current = mode;
    checkState(
        current.includes(LockMode.PW),
        "lock %s is held in mode %s; convert it to PW or EX before setting its value",
        name,
        current);
    submit(current, block).join();
  }

  /**
   * Changes the mode without releasing the lock. Conversions take precedence over new requests.
   * After a timeout, an interrupt or a deadlock, the handle keeps its mode.
   *
   * @param timeout has the same meaning as in {@link Locks#acquire}
   * @throws ConversionDeadlockException if an earlier request is waiting for this handle
   * @throws LockLostException if the lock was lost
   * @throws IllegalStateException if the handle is closed
   */
  public void convert(LockMode newMode, Duration timeout)
      throws IOException, InterruptedException, TimeoutException {
    LockWaitDeadline deadline = LockWaitDeadline.after(timeout, env);
    submit(Objects.requireNonNull(newMode, "newMode"), null).await(queue, deadline);
    deadline.withGrace().awaitUninterruptibly(queue.settled());
    checkHeld();
  }

  private LocalLockRequest submit(LockMode wanted, @Nullable Bytes block) throws LockLostException {
    var request = new LocalLockRequest(this, wanted, block);
    queue.change(request);
    return request;
  }

  /**
   * Releases the lock, even if the thread is interrupted. If ZooKeeper does not reply within 2
   * seconds, the release continues in the background. Further calls have no effect.
   */
  @Override
  public void close() {
    closed = true;
    LockWaitDeadline.after(LockWaitDeadline.GRACE, env).awaitUninterruptibly(queue.release(this));
  }

  void checkHeld() throws LockLostException {
    if (!isHeld()) {
      checkState(!closed, "the handle of lock %s is closed", name);
      throw new LockLostException(name, lossReason.resultNow());
    }
  }

  void onGranted(LockMode newMode, long newToken, ValueBlock newValue) {
    token = newToken;
    value = newValue;
    mode = newMode;
  }

  void onDowngraded(LockMode newMode) {
    mode = newMode;
  }

  void markLost(String reason) {
    if (!closed) {
      lossReason.complete(reason);
    }
  }
}
