package io.mirrorctl.dlm.lock;

import com.google.common.base.Preconditions;
import io.mirrorctl.core.env.Api;
import io.mirrorctl.dlm.store.Bytes;
import java.util.Optional;

/**
 * A request for a lock mode, with its options.
 *
 * @param mode the requested mode
 * @param value the value block to write. A value is permitted only in conversions from PW or EX,
 *     except from PW to EX. A conversion that permits a value is always granted immediately.
 * @param note up to {@link #NOTE_BYTES} bytes that other owners receive with their grants, until
 *     this owner's next request
 * @param noQueue whether the request is refused if it cannot be granted immediately
 * @param behind whether a conversion waits for earlier conversions even if it is compatible with
 *     all holders. Waiting prevents readers from starving a writer
 */
@Api
public record LockRequest(
    LockMode mode, Optional<Bytes> value, Bytes note, boolean noQueue, boolean behind) {
  /**
   * The maximum size of a note in bytes. A note is data that a request attaches to a lock for other
   * owners to read.
   */
  public static final int NOTE_BYTES = 40;

  public LockRequest {
    Preconditions.checkArgument(
        value.isEmpty() || value.get().size() == ValueBlock.BYTES,
        "a value block has %s bytes",
        ValueBlock.BYTES);
    Preconditions.checkArgument(
        note.size() <= NOTE_BYTES,
        "a note has at most %s bytes, this one has %s",
        NOTE_BYTES,
        note.size());
  }

  /** Creates a request that is allowed to overtake queued lock conversions. */
  public LockRequest(LockMode mode, Optional<Bytes> value, Bytes note, boolean noQueue) {
    this(mode, value, note, noQueue, false);
  }

  /** Returns a request without options. */
  public static LockRequest to(LockMode mode) {
    return new LockRequest(mode, Optional.empty(), Bytes.EMPTY, false);
  }

  /** Returns a copy that writes a value block of exactly 64 bytes. */
  public LockRequest writing(Bytes written) {
    return new LockRequest(mode, Optional.of(written), note, noQueue, behind);
  }

  /**
   * Returns a copy of this request that attaches the given note to the lock. The lock's other
   * owners can read the note.
   */
  public LockRequest noting(Bytes newNote) {
    return new LockRequest(mode, value, newNote, noQueue, behind);
  }

  /**
   * Returns a copy of this request that is refused, rather than queued, if it cannot be granted
   * immediately. This corresponds to the DLM's NOQUEUE flag.
   */
  public LockRequest orBusy() {
    return new LockRequest(mode, value, note, true, behind);
  }

  /** Returns a copy that queues behind all waiting conversions, like the DLM's QUECVT. */
  public LockRequest behindOthers() {
    return new LockRequest(mode, value, note, noQueue, true);
  }
}
