package io.mirrorctl.scsi.protocol;

import io.mirrorctl.core.block.AlignedBuffers;
import java.nio.ByteBuffer;
import org.jspecify.annotations.Nullable;

/**
 * What a command ended with.
 *
 * @param sense why it failed, in the format that its nexus wants; null unless the status is CHECK
 *     CONDITION
 * @param data for the initiator, what remains of the buffer; null for none
 * @param pooled whether the data is in a buffer of the shared {@link AlignedBuffers}, to be
 *     released once it has been sent
 */
public record ScsiResult(
    ScsiStatus status, @Nullable ByteBuffer sense, @Nullable ByteBuffer data, boolean pooled) {
  public static final ScsiResult GOOD = of(ScsiStatus.GOOD);

  /** The end of a command that its own nexus has aborted. */
  public static final ScsiResult UNANSWERED = of(ScsiStatus.UNANSWERED);

  /** A status alone. */
  public static ScsiResult of(ScsiStatus status) {
    return new ScsiResult(status, null, null, false);
  }

  /** GOOD, with data in memory of its own. */
  public static ScsiResult of(ByteBuffer data) {
    return new ScsiResult(ScsiStatus.GOOD, null, data, false);
  }

  /**
   * GOOD, with as much of the data as the initiator has room for.
   *
   * @param data from position 0 to the limit
   * @param allocation the CDB's allocation length, unsigned
   */
  public static ScsiResult of(ByteBuffer data, long allocation) {
    return of(data.limit((int) Math.min(data.limit(), allocation)));
  }

  /** CHECK CONDITION; see {@link Sense#encode}. */
  public static ScsiResult of(Sense sense, boolean descriptors) {
    return new ScsiResult(ScsiStatus.CHECK_CONDITION, sense.encode(descriptors), null, false);
  }

  /** GOOD, with data in a buffer of the shared pool. */
  public static ScsiResult ofPooled(ByteBuffer data) {
    return new ScsiResult(ScsiStatus.GOOD, null, data, true);
  }

  /** Gives the buffer of the data back, if it is pooled. To be called once. */
  public void release() {
    if (pooled) {
      AlignedBuffers.shared().release(data);
    }
  }
}
