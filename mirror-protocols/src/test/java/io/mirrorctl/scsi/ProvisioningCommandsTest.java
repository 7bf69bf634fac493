package io.mirrorctl.scsi;

import static io.mirrorctl.scsi.Initiator.outcome;
import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.scsi.ProvisioningCommands.BlockRuns;
import java.nio.ByteBuffer;
import java.util.ArrayList;
import java.util.List;
import org.junit.jupiter.api.Test;

class ProvisioningCommandsTest {
  private static final int BLOCKS = 2048;

  private final MemoryDisk disk = new MemoryDisk(BLOCKS * 512);
  private final Initiator initiator = new Initiator(Initiator.targetOf(disk, 512), 1);

  /** Builds a parameter list from pairs of first block and block count. */
  private static byte[] list(long... ranges) {
    ByteBuffer list = ByteBuffer.allocate(8 + ranges.length * 8);
    list.putShort((short) (list.limit() - 2)).putShort((short) (list.limit() - 8)).putInt(0);
    for (int i = 0; i < ranges.length; i += 2) {
      list.putLong(ranges[i]).putInt((int) ranges[i + 1]).putInt(0);
    }
    return list.array();
  }

  private String unmap(byte[] list) {
    return outcome(initiator.run("42 00 00000000 00 %04x 00".formatted(list.length), list));
  }

  private void write(int first, int blocks) {
    byte[] data = new byte[blocks * 512];
    data[0] = 1;
    assertThat(outcome(initiator.run("2a 00 %08x 00 %04x 00".formatted(first, blocks), data)))
        .isEqualTo("GOOD");
    disk.takeCalls();
  }

  /** Returns the provisioning status as runs of blocks, such as {@code 0+5 mapped}. */
  private List<String> status(Initiator who, long first, int allocation) {
    ByteBuffer data =
        ByteBuffer.wrap(
            Initiator.bytes(who.run("9e 12 %016x %08x 00 00".formatted(first, allocation))));
    assertThat(data.getInt()).isEqualTo(data.limit() - 4);
    var runs = new ArrayList<String>();
    for (data.position(8); data.hasRemaining(); data.position(data.position() + 3)) {
      runs.add(
          "%d+%d %s".formatted(data.getLong(), data.getInt(), data.get() == 0 ? "mapped" : "free"));
    }
    return runs;
  }

  @Test
  void unmappedBlocksReadAsZeroes() {
    write(0, 64);
    assertThat(unmap(list(3, 4, 60, 100, 5, 1))).isEqualTo("GOOD");
    assertThat(disk.takeCalls())
        .containsExactly("zero 1536+2048", "zero 30720+51200", "zero 2560+512");
    assertThat(status(initiator, 0, 1000))
        .containsExactly("0+3 mapped", "3+4 free", "7+53 mapped", "60+1988 free");
  }

  @Test
  void anEmptyUnmapSucceeds() {
    assertThat(unmap(list())).isEqualTo("GOOD");
    assertThat(unmap(list(BLOCKS, 0, 0, 0))).isEqualTo("GOOD");
    assertThat(outcome(initiator.run("42 00 00000000 00 0000 00"))).isEqualTo("GOOD");
    assertThat(disk.takeCalls()).isEmpty();
  }

  @Test
  void aListWithAnErrorIsRefusedAsAWhole() {
    assertThat(unmap(list(0, 5, BLOCKS, 1))).isEqualTo("5/2100");
    assertThat(unmap(list(0, 5, -1, 0))).isEqualTo("5/2100");
    assertThat(unmap(new byte[7])).isEqualTo("5/1a00");
    byte[] cut = java.util.Arrays.copyOf(list(0, 5, 7, 1), 39);
    assertThat(unmap(cut)).isEqualTo("5/1a00");
    assertThat(outcome(initiator.run("42 00 00000000 00 0028 00", list(0, 5))))
        .as("less than the CDB specifies")
        .isEqualTo("5/1a00");
    assertThat(disk.takeCalls()).isEmpty();
  }

  @Test
  void theStatusStartsAtTheRequestedBlockAndFillsTheAllocationLength() {
    write(10, 10);
    write(30, 10);
    assertThat(status(initiator, 15, 24)).containsExactly("15+5 mapped");
    assertThat(status(initiator, 15, 60))
        .containsExactly("15+5 mapped", "20+10 free", "30+10 mapped");
    assertThat(status(initiator, BLOCKS - 1, 24)).containsExactly("2047+1 free");
    assertThat(outcome(initiator.run("9e 12 0000000000000800 00000018 00 00"))).isEqualTo("5/2100");
  }

  @Test
  void aBlockWithAMappedPartIsMapped() {
    write(9, 6);
    Initiator large = new Initiator(Initiator.targetOf(disk, 4096), 2);
    assertThat(status(large, 0, 1000)).containsExactly("0+1 free", "1+1 mapped", "2+254 free");
  }

  @Test
  void aThickUnitDeallocatesNothing() {
    Initiator thick = new Initiator(Initiator.targetOf(disk, Initiator.thick(512)), 1);
    assertThat(status(thick, 5, 1000)).containsExactly("5+2043 mapped");
    assertThat(outcome(thick.run("42 00 00000000 00 0018 00", list(0, 5)))).isEqualTo("5/2000");
  }

  /** The response must have room for as many descriptors as the blocks require. */
  @Test
  void aLongExtentIsSplitAcrossDescriptors() {
    var runs = new BlockRuns(1, 512, 100);
    runs.addMapped(10L << 40);
    ByteBuffer data = runs.encode();
    assertThat(data.limit()).isEqualTo(8 + 5 * 16);
    long next = 1;
    for (int at = 8; at < data.limit(); at += 16) {
      assertThat(data.getLong(at)).isEqualTo(next);
      next += Integer.toUnsignedLong(data.getInt(at + 8));
    }
    assertThat(next).isEqualTo(1 + 5 * 0xffffffffL);
  }
}
