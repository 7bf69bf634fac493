package io.mirrorctl.scsi;

import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.SharedRanges;
import io.mirrorctl.core.block.Transfer;
import io.mirrorctl.scsi.protocol.ScsiResult;
import org.jspecify.annotations.Nullable;

/**
 * A command that is being forwarded to the head that holds its ranges, which is called a visit. If
 * that head does not succeed, this head executes the command itself. Any work that the other head
 * had started has ended by then, or precedes the command in the ranges.
 */
final class VisitingTask extends ForwardedTask {
  private final ScsiTask task;
  private final SharedRanges ranges;

  /**
   * Creates a visit.
   *
   * @param ranges the ranges of the command's device at the time when it is sent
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

  /** Ignores the reported size, because this head knows the size itself. */
  @Override
  public void onCapacityReported(long blocks) {}

  /**
   * Ends the command. The initiator flushes through this head, which therefore has to record the
   * write.
   */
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
