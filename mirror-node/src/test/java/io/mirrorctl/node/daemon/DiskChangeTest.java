package io.mirrorctl.node.daemon;

import static org.assertj.core.api.Assertions.assertThat;

import java.util.List;
import java.util.Optional;
import org.junit.jupiter.api.Test;

class DiskChangeTest {
  private static String addMessage(String state) {
    var spare = new ArrayDetail.Member(-1, "/c", "spare", 0, 0, false, Optional.empty());
    var array =
        new ArrayDetail(
            "vol",
            "vol",
            "",
            "raid1",
            1 << 20,
            state,
            false,
            1,
            2,
            0,
            new ArrayDetail.Bitmap("clustered", 1 << 16),
            List.of(spare),
            List.of(),
            Optional.empty(),
            List.of());
    return DiskChange.given(array, "/c").sentence();
  }

  /** On a shared array, the spare takes the role only after the command has returned. */
  @Test
  void aSpareReplacesAMissingMember() {
    assertThat(addMessage("degraded")).isEqualTo("/c takes the place of a missing member");
  }

  @Test
  void aSpareOfAHealthyArrayStaysASpareUntilTheArrayGrows() {
    assertThat(addMessage("clean")).contains("is a spare", "mirrorctl grow vol --members 3");
  }
}
