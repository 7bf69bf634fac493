package io.mirrorctl.scsi;

import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.SharedRanges;
import io.mirrorctl.core.block.Transfer;
import io.mirrorctl.scsi.protocol.ScsiResult;
import org.jspecify.annotations.Nullable;

/**
 * A command that this head forwards to another head, because the other head holds the locks on the
 * command's block ranges. If the other head does not complete the command, this head executes the
 * command itself. To do so, this head must acquire the range locks, so it cannot start until the
 * other head has stopped working on those blocks.
 */
final class CommandForwardedToRangeOwner extends ForwardedScsiCommand {
  private final ScsiTask task;
  private final SharedRanges ranges;

  /**
   * Creates a task that forwards a command to the head that holds the range locks.
   *
   * @param ranges the device's shared block ranges at the time when the command is forwarded
   */
  CommandForwardedToRangeOwner(ScsiTask task, SharedRanges ranges) {
    super(task);
    this.task = task;
    this.ranges = ranges;
  }

  @Override
  public boolean targetsRangeOwner() {
    return true;
  }

  @Override
  public void acquireRangeNextTime() {
    ranges.takeNext(task.offset(), task.bytes());
  }

  /**
   * Ignores the capacity that the other head reports, because this head already knows the unit's
   * capacity.
   */
  @Override
  public void onCapacityReported(long blocks) {}

  /**
   * Ends the command. Although another head executed the write, this head must record it as
   * unflushed, because the initiator will send its flush to this head.
   */
  @Override
  public void onEnded(@Nullable ScsiResult result) {
    boolean needsFlush = result != null && modifies() && !ReadWriteCommands.isDurable(task);
    super.onEnded(needsFlush && !ranges.adoptWrite() ? null : result);
  }

  @Override
  public void onFailed(DeviceException cause) {
    task.complete(Transfer.Outcome.UNFINISHED);
  }
}
