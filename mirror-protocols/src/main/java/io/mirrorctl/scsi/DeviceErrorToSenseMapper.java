package io.mirrorctl.scsi;

import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.RetryOnAnyNodeException;
import io.mirrorctl.scsi.protocol.CheckCondition;
import io.mirrorctl.scsi.protocol.ScsiStatus;
import io.mirrorctl.scsi.protocol.ScsiStatusException;
import io.mirrorctl.scsi.protocol.Sense;
import java.io.IOException;

/** The mapping from block device errors to the status and sense data that initiators receive. */
final class DeviceErrorToSenseMapper {
  /**
   * The sense INTERNAL TARGET FAILURE, which stops initiators from retrying the command on any
   * path. A flush that has reported data loss must not be retried, because the retry would return
   * GOOD.
   */
  static final Sense NON_RETRYABLE = Sense.INTERNAL_FAILURE;

  private static final int UNRECOVERED_READ = 0x1100;
  private static final int WRITE_ERROR = 0x0c00;

  private DeviceErrorToSenseMapper() {}

  static ScsiStatusException toStatusException(IOException e, ScsiTask task) {
    if (e instanceof RetryOnAnyNodeException && task.unit().isMultiHead()) {
      // Initiators can use another head instead of waiting for this one.
      return task.unit().notReady();
    }
    return switch (DeviceException.kindOf(e)) {
      case MEDIUM -> mediumError(task, -1);
      case NO_SPACE -> new CheckCondition(new Sense(0x7, 0x2707));
      case READ_ONLY -> new CheckCondition(Sense.WRITE_PROTECTED);
      // This node is not using the device now. Another path may work, or this path may work again
      // soon.
      case CLOSED, BUSY -> new ScsiStatusException(ScsiStatus.BUSY);
      case GONE, TIMEOUT -> task.unit().notReady();
      case VOLATILE_LOSS, NOT_SUPPORTED, INVALID, OTHER -> new CheckCondition(NON_RETRYABLE);
    };
  }

  /**
   * Returns the SCSI error to report for a device whose size is currently 0. This method sends a
   * request to the device to learn why the device is unavailable.
   */
  static ScsiStatusException unavailable(ScsiTask task) {
    try {
      task.unit().device().extents(0, task.unit().blockSize());
      return new ScsiStatusException(
          ScsiStatus.BUSY); // The device has become available in the meantime.
    } catch (IOException e) {
      return toStatusException(e, task);
    }
  }

  /**
   * Returns a medium error.
   *
   * @param block the first bad block, or -1 if it is unknown
   */
  static CheckCondition mediumError(ScsiTask task, long block) {
    boolean write = task.definition().access() == CommandAccessType.WRITE;
    return new CheckCondition(
        new Sense(0x3, write ? WRITE_ERROR : UNRECOVERED_READ).withInformation(block));
  }
}
