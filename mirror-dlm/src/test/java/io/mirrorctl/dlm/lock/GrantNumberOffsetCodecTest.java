package io.mirrorctl.dlm.lock;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import io.mirrorctl.dlm.lock.BinaryRecordReader.MalformedRecordException;
import io.mirrorctl.dlm.store.Bytes;
import java.util.HexFormat;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;

class GrantNumberOffsetCodecTest {
  private static Bytes bytes(String hex) {
    return Bytes.of(HexFormat.of().parseHex(hex.replace(" ", "")));
  }

  @Test
  void theNumberMatchesItsGoldenVector() throws MalformedRecordException {
    Bytes vector = bytes("01000000 00000000 0a01000000000000");
    assertThat(GrantNumberOffsetCodec.encode(266)).isEqualTo(vector);
    assertThat(GrantNumberOffsetCodec.decode(vector)).isEqualTo(266);
  }

  @ParameterizedTest
  @ValueSource(
      strings = {
        "",
        "02000000 00000000 0a01000000000000",
        "01000000 01000000 0a01000000000000",
        "01000000 00000000 0a01000000000080",
        "01000000 00000000 0a0100000000000000"
      })
  void aForeignRecordIsRejected(String hex) {
    assertThatThrownBy(() -> GrantNumberOffsetCodec.decode(bytes(hex)))
        .isInstanceOf(MalformedRecordException.class);
  }
}
