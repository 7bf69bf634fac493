package io.mirrorctl.cluster;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.dlm.store.Bytes;
import java.util.List;
import org.junit.jupiter.api.Test;

class BitmapSlotLockValueBlockTest {
  @Test
  void aBlockRoundTrips() {
    for (List<SectorRange> windows :
        List.of(
            List.<SectorRange>of(),
            List.of(new SectorRange(0, 1)),
            List.of(SectorRange.ofLength(1L << 40, 0xFFFF_FFFFL)),
            List.of(new SectorRange(65536, 131072), new SectorRange(0, 65536)))) {
      var block = new BitmapSlotLockValueBlock(true, windows);
      assertThat(block.encode().size()).isEqualTo(64);
      assertThat(BitmapSlotLockValueBlock.decode(block.encode())).isEqualTo(block);
    }
    assertThat(BitmapSlotLockValueBlock.decode(BitmapSlotLockValueBlock.EMPTY.encode()))
        .isEqualTo(BitmapSlotLockValueBlock.EMPTY);
    assertThat(BitmapSlotLockValueBlock.EMPTY.encode()).isEqualTo(Bytes.of(new byte[64]));
  }

  @Test
  void theBytesMatchTheDocumentedLayout() {
    var block =
        new BitmapSlotLockValueBlock(
            true, List.of(new SectorRange(0x100, 0x180), new SectorRange(2, 5)));
    assertThat(block.encode().toString())
        .startsWith("0101000000000000" + "0001000000000000" + "80000000")
        .contains("0200000000000000" + "03000000" + "00".repeat(32));
  }

  @Test
  void aMalformedBlockIsRejectedWithAReason() {
    byte[] other = new BitmapSlotLockValueBlock(true, List.of()).encode().toArray();
    other[0] = 2;
    assertThatThrownBy(() -> BitmapSlotLockValueBlock.decode(Bytes.of(other)))
        .isInstanceOf(IllegalArgumentException.class)
        .hasMessage("version 2, not 1");
    byte[] flagged = new BitmapSlotLockValueBlock(true, List.of()).encode().toArray();
    flagged[1] = 3;
    assertThatThrownBy(() -> BitmapSlotLockValueBlock.decode(Bytes.of(flagged)))
        .isInstanceOf(IllegalArgumentException.class)
        .hasMessage("byte 1 has an unexpected value");
  }

  @Test
  void theLockNamesMatchLinux() {
    assertThat(BitmapSlotLockValueBlock.lockName(0)).isEqualTo("bitmap0000");
    assertThat(BitmapSlotLockValueBlock.lockName(12)).isEqualTo("bitmap0012");
  }
}
