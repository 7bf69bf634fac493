package io.mirrorctl.core.bitmap;

import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.core.RandomValues;
import java.nio.ByteBuffer;
import java.util.BitSet;
import java.util.Random;
import org.junit.jupiter.api.Test;

class BitmapSlotBitsTest {

  private static ByteBuffer encode(BitmapSlotBits bits, int page) {
    ByteBuffer into = ByteBuffer.allocate(BitmapPage.BYTES);
    java.util.Arrays.fill(into.array(), 256, BitmapPage.BYTES, (byte) 0x55);
    bits.encode(page, into);
    return into;
  }

  @Test
  void eachChunkMapsToABitAfterTheHeader() {
    BitmapSlotBits bits = new BitmapSlotBits(100);
    bits.set(0);
    bits.set(11);
    bits.set(99);
    ByteBuffer page = encode(bits, 0);
    assertThat(page.get(256)).isEqualTo((byte) 0x01);
    assertThat(page.get(257)).isEqualTo((byte) 0x08);
    assertThat(page.get(256 + 12)).isEqualTo((byte) 0x08);
    BitSet all = BitSet.valueOf(page.slice(256, BitmapPage.BYTES - 256));
    assertThat(all.cardinality()).isEqualTo(3);
  }

  @Test
  void aPageHolds30720ChunksBehindTheHeaderAndTheOthers32768() {
    assertThat(new BitmapSlotBits(30720).pageCount()).isEqualTo(1);
    assertThat(new BitmapSlotBits(30721).pageCount()).isEqualTo(2);
    assertThat(new BitmapSlotBits(30720 + 32768).pageCount()).isEqualTo(2);
    assertThat(new BitmapSlotBits(30720 + 32768 + 1).pageCount()).isEqualTo(3);
    assertThat(BitmapSlotBits.pageOf(30719)).isEqualTo(0);
    assertThat(BitmapSlotBits.pageOf(30720)).isEqualTo(1);

    BitmapSlotBits bits = new BitmapSlotBits(70000);
    bits.set(30719);
    bits.set(30720);
    bits.set(30720 + 32768);
    assertThat(encode(bits, 0).get(4095)).isEqualTo((byte) 0x80);
    assertThat(encode(bits, 1).get(0)).isEqualTo((byte) 0x01);
    assertThat(encode(bits, 2).get(0)).isEqualTo((byte) 0x01);
  }

  @Test
  void bitsBeyondTheLastChunkAreNeverSet() {
    BitmapSlotBits bits = new BitmapSlotBits(70);
    assertThat(bits.merge(1, -1L)).isEqualTo(0x3f);
    assertThat(bits.count()).isEqualTo(6);
    ByteBuffer page = encode(bits, 0);
    assertThat(page.get(256 + 8)).isEqualTo((byte) 0x3f);
    assertThat(page.slice(256 + 9, BitmapPage.BYTES - 256 - 9))
        .isEqualTo(ByteBuffer.allocate(BitmapPage.BYTES - 256 - 9));
  }

  @Test
  void aBitIsStableFromItsPageWriteUntilThePageIsEncodedWithoutIt() {
    BitmapSlotBits bits = new BitmapSlotBits(70);
    bits.set(3);
    assertThat(bits.areStable(3, 3)).isFalse();
    ByteBuffer with = encode(bits, 0);
    bits.set(4);
    bits.onPageWritten(0, with);
    assertThat(bits.areStable(3, 3)).isTrue();
    assertThat(bits.areStable(4, 4)).isFalse();
    assertThat(bits.areStable(3, 4)).isFalse();
    bits.clear(3);
    assertThat(bits.areStable(3, 3)).isTrue();
    encode(bits, 0);
    assertThat(bits.areStable(3, 3)).isFalse();
  }

  @Test
  void aBitSetDuringAPageWriteIsNotStableWhenThatWriteCompletes() {
    BitmapSlotBits bits = new BitmapSlotBits(70);
    ByteBuffer without = encode(bits, 0);
    bits.set(3);
    bits.onPageWritten(0, without);
    assertThat(bits.areStable(3, 3)).isFalse();
  }

  @Test
  void shrinkingPermanentlyDiscardsTheBitsBeyondTheEnd() {
    BitmapSlotBits bits = new BitmapSlotBits(200);
    bits.set(60);
    bits.set(70);
    bits.set(130);
    ByteBuffer old = encode(bits, 0);
    bits.onPageWritten(0, old);
    bits.resize(66);
    assertThat(bits.count()).isEqualTo(1);
    bits.onPageWritten(0, old);
    bits.resize(200);
    assertThat(bits.get(60)).isTrue();
    assertThat(bits.areStable(60, 60)).isTrue();
    assertThat(bits.get(70)).isFalse();
    assertThat(bits.areStable(70, 70)).isFalse();
    assertThat(bits.areStable(130, 130)).isFalse();
  }

  @Test
  void findsSetAndClearBitsLikeABitSet() {
    RandomValues.times(
        200, draw -> assertMatchesBitSet(draw.between(1, 400), new Random(draw.anyLong())));
  }

  private static void assertMatchesBitSet(int chunks, Random random) {
    BitmapSlotBits bits = new BitmapSlotBits(chunks);
    BitSet model = new BitSet();
    for (int i = 0; i < chunks; i++) {
      int chunk = random.nextInt(chunks);
      if (random.nextInt(4) == 0) {
        bits.clear(chunk);
        model.clear(chunk);
      } else {
        bits.set(chunk);
        model.set(chunk);
      }
    }
    assertThat(bits.count()).isEqualTo(model.cardinality());
    for (int from = 0; from <= chunks; from++) {
      int set = model.nextSetBit(from);
      assertThat(bits.nextSet(from)).isEqualTo(set < 0 ? chunks : set);
      assertThat(bits.nextClear(from)).isEqualTo(Math.min(chunks, model.nextClearBit(from)));
    }
  }
}
