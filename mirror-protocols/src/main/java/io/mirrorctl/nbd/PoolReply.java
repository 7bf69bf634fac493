package io.mirrorctl.nbd;

import io.mirrorctl.core.pool.ImageChanges;
import io.mirrorctl.core.pool.ImageProgress;
import io.mirrorctl.core.pool.PoolStatus;

/** The result of a successful {@link PoolRequest}. */
public sealed interface PoolReply {
  /** The reply to an operation that has no result. */
  record Done() implements PoolReply {}

  /** The reply to {@link PoolRequest.Status}. */
  record Status(PoolStatus status) implements PoolReply {}

  /** The reply to {@link PoolRequest.RemovalTicket}. */
  record Ticket(long ticket) implements PoolReply {}

  /** The reply to {@link PoolRequest.QueryProgress}. */
  record Progress(ImageProgress progress) implements PoolReply {}

  /** The reply to {@link PoolRequest.QueryUse}. */
  record Use(boolean isInUse) implements PoolReply {}

  /** The reply to {@link PoolRequest.CloneImage}. */
  record Cloned(long position) implements PoolReply {}

  /** The reply to {@link PoolRequest.QueryChanges}. */
  record Changes(ImageChanges changes) implements PoolReply {}

  /** The reply to {@link PoolRequest.PrepareBuild}. */
  record Prepared(boolean isReady) implements PoolReply {}
}
