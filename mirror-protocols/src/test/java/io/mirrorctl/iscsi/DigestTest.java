package io.mirrorctl.iscsi;

import static org.assertj.core.api.Assertions.assertThat;

import com.google.common.io.BaseEncoding;
import io.mirrorctl.iscsi.PduConstants.Digest;
import java.nio.ByteBuffer;
import java.util.Arrays;
import org.junit.jupiter.api.Test;

/** Tests the examples of RFC 7143, appendix A.4, in wire order. */
class DigestTest {
  private final Digest digest = new Digest();

  @Test
  void digestsMatchTheStandard() {
    byte[] ones = new byte[32];
    Arrays.fill(ones, (byte) 0xff);
    byte[] rising = new byte[32];
    for (int i = 0; i < rising.length; i++) {
      rising[i] = (byte) i;
    }
    // This is the header of a READ (10).
    String command =
        "01c0000000000000"
            + "0000000000000000"
            + "1400000000000400"
            + "0000001400000018"
            + "2800000000000000"
            + "0200000000000000";

    assertThat(wire(new byte[32])).isEqualTo("aa36918a");
    assertThat(wire(ones)).isEqualTo("43aba862");
    assertThat(wire(rising)).isEqualTo("4e79dd46");
    assertThat(wire(BaseEncoding.base16().lowerCase().decode(command))).isEqualTo("563a96d9");
  }

  @Test
  void aDigestCanBeComputedIncrementally() {
    ByteBuffer zeroes = ByteBuffer.allocate(32);
    digest.add(zeroes.slice(0, 7)).add(zeroes.slice(7, 25));

    assertThat(digest.finish()).isEqualTo(0xaa36918a);
    assertThat(zeroes.remaining()).isEqualTo(32);
  }

  private String wire(byte[] bytes) {
    int end = digest.add(ByteBuffer.wrap(bytes)).finish();
    return BaseEncoding.base16().lowerCase().encode(ByteBuffer.allocate(4).putInt(end).array());
  }
}
