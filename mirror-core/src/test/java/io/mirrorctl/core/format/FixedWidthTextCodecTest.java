package io.mirrorctl.core.format;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatIllegalArgumentException;

import io.mirrorctl.core.RandomValues;
import java.nio.ByteBuffer;
import java.nio.charset.StandardCharsets;
import java.util.Arrays;
import org.junit.jupiter.api.Test;

class FixedWidthTextCodecTest {

  @Test
  void arbitraryBytesRoundTrip() {
    RandomValues.times(
        2000,
        draw -> {
          byte[] bytes = draw.bytes(draw.between(0, 32));
          byte[] field = Arrays.copyOf(bytes, 32);
          String text = FixedWidthTextCodec.get(ByteBuffer.wrap(field), 0, 32);
          byte[] again = new byte[32];
          FixedWidthTextCodec.put(ByteBuffer.wrap(again), 0, 32, text);
          assertThat(again).isEqualTo(field);
        });
  }

  @Test
  void utf8IsReadAsSuch() {
    byte[] bytes = new byte[32];
    byte[] name = "höst:größe🐢".getBytes(StandardCharsets.UTF_8);
    System.arraycopy(name, 0, bytes, 0, name.length);
    assertThat(FixedWidthTextCodec.get(ByteBuffer.wrap(bytes), 0, 32)).isEqualTo("höst:größe🐢");
  }

  @Test
  void theRestOfTheFieldIsClearedAndNothingElse() {
    ByteBuffer buffer = ByteBuffer.wrap("0123456789".getBytes(StandardCharsets.US_ASCII));
    FixedWidthTextCodec.put(buffer, 2, 5, "ab");
    assertThat(buffer.array()).asString(StandardCharsets.US_ASCII).isEqualTo("01ab\0\0\000789");
  }

  @Test
  void textThatIsTooLongOrBrokenIsRefused() {
    ByteBuffer buffer = ByteBuffer.allocate(8);
    assertThatIllegalArgumentException()
        .isThrownBy(() -> FixedWidthTextCodec.put(buffer, 0, 8, "ninebytes"))
        .withMessageContaining("longer than 8 bytes");
    assertThatIllegalArgumentException()
        .isThrownBy(() -> FixedWidthTextCodec.put(buffer, 0, 8, "a\uD83D"))
        .withMessageContaining("an unpaired surrogate");
    assertThatIllegalArgumentException()
        .isThrownBy(() -> FixedWidthTextCodec.put(buffer, 0, 8, "\uDC41"))
        .withMessageContaining("an unpaired surrogate");
  }
}
