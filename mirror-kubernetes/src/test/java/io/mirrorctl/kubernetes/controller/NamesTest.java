package io.mirrorctl.kubernetes.controller;

import static org.assertj.core.api.Assertions.assertThat;

import org.junit.jupiter.api.Test;

class NamesTest {
  /** The first ten bytes of the SHA-256 of pvc-1, in base32. */
  private static final String HASH = "6kdi4gvhzk3gsul4";

  @Test
  void namesAreStableAndValid() {
    assertThat(Names.derive("data", "pvc-1")).isEqualTo("data-" + HASH);
    assertThat(Names.derive("a".repeat(253), "pvc-1")).hasSize(31).endsWith(HASH);
    assertThat(Names.derive("_my volume[0]", "pvc-1")).isEqualTo("myvolume0-" + HASH);
    assertThat(Names.derive("ä/", "pvc-1")).isEqualTo("csi-" + HASH);
  }
}
