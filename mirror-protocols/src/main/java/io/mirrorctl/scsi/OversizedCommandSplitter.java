package io.mirrorctl.scsi;

import io.mirrorctl.core.block.Batch;
import io.mirrorctl.scsi.protocol.ScsiResult;
import io.mirrorctl.scsi.protocol.ScsiStatus;
import java.nio.ByteBuffer;
import java.util.concurrent.TimeoutException;
import org.jspecify.annotations.Nullable;

/**
 * A READ, WRITE or VERIFY command that transfers more than {@code BlockLimits.TRANSFER_BYTES} and
 * is therefore split into pieces. Firmware and hypervisors send oversized commands without checking
 * the unit's transfer limit. An instance executes the first piece as a separate command, and {@link
 * #rest} returns the remainder.
 *
 * <p>Each piece is checked against the current LUN record, which includes the unit's reservations.
 * If another initiator makes a conflicting reservation between two pieces, the remaining pieces are
 * not executed. Only the first piece reports pending unit attentions.
 */
final class OversizedCommandSplitter implements ScsiCommand {
  /**
   * The size of each piece of a split command. It limits both the command's memory use and how long the command can delay a change to the LUN record.
   */
  static final int PIECE_BYTES = 4 << 20;

  private final ScsiTask whole;
  private final SplitWriteRangeLock.Range place;
  private final ScsiTaskDispatcher piece;

  /**
   * The number of blocks that the oversized command still has to transfer, including the current
   * piece.
   */
  private final long left;

  /**
   * Creates a command that runs in pieces.
   *
   * @param whole a command that was refused only because it {@linkplain ScsiTask#isLong is long}
   */
  OversizedCommandSplitter(ScsiTask whole) {
    this(
        whole,
        new SplitWriteRangeLock.Range(whole.first(), whole.blocks(), whole.tasks()),
        whole.blocks());
  }

  private OversizedCommandSplitter(ScsiTask whole, SplitWriteRangeLock.Range place, long left) {
    this.whole = whole;
    this.place = place;
    this.left = left;
    long from = whole.first() + whole.blocks() - left;
    this.piece =
        new ScsiTaskDispatcher(whole.piece(from, Math.min(left, PIECE_BYTES / blockSize()), place));
  }

  private int blockSize() {
    return whole.unit().blockSize();
  }

  @Override
  public long takes() {
    return piece.takes() > 0 ? left * blockSize() : 0;
  }

  @Override
  public boolean takesExactly() {
    return false;
  }

  @Override
  public long gives() {
    return piece.gives() > 0 ? left * blockSize() : 0;
  }

  @Override
  public long piece() {
    return piece.piece();
  }

  @Override
  public @Nullable ScsiCommand rest() {
    return isLast()
        ? null
        : new OversizedCommandSplitter(whole, place, left - piece.task().blocks());
  }

  private boolean isLast() {
    return left == piece.task().blocks();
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
    ScsiTask probe = left == whole.blocks() && piece() > 0 ? whole.rangeProbe() : null;
    // Check the whole range first. Otherwise one part would be executed and the rest refused.
    if (probe != null) {
      ScsiResult range = new ScsiTaskDispatcher(probe).execute(null, caller);
      if (range == null || range.status() != ScsiStatus.GOOD) {
        return range;
      }
    }
    SplitWriteRangeLock others = whole.unit().longWrites();
    if (modifies() && !others.enter(place, piece.task(), caller)) {
      return null;
    }
    ScsiResult result = piece.execute(data, caller);
    if (result != null && (isLast() || result.status() != ScsiStatus.GOOD)) {
      others.leave(place);
    }
    return result;
  }

  @Override
  public boolean abort() throws InterruptedException, TimeoutException {
    try {
      return piece.abort();
    } finally {
      whole.unit().longWrites().leave(place);
    }
  }

  @Override
  public String toString() {
    return whole + ", " + piece;
  }
}
