package io.mirrorctl.core.env;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;
import org.junit.jupiter.params.provider.ValueSource;

class ByteSizeTest {

  @ParameterizedTest
  @CsvSource({
    "0,0",
    "512,512",
    "1k,1024",
    "64M,67108864",
    "64MiB,67108864",
    "3g,3221225472",
    "8388607T,9223370937343148032",
    "10B,10",
    "1GB,1073741824",
    "1Gi,1073741824",
    "1.5G,1610612736",
    "1.5 GiB,1610612736",
    ".5t,549755813888",
    "2P,2251799813685248",
    "1.1K,1127",
    "1.1M,1155072",
    "9223372036854775806,9223372036854775806"
  })
  void unitsArePowersOf1024(String text, long bytes) {
    assertThat(ByteSize.parse(text)).isEqualTo(new ByteSize(bytes));
  }

  @Test
  void everyFormattedSizeIsAccepted() {
    for (long bytes = 0; bytes < 5L << 60; bytes += bytes / 3 + 1) {
      assertThat(ByteSize.parse(ByteSize.format(bytes)).bytes())
          .isBetween(bytes - bytes / 18, bytes + bytes / 18);
    }
  }

  @Test
  void maxIsAsLargeAsPossible() {
    assertThat(ByteSize.parse("max").isMax()).isTrue();
    assertThat(ByteSize.MAX).hasToString("max");
  }

  @ParameterizedTest
  @ValueSource(
      strings = {
        "",
        "-1",
        "+1G",
        "1.5",
        "1.000",
        "1,5G",
        "1e3",
        "1i",
        "1G/s",
        "8E",
        "G",
        "1X",
        "1 0",
        "9999999999999999999",
        "0x10"
      })
  void anInvalidSizeIsRejected(String text) {
    assertThatThrownBy(() -> ByteSize.parse(text))
        .isInstanceOf(IllegalArgumentException.class)
        .hasMessageContaining(text);
  }

  @Test
  void aSizeThatDoesNotFitIsRefused() {
    assertThatThrownBy(() -> ByteSize.parse("8388608T")).hasMessageContaining("too large");
  }

  @ParameterizedTest
  @CsvSource({
    "0,0 bytes",
    "1,1 byte",
    "513,513 bytes",
    "1024,1 KiB",
    "67108864,64 MiB",
    "1536,1.5 KiB",
    "11010048,10.5 MiB",
    "9223372036854775807,8.0 EiB"
  })
  void sizesAreFormattedInAHumanReadableUnit(long bytes, String text) {
    assertThat(ByteSize.format(bytes)).isEqualTo(text);
  }
}
