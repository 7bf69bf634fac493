package io.mirrorctl.core.block;

import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.core.block.AioBatch.BlockingPolicy;
import org.junit.jupiter.api.Test;

class BlockingPolicyTest {
  private static final Transfer READ = Transfer.read(_ -> {});
  private static final Transfer WRITE = Transfer.write(false, _ -> {});
  private static final Transfer DURABLE = Transfer.write(true, _ -> {});
  private static final long DISK = 253L << 32 | 7;
  private static final long FILE_SYSTEM = 8L << 32 | 1;

  private static BlockingPolicy of(int mode) {
    return new BlockingPolicy(
        "disk", new FileStatus(mode, 1, 0, 0, 0, 4096, 253, 7, 8, 1, -1, -1, -1));
  }

  @Test
  void aDiskWithoutNonBlockingIoIsDetectedFromItsFirstResult() {
    BlockingPolicy disk = of(0x6000);
    assertThat(disk.blockerOf(WRITE)).isEqualTo(AioBatch.NON_BLOCKING);
    disk.recordNonBlockingResult(WRITE, 4096);
    disk.recordNonBlockingResult(READ, Errno.EAGAIN.result());
    disk.recordNonBlockingResult(DURABLE, Errno.EOPNOTSUPP.result());
    assertThat(disk.blockerOf(READ)).isEqualTo(AioBatch.NON_BLOCKING);
    disk.recordNonBlockingResult(READ, Errno.EOPNOTSUPP.result());
    assertThat(disk.blockerOf(READ)).isEqualTo(DISK);
    assertThat(disk.blockerOf(WRITE)).isEqualTo(DISK);
  }

  @Test
  void writesToAFileMayWaitForItsFileSystem() {
    BlockingPolicy file = of(0x8000);
    assertThat(file.blockerOf(WRITE)).isEqualTo(FILE_SYSTEM);
    assertThat(file.blockerOf(READ)).isEqualTo(AioBatch.NON_BLOCKING);
  }
}
