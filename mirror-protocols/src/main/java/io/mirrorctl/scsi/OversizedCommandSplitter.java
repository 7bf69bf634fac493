package io.mirrorctl.scsi;

import io.mirrorctl.core.block.Batch;
import io.mirrorctl.scsi.protocol.ScsiResult;
import io.mirrorctl.scsi.protocol.ScsiStatus;
import java.nio.ByteBuffer;
import java.util.concurrent.TimeoutException;
import org.jspecify.annotations.Nullable;

/**
 * A READ, WRITE or VERIFY command that transfers more than {@code BlockLimits.MAX_TRANSFER_BYTES}.
 * Such a command is split into smaller transfers, called pieces. Firmware and hypervisors send
 * oversized commands without checking the unit's transfer limit. An instance executes the first
 * piece as a separate command, and {@link #remainder} returns a command for the rest.
 *
 * <p>Each piece is checked against the current LUN record, which includes the unit's reservations.
 * If another initiator makes a conflicting reservation between two pieces, the remaining pieces are
 * not executed. Only the first piece reports pending unit attentions.
 */
final class OversizedCommandSplitter implements ScsiCommand {
  /**
   * The size of each piece of a split command. This size limits both the command's memory use and
   * the time for which the command can delay a change to the LUN record.
   */
  static final int PIECE_BYTES = 4 << 20;

  private final ScsiTask wholeTask;
  private final SplitWriteRangeLock.Range lockRange;
  private final ScsiTaskDispatcher piece;

  /**
   * The number of blocks that the oversized command still has to transfer, including the current
   * piece.
   */
  private final long remainingBlocks;

  /**
   * Creates a command that runs in pieces.
   *
   * @param wholeTask a command that was refused only because it {@linkplain ScsiTask#isOversized is
   *     long}
   */
  OversizedCommandSplitter(ScsiTask wholeTask) {
    this(
        wholeTask,
        new SplitWriteRangeLock.Range(
            wholeTask.firstBlock(), wholeTask.blocks(), wholeTask.tasks()),
        wholeTask.blocks());
  }

  private OversizedCommandSplitter(
      ScsiTask wholeTask, SplitWriteRangeLock.Range lockRange, long remainingBlocks) {
    this.wholeTask = wholeTask;
    this.lockRange = lockRange;
    this.remainingBlocks = remainingBlocks;
    long from = wholeTask.firstBlock() + wholeTask.blocks() - remainingBlocks;
    this.piece =
        new ScsiTaskDispatcher(
            wholeTask.piece(from, Math.min(remainingBlocks, PIECE_BYTES / blockSize()), lockRange));
  }

  private int blockSize() {
    return wholeTask.unit().blockSize();
  }

  @Override
  public long dataOutLength() {
    return piece.dataOutLength() > 0 ? remainingBlocks * blockSize() : 0;
  }

  @Override
  public boolean requiresExactLength() {
    return false;
  }

  @Override
  public long dataInLength() {
    return piece.dataInLength() > 0 ? remainingBlocks * blockSize() : 0;
  }

  @Override
  public long pieceLength() {
    return piece.pieceLength();
  }

  @Override
  public @Nullable ScsiCommand remainder() {
    return isLast()
        ? null
        : new OversizedCommandSplitter(
            wholeTask, lockRange, remainingBlocks - piece.task().blocks());
  }

  private boolean isLast() {
    return remainingBlocks == piece.task().blocks();
  }

  @Override
  public boolean modifies() {
    return piece.modifies();
  }

  @Override
  public boolean start(Batch batch, @Nullable ByteBuffer data, Caller caller) {
    return false;
  }

  @Override
  public @Nullable ScsiResult execute(@Nullable ByteBuffer data, Caller caller) {
    ScsiTask probe =
        remainingBlocks == wholeTask.blocks() && pieceLength() > 0 ? wholeTask.rangeProbe() : null;
    // Check the whole range first. Otherwise one part would be executed and the rest refused.
    if (probe != null) {
      ScsiResult probeResult = new ScsiTaskDispatcher(probe).execute(null, caller);
      if (probeResult == null || probeResult.status() != ScsiStatus.GOOD) {
        return probeResult;
      }
    }
    SplitWriteRangeLock rangeLock = wholeTask.unit().splitWriteLock();
    if (modifies() && !rangeLock.acquire(lockRange, piece.task(), caller)) {
      return null;
    }
    ScsiResult result = piece.execute(data, caller);
    if (result != null && (isLast() || result.status() != ScsiStatus.GOOD)) {
      rangeLock.release(lockRange);
    }
    return result;
  }

  @Override
  public boolean abort() throws InterruptedException, TimeoutException {
    try {
      return piece.abort();
    } finally {
      wholeTask.unit().splitWriteLock().release(lockRange);
    }
  }

  @Override
  public String toString() {
    return wholeTask + ", " + piece;
  }
}
