package io.mirrorctl.cli.attach;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import java.io.IOException;
import java.nio.file.Path;
import org.junit.jupiter.api.Test;

class NbdClientOutputTest {
  @Test
  void theOutputNamesTheDeviceThatTheKernelChose() throws IOException {
    assertThat(HostDisk.connectedDevice("Negotiation: ..size = 63MB\nConnected /dev/nbd17"))
        .isEqualTo(Path.of("/dev/nbd17"));
    assertThatThrownBy(() -> HostDisk.connectedDevice("Usage: nbd-client /dev/nbd0"))
        .hasMessageContaining("--via fuse");
  }
}
