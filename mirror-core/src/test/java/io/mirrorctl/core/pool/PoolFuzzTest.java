package io.mirrorctl.core.pool;

import static java.nio.charset.StandardCharsets.UTF_8;
import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.core.fuzz.FuzzTests;
import java.util.stream.Stream;
import org.junit.jupiter.api.DynamicTest;
import org.junit.jupiter.api.TestFactory;

/** Fuzzes the names of member files, and the marker of a pool. */
class PoolFuzzTest {
  @TestFactory
  Stream<DynamicTest> aTextIsUnderstoodOrRefused() {
    return FuzzTests.of(PoolFuzzTest.class);
  }

  static void memberFileName(byte[] input) {
    String text = new String(input, UTF_8);
    MemberFileName.tryParse(text)
        .ifPresent(name ->
            assertThat(name.toString())
                .isEqualTo(text)
                .doesNotStartWith(".")
                .doesNotContainPattern("[/\\s\\p{Cntrl}]")
                .hasSizeLessThan(256));
  }

  static void poolMarker(byte[] input) {
    PoolMarker marker;
    try {
      marker = PoolMarker.parse(new String(input, UTF_8));
    } catch (IllegalArgumentException refused) {
      return;
    }
    assertThat(PoolMarker.parse(marker.text())).isEqualTo(marker);
  }
}
