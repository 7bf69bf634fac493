package io.mirrorctl.dlm.message;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatIllegalArgumentException;

import io.mirrorctl.dlm.store.Bytes;
import java.util.HexFormat;
import org.junit.jupiter.api.Test;

class AnswerTest {

  @Test
  void acceptanceIsEncodedAsNoBytes() {
    assertThat(Answer.encode(new Answer.Accepted())).isEqualTo(Bytes.EMPTY);
    assertThat(Answer.decode(Bytes.EMPTY)).isEqualTo(new Answer.Accepted());
  }

  @Test
  void aRefusalIsEncodedAsItsReason() {
    var refused = new Answer.Refused("disk 5 not found on node-b");

    assertThat(Answer.encode(refused)).isEqualTo(Bytes.utf8("disk 5 not found on node-b"));
    assertThat(Answer.decode(Answer.encode(refused))).isEqualTo(refused);
  }

  @Test
  void failedMembersAreEncodedAsTag1AndABitmask() {
    var failing = new Answer.Lost(new DiskFailureReport(Bits256.of(0, 9, 255), false));
    String hex = "01" + "0102" + "00".repeat(29) + "80";

    assertThat(Answer.encode(failing)).hasToString(hex);
    assertThat(Answer.decode(Bytes.of(HexFormat.of().parseHex(hex)))).isEqualTo(failing);
  }

  @Test
  void missedWritesAreEncodedAsTag2() {
    var missed = new Answer.Lost(new DiskFailureReport(Bits256.NONE, true));
    String hex = "02" + "00".repeat(32);

    assertThat(Answer.encode(missed)).hasToString(hex);
    assertThat(Answer.decode(Bytes.of(HexFormat.of().parseHex(hex)))).isEqualTo(missed);
  }

  @Test
  void aReasonIsTruncatedAtACharacterBoundaryAndSanitized() {
    assertThat(Answer.refused("ä".repeat(30)).reason()).isEqualTo("ä".repeat(18));
    assertThat(Answer.refused("x" + "€".repeat(20)).reason()).isEqualTo("x" + "€".repeat(11));
    assertThat(Answer.refused("a\nb\0c\ud800d").reason()).isEqualTo("a?b?c?d");
    assertThat(Answer.refused("").reason()).isEqualTo("no reason given");
  }

  @Test
  void anOverlongOrInvalidReasonIsRejected() {
    for (String reason : new String[] {"", "x".repeat(37), "ä".repeat(19), "\u0001", "\ud800"}) {
      assertThatIllegalArgumentException().isThrownBy(() -> new Answer.Refused(reason));
    }
  }
}
