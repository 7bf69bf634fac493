package io.mirrorctl.core.array;

import java.io.IOException;

/**
 * The operations through which the cluster makes this node the sole writer of a shared array, or
 * makes it yield to another node; see docs/protocols/sole-writer.md. A <em>period</em> is the time
 * for which this node is the sole writer.
 *
 * <p>Threading: any thread. Only {@link #readOtherSlots} blocks.
 */
public interface SoleWriterControl {
  /** Returns whether the array has checksums, without which a sole writer gains nothing. */
  boolean isSupported();

  /** Begins a period. No other node may write until {@link #endPeriod} has returned. */
  void beginPeriod();

  /** Reads what other nodes wrote before the period, so that reads can use the local member. */
  void readOtherSlots() throws IOException;

  /** Ends the period, if there is one. */
  void endPeriod();

  /** Returns whether a period is in progress. Turning checksums off also ends a period. */
  boolean isInPeriod();

  /** Returns whether the end of the period would void checksums that are not stored yet. */
  boolean hasNotes();

  /**
   * Suspends all writes of this node, unless one is in flight.
   *
   * @param reclaim runs on the thread of each write that finds writes suspended, and must call
   *     {@link #endYield} or throw. The thread may hold the token, the permit to copy and range
   *     locks
   * @return whether writes are suspended
   */
  boolean tryYield(ClusterPort.Work reclaim);

  /**
   * Returns whether a write that has ended on this node may still reach a member that is in use.
   */
  boolean hasWritesInDoubt();

  /** Allows this node to write again. */
  void endYield();
}
