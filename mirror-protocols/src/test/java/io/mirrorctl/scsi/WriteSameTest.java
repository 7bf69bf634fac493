package io.mirrorctl.scsi;

import static io.mirrorctl.scsi.Initiator.details;
import static org.assertj.core.api.Assertions.assertThat;

import java.util.Arrays;
import org.junit.jupiter.api.Test;

class WriteSameTest {
  private static final int BLOCK = 512;

  private final MemoryDisk disk = new MemoryDisk(1 << 20);
  private final Initiator initiator = new Initiator(Initiator.targetOf(disk, BLOCK), 1);
  private final byte[] block = new byte[BLOCK];

  @Test
  void aBlockIsRepeatedOverTheRange() {
    for (int i = 0; i < BLOCK; i++) {
      block[i] = (byte) i;
    }
    assertThat(details(initiator.run("41 00 00000005 00 00c8 00", block))).isEqualTo("GOOD");
    byte[] content = disk.content();
    for (int at = 0; at < 210; at++) {
      byte[] expected = at >= 5 && at < 205 ? block : new byte[BLOCK];
      assertThat(Arrays.copyOfRange(content, at * BLOCK, (at + 1) * BLOCK))
          .as("block %d", at)
          .isEqualTo(expected);
    }
  }

  @Test
  void zeroesAreNotSentOneByOne() {
    assertThat(details(initiator.run("93 00 0000000000000001 00000100 00 00", block)))
        .isEqualTo("GOOD");
    assertThat(details(initiator.run("93 01 0000000000000001 00000100 00 00"))).isEqualTo("GOOD");
    assertThat(disk.takeCalls()).containsExactly("zero 512+131072", "zero 512+131072");
    assertThat(disk.isAllocated(1)).isTrue();
  }

  /** Blocks are not deallocated if they would then read differently from the data that was sent. */
  @Test
  void writingZeroesDeallocatesBlocks() {
    Arrays.fill(block, (byte) 7);
    assertThat(details(initiator.run("41 08 00000001 00 0002 00", block))).isEqualTo("GOOD");
    assertThat(disk.content()[BLOCK]).isEqualTo((byte) 7);
    assertThat(disk.isAllocated(1)).isTrue();
    assertThat(details(initiator.run("41 08 00000001 00 0002 00", new byte[BLOCK])))
        .isEqualTo("GOOD");
    assertThat(disk.content()).containsOnly(0);
    assertThat(disk.isAllocated(1)).isFalse();
  }

  @Test
  void aZeroBlockCountMeansUpToTheEnd() {
    Arrays.fill(block, (byte) 7);
    assertThat(details(initiator.run("41 00 000007fe 00 0000 00", block))).isEqualTo("GOOD");
    assertThat(disk.content()[2046 * BLOCK - 1]).isZero();
    assertThat(Arrays.copyOfRange(disk.content(), 2046 * BLOCK, 2048 * BLOCK)).containsOnly(7);
    assertThat(details(initiator.run("41 00 00000800 00 0000 00", block))).isEqualTo("GOOD");

    var large = new Initiator(Initiator.targetOf(new MemoryDisk(17 << 20), BLOCK), 1);
    assertThat(details(large.run("41 00 00000000 00 0000 00", block)))
        .as("more than the longest WRITE SAME")
        .isEqualTo("5/2400 in byte 7");
  }

  @Test
  void invalidCommandsAreRefused() {
    assertThat(details(initiator.run("93 00 0000000000000000 00008001 00 00", block)))
        .as("beyond the unit")
        .isEqualTo("5/2100");
    assertThat(details(initiator.run("93 18 0000000000000000 00000001 00 00", block)))
        .as("anchored")
        .isEqualTo("5/2400 in byte 1 bit 4");
    assertThat(details(initiator.run("41 00 00000000 00 0001 00", new byte[BLOCK / 2])))
        .as("half a block")
        .startsWith("5/");
    assertThat(disk.takeCalls()).isEmpty();
  }

  @Test
  void blocksOfAThickUnitAreNotDeallocated() {
    Initiator thick = new Initiator(Initiator.targetOf(disk, Initiator.thick(BLOCK)), 1);
    assertThat(details(thick.run("41 08 00000000 00 0001 00", block)))
        .isEqualTo("5/2400 in byte 1 bit 3");
    assertThat(details(thick.run("41 00 00000000 00 0001 00", block))).isEqualTo("GOOD");
  }
}
