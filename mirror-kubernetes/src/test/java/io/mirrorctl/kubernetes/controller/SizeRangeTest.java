package io.mirrorctl.kubernetes.controller;

import static io.grpc.Status.OUT_OF_RANGE;
import static io.mirrorctl.kubernetes.controller.Requests.BLOCK;
import static io.mirrorctl.kubernetes.controller.Requests.MIB;
import static io.mirrorctl.kubernetes.controller.Requests.assertRefused;
import static io.mirrorctl.kubernetes.controller.Requests.mount;
import static io.mirrorctl.kubernetes.controller.Requests.range;
import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.kubernetes.csi.VolumeAccess;
import io.mirrorctl.kubernetes.proto.VolumeCapability.AccessMode.Mode;
import java.util.List;
import org.junit.jupiter.api.Test;

class SizeRangeTest {
  private static List<VolumeAccess> as(String fileSystem) {
    return List.of(VolumeAccess.of(mount(fileSystem, Mode.SINGLE_NODE_WRITER)));
  }

  @Test
  void aSizeIsRoundedUpToTheMinimumOfItsFileSystem() {
    assertThat(SizeRange.of(range(1, 0), as("xfs")).minBytes()).isEqualTo(300 * MIB);
    assertThat(SizeRange.of(range(1, 0), as("")).minBytes()).isEqualTo(16 * MIB);
    assertThat(SizeRange.of(range(1, 0), List.of(VolumeAccess.of(BLOCK))).minBytes())
        .isEqualTo(64 << 10);
    assertRefused(
        OUT_OF_RANGE, "314572800 bytes", () -> SizeRange.of(range(1, 100 * MIB), as("xfs")));
  }

  @Test
  void theDefaultSizeIsOneGibibyte() {
    assertThat(SizeRange.of(range(0, 0), as("xfs")).defaultBytes()).isEqualTo(1024 * MIB);
  }
}
