package io.mirrorctl.scsi;

import com.google.errorprone.annotations.concurrent.GuardedBy;
import io.mirrorctl.core.block.BlockDevice;
import java.util.LinkedHashMap;
import java.util.SequencedMap;

/**
 * The losses of unflushed writes to a unit. Remembers of how many an initiator knew when its
 * session ended: by the next one it goes on with what it has written.
 *
 * <p>Threading: safe from any thread.
 */
final class UnflushedLosses {
  /**
   * When more have left, the first of them is forgotten, and counts as new when it comes back.
   * These are many times more than there are at a time, so that none is forgotten that only
   * connects anew.
   */
  static final int MOST_GONE = 1024;

  private final BlockDevice device;

  /** So many there were before the unit was. */
  private final long first;

  /** The last one to leave is the last. */
  @GuardedBy("this")
  private final SequencedMap<Registrant, Long> gone = new LinkedHashMap<>();

  UnflushedLosses(BlockDevice device) {
    this.device = device;
    this.first = device.losses();
  }

  /** A nexus ends whose initiator surely knows of so many. */
  synchronized void left(Registrant who, long heard) {
    gone.putLast(who, heard);
    if (gone.size() > MOST_GONE) {
      gone.pollFirstEntry();
    }
  }

  /**
   * Of how many the initiator of a new nexus need not hear.
   *
   * @param hasWritten whether it may have written something here, also if it is not known here
   */
  long heardBy(Registrant who, boolean hasWritten) {
    long ifUnknown = hasWritten ? first : device.losses();
    synchronized (this) {
      return gone.getOrDefault(who, ifUnknown);
    }
  }
}
