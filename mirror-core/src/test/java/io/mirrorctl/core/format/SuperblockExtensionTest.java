package io.mirrorctl.core.format;

import static org.assertj.core.api.Assertions.assertThat;

import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;
import org.junit.jupiter.params.provider.ValueSource;

class SuperblockExtensionTest {
  private static Superblock.Builder withField(int field) {
    return Superblock.builder().newLayout(field);
  }

  @ParameterizedTest
  @CsvSource({
    "0x4D430001, 512, false, false",
    "0x4D430101, 512, true, false",
    "0x4D430208, 4096, false, true",
    "0x4D430200, 0, false, true"
  })
  void followsTheDocumentedLayout(int field, int bytes, boolean uncertain, boolean checksums) {
    var extension = new SuperblockExtension(bytes, uncertain, checksums);
    assertThat(extension.encode()).isEqualTo(field);
    assertThat(SuperblockExtension.of(withField(field).build())).contains(extension);
  }

  @ParameterizedTest
  @ValueSource(ints = {0, 2, 0x102, -1, 0x4D440001, 0x4D430003, 0x4D430010, 0x4D4300FF})
  void ignoresOtherValues(int field) {
    assertThat(SuperblockExtension.of(withField(field).build())).isEmpty();
  }

  @Test
  void leavesTheFieldToLinuxDuringAReshape() {
    assertThat(
            SuperblockExtension.of(
                withField(0x4D430001).with(SuperblockFeature.RESHAPE_ACTIVE).build()))
        .isEmpty();
  }
}
