package io.mirrorctl.core.block;

import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.core.block.SgIoQuerySender.ScsiCapacity;
import java.lang.foreign.MemorySegment;
import java.lang.foreign.ValueLayout;
import org.junit.jupiter.api.Test;

@SuppressWarnings("restricted") // The test dereferences the addresses, as the kernel would.
class ScsiCapacityTest {
  private static final int CHECK_CONDITION = 2;

  /** Returns a disk that responds to READ CAPACITY (16) with the given value in byte 14. */
  private static DiskCalls disk(int provisioning) {
    return (request, header) -> {
      assertThat(request).isEqualTo(SgIoQuerySender.SG_IO);
      assertThat(at(header, 24, 16).toArray(ValueLayout.JAVA_BYTE))
          .startsWith(0x9e, 0x10)
          .endsWith(0, 0, 0, 32, 0, 0);
      at(header, 16, 32).set(ValueLayout.JAVA_BYTE, 14, (byte) provisioning);
      return 0;
    };
  }

  private static MemorySegment at(MemorySegment header, long pointer, long bytes) {
    return header.get(ValueLayout.ADDRESS, pointer).reinterpret(bytes);
  }

  @Test
  void zeroingIsGuaranteedOnlyIfUnmappedBlocksReadAsZeroes() {
    assertThat(ScsiCapacity.unmappedReadsAsZero(disk(0xc0))).isTrue();
    assertThat(ScsiCapacity.unmappedReadsAsZero(disk(0xff))).isTrue();
    assertThat(ScsiCapacity.unmappedReadsAsZero(disk(0x80))).isFalse();
    assertThat(ScsiCapacity.unmappedReadsAsZero(disk(0x40))).isFalse();
    assertThat(ScsiCapacity.unmappedReadsAsZero(disk(0))).isFalse();
  }

  @Test
  void aDiskThatDoesNotRespondGuaranteesNothing() {
    assertThat(ScsiCapacity.unmappedReadsAsZero((_, _) -> Errno.ENOTTY.result())).isFalse();
    assertThat(
            ScsiCapacity.unmappedReadsAsZero((request, header) -> {
              disk(0xc0).ioctl(request, header);
              header.set(ValueLayout.JAVA_BYTE, 64, (byte) CHECK_CONDITION);
              return 0;
            }))
        .isFalse();
    assertThat(
            ScsiCapacity.unmappedReadsAsZero((_, _) -> {
              throw new DeviceException(IoFailure.CLOSED, "closed");
            }))
        .isFalse();
  }
}
