package io.mirrorctl.core.checksum;

import static io.mirrorctl.core.format.ChecksumArea.BLOCK_BYTES;

import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.format.ChecksumKind;
import java.nio.ByteBuffer;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;

/**
 * The checksums of a run of adjacent blocks of an array. {@link ChecksumFunction} defines their
 * values. Blocks are numbered from the start of the array. An instance holds no checksums for
 * blocks outside its run.
 *
 * <p>Threading: one thread at a time.
 */
public final class BlockChecksums {
  /** The placeholder for a block whose checksum is unknown. */
  public static final int NONE = 0;

  /** An instance that covers no blocks. */
  public static final BlockChecksums EMPTY = new BlockChecksums(0, 0);

  private static final int ZERO_BLOCK_CHECKSUM =
      ChecksumFunction.valueOf(ChecksumKind.COMBINED, ByteBuffer.allocate(BLOCK_BYTES));

  private final long firstBlock;
  private final int[] values;

  private BlockChecksums(long offset, long length) {
    firstBlock = offset / BLOCK_BYTES;
    values = new int[Math.toIntExact(Math.ceilDiv(offset + length, BLOCK_BYTES) - firstBlock)];
  }

  /** Returns an instance for all blocks that overlap the range, with no checksums yet. */
  public static BlockChecksums none(SectorRange range) {
    return new BlockChecksums(range.startBytes(), range.lengthBytes());
  }

  /**
   * Computes the checksums of the blocks that the data overlaps. A block gets no checksum if the
   * data covers only part of it.
   *
   * @param offset the data's byte offset in the array
   * @param data the data from the buffer's position to its limit; the position is not changed
   */
  public static BlockChecksums of(ChecksumKind kind, long offset, ByteBuffer data) {
    var checksums = new BlockChecksums(offset, data.remaining());
    ByteBuffer view = data.duplicate();
    long end = (offset + data.remaining()) / BLOCK_BYTES;
    for (long block = Math.ceilDiv(offset, BLOCK_BYTES); block < end; block++) {
      int at = data.position() + (int) (block * BLOCK_BYTES - offset);
      checksums.set(
          block, ChecksumFunction.valueOf(kind, view.limit(at + BLOCK_BYTES).position(at)));
    }
    return checksums;
  }

  /**
   * Returns the checksums of a range that contains only zeroes, which are the same in all kinds. A
   * block gets no checksum if the range covers only part of it.
   */
  public static BlockChecksums ofZeroes(SectorRange range) {
    BlockChecksums checksums = none(range);
    long end = (range.startBytes() + range.lengthBytes()) / BLOCK_BYTES;
    for (long block = Math.ceilDiv(range.startBytes(), BLOCK_BYTES); block < end; block++) {
      checksums.set(block, ZERO_BLOCK_CHECKSUM);
    }
    return checksums;
  }

  /** Returns the number of the first block. */
  public long firstBlock() {
    return firstBlock;
  }

  /** Returns the number of the first block after the run. */
  public long endBlock() {
    return firstBlock + values.length;
  }

  public int get(long block) {
    return block < firstBlock || block >= endBlock() ? NONE : values[(int) (block - firstBlock)];
  }

  public void set(long block, int value) {
    values[(int) (block - firstBlock)] = value;
  }

  /** Removes the checksums of all blocks that the range touches. */
  public void clear(SectorRange range) {
    long from = Math.max(firstBlock, range.startBytes() / BLOCK_BYTES);
    long to =
        Math.min(endBlock(), Math.ceilDiv(range.startBytes() + range.lengthBytes(), BLOCK_BYTES));
    if (from < to) {
      Arrays.fill(values, (int) (from - firstBlock), (int) (to - firstBlock), NONE);
    }
  }

  /** Returns whether no block has a checksum. */
  public boolean isEmpty() {
    for (int value : values) {
      if (value != NONE) {
        return false;
      }
    }
    return true;
  }

  /** Returns whether every block has a checksum. */
  public boolean isComplete() {
    for (int value : values) {
      if (value == NONE) {
        return false;
      }
    }
    return true;
  }

  /** Returns whether both instances have a checksum for the given block, and the two differ. */
  public boolean contradicts(BlockChecksums other, long block) {
    int own = get(block);
    int theirs = other.get(block);
    return own != NONE && theirs != NONE && own != theirs;
  }

  /**
   * Returns whether the two instances have different checksums for any block. If their kinds may
   * differ, this does not imply different data.
   */
  public boolean contradicts(BlockChecksums other) {
    for (long block = firstBlock; block < endBlock(); block++) {
      if (contradicts(other, block)) {
        return true;
      }
    }
    return false;
  }

  /**
   * Returns whether any whole block of the data fails to match its recorded checksum; see {@link
   * #of}.
   */
  public boolean contradicts(long offset, ByteBuffer data) {
    return !mismatches(offset, data).isEmpty();
  }

  /** Returns the whole blocks of the data that have a checksum and do not match it. */
  public List<Long> mismatches(long offset, ByteBuffer data) {
    List<Long> found = new ArrayList<>(0);
    ByteBuffer view = data.duplicate();
    long end = Math.min(endBlock(), (offset + data.remaining()) / BLOCK_BYTES);
    for (long block = Math.ceilDiv(offset, BLOCK_BYTES); block < end; block++) {
      int at = data.position() + (int) (block * BLOCK_BYTES - offset);
      if (get(block) != NONE
          && !ChecksumFunction.matches(get(block), view.limit(at + BLOCK_BYTES).position(at))) {
        found.add(block);
      }
    }
    return found;
  }

  /** Returns whether any checksum indicates that its block is not all zeroes. */
  public boolean contradictsZeroes() {
    for (int value : values) {
      if (value != NONE && value != ZERO_BLOCK_CHECKSUM) {
        return true;
      }
    }
    return false;
  }
}
