package io.mirrorctl.core.format;

import static java.nio.charset.StandardCharsets.US_ASCII;
import static org.assertj.core.api.Assertions.assertThat;

import com.google.common.hash.Hashing;
import com.google.common.primitives.ImmutableIntArray;
import io.mirrorctl.core.format.ChecksumCodec.Label;
import io.mirrorctl.core.format.ChecksumCodec.Page;
import java.nio.ByteBuffer;
import java.nio.ByteOrder;
import java.util.Arrays;
import java.util.BitSet;
import java.util.List;
import java.util.UUID;
import java.util.function.Consumer;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;

/** The bytes in these tests are written out literally, following docs/reference/formats.md. */
class ChecksumCodecTest {
  private static final UUID ARRAY = Samples.ARRAY;
  private static final long BYTES = 200_000_000_512L;
  private static final ChecksumArea AREA = new ChecksumArea(BYTES, 4, 1000);

  private static ByteBuffer literalBlock(String magic, Consumer<ByteBuffer> fields) {
    ByteBuffer block = ByteBuffer.allocate(4096);
    block.put(0, magic.getBytes(US_ASCII));
    block.putLong(24, ARRAY.getMostSignificantBits()).putLong(32, ARRAY.getLeastSignificantBits());
    fields.accept(block.order(ByteOrder.LITTLE_ENDIAN).putInt(16, 1));
    return block.putInt(20, Hashing.crc32c().hashBytes(block.array()).asInt());
  }

  private static ByteBuffer encoded(Consumer<ByteBuffer> encoder) {
    ByteBuffer block = ByteBuffer.allocate(4096);
    Arrays.fill(block.array(), (byte) 0xA5); // Simulate leftover data in a pooled buffer.
    encoder.accept(block);
    return block;
  }

  private static ByteBuffer page() {
    return literalBlock(
        "MirrorSumsValue\n", b -> b.putLong(40, 7).putLong(48, 3).putInt(96, 11).putInt(104, -2));
  }

  @Test
  void theBlocksAreStoredAfterTheData() {
    long label = 200_000_004_096L;
    assertThat(ChecksumArea.labelOffset(BYTES)).isEqualTo(label);
    assertThat(AREA.pages()).isEqualTo(48_829);
    assertThat(AREA.markBlockOffset(1, 1)).isEqualTo(label + (1 + 2 + 1) * 4096);
    assertThat(AREA.pageOffset(7)).isEqualTo(label + (1 + 4 * 2 + 7) * 4096);
    assertThat(AREA.end()).isEqualTo(label + (1 + 4 * 2 + 48_829) * 4096L);
  }

  @Test
  void aLabelIsValidOnlyForItsArraySizeAndSlotCount() {
    ByteBuffer bytes =
        literalBlock(
            "MirrorSumsLabel\n",
            b -> b.putLong(40, BYTES).putInt(48, 4).putInt(52, 1000).putInt(56, 1));
    var label = new Label(AREA, true, ChecksumKind.CRC32C);

    assertThat(encoded(b -> ChecksumCodec.encodeLabel(b, ARRAY, label))).isEqualTo(bytes);
    assertThat(ChecksumCodec.decodeLabel(bytes, ARRAY, BYTES, 4)).hasValue(label);
    assertThat(ChecksumCodec.decodeLabel(bytes, ARRAY, BYTES + 512, 4)).isEmpty();
    assertThat(ChecksumCodec.decodeLabel(bytes, ARRAY, BYTES, 1)).isEmpty();
  }

  @Test
  void marksAreValidOnlyAtTheirOwnPosition() {
    ByteBuffer bytes =
        literalBlock(
            "MirrorSumsMarks\n",
            b -> b.putLong(40, 1).putLong(48, 2).put(97, (byte) 2).put(4095, (byte) 0x80));
    var marks = new BitSet();
    marks.set(9);
    marks.set(31_999);

    assertThat(encoded(b -> ChecksumCodec.encodeMarks(b, ARRAY, 2, 1, marks))).isEqualTo(bytes);
    assertThat(ChecksumCodec.decodeMarks(bytes, ARRAY, 2, 1)).hasValue(marks);
    assertThat(ChecksumCodec.decodeMarks(bytes, ARRAY, 1, 1)).isEmpty();
    assertThat(ChecksumCodec.decodeMarks(bytes, ARRAY, 2, 0)).isEmpty();
  }

  @Test
  void aPageIsValidOnlyForItsPositionAndArray() {
    var page = new Page(3, ImmutableIntArray.of(11, 0, -2), false);

    assertThat(encoded(b -> ChecksumCodec.encodePage(b, ARRAY, 7, page))).isEqualTo(page());
    Page read = ChecksumCodec.decodePage(page(), ARRAY, 7).orElseThrow();
    assertThat(read.number()).isEqualTo(3);
    assertThat(read.values().subArray(0, 4).asList()).containsExactly(11, 0, -2, 0);
    assertThat(ChecksumCodec.decodePage(page(), ARRAY, 8)).isEmpty();
    assertThat(ChecksumCodec.decodePage(page(), new UUID(1, 2), 7)).isEmpty();
  }

  @Test
  void changedBytesAndLaterVersionsAreRejected() {
    for (int at = 0; at < 4096; at++) {
      ByteBuffer bytes = page();
      bytes.put(at, (byte) (bytes.get(at) ^ 1));
      assertThat(ChecksumCodec.decodePage(bytes, ARRAY, 7)).as("byte %d", at).isEmpty();
    }
    assertThat(
            ChecksumCodec.decodePage(
                literalBlock("MirrorSumsValue\n", b -> b.putInt(16, 3)), ARRAY, 0))
        .isEmpty();
  }

  @ParameterizedTest
  @CsvSource({"UNDECIDED, 1, 2", "CRC32C, 1, 0", "CONVERTING, 2, 4", "COMBINED, 2, 0"})
  void theKindDeterminesTheVersionAndTheFlags(ChecksumKind kind, int version, int flags) {
    var array = new UUID(1, 2);
    var label = new Label(AREA, false, kind);
    ByteBuffer block = ByteBuffer.allocate(4096).order(ByteOrder.LITTLE_ENDIAN);

    ChecksumCodec.encodeLabel(block, array, label);
    assertThat(List.of(block.getInt(16), block.getInt(56))).containsExactly(version, flags);
    assertThat(ChecksumCodec.decodeLabel(block, array, AREA.arrayBytes(), AREA.slots()))
        .contains(label);

    ChecksumCodec.encodePage(
        block, array, 0, new Page(1, ImmutableIntArray.of(1), kind.combines()));
    assertThat(block.getInt(16)).isEqualTo(version);
  }

  @Test
  void aPageListsTheOmittedPagesOfItsGroup() {
    ByteBuffer bytes =
        literalBlock(
            "MirrorSumsValue\n",
            b -> b.putLong(40, 256).putLong(48, 3).put(64, (byte) 2).put(95, (byte) 0x80));

    Page read = ChecksumCodec.decodePage(bytes, ARRAY, 256).orElseThrow();
    assertThat(read.omitted().stream()).containsExactly(1, 255);
    assertThat(encoded(b -> ChecksumCodec.encodePage(b, ARRAY, 256, read))).isEqualTo(bytes);
    assertThat(ChecksumCodec.decodePage(page(), ARRAY, 7).orElseThrow().omitted().stream())
        .isEmpty();
    assertThat(Page.OMITTED.values().asList()).hasSize(1000).containsOnly(0x98f94189);
  }
}
