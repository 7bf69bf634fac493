package io.mirrorctl.node.targets;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import io.mirrorctl.core.format.ArrayNoteArea.Note;
import io.mirrorctl.scsi.state.LunRecord;
import java.io.IOException;
import java.util.SplittableRandom;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;

class LunLabelTest {
  private static final String TEXT =
      """
      mirrorctl-card 1
      owner node n1 of ours
      target iqn.2026-01.com.example:disks
      lun 7
      mirrorctl-lun 1
      version 1
      identity 3000000000000001
      modes false false
      saved-modes false false
      generation 0
      change START nobody
      """;

  @Test
  void aLabelIsEncodedAsLinesOfText() throws IOException {
    var label =
        new LunLabel(
            "node n1 of ours",
            "iqn.2026-01.com.example:disks",
            7,
            LunRecord.initial(0x3000000000000001L));
    assertThat(label.encode()).isEqualTo(TEXT);
    assertThat(LunLabel.decode(TEXT)).isEqualTo(label);
  }

  @ParameterizedTest
  @ValueSource(
      strings = {
        "",
        "mirrorctl-card 2\nowner a\ntarget b\nlun 1\n",
        "mirrorctl-card 1\nowner a\ntarget b\n",
        "mirrorctl-card 1\nowner a\ntarget b\nlun x\n",
        "mirrorctl-card 1\ntarget b\nowner a\nlun 1\n",
        "mirrorctl-card 1\nowner a\ntarget b\nlun 1"
      })
  void anyOtherTextIsRejected(String text) {
    assertThatThrownBy(() -> LunLabel.decode(text)).isInstanceOf(IOException.class);
  }

  @Test
  void aRandomlyMutatedLabelRoundTripsOrIsRejected() {
    var random = new SplittableRandom(5);
    for (int i = 0; i < 2000; i++) {
      var text = new StringBuilder(TEXT);
      for (int changes = random.nextInt(4); changes >= 0; changes--) {
        int at = random.nextInt(text.length());
        if (random.nextBoolean()) {
          text.deleteCharAt(at);
        } else {
          text.setCharAt(at, (char) random.nextInt(1, 127));
        }
      }
      try {
        assertThat(LunLabel.decode(text.toString()).encode()).isEqualTo(text.toString());
      } catch (IOException e) {
        assertThat(e.getMessage()).isNotBlank();
      }
    }
  }

  @Test
  void theBlockSizesAreOutsideTheText() throws IOException {
    assertThat(LunLabel.read(new Note(1, TEXT), false).orElseThrow().blocks()).isEmpty();
    LunLabel label = LunLabel.read(new Note(1, TEXT, 0x0c09, 0), false).orElseThrow();
    assertThat(label.blocks()).contains(new LunLabel.Blocks(512, 4096));
    assertThat(label.attributes()).isEqualTo(0x0c09);
    assertThat(label.encode()).isEqualTo(TEXT);
    assertThatThrownBy(() -> LunLabel.read(new Note(1, TEXT, 0x090c, 0), false))
        .hasMessageContaining("invalid");
  }

  @Test
  void anUnmappedLabelRemembersItsOwner() throws IOException {
    LunLabel label = LunLabel.decode(TEXT);
    String text = label.unmapped().encode();
    assertThat(text)
        .contains("owner nobody\ntarget iqn.2026-01.com.example:disks node n1 of ours\n");
    assertThat(LunLabel.decode(text).lastMapping()).contains(label);
    assertThat(LunLabel.decode(text.replaceFirst("target .*", "target nobody")).lastMapping())
        .isEmpty();
  }
}
