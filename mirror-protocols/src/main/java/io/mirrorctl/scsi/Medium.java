package io.mirrorctl.scsi;

import io.mirrorctl.core.block.AlignedBuffers;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.block.WriteOption;
import io.mirrorctl.scsi.protocol.CheckCondition;
import io.mirrorctl.scsi.protocol.Refusal;
import io.mirrorctl.scsi.protocol.Sense;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.util.Set;

/** Reads and writes the blocks of a command, and finds the first one that is bad. */
final class Medium {
  /** What is read at once by callers that do not keep the data. */
  private static final int SCRATCH = 1 << 20;

  /** Invalid field in command information unit. */
  private static final Sense INVALID_LENGTH = new Sense(0x5, 0x0e03);

  private final ScsiTask task;
  private final BlockDevice device;
  private final int blockSize;

  Medium(ScsiTask task) {
    this.task = task;
    this.device = task.unit().device();
    this.blockSize = task.unit().blockSize();
  }

  /** Refuses data that ends within a block; nothing may have been done with it yet. */
  static void checkWholeBlocks(ScsiTask task) throws CheckCondition {
    if (task.data().limit() % task.unit().blockSize() != 0) {
      throw new CheckCondition(INVALID_LENGTH);
    }
  }

  /** A part of a long command. */
  @FunctionalInterface
  interface Piece {
    /**
     * Does it.
     *
     * @param at where it begins, in bytes from the beginning of the command's range
     */
    void run(long at, int length) throws Refusal, IOException;
  }

  /**
   * Does a long command piece by piece. In between changes of the unit's record and aborts have
   * their turn, after which the rest may be refused.
   *
   * @param longest piece, such that it is done in a second
   */
  static void inPieces(ScsiTask task, long bytes, int longest, Piece piece)
      throws Refusal, IOException {
    for (long at = 0; at < bytes; at += longest) {
      if (at > 0) {
        task.enterAgain();
      }
      piece.run(at, (int) Math.min(longest, bytes - at));
    }
  }

  private interface Request {
    void run(long offset, ByteBuffer part) throws IOException;
  }

  /** Fills the buffer from the beginning of the command's range. */
  void read(ByteBuffer into) throws Refusal, IOException {
    all(into, device::read);
  }

  /** Writes the buffer to the beginning of the command's range. */
  void write(ByteBuffer from, Set<WriteOption> options) throws Refusal, IOException {
    all(from, (offset, part) -> device.write(offset, part, options));
  }

  private void all(ByteBuffer buffer, Request request) throws Refusal, IOException {
    ByteBuffer parts = buffer.duplicate();
    inPieces(
        task,
        buffer.limit(),
        device.blockSizes().maximum(),
        (at, length) -> run(task.offset() + at, parts.clear().position((int) at), length, request));
  }

  /** Looks at what a part of the command's range holds. */
  interface Look {
    /**
     * Takes a part.
     *
     * @param at where it begins, in bytes from the beginning of the range
     */
    void at(int at, ByteBuffer part) throws Refusal;
  }

  /** Reads so many bytes from the beginning of the command's range, however many these are. */
  void look(long bytes, Look look) throws Refusal, IOException {
    if (bytes == 0) {
      return;
    }
    int longest = Math.min(SCRATCH, device.blockSizes().maximum());
    ByteBuffer scratch = AlignedBuffers.shared().acquire((int) Math.min(longest, bytes));
    try {
      inPieces(
          task,
          bytes,
          longest,
          (at, length) -> {
            run(task.offset() + at, scratch.clear(), length, device::read);
            look.at((int) at, scratch.flip());
          });
    } finally {
      AlignedBuffers.shared().release(scratch);
    }
  }

  /** Does it for so many bytes from the buffer's position; halves them where some are bad. */
  private void run(long offset, ByteBuffer buffer, int length, Request request)
      throws Refusal, IOException {
    int from = buffer.position();
    try {
      request.run(offset, buffer.limit(from + length));
    } catch (DeviceException e) {
      if (e.failure() != IoFailure.MEDIUM) {
        throw e;
      }
      int half = length / blockSize / 2 * blockSize;
      if (half == 0) {
        throw DeviceErrors.medium(task, offset / blockSize);
      }
      task.checkGoesOn();
      run(offset, buffer.position(from), half, request);
      run(offset + half, buffer.limit(from + length), length - half, request);
    }
  }
}
