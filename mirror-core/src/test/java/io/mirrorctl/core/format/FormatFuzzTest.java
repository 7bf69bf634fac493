package io.mirrorctl.core.format;

import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.fuzz.FuzzTests;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.nio.ByteOrder;
import java.util.Arrays;
import java.util.UUID;
import java.util.stream.Stream;
import java.util.zip.CRC32C;
import org.junit.jupiter.api.DynamicTest;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.TestFactory;

/** Fuzzes the parsers of on-disk structures, which any program may have written. */
@Tag("slow")
class FormatFuzzTest {
  private static final long DEVICE_SECTORS = 1 << 20;
  private static final int HEAD_BYTES = 32768;
  private static final int PAGE = 4096;

  @TestFactory
  Stream<DynamicTest> whateverStandsOnAMemberIsReadOrRefused() {
    return FuzzTests.of(FormatFuzzTest.class);
  }

  /** Parses a superblock, once unchanged and once with a corrected checksum. */
  static void superblock(byte[] input) {
    ByteBuffer block = littleEndian(Arrays.copyOf(input, SuperblockCodec.BLOCK_BYTES));
    read(block);
    MutatedMember.repairChecksum(block);
    read(block);
  }

  private static ByteBuffer littleEndian(byte[] bytes) {
    return ByteBuffer.wrap(bytes).order(ByteOrder.LITTLE_ENDIAN);
  }

  private static void read(ByteBuffer block) {
    SuperblockReadResult read = SuperblockCodec.decode(block, 8, DEVICE_SECTORS);
    read.examinable().ifPresent(MetadataFuzzTest::use);
    if (read instanceof SuperblockReadResult.Valid(Superblock s)) {
      MetadataFuzzTest.assertInside(s, DEVICE_SECTORS);
    }
  }

  static void bitmapHeader(byte[] input) {
    BitmapHeaderReadResult read = BitmapHeaderCodec.decode(ByteBuffer.wrap(input));
    if (read instanceof BitmapHeaderReadResult.Valid(BitmapHeader header)) {
      assertThat(BitmapHeaderCodec.decode(BitmapHeaderCodec.encode(header))).isEqualTo(read);
      assertThat(header.slots()).isBetween(1, BitmapHeaderCodec.MAX_NODES);
      assertThat(header.geometry().chunks() * header.chunksize() / SectorRange.SECTOR_BYTES)
          .isGreaterThanOrEqualTo(header.syncSize());
    }
  }

  /** Parses a bad-block log. The first byte of the input is its shift. */
  static void badBlockLog(byte[] input) {
    if (input.length == 0) {
      return;
    }
    int shift = input[0];
    ByteBuffer log = ByteBuffer.wrap(input, 1, Math.min(input.length - 1, PAGE));
    if (BadBlockLog.decode(log, shift, DEVICE_SECTORS)
        instanceof BadBlockLogReadResult.Valid(BadBlockLog bad)) {
      assertThat(bad.ranges()).allMatch(range -> range.end() <= DEVICE_SECTORS);
      int sectors = 2 * PAGE / SectorRange.SECTOR_BYTES;
      assertThat(bad.fits(shift, sectors)).as("no longer than twice as it was").isTrue();
      assertThat(BadBlockLog.decode(bad.encode(shift, sectors), shift, DEVICE_SECTORS))
          .isEqualTo(new BadBlockLogReadResult.Valid(bad));
    }
  }

  /** Parses a claim of slot 1, once unchanged and once with a corrected checksum. */
  static void claim(byte[] input) {
    ByteBuffer block = littleEndian(Arrays.copyOf(input, OwnershipClaimCodec.BYTES));
    readClaim(block);
    var crc = new CRC32C();
    crc.update(block.putInt(MetadataBlockHeader.AT_CHECKSUM, 0).duplicate());
    readClaim(block.putInt(MetadataBlockHeader.AT_CHECKSUM, (int) crc.getValue()));
  }

  private static void readClaim(ByteBuffer block) {
    OwnershipClaimReadResult read = OwnershipClaimCodec.decode(block, 1);
    if (read instanceof OwnershipClaimReadResult.Valid(OwnershipRecord claim)) {
      ByteBuffer written = ByteBuffer.allocate(PAGE);
      OwnershipClaimCodec.encodeInto(written, claim);
      assertThat(OwnershipClaimCodec.decode(written, 1)).isEqualTo(read);
    }
  }

  /** Parses a checksum label, marks or page, once unchanged and once with a corrected checksum. */
  static void checksums(byte[] input) {
    ByteBuffer block = littleEndian(Arrays.copyOf(input, PAGE));
    readChecksums(block);
    var crc = new CRC32C();
    crc.update(block.putInt(20, 0).duplicate());
    readChecksums(block.putInt(20, (int) crc.getValue()));
  }

  /** Parses the fields of a damage record, after a valid header and with a correct checksum. */
  static void damageRecord(byte[] input) {
    var array = new UUID(1, 2);
    ByteBuffer block =
        DamageRecordArea.encode(array, DamageRecordArea.Stored.NONE).order(ByteOrder.LITTLE_ENDIAN);
    block.put(40, input, 0, Math.min(input.length, PAGE - 40));
    int length =
        64
            + 16 * (block.getChar(56) + block.getChar(58) + block.getChar(60))
            + 24 * block.getChar(62);
    MetadataBlockHeader.putChecksum(block, Math.min(PAGE, length));
    DamageRecordArea.decode(block, array)
        .ifPresent(stored ->
            assertThat(DamageRecordArea.decode(DamageRecordArea.encode(array, stored), array))
                .contains(stored));
  }

  /**
   * Reads the block with the expectations taken from the block itself, so that any size and index
   * is accepted.
   */
  private static void readChecksums(ByteBuffer block) {
    UUID array = MdUuid.at(block, 24);
    long bytes = block.getLong(40);
    int index = block.getInt(40);
    int slots = block.getInt(48);
    ByteBuffer written = ByteBuffer.allocate(PAGE);
    ChecksumCodec.decodeLabel(block, array, bytes, slots)
        .ifPresent(label -> {
          ChecksumArea area = label.area();
          assertThat(area.markBlockOffset(0, 0)).isGreaterThan(bytes);
          assertThat(area.pageOffset(0))
              .isGreaterThan(area.markBlockOffset(slots - 1, area.markBlocks() - 1));
          assertThat(area.rangeOf(area.pages() - 1).end()).isEqualTo(bytes / PAGE * 8);
          ChecksumCodec.encodeLabel(written, array, label);
          assertThat(ChecksumCodec.decodeLabel(written, array, bytes, slots)).contains(label);
        });
    ChecksumCodec.decodeMarks(block, array, slots, index)
        .ifPresent(marks -> {
          ChecksumCodec.encodeMarks(written, array, slots, index, marks);
          assertThat(ChecksumCodec.decodeMarks(written, array, slots, index)).contains(marks);
        });
    ChecksumCodec.decodePage(block, array, index)
        .ifPresent(page -> {
          ChecksumCodec.encodePage(written, array, index, page);
          assertThat(ChecksumCodec.decodePage(written, array, index)).contains(page);
        });
  }

  /**
   * Parses a whole member. The first eight bytes are the device's size in sectors, and the rest is
   * its content from offset 4096.
   */
  static void member(byte[] input) throws IOException {
    if (input.length < Long.BYTES) {
      return;
    }
    byte[] head = new byte[HEAD_BYTES];
    int length = Math.min(input.length - Long.BYTES, HEAD_BYTES - PAGE);
    System.arraycopy(input, Long.BYTES, head, PAGE, length);
    MutatedMember.repairChecksum(
        littleEndian(head).slice(PAGE, PAGE).order(ByteOrder.LITTLE_ENDIAN));
    long sectors = littleEndian(input).getLong(0) & ((1L << 44) - 1);
    var device =
        new MemoryImage(head, sectors * SectorRange.SECTOR_BYTES, SectorRange.SECTOR_BYTES);
    assertThat(new MetadataFuzzTest().examine(device)).isPositive();
  }
}
