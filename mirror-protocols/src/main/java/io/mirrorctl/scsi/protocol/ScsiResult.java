package io.mirrorctl.scsi.protocol;

import io.mirrorctl.core.block.AlignedBuffers;
import java.nio.ByteBuffer;
import org.jspecify.annotations.Nullable;

/**
 * The result of a SCSI command.
 *
 * @param sense the sense data, in the format that the command's nexus expects; null unless the
 *     status is CHECK CONDITION
 * @param data the data for the initiator, which is the remaining bytes of the buffer; null if there
 *     is none
 * @param pooled whether the data is in a buffer of the shared {@link AlignedBuffers}, which must be
 *     released once it has been sent
 */
public record ScsiResult(
    ScsiStatus status, @Nullable ByteBuffer sense, @Nullable ByteBuffer data, boolean pooled) {
  public static final ScsiResult GOOD = of(ScsiStatus.GOOD);

  /**
   * The result of a command that was aborted through the same I_T nexus that sent it. The initiator
   * gets no response to the aborted command.
   */
  public static final ScsiResult UNANSWERED = of(ScsiStatus.UNANSWERED);

  /** Returns a result that consists only of a status. */
  public static ScsiResult of(ScsiStatus status) {
    return new ScsiResult(status, null, null, false);
  }

  /** Returns GOOD, with data in a buffer that is not pooled. */
  public static ScsiResult of(ByteBuffer data) {
    return new ScsiResult(ScsiStatus.GOOD, null, data, false);
  }

  /**
   * Returns GOOD, with the data truncated to the initiator's allocation length.
   *
   * @param data the data, from position 0 to the limit
   * @param allocation the CDB's allocation length, unsigned
   */
  public static ScsiResult of(ByteBuffer data, long allocation) {
    return of(data.limit((int) Math.min(data.limit(), allocation)));
  }

  /** Returns CHECK CONDITION with the given sense; see {@link Sense#encode}. */
  public static ScsiResult of(Sense sense, boolean descriptors) {
    return new ScsiResult(ScsiStatus.CHECK_CONDITION, sense.encode(descriptors), null, false);
  }

  /** Returns GOOD, with data in a buffer of the shared pool. */
  public static ScsiResult ofPooled(ByteBuffer data) {
    return new ScsiResult(ScsiStatus.GOOD, null, data, true);
  }

  /** Releases the data buffer if it is pooled. Must be called only once. */
  public void release() {
    if (pooled) {
      AlignedBuffers.shared().release(data);
    }
  }
}
