package io.mirrorctl.core.pool;

import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.IoFailure;
import java.io.IOException;

/**
 * The failure of an operation on a {@link Pool}, classified by a {@link Reason}. The message names
 * the pool, and says what to do.
 */
public final class PoolException extends DeviceException {
  private static final long serialVersionUID = 1L;

  /** Why an operation failed. Unless a constant says otherwise, the operation changed nothing. */
  public enum Reason {
    /**
     * The pool cannot be reached, or does not show the expected marker. Nothing is known about its
     * files, and the operation may have taken effect or may still do so.
     */
    UNAVAILABLE(IoFailure.GONE),
    /** The pool is available, and does not have the file. */
    NO_SUCH_FILE(IoFailure.GONE),
    /** The new name of a file belongs to another file. */
    EXISTS(IoFailure.INVALID),
    /** The file is open, or the pool is taking another snapshot. */
    IN_USE(IoFailure.BUSY),
    /** The pool cannot promise the space, or its file system cannot hold a file of that size. */
    NO_SPACE(IoFailure.NO_SPACE),
    /** The pool does not know yet whether it has the space, so the caller repeats its request. */
    MEASURING(IoFailure.BUSY),

    /** The caller is an incarnation of a node that has been fenced. */
    FENCED(IoFailure.READ_ONLY),
    /** The caller is not a node of the cluster that owns the pool. */
    NOT_OWNER(IoFailure.READ_ONLY),
    /** Another pool shows the same UUID, so that nothing is created or removed in either. */
    DUPLICATE(IoFailure.READ_ONLY),
    /** The pool's file system has no reflinks. */
    NOT_SUPPORTED(IoFailure.NOT_SUPPORTED),
    /** The check of {@link Pool#removeIf} is too old, and must be repeated. */
    EXPIRED(IoFailure.TIMEOUT),

    /** The request is malformed. */
    INVALID(IoFailure.INVALID),
    /** The storage reported an error. The operation may have taken effect in part. */
    FAILED(IoFailure.OTHER);

    private final IoFailure failure;

    Reason(IoFailure failure) {
      this.failure = failure;
    }
  }

  private final Reason reason;

  public PoolException(Reason reason, String message) {
    super(reason.failure, message);
    this.reason = reason;
    selfExplanatory();
  }

  public PoolException(Reason reason, String message, Throwable cause) {
    super(reason.failure, message, cause);
    this.reason = reason;
    selfExplanatory();
  }

  public Reason reason() {
    return reason;
  }

  /** Returns whether an error is a pool's failure with the given reason. */
  public static boolean hasReason(IOException error, Reason reason) {
    return error instanceof PoolException failure && failure.reason == reason;
  }
}
