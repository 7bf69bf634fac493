package io.mirrorctl.scsi;

import static io.mirrorctl.scsi.Initiator.details;
import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.core.block.DeviceFeature;
import io.mirrorctl.core.block.IoFailure;
import java.nio.ByteBuffer;
import java.util.Arrays;
import java.util.Set;
import java.util.UUID;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;

class WriteAtomicTest {
  private static final int BLOCK = 512;
  private static final LogicalUnitProperties ATOMIC =
      new LogicalUnitProperties(new UUID(1, 2), "data", BLOCK, 4096, true, false, false, true);

  private final MemoryDisk disk = new MemoryDisk(1 << 20, Set.of(DeviceFeature.ATOMIC_WRITES));
  private final Initiator initiator = new Initiator(Initiator.targetOf(disk, ATOMIC), 1);

  private static byte[] filled(int blocks) {
    byte[] data = new byte[blocks * BLOCK];
    Arrays.fill(data, (byte) 'A');
    return data;
  }

  @ParameterizedTest
  @CsvSource({
    "9c 00 0000000000000002 0000 0003 00 00, 3, GOOD, atomic 1024+1536",
    "9c 18 0000000000000000 0000 0100 00 00, 256, GOOD, atomic 0+131072",
    "9c 00 0000000000000000 0000 0101 00 00, 257, 5/2400 in byte 12, ",
    "9c 00 0000000000000000 0000 0003 00 00, 2, 5/2400 in byte 12, ",
    "9c 00 0000000000000000 0001 0001 00 00, 1, 5/2400 in byte 11 bit 0, ",
    "9c 20 0000000000000000 0000 0001 00 00, 1, 5/2400 in byte 1 bit 5, ",
    "9c 00 0000000000000800 0000 0101 00 00, 257, 5/2100, ",
    "9c 00 0000000000000800 0000 0000 00 00, 0, GOOD, "
  })
  void allBlocksAreWrittenAtomically(String cdb, int blocks, String outcome, String call) {
    assertThat(details(initiator.run(cdb, filled(blocks)))).isEqualTo(outcome);
    assertThat(String.join(",", disk.takeCalls())).isEqualTo(call == null ? "" : call);
  }

  @Test
  void aFailureIsReported() {
    disk.fail(1, IoFailure.MEDIUM);
    assertThat(details(initiator.run("9c 00 0000000000000000 0000 0003 00 00", filled(3))))
        .isEqualTo("3/0c00");
  }

  private static int maxAtomicBlocks(Initiator initiator) {
    return ByteBuffer.wrap(Initiator.bytes(initiator.run("12 01 b0 00ff 00"))).getInt(44);
  }

  /** The array keeps a copy of the last atomic write after the unit's last block. */
  @Test
  void sanitizeWipesWhatWasWrittenToo() {
    assertThat(details(initiator.run("48 02 0000000000 0000 00"))).isEqualTo("GOOD");

    assertThat(disk.takeCalls()).first().isEqualTo("atomic 0+1048576");
  }

  @Test
  void aUnitWithoutAtomicWritesRejectsTheOpcode() {
    var other = new Initiator(Initiator.targetOf(disk, Initiator.properties(BLOCK)), 2);

    assertThat(details(other.run("9c 00 0000000000000000 0000 0001 00 00", filled(1))))
        .isEqualTo("5/2000");
    assertThat(maxAtomicBlocks(other)).isZero();
    assertThat(maxAtomicBlocks(initiator)).isEqualTo(256);
  }

  @Test
  void aUnitWhoseArrayHasLostItsRedoAreaRejectsTheOpcode() {
    var bare = new Initiator(Initiator.targetOf(new MemoryDisk(1 << 20), ATOMIC), 3);

    assertThat(details(bare.run("9c 00 0000000000000000 0000 0001 00 00", filled(1))))
        .isEqualTo("5/2000");
  }
}
