package io.mirrorctl.core.pool;

import static com.google.common.base.Preconditions.checkArgument;
import static com.google.common.base.Preconditions.checkState;
import static io.mirrorctl.core.format.ChecksumArea.BLOCK_BYTES;
import static io.mirrorctl.core.pool.ManifestLayout.LEVELS;

import com.google.common.hash.Hasher;
import com.google.common.hash.Hashing;
import com.google.errorprone.annotations.CanIgnoreReturnValue;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.checksum.BlockChecksums;
import io.mirrorctl.core.format.BlankDiskScanner;
import io.mirrorctl.core.format.ChecksumKind;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;

/**
 * The writer of a {@link Manifest}, which receives the checksums in the order of their blocks.
 *
 * <p>Threading: one thread at a time.
 */
public final class ManifestWriter {
  private static final int MAX_WRITE_BYTES = 256 << 10;

  private final BlockDevice device;
  private final SnapshotDescription description;
  private final ChecksumKind kind;
  private final ManifestLayout layout;

  /** For each level, the page that is being filled, and its number. */
  private final ByteBuffer[] pages = new ByteBuffer[LEVELS];

  private final long[] pageNumbers = new long[LEVELS];
  private final List<Integer> root = new ArrayList<>();
  private final Hasher digest = Hashing.sha256().newHasher();

  /** Adjacent pages that have not been written yet, which begin at {@link #pendingOffset}. */
  private final ByteBuffer pending = ByteBuffer.allocate(MAX_WRITE_BYTES);

  private long pendingOffset;
  private long nextBlock;

  /**
   * Creates a writer.
   *
   * @param device has at least {@link Manifest#fileBytes} bytes
   */
  public ManifestWriter(BlockDevice device, SnapshotDescription description, ChecksumKind kind) {
    this.kind = kind;
    this.device = device;
    this.description = description;
    this.layout = new ManifestLayout(description.sizeBytes());
    Arrays.setAll(pages, _ -> ManifestLayout.newBlock());
  }

  /** Adds the checksums of the next blocks, none of which may be missing. */
  public void append(BlockChecksums checksums) throws IOException {
    checkArgument(
        checksums.firstBlock() == nextBlock
            && checksums.endBlock() <= layout.blocks()
            && checksums.isComplete(),
        "expected the checksums from block %s",
        nextBlock);
    for (; nextBlock < checksums.endBlock(); nextBlock++) {
      add(0, checksums.get(nextBlock) ^ ManifestLayout.ZERO_BLOCK);
    }
  }

  /** Adds the checksums of the next blocks, which are all zero. */
  public void appendZeroes(long blocks) throws IOException {
    long end = nextBlock + blocks;
    checkArgument(blocks >= 0 && end <= layout.blocks(), "the image has no block %s", end - 1);
    while (nextBlock < end) {
      ByteBuffer page = pages[0];
      int count = (int) Math.min(end - nextBlock, page.remaining() / Integer.BYTES);
      nextBlock += count;
      if (!page.position(page.position() + count * Integer.BYTES).hasRemaining()) {
        endPage(0);
      }
    }
  }

  /**
   * Writes the header, and makes the manifest durable.
   *
   * @return a hash of all checksums
   */
  @CanIgnoreReturnValue
  public String finish() throws IOException {
    checkState(nextBlock == layout.blocks(), "the checksums from block %s are missing", nextBlock);
    for (int level = 0; level < LEVELS; level++) {
      if (pages[level].position() > 0) {
        endPage(level);
      }
    }
    writePending();
    device.write(
        0, ManifestLayout.encode(new ManifestLayout.Header(description, root, kind.combines())));
    device.flush();
    return digest.putLong(nextBlock).hash().toString();
  }

  private void add(int level, int entry) throws IOException {
    if (!pages[level].putInt(entry).hasRemaining()) {
      endPage(level);
    }
  }

  private void endPage(int level) throws IOException {
    ByteBuffer page = pages[level].clear();
    long offset = layout.pageOffset(level, pageNumbers[level]++);
    int entry = 0;
    if (!BlankDiskScanner.isZero(page)) {
      entry = ManifestLayout.entryFor(page);
      digest.putLong(offset).putBytes(page.duplicate());
      if (offset != pendingOffset + pending.position() || pending.remaining() < BLOCK_BYTES) {
        writePending();
        pendingOffset = offset;
      }
      pending.put(page);
      pages[level] = ManifestLayout.newBlock();
    }
    if (level + 1 < LEVELS) {
      add(level + 1, entry);
    } else {
      root.add(entry);
    }
  }

  private void writePending() throws IOException {
    if (pending.position() > 0) {
      device.write(pendingOffset, pending.flip());
      pending.clear();
    }
  }
}
