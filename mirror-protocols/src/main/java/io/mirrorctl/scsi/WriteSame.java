package io.mirrorctl.scsi;

import static io.mirrorctl.scsi.CommandAccessType.WRITE;
import static io.mirrorctl.scsi.ScsiCommandDefinition.TransferLength.exactly;

import io.mirrorctl.core.block.AlignedBuffers;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.WriteOption;
import io.mirrorctl.scsi.protocol.BlockLimits;
import io.mirrorctl.scsi.protocol.CdbLayout;
import io.mirrorctl.scsi.protocol.CheckCondition;
import io.mirrorctl.scsi.protocol.ScsiResult;
import io.mirrorctl.scsi.protocol.ScsiStatusException;
import io.mirrorctl.scsi.protocol.Sense;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.util.EnumSet;
import java.util.List;
import java.util.Set;

/**
 * The WRITE SAME commands, which write the same data to every block in a range. If the data is all
 * zeroes, the commands may deallocate the range instead.
 */
final class WriteSame {
  static final List<ScsiCommandDefinition> COMMANDS =
      List.of(
          ScsiCommandDefinition.of(
                  "WRITE SAME(10)", "41 08 ffffffff 1f ffff 00", WRITE, WriteSame::run)
              .withLayout(CdbLayout.TEN)
              .withDataOut(exactly(WriteSame::dataOutLength)),
          ScsiCommandDefinition.of(
                  "WRITE SAME(16)", "93 09 ffffffffffffffff ffffffff 1f 00", WRITE, WriteSame::run)
              .withLayout(CdbLayout.SIXTEEN)
              .withDataOut(exactly(WriteSame::dataOutLength)));

  private static final int UNMAP = 0x08;
  private static final int UNMAP_BIT = 3;

  /** The "no data-out buffer" bit, which means that the block is all zeroes. */
  private static final int NDOB = 0x01;

  private static final int ZEROED_PIECE_BYTES = 32 << 20;
  private static final int WRITTEN_PIECE_BYTES = 1 << 20;

  private WriteSame() {}

  /**
   * Returns the number of bytes that the command writes. A block count of 0 means all blocks up to
   * the end of the unit.
   */
  private static long bytes(ScsiTask task) throws CheckCondition {
    long blocks = task.blocks() > 0 ? task.blocks() : task.blocksToEnd();
    if (blocks > BlockLimits.MAX_WRITE_SAME_BLOCKS) {
      throw task.invalidLengthError();
    }
    return blocks * task.unit().blockSize();
  }

  private static long dataOutLength(ScsiTask task) throws CheckCondition {
    long _ = bytes(task); // Verify that the command does not cover too many blocks.
    if (task.cdb().has(1, UNMAP) && !task.unit().properties().thin()) {
      throw new CheckCondition(Sense.invalidCdbField(1, UNMAP_BIT));
    }
    return task.cdb().has(1, NDOB) ? 0 : task.unit().blockSize();
  }

  private static ScsiResult run(ScsiTask task) throws ScsiStatusException, IOException {
    ByteBuffer block = task.data();
    boolean hasData = !task.cdb().has(1, NDOB);
    if (hasData && block.limit() != task.unit().blockSize()) {
      throw new CheckCondition(Sense.LENGTH_ERROR);
    }
    if (!hasData || isZeroes(block)) {
      Set<WriteOption> options =
          task.cdb().has(1, UNMAP) ? WriteOption.NONE : EnumSet.of(WriteOption.KEEP_ALLOCATED);
      ScsiCommandBlockIo.runInPieces(
          task,
          bytes(task),
          ZEROED_PIECE_BYTES,
          (at, length) -> task.unit().device().writeZeroes(task.offset() + at, length, options));
    } else {
      write(task, block);
    }
    return ScsiResult.GOOD;
  }

  private static void write(ScsiTask task, ByteBuffer block)
      throws ScsiStatusException, IOException {
    BlockDevice device = task.unit().device();
    int piece = Math.min(WRITTEN_PIECE_BYTES, device.blockSizes().maximum());
    long totalBytes = bytes(task);
    if (totalBytes == 0) {
      return;
    }
    ByteBuffer filled = AlignedBuffers.shared().acquire((int) Math.min(piece, totalBytes));
    try {
      while (filled.hasRemaining()) {
        filled.put(block.rewind());
      }
      ScsiCommandBlockIo.runInPieces(
          task,
          totalBytes,
          piece,
          (at, length) ->
              device.write(task.offset() + at, filled.duplicate().position(0).limit(length)));
    } finally {
      AlignedBuffers.shared().release(filled);
    }
  }

  /**
   * Returns whether a buffer contains only zeroes.
   *
   * @param block whole blocks, from position 0 to the limit
   */
  static boolean isZeroes(ByteBuffer block) {
    for (int at = 0; at < block.limit(); at += Long.BYTES) {
      if (block.getLong(at) != 0) {
        return false;
      }
    }
    return true;
  }
}
