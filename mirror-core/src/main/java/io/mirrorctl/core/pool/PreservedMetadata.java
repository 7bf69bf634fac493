package io.mirrorctl.core.pool;

import static io.mirrorctl.core.block.SectorRange.SECTOR_BYTES;
import static io.mirrorctl.core.format.ChecksumArea.BLOCK_BYTES;
import static io.mirrorctl.core.format.ChecksumArea.MARKS_PER_BLOCK;
import static io.mirrorctl.core.format.ChecksumArea.MAX_VALUES_PER_PAGE;

import io.mirrorctl.core.block.AlignedBuffers;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.checksum.BlockChecksums;
import io.mirrorctl.core.format.AlignedReader;
import io.mirrorctl.core.format.BitmapArea;
import io.mirrorctl.core.format.BitmapHeaderReadResult;
import io.mirrorctl.core.format.BitmapSlotImage;
import io.mirrorctl.core.format.BlankDiskScanner;
import io.mirrorctl.core.format.ChecksumArea;
import io.mirrorctl.core.format.ChecksumCodec;
import io.mirrorctl.core.format.ChecksumKind;
import io.mirrorctl.core.format.MemberMetadata;
import io.mirrorctl.core.format.Superblock;
import io.mirrorctl.core.format.SuperblockReadResult;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.util.BitSet;
import java.util.Optional;
import java.util.UUID;

/**
 * A copy of a member's superblock, bitmaps and checksum area as they were when a snapshot was
 * activated. The copy yields the checksums that were valid then; see docs/protocols/checksums.md.
 * Metadata is never cloned, because overwriting a shared block fails in a full pool.
 *
 * <p>Threading: one thread at a time.
 */
final class PreservedMetadata {
  private static final int PAGES_PER_READ = 64;

  /** The properties of a member that determine where its data and its checksums are. */
  record Geometry(UUID array, long dataOffset, long sizeBytes, int slots) {
    /** Returns the geometry, or empty if the metadata is not that of a volume's member. */
    static Optional<Geometry> of(MemberMetadata metadata) {
      return metadata.superblock() instanceof SuperblockReadResult.Valid(Superblock superblock)
          ? Optional.of(
              new Geometry(
                  superblock.setUuid(),
                  superblock.dataOffset() * SECTOR_BYTES,
                  superblock.size() * SECTOR_BYTES,
                  metadata.bitmapArea().map(BitmapArea::slots).orElse(1)))
          : Optional.empty();
    }

    long dataEnd() {
      return dataOffset + sizeBytes;
    }
  }

  private final Geometry geometry;
  private final ChecksumArea area;
  private final BlockDevice scratch;

  /** The pages that describe only zeroes. A sparse volume has many, so they are not copied. */
  private final BitSet zeroPages = new BitSet();

  private final BitSet combinedPages = new BitSet();

  /** The pages that their groups list as omitted, which applies only if their blocks are blank. */
  private final BitSet listedPages = new BitSet();

  private final BitSet writtenPages = new BitSet();

  PreservedMetadata(Geometry geometry, BlockDevice scratch) {
    this.geometry = geometry;
    this.area = new ChecksumArea(geometry.sizeBytes(), geometry.slots(), MAX_VALUES_PER_PAGE);
    this.scratch = scratch;
  }

  /** Copies whole blocks from outside the member's data area, at most 1 MiB. */
  void copy(BlockDevice member, long offset, int length) throws IOException {
    ByteBuffer buffer = AlignedBuffers.shared().acquire(length);
    try {
      member.read(offset, buffer.duplicate());
      int start = 0;
      for (int at = 0; at <= length; at += BLOCK_BYTES) {
        if (at == length || !needsCopy(offset + at, buffer.slice(at, BLOCK_BYTES))) {
          if (start < at) {
            scratch.write(offset + start, buffer.slice(start, at - start));
          }
          start = at + BLOCK_BYTES;
        }
      }
    } finally {
      AlignedBuffers.shared().release(buffer);
    }
  }

  private boolean needsCopy(long offset, ByteBuffer block) {
    if (BlankDiskScanner.isZero(block)) {
      return false;
    }
    long page = (offset - geometry.dataOffset() - area.pageOffset(0)) / BLOCK_BYTES;
    if (page < 0 || page >= area.pages()) {
      return true;
    }
    note((int) page, decode((int) page, block));
    return !zeroPages.get((int) page);
  }

  private void note(int page, ChecksumCodec.Page values) {
    writtenPages.set(page);
    combinedPages.set(page, values.combined());
    zeroPages.set(page, describesZeroes(page, values));
    if (area.mayOmitPages() && page == ChecksumArea.leaderOf(page)) {
      values.omitted().stream().forEach(index -> listedPages.set(page + index));
    }
  }

  private boolean describesZeroes(int page, ChecksumCodec.Page values) {
    int count = area.valueCount(page);
    for (int i = 0; i < count; i++) {
      if (values.value(i) != ManifestLayout.ZERO_BLOCK) {
        return false;
      }
    }
    return true;
  }

  private ChecksumCodec.Page decode(int page, ByteBuffer block) {
    return ChecksumCodec.decodePage(block, geometry.array(), page).orElse(ChecksumCodec.Page.EMPTY);
  }

  /** Returns the checksums of the copy, which must be complete. */
  ValidChecksums validChecksums() throws IOException {
    MemberMetadata metadata = MemberMetadata.read(scratch);
    if (!Geometry.of(metadata).equals(Optional.of(geometry))) {
      throw new IOException("the volume was resized, or its member is damaged; try again");
    }
    listedPages.andNot(writtenPages);
    zeroPages.or(listedPages);
    return new ValidChecksums(metadata);
  }

  /** The stored checksums that no bitmap bit and no mark invalidates. */
  final class ValidChecksums {
    private final AlignedReader reader = new AlignedReader(scratch);

    /** The pages that are marked, or all pages if the metadata permits no checksum to be used. */
    private final BitSet marked = new BitSet();

    private final BitSet dirtyChunks = new BitSet();
    private final long chunkBytes;
    private ByteBuffer window = ByteBuffer.allocate(0);
    private int firstPageOfWindow;

    private ValidChecksums(MemberMetadata metadata) throws IOException {
      chunkBytes =
          metadata.bitmapArea().map(slots -> slots.geometry().chunkBytes()).orElse(1L << 30);
      if (!areMaintained(metadata)) {
        marked.set(0, area.pages());
        return;
      }
      for (int slot = 0; slot < geometry.slots(); slot++) {
        addBits(metadata.readSlot(scratch, slot));
        addMarks(slot);
      }
    }

    private boolean areMaintained(MemberMetadata metadata) throws IOException {
      return metadata.superblock() instanceof SuperblockReadResult.Valid(Superblock superblock)
          && superblock.keepsChecksums()
          && metadata.bitmapArea().isPresent()
          && metadata.bitmapHeaders().stream()
              .allMatch(BitmapHeaderReadResult.Valid.class::isInstance)
          && label().isPresent();
    }

    private Optional<ChecksumCodec.Label> label() throws IOException {
      if (geometry.dataOffset() + area.end() > scratch.sizeBytes()) {
        return Optional.empty();
      }
      return ChecksumCodec.decodeLabel(
              reader.read(geometry.dataEnd(), BLOCK_BYTES),
              geometry.array(),
              geometry.sizeBytes(),
              geometry.slots())
          .filter(label -> label.area().equals(area));
    }

    /** Returns the kind of the checksums, which the pages show even if the label is damaged. */
    ChecksumKind kind() throws IOException {
      Optional<ChecksumKind> labelled = label().map(ChecksumCodec.Label::kind);
      ChecksumKind ofPages =
          combinedPages.stream().anyMatch(page -> labelled.isEmpty() || !marked.get(page))
              ? ChecksumKind.CONVERTING
              : ChecksumKind.CRC32C;
      return labelled.map(ofPages::atLeast).orElse(ofPages);
    }

    private void addBits(BitmapSlotImage slot) {
      slot.dirtyRanges().forEach(r -> dirtyChunks.set((int) r.first(), (int) r.last() + 1));
      // After an interrupted grow, a slot can cover less than the array.
      int covered = (int) slot.geometry().chunks();
      int chunks = (int) Math.ceilDiv(geometry.sizeBytes(), chunkBytes);
      dirtyChunks.set(Math.min(covered, chunks), chunks);
    }

    private void addMarks(int slot) throws IOException {
      for (int index = 0; index < area.markBlocks(); index++) {
        int first = index * MARKS_PER_BLOCK;
        ByteBuffer block =
            reader.read(geometry.dataOffset() + area.markBlockOffset(slot, index), BLOCK_BYTES);
        ChecksumCodec.decodeMarks(block, geometry.array(), slot, index)
            .ifPresentOrElse(
                marks -> marks.stream().forEach(page -> marked.set(first + page)),
                () -> marked.set(first, first + MARKS_PER_BLOCK));
      }
    }

    ChecksumArea area() {
      return area;
    }

    /** Returns true only if no valid checksum of a page describes anything but zeroes. */
    boolean permitsZeroes(int page) {
      return marked.get(page) || zeroPages.get(page);
    }

    /** Returns the checksums of the blocks that a page covers, without the invalid ones. */
    BlockChecksums of(int page) throws IOException {
      SectorRange range = area.rangeOf(page);
      if (marked.get(page)) {
        return BlockChecksums.none(range);
      }
      BlockChecksums valid = zeroPages.get(page) ? BlockChecksums.ofZeroes(range) : read(page);
      long end = range.startBytes() + range.lengthBytes();
      for (long chunk = range.startBytes() / chunkBytes; chunk * chunkBytes < end; chunk++) {
        if (dirtyChunks.get((int) chunk)) {
          valid.clear(SectorRange.coveringBytes(chunk * chunkBytes, chunkBytes));
        }
      }
      return valid;
    }

    private BlockChecksums read(int page) throws IOException {
      if (page < firstPageOfWindow || page - firstPageOfWindow >= window.limit() / BLOCK_BYTES) {
        firstPageOfWindow = page;
        window =
            reader.read(
                geometry.dataOffset() + area.pageOffset(page), PAGES_PER_READ * BLOCK_BYTES);
      }
      ChecksumCodec.Page values =
          decode(page, window.slice((page - firstPageOfWindow) * BLOCK_BYTES, BLOCK_BYTES));
      BlockChecksums stored = BlockChecksums.none(area.rangeOf(page));
      for (long block = stored.firstBlock(); block < stored.endBlock(); block++) {
        stored.set(block, values.value((int) (block - stored.firstBlock())));
      }
      return stored;
    }
  }
}
