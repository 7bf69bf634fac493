package io.mirrorctl.core.array;

import java.io.Closeable;
import java.io.IOException;
import java.util.Optional;

/**
 * Limits the storage that resyncs and rebuilds allocate on sparse members, which share their free
 * space with other arrays. The default methods impose no limit.
 *
 * <p>Threading: any thread.
 */
public interface SyncSpace {
  SyncSpace UNLIMITED = new SyncSpace() {};

  /** How much speed a copy gives up to save space. */
  enum Economy {
    /** Small holes are filled with zeroes. */
    NONE,
    /** Every hole of the source is preserved. */
    HOLES,
    /**
     * In addition, equal blocks are not rewritten, so that they stay shared with snapshots. The
     * member must not read from a cache that keeps data after a failed flush.
     */
    HOLES_AND_SHARED_BLOCKS
  }

  /** Follows the writes of one pass to one member. It is used by one thread at a time. */
  interface Meter {
    /**
     * Returns whether a pass that writes up to this amount may be refused. This method may block
     * briefly.
     */
    boolean isTight(long remainingBytes) throws IOException;

    /**
     * Returns why the copy must end instead of writing. This method may block briefly.
     *
     * @param bytes the most that the next step writes
     * @param remainingBytes the most that the rest of the pass is known to write
     * @param windows is closed before this method blocks, so that no client waits with it
     */
    Optional<String> refusal(long bytes, long remainingBytes, Closeable windows) throws IOException;
  }

  /** Returns how a member is written. This method does not block. */
  default Economy economy(String disk) {
    return Economy.NONE;
  }

  /** Returns a meter for a member that is being rebuilt, or empty if no limit is known yet. */
  default Optional<Meter> meter(String disk, boolean byBitmap) {
    return Optional.empty();
  }

  /**
   * Throws if a member lacks the space for the writes that it has missed.
   *
   * @param ranOutOfSpace whether a lack of space was the cause of its failure
   */
  default void checkReAdd(String disk, boolean ranOutOfSpace) throws IOException {}
}
