package io.mirrorctl.scsi;

import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.ElsewhereException;
import io.mirrorctl.scsi.protocol.CheckCondition;
import io.mirrorctl.scsi.protocol.Refusal;
import io.mirrorctl.scsi.protocol.ScsiStatus;
import io.mirrorctl.scsi.protocol.Sense;
import java.io.IOException;

/** How a device's errors are reported to initiators. */
final class DeviceErrors {
  /**
   * Internal target failure: initiators do not repeat the command, by this path or another. A flush
   * that has reported a loss would be GOOD the next time.
   */
  static final Sense FINAL = Sense.INTERNAL_FAILURE;

  private static final int UNRECOVERED_READ = 0x1100;
  private static final int WRITE_ERROR = 0x0c00;

  private DeviceErrors() {}

  static Refusal refusal(IOException e, ScsiTask task) {
    if (e instanceof ElsewhereException && task.unit().hasHeads()) {
      return task.unit().notReady(); // initiators need not wait for this head
    }
    return switch (DeviceException.kindOf(e)) {
      case MEDIUM -> medium(task, -1);
      case NO_SPACE -> new CheckCondition(new Sense(0x7, 0x2707));
      case READ_ONLY -> new CheckCondition(Sense.WRITE_PROTECTED);
      // this node does not use the device now: another path, or the same one soon, may
      case CLOSED, BUSY -> new Refusal(ScsiStatus.BUSY);
      case GONE, TIMEOUT -> task.unit().notReady();
      case VOLATILE_LOSS, NOT_SUPPORTED, INVALID, OTHER -> new CheckCondition(FINAL);
    };
  }

  /** The device has no blocks to be asked for now; any request reports why. */
  static Refusal away(ScsiTask task) {
    try {
      task.unit().device().extents(0, task.unit().blockSize());
      return new Refusal(ScsiStatus.BUSY); // it has come in the meantime
    } catch (IOException e) {
      return refusal(e, task);
    }
  }

  /**
   * The medium has failed.
   *
   * @param block the first that is bad, -1 if that is not known
   */
  static CheckCondition medium(ScsiTask task, long block) {
    boolean write = task.opcode().access() == Access.WRITE;
    return new CheckCondition(
        new Sense(0x3, write ? WRITE_ERROR : UNRECOVERED_READ).withInformation(block));
  }
}
