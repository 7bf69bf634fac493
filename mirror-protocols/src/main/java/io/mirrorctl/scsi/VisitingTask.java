package io.mirrorctl.scsi;

import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.SharedRanges;
import io.mirrorctl.core.block.Transfer;
import io.mirrorctl.scsi.protocol.ScsiResult;
import org.jspecify.annotations.Nullable;

/**
 * A command on its way to a head that has its ranges. This head does it itself whenever the other
 * one does not succeed; what that one had begun has ended then, or is in front of it in the ranges.
 */
final class VisitingTask extends ForwardedTask {
  private final ScsiTask task;
  private final SharedRanges ranges;

  /**
   * @param ranges of its device, as they were when it was sent
   */
  VisitingTask(ScsiTask task, SharedRanges ranges) {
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

  /** This head knows the size itself. */
  @Override
  public void heard(long blocks) {}

  /** The initiator flushes through this head, which therefore has to know of the write. */
  @Override
  public void ended(@Nullable ScsiResult result) {
    boolean needsFlush = result != null && modifies() && !Blocks.isDurable(task);
    super.ended(needsFlush && !ranges.adoptWrite() ? null : result);
  }

  @Override
  public void failed(DeviceException cause) {
    task.ended(Transfer.Outcome.UNFINISHED);
  }
}
