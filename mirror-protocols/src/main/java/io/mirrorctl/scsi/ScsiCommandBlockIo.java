package io.mirrorctl.scsi;

import io.mirrorctl.core.block.AlignedBuffers;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.block.WriteOption;
import io.mirrorctl.scsi.protocol.CheckCondition;
import io.mirrorctl.scsi.protocol.ScsiStatusException;
import io.mirrorctl.scsi.protocol.Sense;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.util.Set;

/**
 * The block I/O of one command. This class reads and writes the command's blocks and, after a
 * medium error, locates the first bad block.
 */
final class ScsiCommandBlockIo {
  /** The size of the temporary buffer for data that is only inspected and then discarded. */
  private static final int SCRATCH_BYTES = 1 << 20;

  /** The sense code INVALID FIELD IN COMMAND INFORMATION UNIT. */
  private static final Sense INVALID_LENGTH = new Sense(0x5, 0x0e03);

  private final ScsiTask task;
  private final BlockDevice device;
  private final int blockSize;

  ScsiCommandBlockIo(ScsiTask task) {
    this.task = task;
    this.device = task.unit().device();
    this.blockSize = task.unit().blockSize();
  }

  /**
   * Refuses data that ends in the middle of a block. This method must be called before any of the
   * data is used.
   */
  static void checkWholeBlocks(ScsiTask task) throws CheckCondition {
    if (task.data().limit() % task.unit().blockSize() != 0) {
      throw new CheckCondition(INVALID_LENGTH);
    }
  }

  /** An action that processes one part (piece) of a long command's range. */
  @FunctionalInterface
  interface Piece {
    /**
     * Executes the piece.
     *
     * @param at the offset of the piece in bytes from the start of the command's range
     */
    void run(long at, int length) throws ScsiStatusException, IOException;
  }

  /**
   * Executes a long command piece by piece. Between two pieces, the command can be aborted or the
   * LUN record can change. Either event can cause the remaining pieces to be refused.
   *
   * @param maxPieceBytes the maximum size of a piece, chosen so that a piece completes within a
   *     second
   */
  static void runInPieces(ScsiTask task, long bytes, int maxPieceBytes, Piece piece)
      throws ScsiStatusException, IOException {
    for (long at = 0; at < bytes; at += maxPieceBytes) {
      if (at > 0) {
        task.relockRecord();
      }
      piece.run(at, (int) Math.min(maxPieceBytes, bytes - at));
    }
  }

  private interface Request {
    void run(long offset, ByteBuffer part) throws IOException;
  }

  /** Fills the buffer from the start of the command's range. */
  void read(ByteBuffer into) throws ScsiStatusException, IOException {
    transferAll(into, device::read);
  }

  /** Writes the buffer to the start of the command's range. */
  void write(ByteBuffer from, Set<WriteOption> options) throws ScsiStatusException, IOException {
    transferAll(from, (offset, part) -> device.write(offset, part, options));
  }

  private void transferAll(ByteBuffer buffer, Request request)
      throws ScsiStatusException, IOException {
    ByteBuffer parts = buffer.duplicate();
    runInPieces(
        task,
        buffer.limit(),
        device.blockSizes().maximum(),
        (at, length) -> run(task.offset() + at, parts.clear().position((int) at), length, request));
  }

  /** A callback that inspects the content of a part of the command's range. */
  interface Inspector {
    /**
     * Inspects one part.
     *
     * @param at the offset of the part in bytes from the start of the range
     */
    void inspect(int at, ByteBuffer part) throws ScsiStatusException;
  }

  /**
   * Reads the given number of bytes from the start of the command's range, and passes the data to
   * the callback in parts, so {@code bytes} can be arbitrarily large.
   */
  void scan(long bytes, Inspector inspector) throws ScsiStatusException, IOException {
    if (bytes == 0) {
      return;
    }
    int maxPieceBytes = Math.min(SCRATCH_BYTES, device.blockSizes().maximum());
    ByteBuffer scratch = AlignedBuffers.shared().acquire((int) Math.min(maxPieceBytes, bytes));
    try {
      runInPieces(
          task,
          bytes,
          maxPieceBytes,
          (at, length) -> {
            run(task.offset() + at, scratch.clear(), length, device::read);
            inspector.inspect((int) at, scratch.flip());
          });
    } finally {
      AlignedBuffers.shared().release(scratch);
    }
  }

  /**
   * Executes the device request on the given number of bytes, starting at the buffer's position.
   * After a medium error, this method bisects the range to find the first bad block.
   */
  private void run(long offset, ByteBuffer buffer, int length, Request request)
      throws ScsiStatusException, IOException {
    int from = buffer.position();
    try {
      request.run(offset, buffer.limit(from + length));
    } catch (DeviceException e) {
      if (e.failure() != IoFailure.MEDIUM) {
        throw e;
      }
      int half = length / blockSize / 2 * blockSize;
      if (half == 0) {
        throw DeviceErrorToSenseMapper.mediumError(task, offset / blockSize);
      }
      task.checkNotAborted();
      run(offset, buffer.position(from), half, request);
      run(offset + half, buffer.limit(from + length), length - half, request);
    }
  }
}
