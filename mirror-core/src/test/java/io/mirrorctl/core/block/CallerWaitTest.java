package io.mirrorctl.core.block;

import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.core.block.AioBatch.CallerWait;
import org.junit.jupiter.api.Test;

class CallerWaitTest {
  private static final Transfer READ = Transfer.read(_ -> {});
  private static final Transfer WRITE = Transfer.write(false, _ -> {});
  private static final Transfer DURABLE = Transfer.write(true, _ -> {});
  private static final long DISK = 253L << 32 | 7;
  private static final long FILE_SYSTEM = 8L << 32 | 1;

  private static CallerWait of(int mode) {
    return new CallerWait("disk", new FileStatus(mode, 1, 0, 0, 4096, 253, 7, 8, 1, -1, -1));
  }

  @Test
  void aDiskThatCannotRefuseToWaitIsKnownAfterItsFirstAnswer() {
    CallerWait disk = of(0x6000);
    assertThat(disk.holder(WRITE)).isEqualTo(AioBatch.NOBODY);
    disk.refusedToWait(WRITE, 4096);
    disk.refusedToWait(READ, Errno.EAGAIN.result());
    disk.refusedToWait(DURABLE, Errno.EOPNOTSUPP.result());
    assertThat(disk.holder(READ)).isEqualTo(AioBatch.NOBODY);
    disk.refusedToWait(READ, Errno.EOPNOTSUPP.result());
    assertThat(disk.holder(READ)).isEqualTo(DISK);
    assertThat(disk.holder(WRITE)).isEqualTo(DISK);
  }

  @Test
  void writesToAFileMayWaitForItsFileSystem() {
    CallerWait file = of(0x8000);
    assertThat(file.holder(WRITE)).isEqualTo(FILE_SYSTEM);
    assertThat(file.holder(READ)).isEqualTo(AioBatch.NOBODY);
  }
}
