package io.mirrorctl.core.checksum;

import static io.mirrorctl.core.format.ChecksumArea.BLOCK_BYTES;

import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.format.ChecksumKind;
import java.nio.ByteBuffer;
import java.util.BitSet;
import java.util.LinkedHashMap;
import java.util.Optional;

/**
 * A collector for writes that cover only part of a checksum block. Once such pieces cover a whole
 * block, its checksum is known without a read. Only the most recently written blocks are kept.
 *
 * <p>Threading: one thread at a time.
 */
public final class PartialBlockCollector {
  private static final int MAX_BLOCKS = 256;
  private static final int SECTORS_PER_BLOCK = BLOCK_BYTES / SectorRange.SECTOR_BYTES;

  /** The data of a block, of which only the given sectors are known. */
  private record PartialBlock(ByteBuffer data, BitSet sectors) {}

  private final LinkedHashMap<Long, PartialBlock> blocks = new LinkedHashMap<>(16, 0.75f, true);

  /** Forgets the data of a range, because it is about to change or may have changed. */
  public void forget(SectorRange range) {
    if (blocks.isEmpty()) {
      return;
    }
    blocks
        .entrySet()
        .removeIf(entry -> {
          long start = entry.getKey() * SECTORS_PER_BLOCK;
          BitSet sectors = entry.getValue().sectors;
          sectors.clear(
              Math.clamp(range.start() - start, 0, SECTORS_PER_BLOCK),
              Math.clamp(range.end() - start, 0, SECTORS_PER_BLOCK));
          return sectors.isEmpty();
        });
  }

  /**
   * Adds data that has been written, and returns the checksum of its block if that is now complete.
   *
   * @param offset the offset in the array, in bytes
   * @param piece whole sectors of one block, from the buffer's position to its limit
   */
  public Optional<BlockChecksums> add(ChecksumKind kind, long offset, ByteBuffer piece) {
    long number = offset / BLOCK_BYTES;
    PartialBlock block =
        blocks.computeIfAbsent(
            number, _ -> new PartialBlock(ByteBuffer.allocate(BLOCK_BYTES), new BitSet()));
    int at = (int) (offset % BLOCK_BYTES);
    block.data.put(at, piece, piece.position(), piece.remaining());
    block.sectors.set(
        at / SectorRange.SECTOR_BYTES, (at + piece.remaining()) / SectorRange.SECTOR_BYTES);
    if (block.sectors.cardinality() == SECTORS_PER_BLOCK) {
      blocks.remove(number);
      return Optional.of(BlockChecksums.of(kind, number * BLOCK_BYTES, block.data));
    }
    if (blocks.size() > MAX_BLOCKS) {
      blocks.pollFirstEntry();
    }
    return Optional.empty();
  }
}
