package io.mirrorctl.core.checksum;

import static io.mirrorctl.core.format.ChecksumArea.BLOCK_BYTES;

import io.mirrorctl.core.block.SectorRange;
import java.nio.ByteBuffer;
import java.util.Arrays;
import java.util.zip.CRC32C;

/**
 * The values of adjoining blocks of an array. A value is the CRC-32C of the block, or 1 if that is
 * 0. Blocks are numbered from the start of the array; those outside have no value.
 *
 * <p>Threading: one thread after the other.
 */
public final class BlockValues {
  /** In place of a value: nothing is known about the block. */
  public static final int NONE = 0;

  /** Of no block. */
  public static final BlockValues EMPTY = new BlockValues(0, 0);

  private static final int ZEROES = valueOf(ByteBuffer.allocate(BLOCK_BYTES));

  private final long first;
  private final int[] values;

  private BlockValues(long offset, long length) {
    first = offset / BLOCK_BYTES;
    values = new int[Math.toIntExact(Math.ceilDiv(offset + length, BLOCK_BYTES) - first)];
  }

  /** No value yet for any block that the range touches. */
  public static BlockValues none(SectorRange range) {
    return new BlockValues(range.startBytes(), range.lengthBytes());
  }

  /**
   * Of the blocks that these data touch; a block of which they are only a part has none.
   *
   * @param offset where they lie in the array
   * @param data from its position, which stays, to its limit
   */
  public static BlockValues of(long offset, ByteBuffer data) {
    var all = new BlockValues(offset, data.remaining());
    ByteBuffer view = data.duplicate();
    long end = (offset + data.remaining()) / BLOCK_BYTES;
    for (long block = Math.ceilDiv(offset, BLOCK_BYTES); block < end; block++) {
      int at = data.position() + (int) (block * BLOCK_BYTES - offset);
      all.set(block, valueOf(view.limit(at + BLOCK_BYTES).position(at)));
    }
    return all;
  }

  /** The same for a range that holds zeroes. */
  public static BlockValues ofZeroes(SectorRange range) {
    BlockValues all = none(range);
    long end = (range.startBytes() + range.lengthBytes()) / BLOCK_BYTES;
    for (long block = Math.ceilDiv(range.startBytes(), BLOCK_BYTES); block < end; block++) {
      all.set(block, ZEROES);
    }
    return all;
  }

  private static int valueOf(ByteBuffer block) {
    var crc = new CRC32C();
    crc.update(block);
    int value = (int) crc.getValue();
    return value == NONE ? 1 : value;
  }

  /** The number of the first block. */
  public long first() {
    return first;
  }

  /** The number of the block after the last one. */
  public long end() {
    return first + values.length;
  }

  public int get(long block) {
    return block < first || block >= end() ? NONE : values[(int) (block - first)];
  }

  public void set(long block, int value) {
    values[(int) (block - first)] = value;
  }

  /** Takes the values of all blocks away that the range touches. */
  public void drop(SectorRange range) {
    long from = Math.max(first, range.startBytes() / BLOCK_BYTES);
    long to = Math.min(end(), Math.ceilDiv(range.startBytes() + range.lengthBytes(), BLOCK_BYTES));
    if (from < to) {
      Arrays.fill(values, (int) (from - first), (int) (to - first), NONE);
    }
  }

  /** Whether no block has a value. */
  public boolean isEmpty() {
    for (int value : values) {
      if (value != NONE) {
        return false;
      }
    }
    return true;
  }

  /** Whether both have a value for this block, and not the same one. */
  public boolean contradicts(BlockValues other, long block) {
    int own = get(block);
    int theirs = other.get(block);
    return own != NONE && theirs != NONE && own != theirs;
  }

  /** The same for any block. */
  public boolean contradicts(BlockValues other) {
    for (long block = first; block < end(); block++) {
      if (contradicts(other, block)) {
        return true;
      }
    }
    return false;
  }

  /** Whether a whole block of these data has another value here; see {@link #of}. */
  public boolean contradicts(long offset, ByteBuffer data) {
    return !isEmpty() && contradicts(of(offset, data));
  }

  /** Whether a block has a value that is not that of zeroes. */
  public boolean contradictsZeroes() {
    return Arrays.stream(values).anyMatch(value -> value != NONE && value != ZEROES);
  }
}
