package io.mirrorctl.attach;

import static org.assertj.core.api.Assertions.assertThat;

import java.nio.file.Path;
import java.util.List;
import org.junit.jupiter.api.Test;

class ActiveSwapDetectorTest {
  @Test
  void onlySwapOnTheDeviceOrItsFileSystemsIsFound() {
    List<String> table =
        List.of(
            "Filename\t\tType\t\tSize\t\tUsed\t\tPriority",
            "/dev/nbd1     partition\t1020\t\t0\t\t-2",
            "/dev/nbd10    partition\t1020\t\t0\t\t-3",
            "/my\\040data/swap file\t\t1020\t\t0\t\t-4");

    assertThat(
            ActiveSwapDetector.swapAreasUnder(
                table, List.of(Path.of("/dev/nbd1"), Path.of("/my data"))))
        .containsExactly(Path.of("/dev/nbd1"), Path.of("/my data/swap"));
  }
}
