package io.mirrorctl.core.pool;

import static io.mirrorctl.core.format.ChecksumArea.BLOCK_BYTES;
import static java.nio.charset.StandardCharsets.US_ASCII;

import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.checksum.BlockChecksums;
import io.mirrorctl.core.env.TextRecordReader;
import java.nio.ByteBuffer;
import java.nio.ByteOrder;
import java.util.List;
import java.util.UUID;
import java.util.zip.CRC32C;

/**
 * The layout of a manifest's file; see docs/reference/formats.md. After the header, the file has
 * three levels of <em>pages</em> with 1024 entries each. An entry of level 0 is the checksum of a
 * block of the image, and an entry of a higher level or of the header is the checksum of a page one
 * level below. An entry of 0 stands for zeroes on every level, so a sparse image has a sparse
 * manifest, and a page that has been lost is still detected.
 *
 * @param imageBytes the size of the image
 */
record ManifestLayout(long imageBytes) {
  static final int LEVELS = 3;
  static final int ENTRIES = BLOCK_BYTES / Integer.BYTES;

  /** The checksum of a block of zeroes, with which the entries of level 0 are XORed. */
  static final int ZERO_BLOCK =
      BlockChecksums.ofZeroes(SectorRange.coveringBytes(0, BLOCK_BYTES)).get(0);

  private static final String KIND = "mirrorctl-manifest";
  private static final int TEXT_BYTES = BLOCK_BYTES - Integer.BYTES;

  /**
   * The first block of the file.
   *
   * @param root the entries for the pages of the highest level
   * @param combined whether any checksum may be a combined one
   */
  record Header(SnapshotDescription description, List<Integer> root, boolean combined) {}

  /** Returns the number of image blocks that one entry of a level covers. */
  static long blocksPerEntry(int level) {
    return 1L << (Integer.numberOfTrailingZeros(ENTRIES) * level);
  }

  long blocks() {
    return imageBytes / BLOCK_BYTES;
  }

  long pages(int level) {
    return Math.ceilDiv(blocks(), blocksPerEntry(level + 1));
  }

  long pageOffset(int level, long page) {
    long before = 1 + page;
    for (int higher = level + 1; higher < LEVELS; higher++) {
      before += pages(higher);
    }
    return before * BLOCK_BYTES;
  }

  long fileBytes() {
    return pageOffset(0, pages(0));
  }

  /** Returns the entry for a page that is stored, which is never 0. */
  static int entryFor(ByteBuffer page) {
    int crc = crc(page);
    return crc == 0 ? 1 : crc;
  }

  private static int crc(ByteBuffer bytes) {
    var crc = new CRC32C();
    crc.update(bytes.duplicate());
    return (int) crc.getValue();
  }

  static ByteBuffer newBlock() {
    return ByteBuffer.allocate(BLOCK_BYTES).order(ByteOrder.LITTLE_ENDIAN);
  }

  static ByteBuffer encode(Header header) {
    SnapshotDescription snapshot = header.description();
    var text = new TextRecordReader.Writer(KIND, header.combined() ? 2 : 1);
    text.line("volume", snapshot.id().volume());
    text.line("name", snapshot.id().name());
    text.line("uuid", snapshot.id().uuid());
    text.line("array", snapshot.array());
    text.line("time", snapshot.time());
    text.line("size", snapshot.sizeBytes());
    text.line("sector", snapshot.sectorBytes());
    text.line("root", header.root().stream().map(Integer::toUnsignedString).toArray());
    return blockOf(text.toString());
  }

  /** Returns a block with a text and its checksum. */
  static ByteBuffer blockOf(String text) {
    ByteBuffer block = newBlock().put(0, text.getBytes(US_ASCII));
    return block.putInt(TEXT_BYTES, crc(block.slice(0, TEXT_BYTES)));
  }

  /**
   * Reverses {@link #blockOf}.
   *
   * @throws IllegalArgumentException if the block is damaged
   */
  static String textOf(ByteBuffer block) {
    if (block.getInt(TEXT_BYTES) != crc(block.slice(0, TEXT_BYTES))) {
      throw new IllegalArgumentException("its header does not match its checksum");
    }
    int length = 0;
    while (length < TEXT_BYTES && block.get(length) != 0) {
      length++;
    }
    return US_ASCII.decode(block.slice(0, length)).toString();
  }

  /**
   * Decodes a header.
   *
   * @throws IllegalArgumentException if the block is damaged or has an unknown version
   */
  static Header decode(ByteBuffer block) {
    String text = textOf(block);
    boolean combined = !text.startsWith(KIND + " 1\n");
    return TextRecordReader.read(
        text, KIND, combined ? 2 : 1, lines -> readHeader(lines, combined));
  }

  private static Header readHeader(TextRecordReader lines, boolean combined) {
    var snapshot =
        new SnapshotDescription(
            new SnapshotId(
                lines.value("volume"), lines.value("name"), UUID.fromString(lines.value("uuid"))),
            UUID.fromString(lines.value("array")),
            SnapshotDescription.parseTime(lines.value("time")),
            lines.number("size", 0, Long.MAX_VALUE),
            (int) lines.number("sector", 0, BLOCK_BYTES));
    int count = (int) new ManifestLayout(snapshot.sizeBytes()).pages(LEVELS - 1);
    return new Header(
        snapshot,
        lines.words("root", count).stream()
            .map(word -> (int) lines.parseNumber(word, 0, 0xFFFF_FFFFL))
            .toList(),
        combined);
  }
}
