package io.mirrorctl.scsi;

import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.SharedRanges;
import io.mirrorctl.core.block.Transfer;
import io.mirrorctl.scsi.protocol.ScsiResult;
import org.jspecify.annotations.Nullable;

/**
 * A command that is being forwarded to the head that holds its block ranges, which is called a
 * visit. If the other head does not complete the command, this head executes the command itself. By
 * that time, any work that the other head had started has either ended or is ordered before the
 * command by the range locks.
 */
final class RangeOwnerForwardedTask extends ForwardedScsiCommand {
  private final ScsiTask task;
  private final SharedRanges ranges;

  /**
   * Creates a visit.
   *
   * @param ranges the ranges of the command's device at the time when it is sent
   */
  RangeOwnerForwardedTask(ScsiTask task, SharedRanges ranges) {
    super(task);
    this.task = task;
    this.ranges = ranges;
  }

  @Override
  public boolean isVisit() {
    return true;
  }

  @Override
  public void takeNext() {
    ranges.takeNext(task.offset(), task.bytes());
  }

  /** Ignores the reported size, because this head knows the size itself. */
  @Override
  public void onCapacityReported(long blocks) {}

  /**
   * Ends the command. This head has to record a completed write as unflushed, because the initiator
   * sends its flushes through this head.
   */
  @Override
  public void ended(@Nullable ScsiResult result) {
    boolean needsFlush = result != null && modifies() && !ReadWriteCommands.isDurable(task);
    super.ended(needsFlush && !ranges.adoptWrite() ? null : result);
  }

  @Override
  public void failed(DeviceException cause) {
    task.ended(Transfer.Outcome.UNFINISHED);
  }
}
