package io.mirrorctl.dlm.cluster;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.dlm.store.Bytes;
import java.util.List;
import org.junit.jupiter.api.Test;

class SlotLockValueTest {
  @Test
  void aBlockIsReadAsItWasWritten() {
    for (List<SectorRange> windows :
        List.of(
            List.<SectorRange>of(),
            List.of(new SectorRange(0, 1)),
            List.of(SectorRange.ofLength(1L << 40, 0xFFFF_FFFFL)),
            List.of(new SectorRange(65536, 131072), new SectorRange(0, 65536)))) {
      var block = new SlotLockValue(true, windows);
      assertThat(block.encode().size()).isEqualTo(64);
      assertThat(SlotLockValue.decode(block.encode())).isEqualTo(block);
    }
    assertThat(SlotLockValue.decode(SlotLockValue.EMPTY.encode())).isEqualTo(SlotLockValue.EMPTY);
    assertThat(SlotLockValue.EMPTY.encode()).isEqualTo(Bytes.of(new byte[64]));
  }

  @Test
  void theBytesAreThoseOfTheDocument() {
    var block =
        new SlotLockValue(true, List.of(new SectorRange(0x100, 0x180), new SectorRange(2, 5)));
    assertThat(block.encode().toString())
        .startsWith("0101000000000000" + "0001000000000000" + "80000000")
        .contains("0200000000000000" + "03000000" + "00".repeat(32));
  }

  @Test
  void whatIsNoBlockIsRefusedWithAReason() {
    byte[] other = new SlotLockValue(true, List.of()).encode().toArray();
    other[0] = 2;
    assertThatThrownBy(() -> SlotLockValue.decode(Bytes.of(other)))
        .isInstanceOf(IllegalArgumentException.class)
        .hasMessage("version 2, not 1");
    byte[] flagged = new SlotLockValue(true, List.of()).encode().toArray();
    flagged[1] = 3;
    assertThatThrownBy(() -> SlotLockValue.decode(Bytes.of(flagged)))
        .isInstanceOf(IllegalArgumentException.class)
        .hasMessage("byte 1 has an unexpected value");
  }

  @Test
  void theNamesOfTheLocksAreThoseOfLinux() {
    assertThat(SlotLockValue.resource(0)).isEqualTo("bitmap0000");
    assertThat(SlotLockValue.resource(12)).isEqualTo("bitmap0012");
  }
}
