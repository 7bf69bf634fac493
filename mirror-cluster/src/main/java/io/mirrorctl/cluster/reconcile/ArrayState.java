package io.mirrorctl.cluster.reconcile;

import java.io.IOException;
import java.util.Optional;

/**
 * The state of an array on one node.
 *
 * @param <A> the host's type for a started array
 */
public sealed interface ArrayState<A> {
  /**
   * The array is declared and has not run since. The reconciler keeps trying to start it.
   *
   * @param failure the result of the latest attempt; empty until the first attempt has ended
   */
  record Waiting<A>(Optional<StartFailure> failure) implements ArrayState<A> {}

  /** The array is assembled and offered to clients. */
  record Running<A>(A array) implements ArrayState<A> {}

  /**
   * The array was running, and the reconciler will restart it.
   *
   * @param last the closed instance
   * @param restart the disks and settings that the array had
   * @param reason why the array went offline
   * @param sinceMillis when the array went offline, on the environment's clock
   * @param failure the result of the latest attempt to restart the array, if there was one
   */
  record Offline<A>(
      A last,
      DesiredArray restart,
      OfflineCause cause,
      String reason,
      long sinceMillis,
      Optional<StartFailure> failure)
      implements ArrayState<A> {
    /** Returns this state after a restart has failed. */
    Offline<A> failed(OfflineCause next, Optional<StartFailure> why) {
      return new Offline<>(last, restart, next, reason, sinceMillis, why);
    }
  }

  /** The array does not run, and the reconciler does not start it. */
  record Stopped<A>() implements ArrayState<A> {}

  /** What an offline array is waiting for. */
  enum OfflineCause {
    /** The node has lost its cluster membership. The array restarts when the node has rejoined. */
    HALTED,
    /** The array's disks are unavailable. The restart is retried with a backoff. */
    PATH_LOST,
    /** A command is restarting the array. If the restart fails, the cause is {@link #PATH_LOST}. */
    CHANGING
  }

  /**
   * The reason why an automatic start failed.
   *
   * @param cause the failure of the ordinary start
   * @param degradedRefusal why the array did not start degraded either, if that was due
   */
  record StartFailure(IOException cause, Optional<IOException> degradedRefusal) {}

  /** Returns the array if it is running. */
  default Optional<A> running() {
    return this instanceof Running<A>(A array) ? Optional.of(array) : Optional.empty();
  }

  /** Returns why the latest attempt to start a waiting or offline array failed. */
  default Optional<StartFailure> failure() {
    return Optional.empty();
  }

  /** Returns whether the array should run but does not, which means it is waiting or offline. */
  default boolean isPending() {
    return this instanceof Waiting || this instanceof Offline;
  }
}
