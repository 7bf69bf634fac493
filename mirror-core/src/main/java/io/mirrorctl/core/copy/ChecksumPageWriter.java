package io.mirrorctl.core.copy;

import static io.mirrorctl.core.format.ChecksumArea.BLOCK_BYTES;
import static io.mirrorctl.core.format.ChecksumArea.MARKS_PER_BLOCK;

import com.google.common.primitives.ImmutableIntArray;
import io.mirrorctl.core.checksum.BlockChecksums;
import io.mirrorctl.core.format.ChecksumArea;
import io.mirrorctl.core.format.ChecksumCodec;
import io.mirrorctl.core.format.ChecksumKind;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.util.BitSet;
import java.util.UUID;

/**
 * Builds the checksum area of a new volume from the checksums of its data. A page that covers no
 * data is not written but stays marked, as all pages of an empty volume are, so that the time does
 * not depend on the size of the holes.
 *
 * <p>Threading: one thread at a time.
 */
final class ChecksumPageWriter {
  private static final int BATCH_BLOCKS = 64;

  private final ChecksumArea area;
  private final ChecksumKind kind;
  private final UUID array;
  private final ImageSink members;
  private final BitSet marks = new BitSet();
  private final ByteBuffer batch = ByteBuffer.allocate(BATCH_BLOCKS * BLOCK_BYTES);
  private long batchOffset;
  private int page = -1;
  private BlockChecksums values = BlockChecksums.EMPTY;

  /**
   * Creates a writer.
   *
   * @param members receives the blocks, with offsets from the start of the array's data
   */
  ChecksumPageWriter(ChecksumArea area, ChecksumKind kind, UUID array, ImageSink members) {
    this.kind = kind;
    this.area = area;
    this.array = array;
    this.members = members;
    marks.set(0, area.pages());
  }

  /** Adds the checksums of the next piece. The blocks between pieces contain zeroes. */
  void add(BlockChecksums piece) throws IOException {
    for (long block = piece.firstBlock(); block < piece.endBlock(); block++) {
      if (area.pageOf(block) != page) {
        endPage();
        page = area.pageOf(block);
        values = BlockChecksums.ofZeroes(area.rangeOf(page));
      }
      values.set(block, piece.get(block));
    }
  }

  /** Writes the last page and the marks. */
  void finish() throws IOException {
    endPage();
    for (int slot = 0; slot < area.slots(); slot++) {
      for (int index = 0; index < area.markBlocks(); index++) {
        BitSet part = marks.get(index * MARKS_PER_BLOCK, (index + 1) * MARKS_PER_BLOCK);
        ChecksumCodec.encodeMarks(
            blockAt(area.markBlockOffset(slot, index)), array, slot, index, part);
      }
    }
    writeBatch();
  }

  private void endPage() throws IOException {
    if (page >= 0) {
      var all = ImmutableIntArray.builder(area.valuesPerPage());
      for (long block = values.firstBlock(); block < values.endBlock(); block++) {
        all.add(values.get(block));
      }
      ChecksumCodec.encodePage(
          blockAt(area.pageOffset(page)),
          array,
          page,
          new ChecksumCodec.Page(1, all.build(), kind.combines()));
      marks.clear(page);
    }
  }

  /** Returns the buffer for a block, which is written together with adjacent ones. */
  private ByteBuffer blockAt(long offset) throws IOException {
    if (!batch.hasRemaining() || offset != batchOffset + batch.position()) {
      writeBatch();
      batchOffset = offset;
    }
    ByteBuffer block = batch.slice(batch.position(), BLOCK_BYTES);
    batch.position(batch.position() + BLOCK_BYTES);
    return block;
  }

  private void writeBatch() throws IOException {
    if (batch.position() > 0) {
      members.accept(batchOffset, batch.slice(0, batch.position()));
      batch.clear();
    }
  }
}
