package io.mirrorctl.scsi;

import java.nio.ByteBuffer;
import org.jspecify.annotations.Nullable;

/**
 * What a command ended with.
 *
 * @param sense why it failed, in the format that its nexus wants; null unless the status is CHECK
 *     CONDITION
 * @param data for the initiator, what remains of the buffer; null for none
 * @param pooled whether the data is in a buffer of the shared {@link
 *     io.mirrorctl.core.block.AlignedBuffers}, to be released once it has been sent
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

  /** GOOD, with data in a buffer of the shared pool. */
  static ScsiResult ofPooled(ByteBuffer data) {
    return new ScsiResult(ScsiStatus.GOOD, null, data, true);
  }
}
