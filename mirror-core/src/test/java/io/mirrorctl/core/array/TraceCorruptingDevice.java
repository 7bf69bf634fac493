package io.mirrorctl.core.array;

import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.ForwardingDevice;
import io.mirrorctl.core.block.WriteOption;
import io.mirrorctl.core.format.RollbackDetectionCounter;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.util.Set;
import java.util.function.UnaryOperator;

/** A device that plants a bug: it falsifies the traces in bitmap slots that consist of one page. */
final class TraceCorruptingDevice extends ForwardingDevice {
  private static final int PAGE = 4096;
  private static final long SLOTS_START = 8192;
  private static final long SLOTS_END = SLOTS_START + 2 * PAGE;

  private final UnaryOperator<RollbackDetectionCounter> corruption;

  TraceCorruptingDevice(BlockDevice disk, UnaryOperator<RollbackDetectionCounter> corruption) {
    super(disk);
    this.corruption = corruption;
  }

  @Override
  public void write(long offset, ByteBuffer from, Set<WriteOption> options) throws IOException {
    if (offset < SLOTS_START || offset >= SLOTS_END || from.remaining() != PAGE) {
      super.write(offset, from, options);
      return;
    }
    ByteBuffer page = ByteBuffer.allocate(PAGE).put(from).flip();
    RollbackDetectionCounter trace = RollbackDetectionCounter.ofPage(page);
    if (trace.isKnown()) {
      corruption.apply(trace).encodeInto(page);
    }
    super.write(offset, page, options);
  }
}
